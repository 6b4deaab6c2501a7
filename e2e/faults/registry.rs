//! Every fault by number, name and what it does. Numbers are never given again, so that results of
//! different times can be compared.

use futures::future::BoxFuture;
use pgherd_e2e::Result;

use crate::{
    archive, backups, clients, control_plane, departures, former_primary, full_archive, hangs, hibernations,
    membership, migrations, mode::Mode, network, node_faults, operator, pods, power, processes, recoveries, register,
    restartpoints, rollouts, scene::Scene, shortages, slow_node, slowness, standbys, succession, upgrades, volumes,
};

/// Does something to a cluster, undoes it, and claims what the fault alone can claim.
pub(crate) type Inject = for<'a> fn(&'a Scene) -> BoxFuture<'a, Result<()>>;

/// What is done about a fault.
pub(crate) enum Plan {
    /// It is injected.
    Inject { mode: Mode, short: bool, inject: Inject },
    /// It is not, for this reason.
    NotInjected(&'static str),
}

/// A fault.
pub(crate) struct Fault {
    pub(crate) number: &'static str,
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) plan: Plan,
}

impl Fault {
    pub(crate) fn is_short(&self) -> bool {
        matches!(self.plan, Plan::Inject { short: true, .. })
    }

    /// The longest time without a write that the list allows, in milliseconds; a longer one is noted, not judged, since a busy
    /// machine is slow.
    pub(crate) fn goal_ms(&self) -> Option<u64> {
        match (self.number, self.name.ends_with("-off")) {
            ("1" | "5", _) => Some(5_000),
            ("41", _) if self.name.starts_with("zone") => Some(5_000),
            // It lasts until the user acts.
            ("7", _) if self.name.starts_with("only") => None,
            // It lasts as long as the cut.
            ("41", _) if self.name.starts_with("isolated") => None,
            ("41" | "10", false) => Some(10_000),
            ("45", _) if self.name.contains("deleted") => Some(10_000),
            ("44", _) if self.name.ends_with("-dies") => Some(20_000),
            ("44", _) => Some(3_000),
            ("2" | "3" | "4" | "6" | "7" | "8" | "10" | "34" | "35" | "41", _) => Some(20_000),
            ("9" | "13" | "14", _) => Some(2_000),
            ("47", _) if self.name.ends_with("-in-failover") => Some(20_000),
            ("47", _) => Some(2_000),
            _ => None,
        }
    }

    /// The primary changes on purpose and nothing else goes wrong, so clients may get only errors that their libraries retry.
    pub(crate) fn is_planned_change(&self) -> bool {
        ["switchover", "rollout", "node-drained", "pod-deleted", "upgrade"].contains(&self.name)
    }

    /// The fault itself promotes a second instance.
    pub(crate) fn may_overlap(&self) -> bool {
        self.name == "replica-promoted-by-hand"
    }

    /// Every instance comes back in time, so even mode `Off` must lose nothing.
    pub(crate) fn must_lose_nothing(&self) -> bool {
        matches!(self.number, "64" | "66" | "69")
    }

    /// While a prepared transaction is open, no new replica gets a copy of the consumer's slot, and a rollout waits five minutes for one.
    pub(crate) fn rebuilds_all_replicas(&self) -> bool {
        self.name == "woken-without-node"
    }

    /// The fault removes the cluster, so that there is nothing to check after it.
    pub(crate) fn leaves_nothing(&self) -> bool {
        self.name == "cluster-deleted"
    }
}

