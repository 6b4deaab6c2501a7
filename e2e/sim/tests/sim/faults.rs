//! What goes wrong, drawn from the seed: when, what, to whom and for how long; and how it is healed.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use pgherd_core::cluster::register::REGISTER_ANNOTATION;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    api::Admission,
    changes::Change,
    claims::delete_claim,
    control::{cordon, delete_pod, evict, force_delete_pod, wipe},
    earlier_manifests::Way,
    idleness::begin_idleness,
    incidents::fill_volume,
    instance::Instance,
    lockouts::{begin_long_transaction, end_long_transaction},
    old_volumes::{Replacement, force_best, replace_volumes},
    operators::Operator,
    random::Random,
    restores::{completing_restore_spec, restore_spec},
    run::Mode,
    scope::{API, CLIENTS, NODES, Node, OPERATORS, hold_clock_back, node_of},
    slowness::set_slowness,
    trace::note,
    unlogged::{Reporter, fill_unlogged_table},
    world::World,
};

/// Whom it hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whom {
    Primary,
    Replica,
}

/// What goes wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    KillPostmaster(Whom),
    KillContainer(Whom),
    DeletePod(Whom),
    /// The pod is deleted, and its successor finds no node until the fault is over.
    Away(Whom),
    ForceDelete(Whom),
    Freeze(Whom),
    /// The node's CLOCK_BOOTTIME stands still as well: a virtual machine that was paused from outside.
    FreezeWithClock(Whom),
    /// All nodes of a zone at once.
    FreezeZone(&'static str),
    /// The postmaster of the next primary is killed in the moment of its promotion.
    KillSuccessor,
    /// The processes of PostgreSQL are stopped, the agent goes on.
    Halt(Whom),
    /// The node's links to the API server, the other instances, the operators and the clients.
    Cut {
        whom: Whom,
        api: bool,
        peers: bool,
        operators: bool,
        clients: bool,
        from: bool,
        to: bool,
    },
    SlowLinks(Whom),
    SlowDisk(Whom, u64),
    /// The disk completes no write until the fault is over.
    StalledDisk(Whom),
    /// The same on every instance, as when a storage system pauses.
    AllDisksStall,
    /// The primary commits, but is too busy to answer its agent.
    BusyPrimary,
    Wipe,
    /// Volumes go back in time, or are emptied.
    OldVolumes(Replacement),
    ApiDown,
    ApiSlow(u64),
    /// Every answer of the API server takes three seconds.
    ApiLate,
    /// The containers of all instances end, as after a power cut.
    KillAllContainers,
    ApiErrors,
    Conflicts,
    StaleWatches,
    /// Only the watches of this kind are late, and always by the same time.
    LateWatches(&'static str),
    /// Pods can't be patched.
    PodsUnchangeable(Admission),
    /// Each write of these kinds waits for a webhook, and then fails.
    WritesHang(&'static [&'static str]),
    OperatorDies {
        n: u64,
        before: bool,
    },
    OperatorKilled,
    /// The node of the primary and that of the operator at once.
    FreezeWithOperator,
    TwoLeaders,
    Scale(u32),
    Acks(u32),
    /// Somebody asks for another primary: this ordinal, or the best one.
    Switchover(Option<u32>),
    /// The node is cordoned, and the instance is evicted as soon as its budget lets it go.
    Drain(Whom),
    /// An old manifest that forces a promotion in an earlier term: refused, whatever is blocked.
    StaleForce(u32),
    /// Somebody edits the register, and its `sealTerm` is below its term until they repair it.
    DamagedRegister,
    /// A user asks for a replica to be built anew.
    Rebuild,
    /// A server that was just promoted does not answer in time.
    Overload,
    /// At its next start a replica is not consistent without the primary's WAL, as after pg_rewind.
    NeedsWal,
    /// New pods find no node.
    NoNode,
    /// Only a new pod of the present primary finds none.
    NoNodeForPrimary,
    /// A quota refuses new pods.
    Quota,
    /// A user deletes the data claim of an instance.
    DeleteClaim(Whom),
    /// A user deletes those of all instances.
    DeleteAllClaims,
    /// The object store takes no WAL.
    StoreRefuses,
    /// The same for the rest of the run.
    StoreBreaks,
    /// The volume has no room until the fault is over.
    FullVolume(Whom),
    /// A user forces the failover that is blocked.
    ForceBlocked,
    /// A client keeps a transaction with many savepoints open on the primary.
    LongTransaction,
    /// A long query on a replica keeps it from replaying.
    ReplayStands,
    /// The startup process of a replica is stopped, so not even a failover gets its replay going.
    ReplayFrozen,
    /// A user asks for a restore in place that fails after its check, and may withdraw it when the fault's time is over.
    FailingRestore {
        is_withdrawn: bool,
    },
    /// A user restores the cluster in place to the moment at which the faults began.
    Restore,
    /// No fault: the clients only read, and the primary writes nothing but checkpoints.
    Idle,
    /// No fault: the cluster has an object store.
    WithStore,
    /// No fault: the primary gets rows in an unlogged table.
    UnloggedRows(Reporter),
    /// No fault: a user changes the spec.
    Change(Change),
    /// The same, taken back when its time is over.
    ChangeAndUndo(Change),
    /// After all other faults, a user goes back by so many manifests, and returns to the newest one when the time is over.
    GoBack {
        way: Way,
        steps: usize,
        /// The user does not wait until the cluster is Ready.
        is_hasty: bool,
    },
}

