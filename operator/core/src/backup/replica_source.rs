//! Which copy a new replica is built from: a backup with the archive's WAL, or a running instance. Decides in two
//! steps: [`choose_backup`] by what is known at once, [`confirm_archive`] when the archive was looked through. It asks
//! no store and no server.

use crate::{
    agent_api::ReplicaSourcePolicy,
    backup::{
        chain::{resolve_chain, warn_of_chain},
        record::{BackupRecord, FULL_FORMAT, INCREMENTAL_FORMAT},
    },
    postgres::{lsn::Lsn, timeline::TimelineHistory},
    quantity::render_bytes,
};

/// Bounds of the cost decision, after Patroni's `threshold_megabytes` and `threshold_backup_size_percentage`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CostLimits {
    /// With more WAL to replay than this many bytes, an instance is copied, unless that is less than a tenth of the backup.
    pub max_wal_bytes: u64,
    /// With more WAL than this share of the backup's size in percent, an instance is copied...
    pub max_wal_percent: u64,
    /// ...unless it is less than this many bytes: on a small database everything is quick.
    pub always_wal_bytes: u64,
}

impl Default for CostLimits {
    fn default() -> Self {
        Self { max_wal_bytes: 10 << 30, max_wal_percent: 30, always_wal_bytes: 1 << 30 }
    }
}

impl CostLimits {
    /// The most WAL in bytes that is worth it with a backup of `copy_bytes`. A copy of a large instance goes through one sender and
    /// can't resume, so the bound grows with the backup.
    #[must_use]
    pub fn bound(&self, copy_bytes: u64) -> u64 {
        let share = u128::from(copy_bytes) * u128::from(self.max_wal_percent) / 100;
        let share = u64::try_from(share).unwrap_or(u64::MAX);
        share.max(self.always_wal_bytes).min(self.max_wal_bytes.max(copy_bytes / 10))
    }
}

/// What the choice depends on.
#[derive(Clone, Copy, Debug)]
pub struct SourceQuestion<'a> {
    /// The backups in the store, in any order.
    pub backups: &'a [BackupRecord],
    /// The primary's system identifier.
    pub system_id: &'a str,
    /// The primary's `server_version_num`.
    pub server_version: u32,
    /// The primary's history.
    pub history: &'a TimelineHistory,
    /// The primary's current LSN.
    pub primary_lsn: Lsn,
    /// What the user wants.
    pub policy: ReplicaSourcePolicy,
    /// The bounds.
    pub limits: CostLimits,
}

/// The copy to build from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A backup.
    Backup {
        /// Its id.
        id: String,
        /// One sentence with the numbers.
        reason: String,
        /// WAL to replay up to the primary's current LSN, in bytes.
        wal_bytes: u64,
        /// Bytes of the backup's archives, unpacked; of a chain those of all its members.
        copy_bytes: u64,
    },
    /// A copy from an instance.
    Instance {
        /// One sentence: why no backup.
        reason: String,
    },
}

/// Chooses the usable backup with the least WAL to replay, if it is worth it.
#[must_use]
pub fn choose_backup(question: &SourceQuestion<'_>) -> Source {
    if question.policy == ReplicaSourcePolicy::Instance {
        return instance("replicaSource is Instance".to_owned());
    }
    let mut newest_first: Vec<&BackupRecord> = question.backups.iter().collect();
    newest_first.sort_by(|a, b| (b.start_lsn, &b.id).cmp(&(a.start_lsn, &a.id)));
    let Some(newest) = newest_first.iter().max_by_key(|backup| backup.order()) else {
        return instance("the object store holds no backup of this cluster".to_owned());
    };
    let Some(backup) = newest_first.iter().find(|backup| why_unusable(backup, question).is_none()) else {
        let why = why_unusable(newest, question).unwrap_or_default();
        return instance(format!(
            "none of {} backup(s) can be used; the newest, {}, {why}",
            newest_first.len(),
            newest.id
        ));
    };
    let wal_bytes = question.primary_lsn.bytes_since(backup.start_lsn);
    let chain = resolve_chain(question.backups, &backup.id).unwrap_or_default();
    let copy_bytes = chain.iter().fold(0u64, |sum, member| sum.saturating_add(member.tar_bytes));
    let bound = question.limits.bound(copy_bytes);
    let members = if chain.len() > 1 { format!(" in a chain of {} backups", chain.len()) } else { String::new() };
    let numbers = format!(
        "backup {} holds {}{members} and needs {} of WAL to reach the primary",
        backup.id,
        render_bytes(copy_bytes),
        render_bytes(wal_bytes)
    );
    let reason = match question.policy {
        ReplicaSourcePolicy::Auto if wal_bytes > bound => {
            return instance(format!(
                "{numbers}; with more than {} of WAL a copy from an instance is faster",
                render_bytes(bound)
            ));
        }
        ReplicaSourcePolicy::Backup => format!("{numbers}; replicaSource is Backup"),
        _ => format!("{numbers}; with up to {} of WAL a backup is better than a copy", render_bytes(bound)),
    };
    Source::Backup { id: backup.id.clone(), reason, wal_bytes, copy_bytes }
}

/// Why the backup can't become a replica of the primary, as the end of a sentence; None when it can.
fn why_unusable(backup: &BackupRecord, question: &SourceQuestion<'_>) -> Option<String> {
    let (theirs, ours) = (backup.server_version / 10_000, question.server_version / 10_000);
    if ![FULL_FORMAT, INCREMENTAL_FORMAT].contains(&backup.format) {
        return Some(format!("has the format {}, which this version does not know", backup.format));
    }
    if backup.system_id != question.system_id {
        return Some(format!("is of another database system ({} instead of {})", backup.system_id, question.system_id));
    }
    if theirs != ours {
        return Some(format!("is of PostgreSQL {theirs}, the primary of {ours}"));
    }
    match resolve_chain(question.backups, &backup.id).map(|chain| warn_of_chain(&chain)) {
        Err(error) => return Some(format!("cannot be restored: {error}")),
        Ok(Some(warning)) => return Some(format!("is not trusted: {warning}")),
        Ok(None) => {}
    }
    if !question.history.contains(backup.timeline, backup.stop_lsn) {
        let left = question.history.ancestors.iter().find(|entry| entry.timeline == backup.timeline);
        let left = left.map_or_else(
            || "which is not on the primary's history".to_owned(),
            |entry| format!("which the primary's history left at {}, before the backup's end", entry.switch_lsn),
        );
        return Some(format!("ends at {} of timeline {}, {left}", backup.stop_lsn, backup.timeline.0));
    }
    // Before an empty timeline the history's file can name a later switch point. The primary would stream abandoned WAL up to it.
    let ahead = question.history.ancestors.iter().filter(|entry| entry.timeline >= backup.timeline);
    if !ahead.is_sorted_by(|left, next| left.switch_lsn < next.switch_lsn) {
        return Some("is from before a restore that skipped a timeline".to_owned());
    }
    (backup.stop_lsn > question.primary_lsn)
        .then(|| format!("ends at {}, ahead of the primary at {}", backup.stop_lsn, question.primary_lsn))
}

/// The choice after the archive was looked through: with `missing` files the backup can't be used, whatever the policy.
#[must_use]
pub fn confirm_archive(chosen: Source, missing: &[String]) -> Source {
    match (chosen, missing.first()) {
        (Source::Backup { id, .. }, Some(first)) => instance(format!(
            "the archive lacks {} WAL file(s) between backup {id} and the primary, the first is {first}",
            missing.len()
        )),
        (chosen, _) => chosen,
    }
}

fn instance(reason: String) -> Source {
    Source::Instance { reason }
}
