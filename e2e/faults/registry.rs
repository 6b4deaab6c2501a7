//! Every fault by number, name and what it does, with the mode of its cluster and its properties. Numbers are never given again, so that
//! results of different times can be compared.

use crate::{
    archive, backups, clients, control_plane, defaults, departures,
    fault::{
        Fault, Group, Plan,
        Property::{
            GoalSeconds, LeavesNothing, MayOverlap, MustLoseNothing, PlannedChange, RebuildsAllReplicas, Short,
        },
    },
    former_primary, full_archive, hangs, hibernations, membership, migrations,
    mode::Mode,
    network, node_faults, operator, pods, power, processes, recoveries, register, restartpoints, rollouts, shortages,
    slow_node, slowness, standbys, succession, upgrades, volumes,
};

macro_rules! faults {
    (@ not $reason:literal) => { Plan::NotInjected($reason) };
    (@ $mode:ident $inject:path) => { Plan::Inject { mode: Mode::$mode, inject: |scene| Box::pin($inject(scene)) } };
    ($group:ident: $($number:literal $name:literal $title:literal $mode:ident ($($what:tt)*) $([$($property:expr),*])?;)*) => {
        vec![$(Fault {
            number: $number,
            name: $name,
            title: $title,
            group: Group::$group,
            plan: faults!(@ $mode $($what)*),
            properties: &[$($($property),*)?],
        }),*]
    };
}

/// All of them.
pub(crate) fn all() -> Vec<Fault> {
    let groups = [
        of_primary,
        of_control_plane,
        of_succession,
        of_disks,
        of_surroundings,
        of_changes,
        of_defaults,
        of_store,
        of_slow_node,
    ];
    groups.into_iter().flat_map(|list| list()).collect()
}

#[rustfmt::skip]
fn of_primary() -> Vec<Fault> {
    faults! { Primary:
        "1" "postmaster-killed" "kill -9 of the primary's postmaster" Required (processes::postmaster_killed) [Short, GoalSeconds(5)];
        "1" "postmaster-killed-off" "the same in mode Off" Off (processes::postmaster_killed) [GoalSeconds(5)];
        "2" "supervisor-killed" "kill -9 of PID 1 of the primary's container" Required (processes::supervisor_killed) [Short, GoalSeconds(20)];
        "3" "agent-stopped" "SIGSTOP of the primary's agent alone" Required (processes::agent_stopped) [Short, GoalSeconds(20)];
        "3" "agent-stopped-off" "the same in mode Off" Off (processes::agent_stopped) [GoalSeconds(20)];
        "4" "postgres-stopped" "SIGSTOP of the primary's postmaster and its sessions" Required (processes::postgres_stopped) [GoalSeconds(20)];
        "4" "postmaster-stopped" "SIGSTOP of the primary's postmaster alone, while its sessions go on" Required (processes::postmaster_stopped) [GoalSeconds(20)];
        "5" "pod-deleted" "the primary's pod is deleted" Required (pods::deleted) [Short, GoalSeconds(5), PlannedChange];
        "5" "pod-deleted-by-force" "the primary's pod is deleted without grace" Required (pods::deleted_by_force) [GoalSeconds(5)];
        "6" "pod-twin" "the pod is forgotten while its container hangs, and a twin starts" Required (pods::twin) [GoalSeconds(20)];
        "7" "node-dead" "the primary's node dies" Required (node_faults::node_dead) [GoalSeconds(20)];
        "7" "node-dead-off" "the same in mode Off" Off (node_faults::node_dead) [GoalSeconds(20)];
        "7" "only-node-dead" "the node of a single instance dies, and its volume moves" SingleDisk (node_faults::only_node_dead);
        "8" "node-dead-with-leader" "the node of the primary and of the leading operator dies" Required (node_faults::node_dead_with_leader) [GoalSeconds(20)];
        "9" "primary-without-api" "the primary is cut from the API server for 40 s" Required (network::without_api) [Short, GoalSeconds(2)];
        "10" "primary-isolated" "the primary is cut from API, peers and operator; clients stay" Required (network::isolated) [Short, GoalSeconds(10)];
        "10" "primary-isolated-off" "the same in mode Off" Off (network::isolated) [GoalSeconds(20)];
        "11" "primary-without-peers" "the primary is cut from its replicas for 20 s" Required (network::without_peers);
        "12" "one-way-peers-in" "packets from the replicas to the primary vanish" Required (network::peers_in);
        "12" "one-way-peers-out" "packets from the primary to the replicas vanish" Required (network::peers_out);
        "12" "one-way-api-in" "packets from the API server to the primary vanish" Required (network::api_in);
        "12" "one-way-api-out" "packets from the primary to the API server vanish" Required (network::api_out);
        "13" "primary-without-operator" "the operators are cut from the primary for 40 s" Required (network::without_operator) [GoalSeconds(2)];
    }
}