impl Fault {
    /// The operator can't see the cluster meanwhile, or can't write its status.
    fn blinds(&self) -> bool {
        use Fault::*;
        let of_api =
            matches!(self, ApiDown | ApiSlow(_) | ApiLate | ApiErrors | Conflicts | StaleWatches | DamagedRegister);
        of_api
            || matches!(self, WritesHang(kinds) if kinds.contains(&"postgresclusters"))
            || matches!(self, FreezeWithOperator | SlowLinks(_) | Cut { operators: true, .. } | Cut { api: true, .. })
    }
}

/// A fault with its time.
#[derive(Clone, Debug)]
pub(crate) struct Planned {
    pub(crate) fault: Fault,
    pub(crate) at: Duration,
    pub(crate) lasts: Duration,
}

/// Draws one.
pub(crate) fn draw(random: &Random, mode: Mode) -> Planned {
    let whom = if random.percent(70) { Whom::Primary } else { Whom::Replica };
    let coin = || random.percent(50);
    let fault = match random.between(0, 34) {
        0 => Fault::KillPostmaster(whom),
        1 => Fault::KillContainer(whom),
        2 => Fault::DeletePod(whom),
        3 => Fault::ForceDelete(whom),
        4 => Fault::Freeze(whom),
        // Without a quorum nothing but clocks keeps two primaries apart.
        5 if mode == Mode::Required => Fault::FreezeWithClock(whom),
        5 => Fault::Freeze(whom),
        6 => Fault::Halt(whom),
        7..=10 => {
            let (from, to) = match random.between(0, 4) {
                0 => (true, false),
                1 => (false, true),
                _ => (true, true),
            };
            Fault::Cut { whom, api: coin(), peers: coin(), operators: coin(), clients: random.percent(25), from, to }
        }
        11 => Fault::SlowLinks(whom),
        12 => Fault::SlowDisk(whom, *random.pick(&[500, 5_000, 30_000])),
        13 => Fault::Wipe,
        14 => Fault::ApiDown,
        15 => Fault::ApiSlow(*random.pick(&[1_000, 3_000, 10_000])),
        16 => Fault::ApiErrors,
        17 => Fault::Conflicts,
        18 => Fault::StaleWatches,
        19 => Fault::OperatorDies { n: random.between(1, 30), before: coin() },
        20 => Fault::OperatorKilled,
        21 => Fault::FreezeWithOperator,
        22 => Fault::TwoLeaders,
        23 => Fault::Scale(*random.pick(&[2, 4, 5])),
        24 if mode != Mode::Off => Fault::Acks(*random.pick(&[1, 2])),
        24 => Fault::Scale(2),
        25 | 26 => Fault::Switchover(if coin() { None } else { Some(*random.pick(&[0, 1, 2])) }),
        27 | 28 => Fault::Drain(whom),
        29 => Fault::StaleForce(*random.pick(&[0, 1, 2])),
        30 | 31 => Fault::Rebuild,
        32 => Fault::Overload,
        _ => Fault::ApiDown,
    };
    let lasts = match random.between(0, 4) {
        0 => random.between(300, 3_000),
        1 | 2 => random.between(3_000, 20_000),
        _ => random.between(20_000, 70_000),
    };
    Planned { fault, at: Duration::from_millis(random.between(0, 20_000)), lasts: Duration::from_millis(lasts) }
}

