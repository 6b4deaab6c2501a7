//! Where backups lie, and with which keys they are written and read.

use std::{
    error::Error,
    path::{Path, PathBuf},
};

use clap::Args;
use pgherd_core::{
    backup::record::{BackupLocation, ClusterLocation, EncryptionConfig, StoreConfig},
    text_file,
};
use pgherd_encryption::keys::parse_recipient;
use serde_json::Value;

use super::cloud::CloudArgs;

/// Where backups lie: a file, or all of it by flags.
#[derive(Clone, Debug, Args)]
pub struct LocationArgs {
    /// JSON file with store (and in it encryption), cluster, systemId and backupId; every flag overrides what the file says.
    #[arg(long, value_name = "FILE")]
    pub location: Option<PathBuf>,
    /// https://host:port of the object store.
    #[arg(long, required_unless_present = "location")]
    pub endpoint: Option<String>,
    /// The bucket's name.
    #[arg(long, required_unless_present = "location")]
    pub bucket: Option<String>,
    /// Prefix of every key.
    #[arg(long)]
    pub prefix: Option<String>,
    /// Region for signing.
    #[arg(long)]
    pub region: Option<String>,
    /// https://bucket.host/key instead of https://host/bucket/key.
    #[arg(long)]
    pub virtual_hosted: bool,
    #[command(flatten)]
    pub cloud: CloudArgs,
    /// Folder with the files accessKeyId, secretAccessKey and optionally sessionToken. For Azure it has accountKey or sasToken, and for Google serviceAccountKey.
    #[arg(long, value_name = "DIR", required_unless_present_any = ["location", "azure_client_id", "google_workload_identity"])]
    pub credentials_dir: Option<String>,
    /// PEM bundle to trust instead of the public roots.
    #[arg(long, value_name = "FILE")]
    pub store_ca: Option<String>,
    /// age1… that what is written is encrypted for; the store never sees plain data. May be given again.
    #[arg(long, value_name = "age1…")]
    pub age_recipient: Vec<String>,
    /// File with more of them, one a line; a line that begins with # is a comment.
    #[arg(long, value_name = "FILE")]
    pub age_recipients_file: Option<PathBuf>,
    /// File with AGE-SECRET-KEY-1… lines that open what is encrypted; a backup alone does not need it.
    #[arg(long, value_name = "FILE")]
    pub age_identity_file: Option<PathBuf>,
    /// The cluster's name in the store; list-backups can do without, and lists all clusters below the prefix; so can check-store.
    #[arg(long)]
    pub cluster: Option<String>,
    /// The database system identifier; not needed where the store has only one of this name.
    #[arg(long)]
    pub system_id: Option<String>,
    /// The backup's id; the newest one when absent.
    #[arg(long)]
    pub backup_id: Option<String>,
}

impl LocationArgs {
    /// The location by file and flags.
    ///
    /// # Errors
    /// When the file cannot be read or is not a location, or no cluster is named.
    pub fn read(&self) -> Result<BackupLocation, Box<dyn Error>> {
        let location = self.read_open()?;
        if location.cluster.cluster.is_empty() {
            return Err("the cluster's name is missing: give --cluster, or cluster in the file of --location".into());
        }
        Ok(location)
    }

    /// As [`Self::read`], where the cluster may be left open.
    ///
    /// # Errors
    /// When the file cannot be read or is not a location.
    pub fn read_open(&self) -> Result<BackupLocation, Box<dyn Error>> {
        self.lay_over(match &self.location {
            Some(path) => read_file(path)?,
            None => BackupLocation { cluster: build_empty(), backup_id: String::new() },
        })
    }

    /// Replaces each part of `location` for which there is a flag.
    pub(super) fn lay_over(&self, mut location: BackupLocation) -> Result<BackupLocation, Box<dyn Error>> {
        // Without `..`, so that a new flag can't be forgotten here.
        let Self {
            location: _,
            endpoint,
            bucket,
            prefix,
            region,
            virtual_hosted,
            cloud,
            credentials_dir,
            store_ca,
            age_recipient: _,
            age_recipients_file: _,
            age_identity_file: _,
            cluster,
            system_id,
            backup_id,
        } = self.clone();
        let store = &mut location.cluster.store;
        cloud.apply(store, credentials_dir.is_some());
        for (field, flag) in [
            (&mut store.endpoint, endpoint),
            (&mut store.bucket, bucket),
            (&mut store.prefix, prefix),
            (&mut store.credentials_dir, credentials_dir),
            (&mut location.cluster.cluster, cluster),
            // Scripts pass these two empty where they have no value.
            (&mut location.cluster.system_id, system_id.filter(|id| !id.is_empty())),
            (&mut location.backup_id, backup_id.filter(|id| !id.is_empty())),
        ] {
            if let Some(flag) = flag {
                *field = flag;
            }
        }
        store.region = region.or(store.region.take());
        store.ca_file = store_ca.or(store.ca_file.take());
        store.path_style &= !virtual_hosted;
        store.encryption = self.read_encryption(store.encryption.take())?;
        Ok(location)
    }

    /// The keys by file and flags. Every recipient is checked here: nothing is to begin with a mistyped one.
    fn read_encryption(&self, stated: Option<EncryptionConfig>) -> Result<Option<EncryptionConfig>, Box<dyn Error>> {
        let mut encryption = stated.unwrap_or_default();
        let mut recipients = self.age_recipient.clone();
        if let Some(path) = &self.age_recipients_file {
            let text = read_text(path)?;
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
            let before = recipients.len();
            recipients.extend(lines.map(str::to_owned));
            if recipients.len() == before {
                return Err(format!("{} has no recipient in it", path.display()).into());
            }
        }
        if !recipients.is_empty() {
            encryption.recipients = recipients;
        }
        for recipient in &encryption.recipients {
            parse_recipient(recipient)?;
        }
        if let Some(path) = &self.age_identity_file {
            encryption.identity_file = Some(path.display().to_string());
        }
        Ok(Some(encryption).filter(|encryption| *encryption != EncryptionConfig::default()))
    }
}