macro_rules! faults {
    ($($number:literal $name:literal $title:literal $what:tt $(($($argument:tt)*))?;)*) => {
        vec![$(Fault { number: $number, name: $name, title: $title, plan: faults!(@ $what $($($argument)*)?) }),*]
    };
    (@ short $inject:path) => { faults!(@@ Mode::Required, true, $inject) };
    (@ required $inject:path) => { faults!(@@ Mode::Required, false, $inject) };
    (@ off $inject:path) => { faults!(@@ Mode::Off, false, $inject) };
    (@ short_off $inject:path) => { faults!(@@ Mode::Off, true, $inject) };
    (@ short_single $inject:path) => { faults!(@@ Mode::Single, true, $inject) };
    (@ short_backed $inject:path) => { faults!(@@ Mode::Backed, true, $inject) };
    (@ disk $inject:path) => { faults!(@@ Mode::OwnDisk, false, $inject) };
    (@ ext4 $inject:path) => { faults!(@@ Mode::Ext4Disk, false, $inject) };
    (@ single_disk $inject:path) => { faults!(@@ Mode::SingleDisk, false, $inject) };
    (@ backed $inject:path) => { faults!(@@ Mode::Backed, false, $inject) };
    (@ small $inject:path) => { faults!(@@ Mode::SmallDisks, false, $inject) };
    (@ storeless $inject:path) => { faults!(@@ Mode::SmallDisksAlone, false, $inject) };
    (@ former $inject:path) => { faults!(@@ Mode::Former, false, $inject) };
    (@ logical $inject:path) => { faults!(@@ Mode::Logical, false, $inject) };
    (@ not $reason:literal) => { Plan::NotInjected($reason) };
    (@@ $mode:expr, $short:literal, $inject:path) => {
        Plan::Inject { mode: $mode, short: $short, inject: |scene| Box::pin($inject(scene)) }
    };
}

/// All of them.
pub(crate) fn all() -> Vec<Fault> {
    [faults_of_primaries(), faults_of_decisions(), faults_of_disks(), faults_of_surroundings(), faults_of_stores()]
        .into_iter()
        .flatten()
        .collect()
}

/// The faults that these words name, or all if there are no words.
pub(crate) fn choose<'a>(all: &'a [Fault], words: &[String]) -> Result<Vec<&'a Fault>> {
    let mut chosen = Vec::new();
    for word in words {
        let mut found: Vec<_> = all.iter().filter(|fault| fault.number == word || fault.name == word).collect();
        if found.is_empty() {
            found.extend(all.iter().filter(|fault| fault.name.starts_with(word)));
        }
        if found.is_empty() {
            return Err(format!("there is no fault {word}; --list names all").into());
        }
        chosen.append(&mut found);
    }
    Ok(if words.is_empty() { all.iter().collect() } else { chosen })
}

/// Numbers 1 to 13: what happens to the primary, and between it and others.
#[rustfmt::skip]
fn faults_of_primaries() -> Vec<Fault> {
    faults! {
        "1" "postmaster-killed" "kill -9 of the primary's postmaster" short (processes::postmaster_killed);
        "1" "postmaster-killed-off" "the same in mode Off" off (processes::postmaster_killed);
        "2" "supervisor-killed" "kill -9 of PID 1 of the primary's container" short (processes::supervisor_killed);
        "3" "agent-stopped" "SIGSTOP of the primary's agent alone" short (processes::agent_stopped);
        "3" "agent-stopped-off" "the same in mode Off" off (processes::agent_stopped);
        "4" "postgres-stopped" "SIGSTOP of the primary's postmaster and its sessions" required (processes::postgres_stopped);
        "4" "postmaster-stopped" "SIGSTOP of the primary's postmaster alone, while its sessions go on" required (processes::postmaster_stopped);
        "5" "pod-deleted" "the primary's pod is deleted" short (pods::deleted);
        "5" "pod-deleted-by-force" "the primary's pod is deleted without grace" required (pods::deleted_by_force);
        "6" "pod-twin" "the pod is forgotten while its container hangs, and a twin starts" required (pods::twin);
        "7" "node-dead" "the primary's node dies" required (node_faults::node_dead);
        "7" "node-dead-off" "the same in mode Off" off (node_faults::node_dead);
        "7" "only-node-dead" "the node of a single instance dies, and its volume moves" single_disk (node_faults::only_node_dead);
        "8" "node-dead-with-leader" "the node of the primary and of the leading operator dies" required (node_faults::node_dead_with_leader);
        "9" "primary-without-api" "the primary is cut from the API server for 40 s" short (network::without_api);
        "10" "primary-isolated" "the primary is cut from API, peers and operator; clients stay" short (network::isolated);
        "10" "primary-isolated-off" "the same in mode Off" off (network::isolated);
        "11" "primary-without-peers" "the primary is cut from its replicas for 20 s" required (network::without_peers);
        "12" "one-way-peers-in" "packets from the replicas to the primary vanish" required (network::peers_in);
        "12" "one-way-peers-out" "packets from the primary to the replicas vanish" required (network::peers_out);
        "12" "one-way-api-in" "packets from the API server to the primary vanish" required (network::api_in);
        "12" "one-way-api-out" "packets from the primary to the API server vanish" required (network::api_out);
        "13" "primary-without-operator" "the operators are cut from the primary for 40 s" required (network::without_operator);
    }
}

