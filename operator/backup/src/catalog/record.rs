//! `backup.json` as it is read: proven by its own checksum, and refused where it says what no backup can be.

use std::ops::RangeInclusive;

use pgherd_core::backup::record::{
    AGE_METHOD, BackupRecord, ClusterLocation, FULL_FORMAT, INCREMENTAL_FORMAT, is_backup_id,
};
use sha2::{Digest, Sha256};

use super::CatalogError;
use crate::{format::names::RECORD_NAME, layout::ObjectKind, store::ObjectStore};

/// What a WAL segment can have.
const WAL_SEGMENT_BYTES: RangeInclusive<u64> = 1 << 20..=1 << 30;
/// No backup is larger: of thousands of them the sum is still a number.
const MAX_TAR_BYTES: u64 = 1 << 50;

/// Reads one `backup.json`; `None` when the store says that there is none.
pub async fn read_record(
    store: &ObjectStore,
    location: &ClusterLocation,
    id: &str,
) -> Result<Option<BackupRecord>, CatalogError> {
    let key = format!("{}{RECORD_NAME}", location.backup_prefix(id));
    let Some(bytes) = store.get_at_most(&key, ObjectKind::BackupRecord.max_bytes()).await? else { return Ok(None) };
    parse_record(&bytes, location, id).map(Some).map_err(|problem| CatalogError::Record { key, problem })
}

#[derive(serde::Deserialize)]
struct FormatOnly {
    format: u32,
    #[serde(default)]
    encryption: Option<serde_json::Value>,
}

/// Reads the bytes of the `backup.json` of `id`.
///
/// # Errors
/// What is wrong with it.
pub fn parse_record(bytes: &[u8], location: &ClusterLocation, id: &str) -> Result<BackupRecord, String> {
    // The format is read first, so that a record of a later version is named as such and not as malformed.
    let FormatOnly { format, encryption } = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if ![FULL_FORMAT, INCREMENTAL_FORMAT].contains(&format) {
        return Err(format!("it has format {format}, known are {FULL_FORMAT} and {INCREMENTAL_FORMAT}"));
    }
    let method = encryption.as_ref().map(|encryption| encryption.get("method").and_then(|method| method.as_str()));
    if let Some(method) = method
        && method != Some(AGE_METHOD)
    {
        let method = method.unwrap_or("an unnamed method");
        return Err(format!("the backup is encrypted by {method}, which this version does not read"));
    }
    let record: BackupRecord = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    let json: serde_json::Value = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    // Every record that names its index's checksum has one of its own.
    let is_due = record.checksum.is_some() || record.index_sha256.is_some();
    if !is_due {
        refuse_unknown_fields(&json, &record)?;
    } else if record.checksum != Some(checksum_of(json)) {
        return Err("it does not match its own checksum".to_owned());
    }
    if record.parent.is_some() != (record.format == INCREMENTAL_FORMAT) {
        return Err(format!("a parent goes with format {INCREMENTAL_FORMAT}, and only with it"));
    }
    if record.id != id {
        return Err(format!("it says it is backup {}", record.id));
    }
    if record.system_id != location.system_id {
        return Err(format!("it belongs to the database system {}", record.system_id));
    }
    validate_values(&record)?;
    Ok(record)
}

/// Every version that adds a field also writes a checksum. An unknown field in a record without one may be the checksum, with a damaged name.
fn refuse_unknown_fields(json: &serde_json::Value, record: &BackupRecord) -> Result<(), String> {
    let known = serde_json::to_value(record).map_err(|error| error.to_string())?;
    let mut fields = json.as_object().into_iter().flatten();
    match fields.find(|(name, value)| !value.is_null() && known.get(name).is_none()) {
        Some((name, _)) => Err(format!("it has no checksum, but the unknown field \"{name:.80}\"")),
        None => Ok(()),
    }
}

/// A checksum is no defence against somebody who means it: what is counted with later must be such as a backup can have.
fn validate_values(record: &BackupRecord) -> Result<(), String> {
    let ids = [Some(&record.id), record.parent.as_ref().map(|parent| &parent.id)];
    if let Some(id) = ids.into_iter().flatten().find(|id| !is_backup_id(id)) {
        return Err(format!("\"{}\" is no backup's id", id.chars().take(80).collect::<String>()));
    }
    if !record.wal_segment_bytes.is_power_of_two() || !WAL_SEGMENT_BYTES.contains(&record.wal_segment_bytes) {
        return Err(format!("it has WAL segments of {} bytes", record.wal_segment_bytes));
    }
    if record.start_lsn > record.stop_lsn {
        return Err(format!("it begins at {}, after its end at {}", record.start_lsn, record.stop_lsn));
    }
    let bytes = record.archives.iter().try_fold(0u64, |sum, archive| sum.checked_add(archive.tar_bytes));
    if bytes == Some(record.tar_bytes) && record.tar_bytes <= MAX_TAR_BYTES {
        return Ok(());
    }
    Err(format!("its archives are not the {} bytes that it counts", record.tar_bytes))
}

/// What belongs into a record's `checksum`.
///
/// # Errors
/// When the record cannot be written as JSON.
pub fn render_checksum(record: &BackupRecord) -> Result<String, serde_json::Error> {
    serde_json::to_value(record).map(checksum_of)
}