pub(super) fn read_text(path: &Path) -> Result<String, String> {
    let read = || -> Result<String, Box<dyn Error>> { Ok(text_file::decode(&std::fs::read(path)?)?.to_owned()) };
    read().map_err(|error| format!("reading {}: {error}", path.display()))
}

fn read_file(path: &Path) -> Result<BackupLocation, Box<dyn Error>> {
    let text = read_text(path)?;
    let location = serde_json::from_str(&text).map_err(|error| format!("reading {}: {error}", path.display()))?;
    for key in find_unknown_keys(&serde_json::from_str(&text)?, &serde_json::to_value(&location)?) {
        eprintln!("pgherd: warning: {} has the unknown key {key}, which has no effect", path.display());
    }
    Ok(location)
}

/// The paths of the keys that are `written` with a value, and were not `understood`.
fn find_unknown_keys(written: &Value, understood: &Value) -> Vec<String> {
    let has_value = |value: &Value| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty());
    let entries = written.as_object().into_iter().flatten().filter(|(_, value)| has_value(value));
    let unknown = entries.flat_map(|(key, value)| match understood.get(key) {
        Some(inner) => find_unknown_keys(value, inner).iter().map(|path| format!("{key}.{path}")).collect(),
        None => vec![key.clone()],
    });
    unknown.collect()
}

/// What the flags begin with where there is no file.
fn build_empty() -> ClusterLocation {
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
    ClusterLocation { store, cluster: String::new(), system_id: String::new() }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    const ONE: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";
    const TWO: &str = "age1t7rxyev2z3rw82stdlrrepyc39nvn86l5078zqkf5uasdy86jp6svpy7pa";

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        location: LocationArgs,
    }

    fn read(more: &[&str]) -> Result<Option<EncryptionConfig>, String> {
        let line = ["x", "--endpoint=http://m", "--bucket=b", "--credentials-dir=/c", "--cluster=c"];
        let line = Line::try_parse_from(line.iter().chain(more).copied()).unwrap();
        line.location.read().map(|location| location.cluster.store.encryption).map_err(|error| error.to_string())
    }

    #[test]
    fn keys_come_from_flags_a_file_of_recipients_and_the_location_and_none_is_taken_unread() {
        assert_eq!(read(&[]).unwrap(), None);
        let dir = std::env::temp_dir().join(format!("pgherd-args-{}", std::process::id()));
        std::fs::create_dir(&dir).unwrap();
        let (team, location) = (dir.join("team"), dir.join("location.json"));
        std::fs::write(&team, format!("# the team\n\n{TWO}\n")).unwrap();
        let team = format!("--age-recipients-file={}", team.display());
        let both = read(&["--age-recipient", ONE, &team, "--age-identity-file=/id"]).unwrap().unwrap();
        assert_eq!((both.recipients, both.identity_file.as_deref()), (vec![ONE.into(), TWO.into()], Some("/id")));
        let mistyped = ONE.replace("zvkyg", "zvkyq");
        assert!(read(&["--age-recipient", &mistyped]).unwrap_err().contains(&mistyped));
        std::fs::write(dir.join("team"), "# nobody\n").unwrap();
        assert!(read(&[&team]).unwrap_err().contains("has no recipient in it"));

        let stated = format!(
            r#"{{"store": {{"endpoint": "http://m", "bucket": "b", "pathStyle": true, "credentialsDir": "/c",
            "encryption": {{"recipients": ["{ONE}"], "identityFile": "/id"}}}}, "cluster": "c", "systemId": ""}}"#
        );
        std::fs::write(&location, stated).unwrap();
        let location = format!("--location={}", location.display());
        let read = |more: &[&str]| {
            let line = Line::try_parse_from(["x", location.as_str()].iter().chain(more).copied()).unwrap();
            line.location.read().unwrap().cluster.store.encryption.unwrap()
        };
        assert_eq!(read(&[]).recipients, [ONE]);
        let other = read(&["--age-recipient", TWO]);
        assert_eq!((other.recipients, other.identity_file.as_deref()), (vec![TWO.into()], Some("/id")));
        std::fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn every_flag_overrides_the_file() {
        let stated = |word: &str, path_style: bool| {
            let store = serde_json::json!({"endpoint": word, "bucket": word, "prefix": word, "region": word, "pathStyle": path_style,
                "credentialsDir": word, "caFile": word});
            serde_json::json!({"store": store, "cluster": word, "systemId": word, "backupId": word})
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, stated("file", true).to_string()).unwrap();
        let read = |flags: Vec<String>| {
            let line = ["x".to_owned(), format!("--location={}", file.path().display())].into_iter().chain(flags);
            serde_json::to_value(Line::try_parse_from(line).unwrap().location.read().unwrap()).unwrap()
        };
        let flags = [
            "endpoint",
            "bucket",
            "prefix",
            "region",
            "credentials-dir",
            "store-ca",
            "cluster",
            "system-id",
            "backup-id",
        ];
        let flags = flags.iter().map(|flag| format!("--{flag}=flag")).chain(["--virtual-hosted".to_owned()]);
        assert_eq!(read(flags.collect()), stated("flag", false));
        assert_eq!(read(Vec::new()), stated("file", true));
        assert_eq!(read(vec!["--prefix=".to_owned()])["store"]["prefix"], "");
    }
}