/// Those that faults act on.
pub(crate) struct Targets {
    pub(crate) world: Arc<World>,
    pub(crate) operators: Vec<Arc<Operator>>,
    /// How many the cluster began with.
    pub(crate) instances: u32,
    /// See [`crate::run::Scenario::zones`].
    pub(crate) zones: &'static [&'static str],
}

impl Targets {
    fn ordinal(&self, whom: Whom) -> u32 {
        let holder = self.world.register().and_then(|register| register.holder);
        let holder = holder.and_then(|holder| holder.pod.trim_start_matches("shop-").parse().ok()).unwrap_or(0);
        match whom {
            Whom::Primary => holder,
            Whom::Replica => {
                let others: Vec<u32> = (0..self.instances.max(2)).filter(|ordinal| *ordinal != holder).collect();
                *self.world.random.pick(&others)
            }
        }
    }

    fn list_nodes(&self, zone: &str) -> impl Iterator<Item = Node> {
        (0..).zip(self.zones).filter(move |(_, own)| **own == zone).map(|(ordinal, _)| node_of(ordinal))
    }

    /// The fault comes, lasts, and goes.
    pub(crate) async fn inflict(&self, planned: &Planned) {
        sleep(planned.at).await;
        note(format!("FAULT {:?} for {:?}", planned.fault, planned.lasts));
        let ordinal = match &planned.fault {
            Fault::KillPostmaster(whom)
            | Fault::KillContainer(whom)
            | Fault::DeletePod(whom)
            | Fault::Away(whom)
            | Fault::ForceDelete(whom)
            | Fault::Freeze(whom)
            | Fault::FreezeWithClock(whom)
            | Fault::Halt(whom)
            | Fault::Cut { whom, .. }
            | Fault::SlowLinks(whom)
            | Fault::Drain(whom)
            | Fault::StalledDisk(whom)
            | Fault::DeleteClaim(whom)
            | Fault::FullVolume(whom)
            | Fault::SlowDisk(whom, _) => self.ordinal(*whom),
            Fault::Wipe | Fault::Rebuild | Fault::ReplayStands | Fault::ReplayFrozen | Fault::NeedsWal => {
                self.ordinal(Whom::Replica)
            }
            _ => self.ordinal(Whom::Primary),
        };
        if let Fault::OldVolumes(replacement) = planned.fault {
            return replace_volumes(&self.world, replacement, ordinal).await;
        }
        self.begin(&planned.fault, ordinal);
        let blinds = u64::from(planned.fault.blinds());
        self.world.blinding.fetch_add(blinds, Ordering::SeqCst);
        sleep(planned.lasts).await;
        self.world.blinding.fetch_sub(blinds, Ordering::SeqCst);
        note(format!("HEAL {:?}", planned.fault));
        self.end(planned, ordinal);
    }