#[rustfmt::skip]
fn of_control_plane() -> Vec<Fault> {
    faults! { ControlPlane:
        "14" "api-stopped-10s" "the API server hangs for 10 s" Required (control_plane::stopped_10) [Short, GoalSeconds(2)];
        "14" "api-stopped-300s" "the API server hangs for 5 min" Required (control_plane::stopped_300) [GoalSeconds(2)];
        "14" "api-killed-60s" "the API server is gone for 60 s" Required (control_plane::killed_60) [GoalSeconds(2)];
        "15" "api-stopped-replica-dead" "the API server and one replica hang for 30 s" Required (control_plane::stopped_and_a_replica_dead);
        "16" "api-slow-3s" "every request to the API server arrives 3 s late" Required (control_plane::slow_3);
        "16" "api-slow-10s" "every request to the API server arrives 10 s late" Required (control_plane::slow_10);
        "16" "api-errors" "a quarter of all requests to the API server is answered with 500 or 429" Required (control_plane::errors);
        "17" "watch-stuck" "watches say nothing and end with 410 Gone while the primary hangs" Required (control_plane::stuck_watches);
        "18" "stale-read-off" "the operators read the Lease and all else of the cluster as it was 40 s ago" Off (control_plane::stale_reads);
        "19" "lease-deleted" "the Lease is deleted by hand" Required (register::deleted);
        "19" "lease-gone-back" "the Lease returns to its state from before a switchover" Required (register::gone_back);
        "19" "lease-malformed" "the register becomes malformed JSON by hand" Required (register::malformed);
        "19" "lease-other-holder" "another pod is written into the register by hand" Required (register::other_holder);
        "19" "lease-contended" "a foreign writer changes the Lease without pause" Required (register::contended);
        "45" "operator-killed-in-a-loop" "all operators are killed every few seconds while the primary hangs" Required (operator::killed_in_a_loop);
        "45" "operator-deleted-in-a-loop" "all operators' pods are deleted by force every 5 s, and the primary's pod once" Required (operator::deleted_in_a_loop) [GoalSeconds(10)];
        "46" "two-operators" "a second operator that knows nothing of the first" Required (operator::two);
    }
}

#[rustfmt::skip]
fn of_succession() -> Vec<Fault> {
    faults! { Succession:
        "20" "replica-without-operator" "a replica streams but the operator can't reach it; the primary dies" Required (network::replica_without_operator);
        "21" "voter-dies-after-decision" "the other voter hangs as soon as the register names the winner" Required (succession::voter_dies_after_decision);
        "22" "successor-dies" "the primary dies, then its successor" Required (succession::successor_dies);
        "23" "outdated-returns-alone" "a replica that missed commits is the only one up" Required (succession::outdated_returns_alone);
        "24" "candidate-killed" "the winner is killed as soon as the register names it" Required (succession::candidate_killed);
        "24" "candidate-killed-at-promotion" "the winner is killed as soon as it has written down that it leads" Required (succession::candidate_killed_at_promotion);
        "24" "candidate-killed-at-history" "the winner is killed as soon as its new timeline has a history" Required (succession::candidate_killed_at_history);
        "25" "one-timeline-twice-off" "two promotions that don't know of each other must not take the same timeline" Off (succession::one_timeline_twice);
        "26" "replica-promoted-by-hand" "a replica is promoted by hand and written to" Required (succession::promoted_by_hand) [MayOverlap];
        "27" "old-primary-ahead" "the old primary returns with WAL that nobody acknowledged" Required (succession::old_primary_ahead);
        "28" "ahead-replica-returns" "a replica that is ahead of the promoted one returns" Off (succession::ahead_replica_returns);
        "29" "replica-wiped" "a replica loses its volume, then the primary dies" Required (succession::wiped_replica);
        "30" "copy-killed" "a new copy of a replica is killed midway" Required (succession::copy_killed);
        "30" "rebuild-without-room" "a replica is rebuilt on a disk that is 60 % full" OwnDisk (volumes::rebuild_without_room);
        "63" "former-primary-read" "a client on the primary's node reads through -rw while that node is cut off and healed" Required (former_primary::read_on_healed_node) [Short];
        "64" "pods-deleted-in-turn-off" "all pods are deleted, the primary's last" Off (departures::primary_last) [Short, MustLoseNothing];
        "64" "pods-deleted-in-every-order-off" "all pods are deleted in each order, and at once" Off (departures::every_order) [MustLoseNothing];
        "68" "hang-replicas" "both replicas hang, and the advice is read" Required (hangs::replicas);
        "68" "hang-all-but-one" "the primary and a replica hang, and the advice is read" Required (hangs::all_but_one);
        "68" "hang-all" "all instances hang, and the advice is read" Required (hangs::all);
    }
}

