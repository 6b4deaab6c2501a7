//! The part of an object store that a schedule's Jobs work on: the cluster that it belongs to, and the Backup objects that speak of it. From the
//! stores alone.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use jiff::Timestamp;
use kube::ResourceExt;
use pgherd_core::{
    backup::{maker::Maker, record::ClusterLocation},
    postgres::lsn::Lsn,
};
use pgherd_crds::{
    Backup, BackupSchedule, PostgresCluster, Reason,
    names::keys,
    v1alpha1::{
        backup::{BackupPhase, WalRetention},
        conditions::READY,
        shared::Condition,
    },
};

use super::decide::Task;
use crate::{
    backup::status::{find_distrust, is_good},
    context::Context,
    job_api::prune::config::ScheduleConfig,
    lifecycle::permit,
    postgres_cluster::validate::{ValidatedStore, store::find_store},
    retention_rules::{choose_heir, find_maker, is_automatic, would_keep},
};

/// A cluster's part of its store.
pub struct StoreTarget {
    pub(super) cluster: Arc<PostgresCluster>,
    pub(super) store: ValidatedStore,
    pub(super) location: ClusterLocation,
    /// All Backups of the cluster.
    pub(super) backups: Vec<Arc<Backup>>,
    /// All its BackupSchedules.
    pub(super) schedules: Vec<Arc<BackupSchedule>>,
}

impl StoreTarget {
    /// None while the cluster, its store or its system identifier is not known.
    #[must_use]
    pub fn observe(context: &Context, namespace: &str, cluster: &str) -> Option<Self> {
        let found = context.stores.clusters.get(namespace, cluster)?;
        let store = find_store(&found, namespace).ok().flatten()?;
        let system_id = found.status.as_ref()?.system_id.clone()?;
        let location = ClusterLocation { store: store.config.clone(), cluster: cluster.to_owned(), system_id };
        let backups = context.stores.backups.of_cluster(namespace, cluster);
        let schedules = context.stores.schedules.of_cluster(namespace, cluster);
        Some(Self { cluster: found, store, location, backups, schedules })
    }

    /// Whether the cluster's state lets this task begin a run.
    pub(super) fn permits<T: Task>(&self) -> bool {
        permit(T::DUTY, &self.cluster).is_ok()
    }

    pub(super) fn find(&self, name: &str) -> Option<&Backup> {
        self.backups.iter().find(|backup| backup.name_any() == name).map(|backup| &**backup)
    }

