//! With which backup a recovery begins, and what that needs.

use pgherd_core::{
    backup::{
        chain::{ChainError, resolve_chain},
        record::{BackupRecord, ClusterLocation},
    },
    postgres::timeline::TimelineId,
};

use super::{ProofError, target::Target};
use crate::{
    catalog::ReadableBackups,
    format::names::render_object_name,
    restore::{list_tablespaces, render_tablespace},
    store::ObjectStore,
};

/// Room that a restored server needs beside its files: WAL to replay, and to go on.
const SPARE_BYTES: u64 = 256 << 20;

/// The named backup, or the newest one from before the target.
pub(super) fn choose<'a>(
    backups: &'a [BackupRecord],
    named: Option<&str>,
    timeline: TimelineId,
    target: &Target,
) -> Result<&'a BackupRecord, ProofError> {
    if let Some(id) = named {
        let found = backups.iter().find(|backup| backup.id == id);
        let named = found.ok_or_else(|| ProofError::OffHistory { id: id.to_owned(), timeline })?;
        let (stop_lsn, stopped_at) = (named.stop_lsn, named.stopped_at.clone());
        return if target.is_after(named) {
            Ok(named)
        } else {
            Err(ProofError::AfterTarget { id: id.to_owned(), stop_lsn, stopped_at })
        };
    }
    let oldest = backups.first().ok_or(ProofError::NoBackup(timeline))?;
    backups
        .iter()
        .rev()
        .find(|backup| target.is_after(backup))
        .ok_or_else(|| ProofError::TooEarly { stop_lsn: oldest.stop_lsn, stopped_at: oldest.stopped_at.clone() })
}

/// All that the backup needs. What of it cannot be read is not the same as what is missing.
pub(super) fn find_chain<'a>(
    backup: &BackupRecord,
    found: &'a ReadableBackups,
) -> Result<Vec<&'a BackupRecord>, ProofError> {
    match resolve_chain(&found.backups, &backup.id) {
        Err(ChainError::Missing { child, parent }) => {
            found.validate_readable(&parent)?;
            Err(ChainError::Missing { child, parent }.into())
        }
        chain => Ok(chain?),
    }
}

pub(super) fn refuse_tablespaces(backup: &BackupRecord) -> Result<(), ProofError> {
    let names: Vec<String> = list_tablespaces(backup).map(render_tablespace).collect();
    if names.is_empty() { Ok(()) } else { Err(ProofError::Tablespaces { id: backup.id.clone(), names }) }
}

/// Reads one byte of each backup's data. A listing also shows objects that a lifecycle rule has moved to cold storage, or that these keys
/// may not read.
pub(super) async fn validate_readable(
    store: &ObjectStore,
    location: &ClusterLocation,
    chain: &[&BackupRecord],
) -> Result<(), ProofError> {
    for BackupRecord { id, archives, encryption, .. } in chain {
        let Some(archive) = archives.iter().find(|archive| !archive.segments.is_empty()) else { continue };
        let key =
            format!("{}{}", location.backup_prefix(id), render_object_name(&archive.name, 0, encryption.is_some()));
        store.get_range(&key, 0, 1).await.map_err(|source| ProofError::Unreadable { id: id.clone(), source })?;
    }
    Ok(())
}

/// A restore writes all that the backup needs. If a chain `is_combined`, the result lies beside its members.
pub(super) fn estimate_room(chain: &[&BackupRecord], is_combined: bool) -> u64 {
    let bytes = chain.iter().fold(0u64, |sum, member| sum.saturating_add(member.tar_bytes));
    bytes.saturating_mul(if is_combined { 2 } else { 1 }).saturating_add(SPARE_BYTES)
}

pub(super) fn validate_room(needed: u64, room: Option<u64>) -> Result<(), ProofError> {
    if room.is_some_and(|room| room < needed) { Err(ProofError::NoRoom(needed)) } else { Ok(()) }
}

#[cfg(test)]
pub(super) mod tests {
    use pgherd_core::{
        agent_api::RecoveryTarget,
        backup::record::{ArchiveRecord, INCREMENTAL_FORMAT, ParentRecord},
        postgres::lsn::Lsn,
    };

    use super::*;
    use crate::{catalog::UnreadableBackup, recovery_plan::RecoveryQuestion};