#[rustfmt::skip]
fn of_disks() -> Vec<Fault> {
    faults! { Disks:
        "31" "disk-full" "the primary's disk is full for 60 s" OwnDisk (volumes::full);
        "31" "disk-full-on-replica" "a replica's disk is full for 40 s" OwnDisk (volumes::full_on_replica);
        "31" "disk-full-until-grown" "all disks are full, and the volumes grow" OwnDisk (volumes::full_until_grown);
        "31" "disk-grows-by-itself" "a small volume with autoGrow fills" SingleDisk (volumes::grows_by_itself);
        "32" "disk-errors" "every read, write and fsync on the primary's disk fails with EIO" OwnDisk (volumes::errors);
        "32" "disk-read-only" "the primary's file system becomes read-only" Ext4Disk (volumes::read_only);
        "32" "disks-read-only" "the file systems of all instances become read-only" Ext4Disk (volumes::all_read_only);
        "32" "disks-unmountable" "no volume can be mounted when the cluster wakes" OwnDisk (volumes::unmountable);
        "33" "disk-slow-5s" "every write to the primary's disk waits up to 5 s" OwnDisk (volumes::slow_5s);
        "33" "disk-slow-30s" "every write to the primary's disk waits up to 30 s" OwnDisk (volumes::slow_30s);
        "34" "disk-dead" "writes to the primary's disk never end, its network lives" OwnDisk (volumes::dead) [GoalSeconds(20)];
        "66" "power-cut-off" "all three instances lose their power in mode Off" Off (power::cut) [Short, MustLoseNothing];
        "66" "power-cut-single" "the only instance loses its power" Single (power::cut) [Short, MustLoseNothing];
        "66" "power-cut-required" "all three instances lose their power and their disks' cache in mode Required" OwnDisk (power::cut_with_cache) [MustLoseNothing];
        "66" "power-cut-cache-off" "the same for two instances in mode Off, with an archive" SmallDisks (power::cut_with_cache) [MustLoseNothing];
        "67" "wal-fills-stale-grows-first" "the archive fails, both volumes fill in turn, and the first primary's grows first" SmallDisks (full_archive::stale_grows_first);
        "67" "wal-fills-newest-grows-first" "the same, and the second primary's volume grows first" SmallDisks (full_archive::newest_grows_first);
        "67" "wal-fills-store-repaired" "the same, but no volume grows, and the store is repaired" SmallDisks (full_archive::store_repaired);
        "67" "wal-fills-stale-forced" "the same, and a user forces a failover to the first primary" SmallDisks (full_archive::stale_is_forced);
        "67" "wal-fills-replica-away" "a replica stays away while the primary's volume is almost full" SmallDisks (volumes::replica_stays_away);
        "67" "wal-fills-replica-away-storeless" "the same without an object store" SmallDisksAlone (volumes::replica_stays_away);
    }
}