    /// Id of a backup whose data lies here, good or not; none for all others.
    pub(super) fn id_of<'a>(&self, backup: &'a Backup) -> Option<&'a str> {
        let status = backup.status.as_ref()?;
        let id = status.id.as_deref()?;
        let is_here = status.destination.as_ref().is_some_and(|at| self.location.is_destination(id, at));
        let is_pruned = |condition: &Condition| condition.type_ == READY && condition.reason == Reason::Pruned;
        let has_data = status.phase == Some(BackupPhase::Completed) && !status.conditions.iter().any(is_pruned);
        (is_here && has_data).then_some(id)
    }

    /// Sorts the older of two backups whose data lies here first, as [`pgherd_core::backup::record::BackupRecord::order`] does; with the id.
    pub(super) fn order_of<'a>(&self, backup: &'a Backup) -> Option<(Option<u32>, Option<Lsn>, &'a str)> {
        let (id, status) = (self.id_of(backup)?, backup.status.as_ref()?);
        let stop = status.stop_lsn.as_ref().and_then(|lsn| lsn.parse().ok());
        Some((status.timeline, stop, id))
    }

    /// The restorable backups here that hold changes since one of these ids, or since one of those: each with its parent's id.
    pub(super) fn list_descendants(&self, ids: &[String]) -> Vec<(&Backup, &str)> {
        let here = self.backups.iter().filter_map(|backup| Some((self.order_of(backup)?, &**backup)));
        let mut here: Vec<_> = here.collect();
        // A parent is older than its children.
        here.sort_by_key(|(order, _)| *order);
        let mut found: Vec<(&Backup, &str)> = Vec::new();
        for ((.., own), backup) in here {
            let Some(parent) = backup.status.as_ref().and_then(|status| status.parent.as_deref()) else { continue };
            let of_found = found.iter().any(|(other, _)| self.id_of(other) == Some(parent));
            let is_named = |id: &str| ids.iter().any(|named| named == id);
            if !is_named(own) && (is_named(parent) || of_found) {
                found.push((backup, parent));
            }
        }
        found.retain(|(backup, _)| is_restorable(backup));
        found
    }

    fn list_ids(&self, wanted: impl Fn(&Backup) -> bool) -> Vec<String> {
        let chosen = self.backups.iter().filter(|backup| wanted(backup));
        let oldest_first: BTreeSet<_> = chosen.filter_map(|backup| self.order_of(backup)).collect();
        oldest_first.into_iter().map(|(_, _, id)| id.to_owned()).collect()
    }

    /// Ids of the backups that are said to have data here, oldest first.
    pub(super) fn list_known(&self) -> Vec<String> {
        self.list_ids(|_| true)
    }

    /// Whether the absence of its data is a loss.
    pub(super) fn would_keep(&self, backup: &Backup, now: Timestamp) -> bool {
        would_keep(backup, &self.backups, &self.schedules, now)
    }

    /// [`Self::list_known`] without the older backups that are known to be lost. Their objects stay, so each run would report them again.
    pub(super) fn list_expected(&self, now: Timestamp) -> Vec<String> {
        let newest = self.list_known().pop();
        self.list_ids(|backup| {
            self.id_of(backup) == newest.as_deref() || !(is_gone(backup) && self.would_keep(backup, now))
        })
    }

    /// Ids of those that were found unusable.
    pub(super) fn list_damaged(&self) -> Vec<String> {
        self.list_ids(|backup| !is_restorable(backup))
    }

    /// What the retention of this schedule is told about the Backup objects. New clusters are to be restored from those named in `held`.
    pub(super) fn describe_schedule(&self, schedule: &str, held: &BTreeSet<String>) -> ScheduleConfig {
        let makers: BTreeSet<Maker> = self.backups.iter().map(|backup| find_maker(backup)).collect();
        let with_ids = |maker: &Maker| (maker.clone(), self.list_ids(|backup| find_maker(backup) == *maker));
        ScheduleConfig {
            name: schedule.to_owned(),
            cluster_created_at: self.cluster.creation_timestamp().map_or(Timestamp::MAX, |time| time.0).as_second(),
            makers: makers.iter().map(with_ids).collect(),
            is_heir: choose_heir(&self.schedules).as_deref() == Some(schedule),
            is_automatic: self.schedules.iter().any(|known| known.name_any() == schedule && is_automatic(known)),
            own_wal_only: self.list_own_wal_only(held),
            all_wal: self
                .list_ids(|it| it.spec.wal_retention == Some(WalRetention::All) || held.contains(&it.name_any())),
        }
    }

    /// Ids of those that need only their own WAL. One that a new cluster is to be restored from (`held`, by name) needs all.
    pub(super) fn list_own_wal_only(&self, held: &BTreeSet<String>) -> Vec<String> {
        self.list_ids(|backup| {
            backup.spec.wal_retention == Some(WalRetention::Own) && !held.contains(&backup.name_any())
        })
    }

    /// The name of each Backup by its id.
    pub(super) fn list_names(&self) -> BTreeMap<String, String> {
        self.backups.iter().filter_map(|backup| Some((self.id_of(backup)?.to_owned(), backup.name_any()))).collect()
    }

    /// Bytes that a restore of this backup writes at most. A member of its chain that has no Backup counts as `unknown` bytes.
    pub(super) fn estimate_restore(&self, backup: &Backup, unknown: u64) -> u64 {
        let find = |id: &str| self.backups.iter().find(|other| self.id_of(other) == Some(id))?.status.as_ref();
        let chain = std::iter::successors(backup.status.as_ref(), |child| find(child.parent.as_deref()?));
        let chain: Vec<_> = chain.take(self.backups.len()).collect();
        let lost = chain.last().and_then(|oldest| oldest.parent.as_ref()).map_or(0, |_| unknown);
        let bytes = chain
            .iter()
            .map(|member| member.bytes_done.map_or(unknown, i64::unsigned_abs))
            .fold(lost, u64::saturating_add);
        // pg_combinebackup writes its result beside the members.
        if chain.iter().any(|member| member.parent.is_some()) { bytes.saturating_mul(2) } else { bytes }
    }

    /// Id of the newest restorable backup that this schedule made.
    pub(super) fn newest_of(&self, schedule: &str) -> Option<String> {
        // Retention waits for the primary's look at a new backup, because that look notes the commits which must stay.
        let newest = self.newest_known(|backup| is_of_schedule(backup, schedule) && is_restorable(backup))?;
        self.id_of(newest).map(str::to_owned)
    }

    /// The newest backup of the cluster that a restore would use, once it is known whether the archive has its WAL.
    pub(super) fn newest_to_verify(&self) -> Option<&Backup> {
        self.newest_known(is_trusted)
    }

    /// The same among the backups of one schedule.
    pub(super) fn newest_to_read_back(&self, schedule: &str) -> Option<&Backup> {
        self.newest_known(|backup| is_of_schedule(backup, schedule) && is_trusted(backup))
    }

    /// The newest one that was found not to come back, although its objects are there.
    pub(super) fn newest_condemned(&self) -> Option<&Backup> {
        self.newest_known(|backup| !is_restorable(backup) && !is_gone(backup))
    }

    fn newest_known(&self, wanted: impl Fn(&Backup) -> bool) -> Option<&Backup> {
        let known = |backup: &&Arc<Backup>| {
            wanted(backup) && backup.status.as_ref().is_some_and(|status| status.pitr_ready.is_some())
        };
        let here = self.backups.iter().filter(known).filter_map(|backup| Some((self.order_of(backup)?, &**backup)));
        here.max_by_key(|(order, _)| *order).map(|(_, backup)| backup)
    }

    /// Ids of the Backups with these names.
    pub(super) fn list_named(&self, names: &BTreeSet<String>) -> Vec<String> {
        self.list_ids(|backup| names.contains(&backup.name_any()))
    }
}

fn is_gone(backup: &Backup) -> bool {
    let mut conditions = backup.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.type_ == READY && condition.reason == Reason::BackupGone)
}

pub(super) fn is_of_schedule(backup: &Backup, schedule: &str) -> bool {
    backup.labels().get(keys::SCHEDULE).is_some_and(|label| label == schedule)
}

fn is_trusted(backup: &Backup) -> bool {
    is_restorable(backup) && backup.status.as_ref().and_then(find_distrust).is_none()
}

/// By the operator or by hand.
fn is_restorable(backup: &Backup) -> bool {
    backup.status.as_ref().is_some_and(is_good)
}