/// Numbers 14 to 30: the API server, the register, and one fault after another.
#[rustfmt::skip]
fn faults_of_decisions() -> Vec<Fault> {
    faults! {
        "14" "api-stopped-10s" "the API server hangs for 10 s" short (control_plane::stopped_10);
        "14" "api-stopped-300s" "the API server hangs for 5 min" required (control_plane::stopped_300);
        "14" "api-killed-60s" "the API server is gone for 60 s" required (control_plane::killed_60);
        "15" "api-stopped-replica-dead" "the API server and one replica hang for 30 s" required (control_plane::stopped_and_a_replica_dead);
        "16" "api-slow-3s" "every request to the API server arrives 3 s late" required (control_plane::slow_3);
        "16" "api-slow-10s" "every request to the API server arrives 10 s late" required (control_plane::slow_10);
        "16" "api-errors" "a quarter of all requests to the API server is answered with 500 or 429" required (control_plane::errors);
        "17" "watch-stuck" "watches say nothing and end with 410 Gone while the primary hangs" required (control_plane::stuck_watches);
        "18" "stale-read-off" "the operators read the Lease and all else of the cluster as it was 40 s ago" off (control_plane::stale_reads);
        "19" "lease-deleted" "the Lease is deleted by hand" required (register::deleted);
        "19" "lease-gone-back" "the Lease returns to its state from before a switchover" required (register::gone_back);
        "19" "lease-malformed" "the register becomes malformed JSON by hand" required (register::malformed);
        "19" "lease-other-holder" "another pod is written into the register by hand" required (register::other_holder);
        "19" "lease-contended" "a foreign writer changes the Lease without pause" required (register::contended);
        "20" "replica-without-operator" "a replica streams but the operator can't reach it; the primary dies" required (network::replica_without_operator);
        "21" "voter-dies-after-decision" "the other voter hangs as soon as the register names the winner" required (succession::voter_dies_after_decision);
        "22" "successor-dies" "the primary dies, then its successor" required (succession::successor_dies);
        "23" "outdated-returns-alone" "a replica that missed commits is the only one up" required (succession::outdated_returns_alone);
        "24" "candidate-killed" "the winner is killed as soon as the register names it" required (succession::candidate_killed);
        "24" "candidate-killed-at-promotion" "the winner is killed as soon as it has written down that it leads" required (succession::candidate_killed_at_promotion);
        "24" "candidate-killed-at-history" "the winner is killed as soon as its new timeline has a history" required (succession::candidate_killed_at_history);
        "25" "one-timeline-twice-off" "two promotions that don't know of each other must not take the same timeline" off (succession::one_timeline_twice);
        "26" "replica-promoted-by-hand" "a replica is promoted by hand and written to" required (succession::promoted_by_hand);
        "27" "old-primary-ahead" "the old primary returns with WAL that nobody acknowledged" required (succession::old_primary_ahead);
        "28" "ahead-replica-returns" "a replica that is ahead of the promoted one returns" off (succession::ahead_replica_returns);
        "29" "replica-wiped" "a replica loses its volume, then the primary dies" required (succession::wiped_replica);
        "30" "copy-killed" "a new copy of a replica is killed midway" required (succession::copy_killed);
        "30" "rebuild-without-room" "a replica is rebuilt on a disk that is 60 % full" disk (volumes::rebuild_without_room);
    }
}

/// Numbers 31 to 34: disks.
#[rustfmt::skip]
fn faults_of_disks() -> Vec<Fault> {
    faults! {
        "31" "disk-full" "the primary's disk is full for 60 s" disk (volumes::full);
        "31" "disk-full-on-replica" "a replica's disk is full for 40 s" disk (volumes::full_on_replica);
        "31" "disk-full-until-grown" "all disks are full, and the volumes grow" disk (volumes::full_until_grown);
        "31" "disk-grows-by-itself" "a small volume with autoGrow fills" single_disk (volumes::grows_by_itself);
        "32" "disk-errors" "every read, write and fsync on the primary's disk fails with EIO" disk (volumes::errors);
        "32" "disk-read-only" "the primary's file system becomes read-only" ext4 (volumes::read_only);
        "32" "disks-read-only" "the file systems of all instances become read-only" ext4 (volumes::all_read_only);
        "32" "disks-unmountable" "no volume can be mounted when the cluster wakes" disk (volumes::unmountable);
        "33" "disk-slow-5s" "every write to the primary's disk waits up to 5 s" disk (volumes::slow_5s);
        "33" "disk-slow-30s" "every write to the primary's disk waits up to 30 s" disk (volumes::slow_30s);
        "34" "disk-dead" "writes to the primary's disk never end, its network lives" disk (volumes::dead);
    }
}

