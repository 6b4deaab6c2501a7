//! Whether an instance continues the restore that an earlier attempt has left on its volume. In any doubt it begins anew. Pure.

use serde::{Deserialize, Serialize};

use crate::{
    agent_api::RecoveryTarget,
    postgres::timeline::{TimelineHistory, TimelineId},
};

/// What an instance has noted on its volume about the restore that it has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UnfinishedRestore {
    /// What the data directory is to become.
    pub intent: Intent,
    /// How far it has come.
    pub stage: RestoreStage,
}

/// What a data directory is to become. An attempt continues only an earlier one with the same intent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    /// A later PostgresCluster on this volume makes its own choice of a backup.
    pub cluster_uid: String,
    /// The backup that is restored.
    pub backup_id: String,
    /// The hash of that backup's manifest.
    pub manifest_sha256: String,
    /// None for a replica, which follows its primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Course>,
}

/// What a recovery was asked for, and what its plan has made of that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Course {
    /// What was asked for.
    pub request: Request,
    /// A target that leads to the same data from this backup, and that needs no search.
    pub stop: RecoveryTarget,
    /// The timeline on whose history the target was found.
    pub followed: TimelineId,
    /// The history whose WAL is replayed.
    pub history: TimelineHistory,
    /// The timeline on which the replay ends.
    pub timeline: TimelineId,
}

/// What the spec or the register asks a recovery for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    /// The source's place in its object store.
    pub place: String,
    /// Empty if pgherd chooses the backup.
    pub backup_id: String,
    /// Where the recovery is to end.
    pub target: RecoveryTarget,
    /// None if pgherd chooses the history.
    pub timeline: Option<TimelineId>,
}

/// How far a restore has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RestoreStage {
    /// PostgreSQL has never run on the files.
    Download,
    /// PostgreSQL may have changed them.
    Replay,
}

/// What the data directory shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remains {
    /// The download has come to its end.
    pub is_restored: bool,
    /// It has its WAL and `recovery.signal`. PostgreSQL deletes that file when the replay ends, so masking has not begun either.
    pub is_recovering: bool,
}

/// Where an attempt begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sequel {
    /// With an empty data directory.
    Anew,
    /// With the part of the backup that is missing.
    Download,
    /// With the first start of PostgreSQL.
    Start,
    /// At PostgreSQL's last restartpoint.
    Replay,
}

/// Decides where an attempt with this intent begins.
#[must_use]
pub fn decide_sequel(earlier: Option<&UnfinishedRestore>, intent: &Intent, remains: Remains) -> Sequel {
    let stage = earlier.filter(|earlier| earlier.intent == *intent).map(|earlier| earlier.stage);
    match (stage, remains.is_restored) {
        (Some(RestoreStage::Download), false) => Sequel::Download,
        (Some(RestoreStage::Download), true) => Sequel::Start,
        // Without the signal, a start would be a crash recovery, which passes the target.
        (Some(RestoreStage::Replay), true) if remains.is_recovering => Sequel::Replay,
        _ => Sequel::Anew,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTED: &str = r#"{"intent":{"clusterUid":"u","backupId":"b","manifestSha256":"m","recovery":{
        "request":{"place":"s3://b/c","backupId":"","target":{"name":"x"},"timeline":null},"stop":{"lsn":"0/28"},
        "followed":1,"history":{"timeline":1,"ancestors":[]},"timeline":1}},"stage":"replay"}"#;

    #[test]
    fn files_that_postgres_has_touched_are_kept_only_while_its_recovery_is_unfinished() {
        let noted: UnfinishedRestore = serde_json::from_str(NOTED).unwrap();
        for (stage, is_restored, is_recovering, sequel) in [
            (RestoreStage::Download, false, false, Sequel::Download),
            (RestoreStage::Download, true, false, Sequel::Start),
            (RestoreStage::Download, true, true, Sequel::Start),
            (RestoreStage::Replay, true, true, Sequel::Replay),
            (RestoreStage::Replay, true, false, Sequel::Anew),
            (RestoreStage::Replay, false, true, Sequel::Anew),
        ] {
            let (earlier, remains) =
                (UnfinishedRestore { stage, ..noted.clone() }, Remains { is_restored, is_recovering });
            assert_eq!(decide_sequel(Some(&earlier), &noted.intent, remains), sequel, "{stage:?} {remains:?}");
            assert_eq!(decide_sequel(None, &noted.intent, remains), Sequel::Anew);
        }
    }

    #[test]
    fn another_cluster_backup_or_target_begins_anew() {
        let earlier: UnfinishedRestore = serde_json::from_str(NOTED).unwrap();
        let remains = Remains { is_restored: true, is_recovering: true };
        for (before, after) in [(r#""u""#, r#""v""#), (r#""m""#, r#""n""#), (r#""x""#, r#""y""#), ("0/28", "0/30")] {
            let next: UnfinishedRestore = serde_json::from_str(&NOTED.replace(before, after)).unwrap();
            assert_eq!(decide_sequel(Some(&earlier), &next.intent, remains), Sequel::Anew, "{after}");
        }
    }
}