    fn begin(&self, fault: &Fault, ordinal: u32) {
        let world = &self.world;
        let (node, pod) = (node_of(ordinal), format!("shop-{ordinal}"));
        let instance = world.running().into_iter().find(|instance| instance.pod == pod);
        match fault {
            Fault::KillPostmaster(_) => instance.iter().for_each(|instance| kill_postmaster(instance)),
            Fault::KillContainer(_) => {
                if let Some(instance) = instance {
                    instance.end(137);
                }
            }
            Fault::DeletePod(_) => delete_pod(world, &pod),
            Fault::ForceDelete(_) => force_delete_pod(world, &pod),
            Fault::Freeze(_) | Fault::FreezeWithClock(_) => world.freeze(node),
            Fault::FreezeZone(zone) => self.list_nodes(zone).for_each(|node| world.freeze(node)),
            Fault::KillSuccessor => drop(tokio::spawn(kill_successor(Arc::clone(world), pod))),
            Fault::FreezeWithOperator => {
                world.freeze(node);
                world.freeze(self.operators[0].node());
            }
            Fault::Halt(_) => self.halt(&pod, true),
            Fault::Cut { api, peers, operators, clients, from, to, .. } => {
                self.cut(node, [*api, *peers, *operators, *clients], *from, *to);
            }
            Fault::SlowLinks(_) => {
                for other in (0..NODES).filter(|other| *other != node) {
                    world.net.slow_down(node, other, 1_500);
                    world.net.slow_down(other, node, 1_500);
                }
            }
            Fault::SlowDisk(_, millis) => world.volume(ordinal).slow_ms.store(*millis, Ordering::SeqCst),
            Fault::StalledDisk(_) | Fault::AllDisksStall | Fault::BusyPrimary => {
                set_slowness(world, fault, ordinal, true)
            }
            Fault::Wipe => {
                // Two copies lost at once are lost: only while everything else is well.
                let register = world.register();
                let calm = register.as_ref().is_some_and(|register| !register.is_sealing() && !register.released);
                let holder = register.and_then(|register| register.holder).map(|holder| holder.pod);
                let serves = holder.as_ref().and_then(|holder| world.server_of(holder)).is_some_and(|s| s.is_primary());
                if calm && serves && holder.is_some_and(|holder| holder != pod) {
                    wipe(world, ordinal);
                }
            }
            Fault::ApiDown => world.api.trouble.lock().unwrap().down = true,
            Fault::ApiSlow(millis) => world.api.trouble.lock().unwrap().slow_ms = *millis,
            Fault::ApiLate => world.api.trouble.lock().unwrap().delay_ms = 3_000,
            Fault::KillAllContainers => world.running().iter().for_each(|instance| instance.end(137)),
            Fault::ApiErrors => {
                let mut trouble = world.api.trouble.lock().unwrap();
                (trouble.fail_before, trouble.fail_after) = (20, 20);
            }
            Fault::PodsUnchangeable(why) => world.api.trouble.lock().unwrap().admission = Some(*why),
            Fault::WritesHang(kinds) => world.api.trouble.lock().unwrap().hanging_kinds = kinds,
            Fault::Conflicts => world.api.trouble.lock().unwrap().conflicts = 60,
            Fault::StaleWatches => {
                let mut trouble = world.api.trouble.lock().unwrap();
                (trouble.watch_lag_ms, trouble.gone, trouble.stale_lists) = (4_000, 20, 15);
            }
            Fault::LateWatches(kind) => world.api.trouble.lock().unwrap().late_kind = Some(kind),
            Fault::OperatorDies { n, before } => self.operators.iter().for_each(|it| it.die_at_write(*n, *before)),
            Fault::OperatorKilled => self.operators.iter().for_each(|operator| operator.kill()),
            Fault::TwoLeaders => {
                world.two_leaders.store(true, Ordering::SeqCst);
                self.operators[1].lead_alone();
            }
            Fault::Overload => world.is_overloaded.store(true, Ordering::SeqCst),
            Fault::NeedsWal => world.volume(ordinal).needs_wal.store(true, Ordering::SeqCst),
            Fault::Idle => begin_idleness(world),
            Fault::WithStore => {}
            Fault::NoNode => world.lacks_nodes.store(true, Ordering::SeqCst),
            Fault::NoNodeForPrimary => world.away.lock().unwrap().push(ordinal),
            Fault::Quota => world.quota_refuses.store(true, Ordering::SeqCst),
            Fault::StoreRefuses | Fault::StoreBreaks => world.archive.refuses.store(true, Ordering::SeqCst),
            Fault::FullVolume(_) => fill_volume(world, ordinal),
            Fault::ReplayStands => _ = world.server_of(&pod).map(|server| server.block_replay(true)),
            Fault::ReplayFrozen => freeze_replay(world, ordinal, true),
            _ => self.begin_as_user(fault, ordinal),
        }
    }