/// Numbers 35 to 46, 56 to 66, 68 and 69: processors, clocks, networks, clients, changes.
#[rustfmt::skip]
fn faults_of_surroundings() -> Vec<Fault> {
    faults! {
        "35" "backend-killed" "kill -9 of a session's process" required (processes::backend_killed);
        "35" "out-of-memory" "a session takes more memory than the primary's container may have" required (processes::out_of_memory);
        "35" "agent-killed" "kill -9 of the primary's agent" required (processes::agent_killed);
        "36" "starved" "the primary's container gets 2 % of a processor for 60 s" required (processes::starved);
        "37" "clock-steps" "clocks step by an hour, drift, differ between pods" not ("all nodes share this machine's clock; pgherd decides by CLOCK_BOOTTIME, which nobody can set, and compares no time of one machine with another's; in the simulation a paused machine's clock stands still");
        "38" "node-paused-5s" "the primary's node hangs for 5 s" required (pods::paused_5);
        "38" "node-paused-12s" "the primary's node hangs for 12 s" required (pods::paused_12);
        "38" "node-paused-40s" "the primary's node hangs for 40 s" required (pods::paused_40);
        "39" "packets-lost" "5 % of the primary's packets vanish for 30 s" required (network::packets_lost);
        "39" "packets-late" "200 ms of latency, reordering, a small MTU" not ("the kernel of this machine has no netem");
        "40" "dns-down" "without DNS the primary's PostgreSQL dies, then its successor's container" required (network::dns_down);
        "40" "address-reused" "another cluster's pod gets an old pod's address" not ("addresses are given out by the node in order and can't be chosen; certificates name the pod and its namespace");
        "41" "node-cut" "the primary's node is cut from everything" short (node_faults::node_cut);
        "41" "node-cut-off" "the same in mode Off, while both replicas are behind" short_off (node_faults::node_cut_ahead);
        "41" "node-cut-with-leader" "the node of the primary and of the leading operator is cut off" required (node_faults::node_cut_with_leader);
        "41" "zone-without-api" "the primary and one replica are cut from the other replica, the operators and the API server" required (network::zone_without_api);
        "41" "zones-without-api" "the same, and the other replica is cut from the API server as well" required (network::zones_without_api);
        "41" "isolated-and-nobody-has-api" "the primary is cut from everybody, and the replicas from the API server" required (network::isolated_and_nobody_has_api);
        "42" "query-on-replica" "the replay of both replicas is held up by open transactions while the primary hangs" required (clients::query_on_replica);
        "42" "wait-cancelled" "waits for replicas are cancelled" required (clients::wait_cancelled);
        "42" "wait-terminated" "sessions that wait for replicas are ended" required (clients::wait_terminated);
        "43" "acknowledgements-changed" "W 1, 2, 1 under load, then the primary dies" required (membership::acknowledgements_changed);
        "43" "scaled" "3, 5, 2, 3 instances under load" required (membership::scaled);
        "44" "switchover" "a switchover is asked for" short (membership::switchover);
        "44" "switchover-target-dies" "the target of a switchover dies midway" required (membership::switchover_target_dies);
        "44" "node-drained" "the primary's node is drained" required (membership::drained);
        "45" "operator-killed-in-a-loop" "all operators are killed every few seconds while the primary hangs" required (operator::killed_in_a_loop);
        "45" "operator-deleted-in-a-loop" "all operators' pods are deleted by force every 5 s, and the primary's pod once" required (operator::deleted_in_a_loop);
        "46" "two-operators" "a second operator that knows nothing of the first" required (operator::two);
        "57" "rollout" "instances restart for a change of the spec" short (rollouts::alone);
        "57" "rollout-operators-killed" "the same while all operators are killed every few seconds" required (rollouts::operators_killed);
        "57" "rollout-api-stopped" "the same while the API server hangs for 20 s" required (rollouts::api_stopped);
        "57" "rollout-primary-cut" "the same, and the primary's node is cut off while the first replica restarts" required (rollouts::primary_cut);
        "58" "upgrade" "the cluster gets another major version in place" former (upgrades::alone);
        "58" "upgrade-operators-killed" "the same while all operators are killed every few seconds" former (upgrades::operators_killed);
        "58" "upgrade-api-stopped" "the same while the API server hangs for 20 s" former (upgrades::api_stopped);
        "58" "upgrade-primary-cut" "the same, and the primary's node is cut off while its data is upgraded" former (upgrades::primary_cut);
        "59" "migration" "databases move to another cluster and back" logical (migrations::alone);
        "59" "migration-operators-killed" "the same while all operators are killed every few seconds" logical (migrations::operators_killed);
        "59" "migration-api-stopped" "the same while the API server hangs for 20 s" logical (migrations::api_stopped);
        "59" "migration-source-cut" "the same after the node of the primary that is followed was cut off" logical (migrations::source_cut);
        "59" "migration-follower-cut" "the same after the node of the primary that follows was cut off" logical (migrations::follower_cut);
        "60" "hibernation-operators-killed" "the cluster is hibernated and woken while all operators are killed" required (hibernations::operators_killed);
        "60" "hibernation-api-stopped" "the same while the API server hangs for 10 s each time" required (hibernations::api_stopped);
        "60" "hibernation-node-cut" "the cluster is woken while the last primary's node is cut off" required (hibernations::node_cut);
        "61" "quota-one-replica-left" "the primary and one replica are deleted, and a quota refuses new pods" required (shortages::one_replica_left);
        "61" "quota-no-replica-left" "both replicas are deleted, and a quota refuses new pods" required (shortages::no_replica_left);
        "61" "woken-without-node" "the cluster wakes with another storage class while no node takes its pods" required (shortages::woken_without_node);
        "62" "slow-busy-primary" "80 sessions compute on a primary that has a quarter of a processor" required (slowness::busy_primary);
        "62" "slow-all-starved" "every instance is busy, and has 15 % of a processor" required (slowness::all_starved);
        "62" "slow-all-disks" "the disks of all instances stand still for 25 s" disk (slowness::all_disks_stall);
        "62" "slow-restartpoints" "the primary's pod is deleted during heavy writes, while the replicas' restartpoints are late" required (restartpoints::late_in_failover);
        "63" "former-primary-read" "a client on the primary's node reads through -rw while that node is cut off and healed" short (former_primary::read_on_healed_node);
        "64" "pods-deleted-in-turn-off" "all pods are deleted, the primary's last" short_off (departures::primary_last);
        "64" "pods-deleted-in-every-order-off" "all pods are deleted in each order, and at once" off (departures::every_order);
        "66" "power-cut-off" "all three instances lose their power in mode Off" short_off (power::cut);
        "66" "power-cut-single" "the only instance loses its power" short_single (power::cut);
        "66" "power-cut-required" "all three instances lose their power and their disks' cache in mode Required" disk (power::cut_with_cache);
        "66" "power-cut-cache-off" "the same for two instances in mode Off, with an archive" small (power::cut_with_cache);
        "65" "move-operators-and-holder-killed" "all operators and the future primary are killed during a planned move to a standby" required (standbys::operators_and_holder_killed);
        "68" "hang-replicas" "both replicas hang, and the advice is read" required (hangs::replicas);
        "68" "hang-all-but-one" "the primary and a replica hang, and the advice is read" required (hangs::all_but_one);
        "68" "hang-all" "all instances hang, and the advice is read" required (hangs::all);
        "69" "slow-node-switchover" "a switchover while one node follows Services only every 10 s" off (slow_node::switchover);
        "69" "slow-node-busy" "the same, just after another Service has changed" off (slow_node::switchover_after_other_change);
        "69" "slow-node-pod-deleted" "the primary's pod is deleted beside such a node" off (slow_node::pod_deleted);
        "69" "slow-node-rollout" "instances restart beside such a node" off (slow_node::rollout);
        "56" "cluster-deleted" "the cluster is deleted during a failover" required (membership::deleted_in_failover);
    }
}