    pub(in crate::recovery_plan) fn backup(hour: u32, lsn: u64) -> BackupRecord {
        let json = format!(
            r#"{{"format":1,"id":"b{hour}","cluster":"c","systemId":"7","serverVersion":170000,"timeline":1,
                "startLsn":"{}","stopLsn":"{}","startedAt":"2026-11-22T{hour:02}:00:00Z",
                "stoppedAt":"2026-11-22T{hour:02}:10:00Z","archives":[],"manifestSha256":"","tarBytes":0,
                "storedBytes":0,"walSegmentBytes":16777216}}"#,
            Lsn(lsn),
            Lsn(lsn + 100)
        );
        serde_json::from_str(&json).expect("a record")
    }

    fn question(target: RecoveryTarget, backup_id: Option<&str>) -> RecoveryQuestion {
        let now = "2026-11-22T12:00:00Z".parse().unwrap();
        RecoveryQuestion { backup_id: backup_id.map(str::to_owned), ..RecoveryQuestion::new(target, now) }
    }

    fn chosen(target: RecoveryTarget, backup_id: Option<&str>) -> Result<String, String> {
        let backups = [backup(1, 1_000), backup(5, 5_000), backup(9, 9_000)];
        let question = question(target, backup_id);
        let target = Target::parse(&question).map_err(|error| error.to_string())?;
        let found = choose(&backups, backup_id, TimelineId(1), &target);
        found.map(|found| found.id.clone()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_newest_backup_from_before_the_target_is_chosen() {
        let time = |text: &str| RecoveryTarget::Time(format!("2026-11-22T{text}:00Z"));
        assert_eq!(chosen(time("05:10"), None).unwrap(), "b5");
        assert_eq!(chosen(time("05:09"), None).unwrap(), "b1");
        assert!(chosen(time("01:00"), None).unwrap_err().contains("2026-11-22T01:10:00Z"));
        assert!(chosen(time("13:00"), None).unwrap_err().contains("future"));
        assert!(chosen(RecoveryTarget::Time("yesterday".to_owned()), None).unwrap_err().contains("target.time"));
        assert_eq!(chosen(RecoveryTarget::Lsn(Lsn(5_099)), None).unwrap(), "b1");
        assert_eq!(chosen(RecoveryTarget::Latest, None).unwrap(), "b9");
        assert_eq!(chosen(RecoveryTarget::Immediate, Some("b1")).unwrap(), "b1");
        assert!(chosen(RecoveryTarget::Lsn(Lsn(5_099)), Some("b5")).unwrap_err().contains("an older one"));
        assert!(chosen(RecoveryTarget::Latest, Some("b7")).unwrap_err().contains("b7"));
    }

    fn incremental(hour: u32, parent: &str) -> BackupRecord {
        let parent = ParentRecord { id: parent.to_owned(), manifest_sha256: String::new() };
        BackupRecord { parent: Some(parent), format: INCREMENTAL_FORMAT, ..backup(hour, u64::from(hour) * 1000) }
    }

    #[test]
    fn a_chain_with_a_member_that_cannot_be_read_is_refused_by_its_key_and_others_are_not() {
        let unreadable = UnreadableBackup { id: "b5".into(), key: "c/b5/backup.json".into(), problem: "x".into() };
        let backups = vec![backup(1, 1_000), incremental(6, "b5"), incremental(7, "b0")];
        let found = ReadableBackups { backups, unreadable: vec![unreadable] };
        let chain = |number: usize| find_chain(&found.backups[number], &found).map_err(|error| describe(&error));
        assert_eq!(chain(0).unwrap().len(), 1);
        assert!(chain(1).unwrap_err().contains("c/b5/backup.json"));
        assert!(chain(2).unwrap_err().contains("b0, which is missing"));
    }

    pub(in crate::recovery_plan) fn describe(error: &ProofError) -> String {
        let cause = std::error::Error::source(error).map(ToString::to_string).unwrap_or_default();
        format!("{error}: {cause}")
    }

    #[test]
    fn the_restored_data_must_fit_the_volume() {
        let record = BackupRecord { tar_bytes: 200 << 20, ..backup(1, 1_000) };
        let needed = estimate_room(&[&record], false);
        assert!(validate_room(needed, Some(456 << 20)).is_ok() && validate_room(needed, None).is_ok());
        let refused = validate_room(estimate_room(&[&record, &record], true), Some(1 << 30)).unwrap_err().to_string();
        assert!(refused.contains("spec.storage.size"), "{refused}");
    }

    #[test]
    fn tablespaces_without_a_place_are_named() {
        let mut record = backup(1, 1_000);
        assert!(refuse_tablespaces(&record).is_ok());
        for (name, path) in [("base", ""), ("16384", "/srv/fast")] {
            let (name, tablespace_path) = (name.to_owned(), path.to_owned());
            record.archives.push(ArchiveRecord { name, tablespace_path, segments: vec![], tar_bytes: 0 });
        }
        let refused = refuse_tablespaces(&record).unwrap_err().to_string();
        assert!(refused.contains("b1") && refused.contains("16384 (/srv/fast)"), "{refused}");
    }
}