    fn begin_as_user(&self, fault: &Fault, ordinal: u32) {
        let world = &self.world;
        match fault {
            Fault::Change(change) | Fault::ChangeAndUndo(change) => set_spec(world, json!({"spec": change.patch()})),
            Fault::Rebuild => {
                set_spec(
                    world,
                    json!({"metadata": {"annotations": {"pgherd.dev/rebuild": format!("shop-{ordinal}")}}}),
                );
            }
            Fault::Scale(instances) => set_spec(world, json!({"spec": {"instances": instances}})),
            Fault::Acks(acks) => set_spec(world, json!({"spec": {"synchronous": {"replicas": acks}}})),
            Fault::Switchover(target) => {
                let target = target.map_or("any".to_owned(), |ordinal| format!("shop-{ordinal}"));
                set_spec(world, json!({"metadata": {"annotations": {"pgherd.dev/switchover": target}}}));
            }
            Fault::Drain(_) => {
                cordon(world, ordinal, true);
                tokio::spawn(evict(Arc::clone(world), ordinal));
            }
            Fault::StaleForce(whom) => {
                let term = world.register().map_or(0, |register| register.term.0.saturating_sub(1));
                let request = format!("shop-{whom}@{term}");
                set_spec(world, json!({"metadata": {"annotations": {"pgherd.dev/force-promote": request}}}));
            }
            Fault::DamagedRegister => edit_seal_term(world, 1),
            Fault::FailingRestore { .. } => set_spec(world, json!({"spec": {"restore": restore_spec()}})),
            Fault::Restore => set_spec(world, json!({"spec": {"restore": completing_restore_spec(world)}})),
            Fault::Away(_) => {
                world.away.lock().unwrap().push(ordinal);
                delete_pod(world, &format!("shop-{ordinal}"));
            }
            Fault::ForceBlocked => assert!(force_best(world), "no failover is blocked"),
            Fault::UnloggedRows(reporter) => fill_unlogged_table(world, ordinal, *reporter),
            Fault::LongTransaction => begin_long_transaction(world),
            Fault::DeleteClaim(_) => delete_claim(world, ordinal),
            Fault::DeleteAllClaims => (0..self.instances).for_each(|ordinal| delete_claim(world, ordinal)),
            _ => panic!("no user does {fault:?}"),
        }
    }

    fn halt(&self, pod: &str, halted: bool) {
        for instance in self.world.running().iter().filter(|instance| instance.pod == pod) {
            if let Some(server) = instance.server() {
                server.halted.store(halted, Ordering::SeqCst);
            }
        }
    }

    fn cut(&self, node: Node, [api, peers, operators, clients]: [bool; 4], from: bool, to: bool) {
        let instances: Vec<Node> = (4..NODES).filter(|other| *other != node).collect();
        let others = [(api, vec![API]), (peers, instances), (operators, OPERATORS.to_vec()), (clients, vec![CLIENTS])];
        for other in others.into_iter().filter(|(is_cut, _)| *is_cut).flat_map(|(_, nodes)| nodes) {
            if from {
                self.world.net.cut(node, other);
            }
            if to {
                self.world.net.cut(other, node);
            }
        }
    }