/// Of the JSON and not of the fields that are known here: a later version may add some.
fn checksum_of(mut record: serde_json::Value) -> String {
    if let Some(fields) = record.as_object_mut() {
        fields.remove("checksum");
    }
    hex::encode(Sha256::digest(canonical(&record).as_bytes()))
}

/// Compact JSON with sorted keys, however the parser keeps them.
fn canonical(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::Object(fields) => {
            let sorted: std::collections::BTreeMap<_, _> = fields.iter().collect();
            let field = |(key, value): (&String, &serde_json::Value)| {
                format!("{}:{}", serde_json::Value::String(key.clone()), canonical(value))
            };
            format!("{{{}}}", sorted.into_iter().map(field).collect::<Vec<_>>().join(","))
        }
        serde_json::Value::Array(items) => format!("[{}]", items.iter().map(canonical).collect::<Vec<_>>().join(",")),
        plain => plain.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pgherd_core::backup::record::StoreConfig;
    use proptest::prelude::*;

    fn location() -> ClusterLocation {
        let store = StoreConfig {
            endpoint: String::new(),
            bucket: String::new(),
            prefix: String::new(),
            region: None,
            path_style: true,
            cloud: None,
            credentials_dir: String::new(),
            credential_keys: None,
            credentials_origin: None,
            ca_file: None,
            encryption: None,
        };
        ClusterLocation { store, cluster: "c".into(), system_id: "7".into() }
    }

    #[test]
    fn a_record_of_a_later_format_or_another_system_is_refused_by_name() {
        let location = location();
        let parse = |text: &str| parse_record(text.as_bytes(), &location, "a").unwrap_err();
        assert!(parse(r#"{"format": 9, "chunks": []}"#).contains("format 9"));
        assert!(parse("{").contains("EOF"));
        assert!(parse(r#"{"format": 1, "encryption": {"method": "rot13"}}"#).contains("encrypted by rot13"));
        assert!(parse(r#"{"format": 1, "encryption": "x"}"#).contains("encrypted by an unnamed"));
        let record = r#"{"format":1,"id":"a","cluster":"c","systemId":"8","serverVersion":150013,"timeline":1,"startLsn":"0/1",
            "stopLsn":"0/2","startedAt":"","stoppedAt":"","archives":[],"manifestSha256":"","tarBytes":0,"storedBytes":0,
            "walSegmentBytes":16777216}"#;
        assert!(parse(record).contains("database system 8"));
        let unmarked = record.replacen(r#""format":1"#, r#""format":2"#, 1);
        assert!(parse(&unmarked).contains("a parent goes with format 2"));
        let parent = r#""parent":{"id":"z","manifestSha256":""},"format":1"#;
        assert!(parse(&record.replacen(r#""format":1"#, parent, 1)).contains("a parent goes with format 2"));
    }
    const RECORD: &str = r#"{"format":1,"id":"a","cluster":"c","systemId":"7","serverVersion":150013,"timeline":1,"startLsn":"0/1",
        "stopLsn":"0/2","startedAt":"","stoppedAt":"","archives":[{"name":"base","tablespacePath":"","segments":[7],"tarBytes":9}],
        "manifestSha256":"00","tarBytes":9,"storedBytes":7,"walSegmentBytes":16777216,"indexSha256":"11"}"#;

    fn render_good() -> String {
        let mut record: serde_json::Value = serde_json::from_str(RECORD).unwrap();
        let checksum = checksum_of(record.clone());
        record.as_object_mut().unwrap().insert("checksum".into(), checksum.into());
        serde_json::to_string_pretty(&record).unwrap()
    }

    #[test]
    fn no_bit_of_a_record_can_change_unseen() {
        let good = render_good();
        parse_record(good.as_bytes(), &location(), "a").unwrap();
        assert!(parse_record(RECORD.as_bytes(), &location(), "a").is_err(), "a checksum cannot be left out");
        for (at, bit) in (0..good.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
            let mut flipped = good.clone().into_bytes();
            flipped[at] ^= 1 << bit;
            assert!(parse_record(&flipped, &location(), "a").is_err(), "bit {bit} of byte {at}");
        }
    }

    #[test]
    fn damaged_names_do_not_turn_a_record_into_one_without_a_checksum() {
        let damaged = render_good().replace("checksum", "che ksum").replace("indexSha256", "index ha256");
        let problem = parse_record(damaged.as_bytes(), &location(), "a").unwrap_err();
        assert!(problem.contains("no checksum, but the unknown field"), "{problem}");
    }

    proptest! {
        #[test]
        fn arbitrary_and_changed_records_never_panic(
            bytes in prop::collection::vec(any::<u8>(), 0..300),
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
        ) {
            let _ = parse_record(&bytes, &location(), "a");
            let mut changed = render_good().into_bytes();
            for (at, byte) in changes {
                let at = at.index(changed.len());
                changed[at] = byte;
            }
            if let Ok(record) = parse_record(&changed, &location(), "a") {
                prop_assert_eq!(record, parse_record(render_good().as_bytes(), &location(), "a").unwrap());
            }
        }
    }
}