#[rustfmt::skip]
fn of_surroundings() -> Vec<Fault> {
    faults! { Surroundings:
        "35" "backend-killed" "kill -9 of a session's process" Required (processes::backend_killed) [GoalSeconds(20)];
        "35" "out-of-memory" "a session takes more memory than the primary's container may have" Required (processes::out_of_memory) [GoalSeconds(20)];
        "35" "agent-killed" "kill -9 of the primary's agent" Required (processes::agent_killed) [GoalSeconds(20)];
        "36" "starved" "the primary's container gets 2 % of a processor for 60 s" Required (processes::starved);
        "37" "clock-steps" "clocks step by an hour, drift, differ between pods" not ("all nodes share this machine's clock; pgherd decides by CLOCK_BOOTTIME, which nobody can set, and compares no time of one machine with another's; in the simulation a paused machine's clock stands still");
        "38" "node-paused-5s" "the primary's node hangs for 5 s" Required (pods::paused_5);
        "38" "node-paused-12s" "the primary's node hangs for 12 s" Required (pods::paused_12);
        "38" "node-paused-40s" "the primary's node hangs for 40 s" Required (pods::paused_40);
        "39" "packets-lost" "5 % of the primary's packets vanish for 30 s" Required (network::packets_lost);
        "39" "packets-late" "200 ms of latency, reordering, a small MTU" not ("the kernel of this machine has no netem");
        "40" "dns-down" "without DNS the primary's PostgreSQL dies, then its successor's container" Required (network::dns_down);
        "40" "address-reused" "another cluster's pod gets an old pod's address" not ("addresses are given out by the node in order and can't be chosen; certificates name the pod and its namespace");
        "41" "node-cut" "the primary's node is cut from everything" Required (node_faults::node_cut) [Short, GoalSeconds(10)];
        "41" "node-cut-off" "the same in mode Off, while both replicas are behind" Off (node_faults::node_cut_ahead) [Short, GoalSeconds(20)];
        "41" "node-cut-with-leader" "the node of the primary and of the leading operator is cut off" Required (node_faults::node_cut_with_leader) [GoalSeconds(10)];
        "41" "zone-without-api" "the primary and one replica are cut from the other replica, the operators and the API server" Required (network::zone_without_api) [GoalSeconds(5)];
        "41" "zones-without-api" "the same, and the other replica is cut from the API server as well" Required (network::zones_without_api) [GoalSeconds(5)];
        "41" "isolated-and-nobody-has-api" "the primary is cut from everybody, and the replicas from the API server" Required (network::isolated_and_nobody_has_api);
        "42" "query-on-replica" "the replay of both replicas is held up by open transactions while the primary hangs" Required (clients::query_on_replica);
        "42" "wait-cancelled" "waits for replicas are cancelled" Required (clients::wait_cancelled);
        "42" "wait-terminated" "sessions that wait for replicas are ended" Required (clients::wait_terminated);
        "62" "slow-busy-primary" "80 sessions compute on a primary that has a quarter of a processor" Required (slowness::busy_primary);
        "62" "slow-all-starved" "every instance is busy, and has 15 % of a processor" Required (slowness::all_starved);
        "62" "slow-all-disks" "the disks of all instances stand still for 25 s" OwnDisk (slowness::all_disks_stall);
        "62" "slow-restartpoints" "the primary's pod is deleted during heavy writes, while the replicas' restartpoints are late" Required (restartpoints::late_in_failover);
    }
}

#[rustfmt::skip]
fn of_changes() -> Vec<Fault> {
    faults! { Changes:
        "43" "acknowledgements-changed" "W 1, 2, 1 under load, then the primary dies" Required (membership::acknowledgements_changed);
        "43" "scaled" "3, 5, 2, 3 instances under load" Required (membership::scaled);
        "44" "switchover" "a switchover is asked for" Required (membership::switchover) [Short, GoalSeconds(3), PlannedChange];
        "44" "switchover-target-dies" "the target of a switchover dies midway" Required (membership::switchover_target_dies) [GoalSeconds(20)];
        "44" "node-drained" "the primary's node is drained" Required (membership::drained) [GoalSeconds(3), PlannedChange];
        "57" "rollout" "instances restart for a change of the spec" Required (rollouts::alone) [Short, PlannedChange];
        "57" "rollout-operators-killed" "the same while all operators are killed every few seconds" Required (rollouts::operators_killed);
        "57" "rollout-api-stopped" "the same while the API server hangs for 20 s" Required (rollouts::api_stopped);
        "57" "rollout-primary-cut" "the same, and the primary's node is cut off while the first replica restarts" Required (rollouts::primary_cut);
        "58" "upgrade" "the cluster gets another major version in place" Former (upgrades::alone) [PlannedChange];
        "58" "upgrade-operators-killed" "the same while all operators are killed every few seconds" Former (upgrades::operators_killed);
        "58" "upgrade-api-stopped" "the same while the API server hangs for 20 s" Former (upgrades::api_stopped);
        "58" "upgrade-primary-cut" "the same, and the primary's node is cut off while its data is upgraded" Former (upgrades::primary_cut);
        "59" "migration" "databases move to another cluster and back" Logical (migrations::alone);
        "59" "migration-operators-killed" "the same while all operators are killed every few seconds" Logical (migrations::operators_killed);
        "59" "migration-api-stopped" "the same while the API server hangs for 20 s" Logical (migrations::api_stopped);
        "59" "migration-source-cut" "the same after the node of the primary that is followed was cut off" Logical (migrations::source_cut);
        "59" "migration-follower-cut" "the same after the node of the primary that follows was cut off" Logical (migrations::follower_cut);
        "60" "hibernation-operators-killed" "the cluster is hibernated and woken while all operators are killed" Required (hibernations::operators_killed);
        "60" "hibernation-api-stopped" "the same while the API server hangs for 10 s each time" Required (hibernations::api_stopped);
        "60" "hibernation-node-cut" "the cluster is woken while the last primary's node is cut off" Required (hibernations::node_cut);
        "61" "quota-one-replica-left" "the primary and one replica are deleted, and a quota refuses new pods" Required (shortages::one_replica_left);
        "61" "quota-no-replica-left" "both replicas are deleted, and a quota refuses new pods" Required (shortages::no_replica_left);
        "61" "woken-without-node" "the cluster wakes with another storage class while no node takes its pods" Required (shortages::woken_without_node) [RebuildsAllReplicas];
        "65" "move-operators-and-holder-killed" "all operators and the future primary are killed during a planned move to a standby" Required (standbys::operators_and_holder_killed);
        "56" "cluster-deleted" "the cluster is deleted during a failover" Required (membership::deleted_in_failover) [LeavesNothing];
    }
}