    fn end(&self, planned: &Planned, ordinal: u32) {
        let world = &self.world;
        match &planned.fault {
            Fault::Freeze(_) => world.thaw(node_of(ordinal)),
            Fault::FreezeWithClock(_) => {
                hold_clock_back(node_of(ordinal), planned.lasts);
                world.thaw_with_clock(node_of(ordinal));
            }
            Fault::FreezeZone(zone) => self.list_nodes(zone).for_each(|node| world.thaw(node)),
            Fault::FreezeWithOperator => {
                world.thaw(node_of(ordinal));
                world.thaw(self.operators[0].node());
            }
            Fault::Halt(_) => self.halt(&format!("shop-{ordinal}"), false),
            Fault::Cut { .. } | Fault::SlowLinks(_) => world.net.mend(),
            Fault::SlowDisk(..) => world.volume(ordinal).slow_ms.store(0, Ordering::SeqCst),
            Fault::ApiDown
            | Fault::ApiSlow(_)
            | Fault::ApiLate
            | Fault::ApiErrors
            | Fault::Conflicts
            | Fault::PodsUnchangeable(_)
            | Fault::WritesHang(_)
            | Fault::LateWatches(_)
            | Fault::StaleWatches => {
                *world.api.trouble.lock().unwrap() = crate::api::Trouble::default();
                world.api.changed.raise();
            }
            fault @ (Fault::StalledDisk(_) | Fault::AllDisksStall | Fault::BusyPrimary) => {
                set_slowness(world, fault, ordinal, false)
            }
            Fault::TwoLeaders => self.operators[1].lead_with_the_others(),
            Fault::OperatorDies { .. } => self.operators.iter().for_each(|operator| operator.die_at_write(0, true)),
            Fault::Scale(during) => {
                let cluster = world.cluster().unwrap_or_default();
                let alone = cluster["spec"]["synchronous"]["replicas"].as_u64().unwrap_or(0) < 2;
                let instances = if *during == 5 && alone { 2 } else { 3 };
                set_spec(world, json!({"spec": {"instances": instances}}));
            }
            Fault::Overload => world.is_overloaded.store(false, Ordering::SeqCst),
            Fault::Idle => *world.idle_since.lock().unwrap() = None,
            Fault::NoNode => world.lacks_nodes.store(false, Ordering::SeqCst),
            Fault::Quota => world.quota_refuses.store(false, Ordering::SeqCst),
            Fault::ChangeAndUndo(change) => set_spec(world, json!({"spec": change.undo(self.instances)})),
            Fault::Drain(_) => cordon(world, ordinal, false),
            Fault::Away(_) | Fault::NoNodeForPrimary => world.away.lock().unwrap().retain(|away| *away != ordinal),
            Fault::FailingRestore { is_withdrawn: true } => set_spec(world, json!({"spec": {"restore": null}})),
            Fault::ReplayStands => _ = world.server_of(&format!("shop-{ordinal}")).map(|it| it.block_replay(false)),
            Fault::ReplayFrozen => freeze_replay(world, ordinal, false),
            Fault::StoreRefuses => world.archive.refuses.store(false, Ordering::SeqCst),
            Fault::FullVolume(_) => world.volume(ordinal).grow(),
            Fault::LongTransaction => end_long_transaction(world),
            Fault::DamagedRegister => edit_seal_term(world, 0),
            Fault::Acks(_) => set_spec(world, json!({"spec": {"synchronous": {"replicas": 1}}})),
            _ => {}
        }
    }
}

pub(crate) fn kill_postmaster(instance: &Instance) {
    if let Some(server) = instance.server() {
        server.kill();
        // As SIGCHLD does.
        instance.agent.wake.notify_one();
    }
}

fn freeze_replay(world: &World, ordinal: u32, is_frozen: bool) {
    if let Some(server) = world.server_of(&format!("shop-{ordinal}")) {
        server.replay_is_frozen.store(is_frozen, Ordering::SeqCst);
        server.block_replay(is_frozen);
    }
}

async fn kill_successor(world: Arc<World>, former: String) {
    let is_successor = |it: &&Arc<Instance>| it.pod != former && it.server().is_some_and(|server| server.is_primary());
    while !world.is_stopping() {
        if let Some(successor) = world.running().iter().find(is_successor) {
            note(format!("the postmaster of {} is killed", successor.pod));
            return kill_postmaster(successor);
        }
        sleep(Duration::from_millis(1)).await;
    }
}

/// A person edits the cluster.
pub(crate) fn set_spec(world: &World, patch: Value) {
    let key = ("postgresclusters".to_owned(), "web".to_owned(), "shop".to_owned());
    world.api.edit(|objects| objects.patch(key, patch, false, false, ""));
}

/// A person edits the register, so that its `sealTerm` is this far below its term.
fn edit_seal_term(world: &World, below: u64) {
    let lease = world.api.get("leases", "web", "shop").unwrap();
    let text = lease["metadata"]["annotations"][REGISTER_ANNOTATION].as_str().unwrap();
    let mut register: Value = serde_json::from_str(text).unwrap();
    register["sealTerm"] = json!(register["term"].as_u64().unwrap() - below);
    let key = ("leases".to_owned(), "web".to_owned(), "shop".to_owned());
    let patch = json!({"metadata": {"annotations": {REGISTER_ANNOTATION: register.to_string()}}});
    world.api.edit(|objects| objects.patch(key, patch, false, false, ""));
}
