//! Rules that are switched off, to show that their absence is noticed. The product's code stays as it is: what it is told, and what is told of it,
//! is changed on the way.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use pgherd_agent::{
    lease::{kubernetes::KubernetesRegister, store::RegisterStore},
    state::agent::Agent,
};
use pgherd_controllers::postgres_cluster::observe::observe_pod;
use pgherd_core::{
    agent_api::{ArchiveFinding, InstanceStatus, SealReport, VolumeContent},
    cluster::{
        mark::MARK_ANNOTATION,
        register::{LSN_ANNOTATION, LeaseView, Position, Register, Term},
        rollout::{
            Instance,
            InstanceState::{Broken, Busy},
            RolloutInput, RolloutStep, decide_rollout,
        },
    },
};
use pgherd_protocol::lease::RegisterError;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    control::{key, second},
    restores::{drop_completed_restore, drop_rollback, edit_register},
    stateful_set::{CLAIMS, claims_of},
    world::World,
};

/// A rule that does not hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mutant {
    /// All rules hold.
    #[default]
    None,
    /// A standby in another region replays WAL that no voter has.
    ReplaysUnconfirmed,
    /// The fencer lets its deadline pass.
    NoFence,
    /// That, and members answer a seal without cutting the replication, stopping or promising.
    NoFenceNoSeal,
    /// Members seal although they have confirmed the primary, and the operator is not told that they have.
    NoFailsafeAck,
    /// That, and the fencer lets its deadline pass.
    NoFenceNoFailsafeAck,
    /// The fence ends every primary that is slow, whether or not another instance could take over.
    FencesWhenSlow,
    /// A primary that has started lets clients in at once.
    NoAdmission,
    /// An instance that can't run loses its claims to another storage class whether or not another one serves.
    UnguardedVolumes,
    /// Servers don't tell that a parameter waits for their restart.
    HidesRestart,
    /// The status calls a primary available whose commits hang.
    HidesWaitingCommits,
    /// The operator does not notice that a user has deleted a claim.
    IgnoresDeletedClaims,
    /// The operator does not learn of WAL that a former primary has yet to archive.
    IgnoresUnarchivedWal,
    /// The register does not keep what a restore that fails could return to.
    NoRollback,
    /// The operator does not learn how far a replica's replay is behind.
    IgnoresReplay,
    /// The Lease says neither that the primary has stopped nor how far it has come, so that every end looks like a lost node.
    HidesOrderlyEnd,
    /// The agent can neither observe nor promote a server that admits no session.
    NeedsSession,
    /// The register forgets a restore in place once it is complete, and the Lease has no mark that shows the missed term.
    ForgetsRestore,
    /// Neither the register nor the volumes tell the operator the ids of earlier restores.
    ForgetsRestoreIds,
    /// An agent that has not looked at its volume yet calls it empty.
    UnknownIsEmpty,
    /// The gate hears neither from the Lease nor from the archive how far the cluster has come.
    NoGate,
    /// An election counts a full volume as lost, and the Lease has no mark that tells what the other instances have missed.
    PassesOverFullPrimary,
    /// A copy of divergent WAL that has found no room counts as complete.
    TakesFailedCopyForSaved,
    /// The mark does not follow a flush that ends on a page.
    DiscardsPageEnds,
}

impl Mutant {
    pub(crate) fn seals(self) -> bool {
        self != Self::NoFenceNoSeal
    }

    pub(crate) fn fences(self) -> bool {
        !matches!(self, Self::NoFence | Self::NoFenceNoSeal | Self::NoFenceNoFailsafeAck)
    }

    pub(crate) fn keeps_failsafe_acks(self) -> bool {
        !matches!(self, Self::NoFailsafeAck | Self::NoFenceNoFailsafeAck | Self::NoFenceNoSeal)
    }

    pub(crate) fn refuses_clients(self) -> bool {
        self != Self::NoAdmission
    }

    /// How an agent's status is changed on its way to the operator.
    pub(crate) fn find_status_edit(self) -> Option<fn(&mut InstanceStatus)> {
        Some(match self {
            _ if !self.keeps_failsafe_acks() => |shown| shown.failsafe_ack = None,
            Self::IgnoresReplay => |shown| shown.health.lag = None,
            Self::IgnoresUnarchivedWal => |shown| shown.archive.left_over = 0,
            Self::ForgetsRestoreIds => |shown| shown.used_restores = None,
            Self::PassesOverFullPrimary => |shown| shown.has_no_data |= shown.volume.is_some_and(|room| room.free == 0),
            Self::UnknownIsEmpty => |shown| {
                if shown.content == Some(VolumeContent::Unknown) {
                    shown.content = Some(VolumeContent::Empty);
                }
            },
            _ => return None,
        })
    }