/// Numbers 47 to 53, and 67: the object store, while WAL is archived, a backup is made, and one is read.
#[rustfmt::skip]
fn faults_of_stores() -> Vec<Fault> {
    faults! {
        "47" "store-down" "the store closes every connection while WAL is archived" backed (archive::down);
        "47" "store-slow" "the store takes 3 s for every request, for 40 s" backed (archive::slow);
        "47" "store-busy" "the store answers everything with 503 SlowDown" backed (archive::busy);
        "47" "store-denies" "the store answers everything with 403 AccessDenied" backed (archive::denies);
        "47" "store-credentials-expired" "the store answers everything with 403 ExpiredToken" backed (archive::expired);
        "47" "store-backlog" "200 MiB of WAL wait for the store, and the agent's memory is watched" backed (archive::backlog);
        "47" "store-down-in-failover" "the store is down, and the primary hangs" backed (archive::down_in_failover);
        "47" "store-expired-in-failover" "the credentials have expired, and the primary hangs" backed (archive::expired_in_failover);
        "47" "store-silent-in-failover" "the store goes with the primary, without a word" not ("covered by the end-to-end test store_outage, which cuts the node of both off");
        "48" "answers-cut" "answers of the store break off while a cluster is made from it" backed (recoveries::answers_cut);
        "48" "objects-damaged" "a bit is another one in each kind of object that a cluster is made from" backed (recoveries::objects_damaged);
        "48" "uploads-damaged" "a bit of what is uploaded is another one when the store gets it" backed (backups::uploads_damaged);
        "48" "completion-fails" "the end of each upload is answered with 200 and an error inside, or its answer lost" backed (backups::completion_fails);
        "48" "list-late" "a listing lacks what was written a moment ago" not ("MinIO, as S3, lists what it has written; nothing here trusts a listing to prove an absence of WAL or of backup.json");
        "49" "idle-backup" "an idle database is backed up and restored at once" backed (backups::idle);
        "50" "failover-in-backup" "the primary hangs in the middle of a base backup" backed (backups::failover_meanwhile);
        "50" "backup-source-dies" "the instance that a base backup is read from dies in its middle" backed (backups::source_dies);
        "50" "backup-job-killed" "the Job's pod is killed at the begin, in the data, and at the end" short_backed (backups::job_killed);
        "50" "backups-at-once" "two backups are asked for at once" backed (backups::two_at_once);
        "51" "old-primary-archives" "an isolated primary archives a segment that its successor knows by the same name" backed (archive::old_primary_archives);
        "52" "deleted-while-read" "a backup is deleted while a cluster is made from it" backed (backups::deleted_while_read);
        "52" "last-backup-expires" "the last good backup is beyond the retention, or to be deleted" not ("covered by the end-to-end test retention, and by property tests of the plan");
        "52" "clock-wrong" "the clock of whoever deletes is wrong by a year" not ("all nodes share one kernel's clock; a property test of the plan moves its clock, and the newest good backup stays at any time");
        "53" "recovery-into-own-path" "a living cluster is made anew elsewhere, with its own path in the store" backed (recoveries::into_own_path);
        "53" "recovery-segment-missing" "a WAL segment before the target is gone from the archive" backed (recoveries::segment_missing);
        "53" "recovery-before-base" "the target is older than the oldest backup" backed (recoveries::before_base);
        "67" "wal-fills-stale-grows-first" "the archive fails, both volumes fill in turn, and the first primary's grows first" small (full_archive::stale_grows_first);
        "67" "wal-fills-newest-grows-first" "the same, and the second primary's volume grows first" small (full_archive::newest_grows_first);
        "67" "wal-fills-store-repaired" "the same, but no volume grows, and the store is repaired" small (full_archive::store_repaired);
        "67" "wal-fills-stale-forced" "the same, and a user forces a failover to the first primary" small (full_archive::stale_is_forced);
        "67" "wal-fills-replica-away" "a replica stays away while the primary's volume is almost full" small (volumes::replica_stays_away);
        "67" "wal-fills-replica-away-storeless" "the same without an object store" storeless (volumes::replica_stays_away);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_number_of_the_list_is_there_and_every_name_is_used_once() {
        let all = all();
        let numbers: BTreeSet<u32> = all.iter().filter_map(|fault| fault.number.parse().ok()).collect();
        assert_eq!(numbers, (1..=53).chain(56..=69).collect());
        let names: BTreeSet<&str> = all.iter().map(|fault| fault.name).collect();
        assert_eq!(names.len(), all.len());
    }

    #[test]
    fn names_of_clusters_survive_yaml() {
        for mode in Mode::ALL {
            let object: serde_json::Value = yaml_serde::from_str(&mode.manifest()).expect("YAML");
            assert_eq!(object["metadata"]["name"], mode.cluster());
        }
    }
}