#[rustfmt::skip]
fn of_defaults() -> Vec<Fault> {
    faults! { Defaults:
        "70" "default-node-cut" "the primary's node is cut from everything" Default (node_faults::node_cut) [GoalSeconds(10)];
        "70" "default-node-dead" "the primary's node dies" Default (node_faults::node_dead) [GoalSeconds(10)];
        "70" "default-replicas-cut-first" "the primary is cut from its replicas, writes alone, and then hangs" Default (defaults::replicas_cut_first);
        "70" "default-old-reads" "a client keeps reading from a primary that is cut from everybody" Default (defaults::old_reads) [GoalSeconds(10)];
        "70" "default-two-zones" "each of two zones is lost in turn" Default (defaults::two_zones);
        "70" "default-two-nodes" "each of two nodes is lost in turn" Default (defaults::two_nodes) [RebuildsAllReplicas];
        "70" "default-replica-away-first" "a replica stays away, and then the primary hangs" Default (defaults::replica_away_first);
        "70" "default-replica-changes" "a replica is drained and rebuilt, and another one comes and goes" Default (defaults::replica_changes) [RebuildsAllReplicas];
        "70" "default-hibernated" "the cluster is hibernated, woken, and scaled to one instance and back" Default (defaults::hibernated_and_single);
        "70" "default-switchover" "a switchover is asked for" Default (membership::switchover) [GoalSeconds(3), PlannedChange];
        "70" "default-rollout" "instances restart for a change of the spec" Default (rollouts::alone) [PlannedChange];
        "70" "default-restart-in-place" "the same, and the primary has unlogged rows" Default (rollouts::in_place) [PlannedChange];
        "70" "default-power-cut" "all instances lose their power" Default (power::cut);
        "70" "default-move" "the operators and the future primary are killed during a planned move to a standby" Default (standbys::operators_and_holder_killed);
        "70" "pair-node-cut" "the node of the primary of two instances is cut from everything" Pair (node_faults::node_cut) [GoalSeconds(10)];
        "70" "pair-postmaster-killed" "kill -9 of that primary's postmaster" Pair (processes::postmaster_killed) [GoalSeconds(5)];
        "70" "pair-pod-deleted" "that primary's pod is deleted" Pair (pods::deleted) [GoalSeconds(5), PlannedChange];
        "70" "pair-replica-cut-first" "the primary is cut from its only replica, writes alone, and then hangs" Pair (defaults::replicas_cut_first) [Short];
        "70" "pair-replica-lost" "the only replica hangs or is late, also in a suspended cluster" Pair (defaults::last_replica_lost);
        "70" "pair-replica-changes" "the only replica is drained and rebuilt, and another one comes and goes" Pair (defaults::replica_changes) [RebuildsAllReplicas];
        "70" "pair-hibernated" "two instances are hibernated, woken, and scaled to one and back" Pair (defaults::hibernated_and_single);
        "70" "pair-drained" "the node of the primary of two instances is drained" Pair (membership::drained) [GoalSeconds(3), PlannedChange];
        "70" "pair-rollout" "two instances restart for a change of the spec" Pair (rollouts::alone) [PlannedChange];
        "70" "pair-power-cut" "both instances lose their power" Pair (power::cut);
    }
}