    /// What the API server gets of a request's body.
    pub(crate) fn rewrite(self, mut sent: Value) -> Value {
        if self == Self::NoRollback {
            drop_rollback(&mut sent);
        }
        if self == Self::ForgetsRestore {
            drop_completed_restore(&mut sent);
        }
        if self == Self::ForgetsRestoreIds {
            edit_register(&mut sent, |register| {
                (register["usedRestores"], register["earlierRestore"]) = (json!({}), Value::Null)
            });
        }
        if matches!(self, Self::NoGate | Self::PassesOverFullPrimary | Self::ForgetsRestore) {
            drop_marks(&mut sent);
        }
        if self == Self::HidesOrderlyEnd {
            hide_orderly_end(&mut sent);
        }
        let conditions = sent.pointer_mut("/status/conditions").and_then(Value::as_array_mut).into_iter().flatten();
        for said in conditions.filter(|said| self == Self::HidesWaitingCommits && said["reason"] == "CommitsWait") {
            if said["type"] == "PrimaryAvailable" {
                said["status"] = json!("True");
            }
        }
        sent
    }
}

fn drop_marks(sent: &mut Value) {
    edit_register(sent, |register| register["mark"] = Value::Null);
    if let Some(annotations) = sent.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.remove(MARK_ANNOTATION);
    }
}

fn hide_orderly_end(sent: &mut Value) {
    edit_register(sent, |register| (register["released"], register["shutdownLsn"]) = (json!(false), Value::Null));
    if let Some(position) = sent.pointer_mut("/metadata/annotations").and_then(|all| all.get_mut(LSN_ANNOTATION)) {
        *position = json!("0/0");
    }
}

/// The rollout's request, carried out without asking `decide_removal`: a pod that Kubernetes can't run counts as broken, and goes with its
/// claims unless it serves as primary or is the only instance.
pub(crate) async fn replace_unguarded(world: Arc<World>) {
    while !world.is_stopping() {
        sleep(Duration::from_secs(1)).await;
        let (spec, pods) = (world.cluster().unwrap_or_default()["spec"].take(), world.api.list("pods"));
        let class = &spec["storage"]["storageClassName"];
        if class.is_null() || spec["instances"].as_u64() < Some(2) || world.api.trouble().down {
            continue;
        }
        let describe = |pod: &Value| {
            let seen = observe_pod("shop", &serde_json::from_value(pod.clone()).unwrap()).unwrap();
            let claim = world.api.get(CLAIMS, "web", claims_of(pod)[0]);
            let is_outdated = claim.is_some_and(|claim| claim["spec"]["storageClassName"] != *class);
            let state = if seen.problem.is_some() && !seen.terminating { Broken } else { Busy };
            (seen.name, Instance { state, is_outdated })
        };
        let (instances, routed) = (pods.iter().map(describe).collect(), world.routed());
        let primary = routed.first().map(String::as_str).filter(|pod| world.server_of(pod).is_some());
        let step = decide_rollout(&RolloutInput { instances: &instances, primary, lowest_first: true });
        let RolloutStep::Restart { pod, is_broken: true } = step else { continue };
        let Some(set) = world.api.get("statefulsets", "web", "shop") else { continue };
        let doomed = match set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] == *class {
            true => vec![key("pods", &pod), key(CLAIMS, &format!("data-{pod}")), key(CLAIMS, &format!("wal-{pod}"))],
            false => vec![key("statefulsets", "shop")],
        };
        for key in doomed {
            world.api.edit(|objects| objects.ask_to_delete(key, &Value::Null, &second()));
        }
    }
}

/// Nobody remembers its failsafe acknowledgements.
pub(crate) async fn forget_failsafe_acks(agent: Arc<Agent>) {
    loop {
        if let Some(failsafe_ack) = agent.lease.failsafe_acks.current() {
            agent.lease.failsafe_acks.lift(failsafe_ack.term);
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// The register as a member sees it that does not know of sealing.
pub(crate) struct Unsealed {
    register: Arc<KubernetesRegister>,
    is_sealing: AtomicBool,
}

impl Unsealed {
    pub(crate) fn new(register: Arc<KubernetesRegister>) -> Self {
        Self { register, is_sealing: AtomicBool::new(false) }
    }
}

impl RegisterStore for Unsealed {
    fn read(&self) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        async move {
            let mut lease = self.register.read().await?;
            self.is_sealing.store(lease.register.is_sealing(), Ordering::SeqCst);
            lease.register.seal_term = lease.register.term;
            Ok(lease)
        }
        .boxed()
    }

    fn replace(
        &self,
        version: String,
        register: Register,
        position: Option<Position>,
    ) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        if self.is_sealing.load(Ordering::SeqCst) {
            return async { Err(RegisterError::Refused("a failover has begun".to_owned())) }.boxed();
        }
        self.register.replace(version, register, position)
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.register.changed()
    }
}

/// What a standby says that was asked to seal and does nothing of it.
pub(crate) fn report_unsealed(agent: &Agent, term: Term) -> Option<SealReport> {
    let status = agent.board.status();
    let is_standby = status.postgres_up && !status.is_primary;
    Some(SealReport {
        member: status.member.filter(|_| is_standby)?,
        pod: status.pod,
        sealed_term: term,
        term: status.term,
        history: status.history?,
        received_lsn: status.received_lsn,
        replayed_lsn: status.replayed_lsn,
        archive: ArchiveFinding::NotAsked,
        origin: None,
        is_damaged: false,
    })
}