#[rustfmt::skip]
fn of_store() -> Vec<Fault> {
    faults! { Store:
        "47" "store-down" "the store closes every connection while WAL is archived" Backed (archive::down) [GoalSeconds(2)];
        "47" "store-slow" "the store takes 3 s for every request, for 40 s" Backed (archive::slow) [GoalSeconds(2)];
        "47" "store-busy" "the store answers everything with 503 SlowDown" Backed (archive::busy) [GoalSeconds(2)];
        "47" "store-denies" "the store answers everything with 403 AccessDenied" Backed (archive::denies) [GoalSeconds(2)];
        "47" "store-credentials-expired" "the store answers everything with 403 ExpiredToken" Backed (archive::expired) [GoalSeconds(2)];
        "47" "store-backlog" "200 MiB of WAL wait for the store, and the agent's memory is watched" Backed (archive::backlog) [GoalSeconds(2)];
        "47" "store-down-in-failover" "the store is down, and the primary hangs" Backed (archive::down_in_failover) [GoalSeconds(20)];
        "47" "store-expired-in-failover" "the credentials have expired, and the primary hangs" Backed (archive::expired_in_failover) [GoalSeconds(20)];
        "47" "store-silent-in-failover" "the store goes with the primary, without a word" not ("covered by the end-to-end test store_outage, which cuts the node of both off");
        "48" "answers-cut" "answers of the store break off while a cluster is made from it" Backed (recoveries::answers_cut);
        "48" "objects-damaged" "a bit is another one in each kind of object that a cluster is made from" Backed (recoveries::objects_damaged);
        "48" "uploads-damaged" "a bit of what is uploaded is another one when the store gets it" Backed (backups::uploads_damaged);
        "48" "completion-fails" "the end of each upload is answered with 200 and an error inside, or its answer lost" Backed (backups::completion_fails);
        "48" "list-late" "a listing lacks what was written a moment ago" not ("MinIO, as S3, lists what it has written; nothing here trusts a listing to prove an absence of WAL or of backup.json");
        "49" "idle-backup" "an idle database is backed up and restored at once" Backed (backups::idle);
        "50" "failover-in-backup" "the primary hangs in the middle of a base backup" Backed (backups::failover_meanwhile);
        "50" "backup-source-dies" "the instance that a base backup is read from dies in its middle" Backed (backups::source_dies);
        "50" "backup-job-killed" "the Job's pod is killed at the begin, in the data, and at the end" Backed (backups::job_killed) [Short];
        "50" "backups-at-once" "two backups are asked for at once" Backed (backups::two_at_once);
        "51" "old-primary-archives" "an isolated primary archives a segment that its successor knows by the same name" Backed (archive::old_primary_archives);
        "52" "deleted-while-read" "a backup is deleted while a cluster is made from it" Backed (backups::deleted_while_read);
        "52" "last-backup-expires" "the last good backup is beyond the retention, or to be deleted" not ("covered by the end-to-end test retention, and by property tests of the plan");
        "52" "clock-wrong" "the clock of whoever deletes is wrong by a year" not ("all nodes share one kernel's clock; a property test of the plan moves its clock, and the newest good backup stays at any time");
        "53" "recovery-into-own-path" "a living cluster is made anew elsewhere, with its own path in the store" Backed (recoveries::into_own_path);
        "53" "recovery-segment-missing" "a WAL segment before the target is gone from the archive" Backed (recoveries::segment_missing);
        "53" "recovery-before-base" "the target is older than the oldest backup" Backed (recoveries::before_base);
    }
}

#[rustfmt::skip]
fn of_slow_node() -> Vec<Fault> {
    faults! { SlowNode:
        "69" "slow-node-switchover" "a switchover while one node follows Services only every 10 s" Off (slow_node::switchover) [MustLoseNothing];
        "69" "slow-node-busy" "the same, just after another Service has changed" Off (slow_node::switchover_after_other_change) [MustLoseNothing];
        "69" "slow-node-pod-deleted" "the primary's pod is deleted beside such a node" Off (slow_node::pod_deleted) [MustLoseNothing];
        "69" "slow-node-rollout" "instances restart beside such a node" Off (slow_node::rollout) [MustLoseNothing];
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
        assert_eq!(numbers, (1..=53).chain(56..=70).collect());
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
