//! All reads of one reconcile: the register by a quorum GET, the pods, claims and backups from the watches, and what every
//! agent says. An agent that does not answer is data, not an error. Nothing is decided here.

pub mod exemption;
mod mounts;
pub mod network;
pub mod outdated;
pub mod places;
pub mod pod;
pub mod pooler;
mod restart;
pub mod storage_class;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub mod volumes;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, ResourceRequirements};
use kube::api::ListParams;
use pgherd_core::{
    agent_api::{InstanceStatus, PoolerTarget},
    cluster::{
        register::Register,
        slowdown::Slowdown,
        view::{ClusterView, PodView},
    },
};
use pgherd_crds::{
    Backup, BackupSchedule,
    names::{self, keys},
};
use tokio::time::{Instant, timeout};

pub use self::pod::{ObservedPod, PodProblem, observe_pod};
use pgherd_protocol::lease::{RegisterError, StoredRegister};

use self::{
    exemption::{ExemptionFacts, observe_exemption},
    mounts::{find_failed_mounts, note_failed_mounts},
    places::Places,
    pooler::{ObservedPooler, list_pooler_addresses, observe_poolers},
    storage_class::{MissingClass, find_missing_class},
    volumes::{find_volume_change, list_capacities, list_growing, list_volumes},
};
use super::{build::stateful_set::claims::gives_wanted_volumes, queue::make_way_if_silent, validate::ValidatedCluster};
use crate::{
    context::Context,
    kubernetes::{
        agent_client::{AgentAddress, AgentClient, AgentClientError, OperatorIdentity},
        pins::{Pins, find_successor},
        register::RegisterClient,
        relay::RelayCoverage,
    },
    pod::claims::{ClaimName, VolumeKind, is_of_kind},
};

/// A read of the register that takes longer is given up, because its connection may be dead.
pub(super) const REGISTER_TIMEOUT: Duration = Duration::from_secs(2);

/// An agent's answer is worth asking for again after this time, and that is waited for no longer.
const STALE_AFTER: Duration = Duration::from_millis(200);

/// What an agent says, or why it says nothing.
type Answer = Result<Box<InstanceStatus>, String>;

/// What a reconcile sees.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The register; none when there is no Lease, or an unreadable one.
    pub register: Option<StoredRegister>,
    /// Why the Lease that is there cannot be read. It is left as it is.
    pub register_problem: Option<String>,
    /// When the register was read, in milliseconds of the monotonic clock.
    pub read_at_ms: u64,
    /// How long that read took, in milliseconds.
    pub read_ms: u64,
    /// For how long after the read the agents were asked, in milliseconds.
    pub asked_ms: u64,
    /// The pods that exist, by ordinal.
    pub pods: Vec<ObservedPod>,
    /// The pods that the Services select by name.
    pub pins: Pins,
    /// The cluster to which a migration has led `<cluster>-rw`.
    pub leads_to: Option<String>,
    /// The volume claims that exist, by ordinal. Only read while there is no holder.
    pub claims: BTreeMap<u32, ObservedClaim>,
    /// The storage class of each claim that has a volume, by the claim's name.
    pub volumes: BTreeMap<String, Option<String>>,
    /// The pods with a volume that is being expanded.
    pub growing: BTreeSet<String>,
    /// The bytes that the data claim of each pod has.
    pub capacities: BTreeMap<String, u64>,
    pub poolers: BTreeMap<PoolerTarget, ObservedPooler>,
    pub relay: RelayCoverage,
    /// The cluster's Backup objects.
    pub backups: Vec<Arc<Backup>>,
    /// The cluster's BackupSchedules.
    pub schedules: Vec<Arc<BackupSchedule>>,
    /// What pods are made from now.
    pub template: ObservedTemplate,
    /// Why Kubernetes makes no pod for an instance that has none.
    pub refusal: Option<String>,
    /// The storage class for which a pod waits, if it does not exist.
    pub missing_class: Option<MissingClass>,
    /// Nodes that are cordoned or being drained; None when the operator can't read nodes.
    pub draining: Option<BTreeSet<String>>,
    /// The nodes of its pods that are known to be down.
    pub down_nodes: BTreeSet<String>,
    /// What the labels of its pods' nodes say.
    pub places: Places,
    pub exemption: ExemptionFacts,
}

/// The StatefulSet's pod template.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedTemplate {
    /// Its revision; None while its controller has not seen the last change.
    pub revision: Option<String>,
    /// The configuration ([`pgherd_core::agent_api::InstanceConfig::revision`]) that was applied beside it.
    pub config: Option<String>,
    /// The restart of all instances that was asked for last.
    pub restarted_at: Option<String>,
    /// What the container with PostgreSQL asks for.
    pub resources: Option<ResourceRequirements>,
    /// The images of PostgreSQL and of its agent.
    pub images: Vec<Option<String>>,
    /// New pods get the volumes that they are to have.
    pub gives_wanted_volumes: bool,
    /// How many pods the StatefulSet is to have.
    pub replicas: u32,
    /// The StatefulSet's UID.
    pub uid: String,
}

/// A volume claim of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObservedClaim {
    /// When it was made, on the API server's clock.
    pub created_at: Option<Timestamp>,
    /// Its volume was not made empty for this very claim, so it may hold data however young the claim is.
    pub may_be_used: bool,
}

/// A read that failed. Unreachable agents are no errors: they are in [`Observed`].
#[derive(Debug, thiserror::Error)]
pub enum ObserveError {
    /// The Lease could not be read.
    #[error("failed to read the register")]
    ReadRegister(#[source] RegisterError),
    /// The Lease was not read in time.
    #[error("the API server did not answer within {} ms when asked for the register", .0.as_millis())]
    RegisterTimeout(Duration),
    /// The claims could not be listed.
    #[error("failed to list the volume claims")]
    ListClaims(#[source] Box<kube::Error>),
    /// The operator's certificate for this cluster cannot be used.
    #[error("failed to make a client for the agents")]
    AgentClient(#[source] AgentClientError),
}

impl Observed {
    /// The register itself.
    #[must_use]
    pub fn register(&self) -> Option<&Register> {
        self.register.as_ref().map(|stored| &stored.view.register)
    }

    #[must_use]
    pub fn pod(&self, name: &str) -> Option<&ObservedPod> {
        self.pods.iter().find(|pod| pod.name == name)
    }

    /// The pod that holds the role by the register, if it is still the very pod.
    #[must_use]
    pub fn holder_pod(&self) -> Option<&ObservedPod> {
        let holder = self.register()?.holder.as_ref()?;
        self.pod(&holder.pod).filter(|pod| pod.uid == holder.pod_uid)
    }

    /// Whether `<cluster>-rw` leads to this pod, by its label or by its name.
    #[must_use]
    pub fn is_routed_to(&self, pod: &ObservedPod) -> bool {
        self.pins.selects_as_primary(&pod.name, pod.role.as_deref())
    }

    /// The register and the agents' answers as the decisions of `pgherd_core` want them; none without a register.
    #[must_use]
    pub fn view(&self) -> Option<ClusterView<'_>> {
        self.register().map(|register| self.view_over(register))
    }

    /// The same answers over a register that may be newer.
    #[must_use]
    pub fn view_over<'a>(&'a self, register: &'a Register) -> ClusterView<'a> {
        let status = |pod: &'a ObservedPod| pod.status().filter(|_| !pod.has_former_data(register));
        let view = |pod: &'a ObservedPod| (pod.name.as_str(), PodView { uid: &pod.uid, status: status(pod) });
        ClusterView { register, pods: self.pods.iter().map(view).collect() }
    }

    /// See [`ClusterView::admitting_primary`].
    #[must_use]
    pub fn admitting_primary(&self) -> Option<&InstanceStatus> {
        self.view()?.admitting_primary()
    }

    /// The addresses of the agents whose pods run.
    #[must_use]
    pub fn agents(&self, cluster: &ValidatedCluster) -> Vec<AgentAddress> {
        self.pods.iter().filter_map(|pod| pod.address(cluster)).collect()
    }
}

/// Reads everything, but for a register that is `watched`: nothing may be done on that one.
///
/// # Errors
/// If the API server does not answer.
pub async fn observe(
    context: &Context,
    cluster: &ValidatedCluster,
    identity: &OperatorIdentity,
    watched: Option<StoredRegister>,
) -> Result<Observed, ObserveError> {
    let client = context.agents.of(&cluster.uid, identity).map_err(ObserveError::AgentClient)?;
    let claims = context.stores.claims.of_cluster(&cluster.namespace, &cluster.name);
    let mut pods = observe_pods(context, cluster, &claims);
    let began_ms = context.clock.now().monotonic_ms;
    let (register, refusal, missing_class, failed_mounts, mut statuses) = tokio::join!(
        read_register(context, cluster, watched),
        find_refusal(context, cluster, pods.len()),
        find_missing_class(context, &pods, &claims),
        find_failed_mounts(context, cluster),
        ask_all(&client, cluster, &pods),
    );
    let (register, register_problem, read_at_ms) = register?;
    let read_ms = read_at_ms.saturating_sub(began_ms);
    if Slowdown::of_answer(Duration::from_millis(read_ms)) > Slowdown::NONE {
        // What the pods and their agents said is older than the register by now.
        pods = observe_pods(context, cluster, &claims);
        statuses = ask_all(&client, cluster, &pods).await;
    }
    note_failed_mounts(&mut pods, failed_mounts);
    for (pod, outcome) in pods.iter_mut().zip(statuses) {
        match outcome {
            Ok(status) => pod.answer = Some(status),
            Err(why) => pod.unreachable_why = Some(why),
        }
    }
    let agents = pods.iter().filter_map(|pod| pod.address(cluster));
    client.retain(&Vec::from_iter(agents.chain(list_pooler_addresses(context, cluster)))).await;
    let held = register.as_ref().is_some_and(|stored| stored.view.register.holder.is_some());
    let volumes = list_volumes(claims.iter().map(|claim| &**claim));
    let growing = list_growing(claims.iter().map(|claim| &**claim));
    let capacities = list_capacities(claims.iter().map(|claim| &**claim), &pods);
    let claims = if held { BTreeMap::new() } else { list_claims(context, cluster).await? };
    let backups = context.stores.backups.of_cluster(&cluster.namespace, &cluster.name);
    let draining = context.stores.nodes.draining();
    let down_nodes =
        pods.iter().filter_map(|pod| pod.node.clone()).filter(|node| context.stores.nodes.is_down(node)).collect();
    let places = Places::observe(&context.stores.nodes, cluster, &pods);
    let asked_ms = context.clock.now().monotonic_ms.saturating_sub(read_at_ms);
    let template = observe_template(context, cluster).unwrap_or_default();
    Ok(Observed {
        register,
        register_problem,
        read_at_ms,
        read_ms,
        asked_ms,
        pods,
        pins: Pins::observe(&context.stores, &cluster.namespace, &cluster.name),
        leads_to: find_successor(&context.stores, &cluster.namespace, &cluster.name),
        claims,
        volumes,
        growing,
        capacities,
        poolers: observe_poolers(context, cluster),
        relay: RelayCoverage::observe(&context.stores, &cluster.namespace, &cluster.name),
        backups,
        schedules: context.stores.schedules.of_cluster(&cluster.namespace, &cluster.name),
        template,
        refusal,
        missing_class,
        draining,
        down_nodes,
        places,
        exemption: observe_exemption(&context.stores, cluster),
    })
}

/// By ordinal, without the answers of their agents.
fn observe_pods(
    context: &Context,
    cluster: &ValidatedCluster,
    claims: &[Arc<PersistentVolumeClaim>],
) -> Vec<ObservedPod> {
    let set = context.stores.stateful_sets.get(&cluster.namespace, &cluster.name);
    let template = set.as_ref().and_then(|set| set.spec.as_ref()?.template.metadata.as_ref());
    let mut pods: Vec<ObservedPod> = context
        .stores
        .pods
        .of_cluster(&cluster.namespace, &cluster.name)
        .iter()
        .filter_map(|pod| {
            let observed = observe_pod(&cluster.name, pod)?;
            let volume_change = find_volume_change(cluster, pod, claims.iter().map(|claim| &**claim));
            let lacks_metadata = template.is_some_and(|template| pod::lacks_metadata(&pod.metadata, template));
            Some(ObservedPod { volume_change, lacks_metadata, ..observed })
        })
        .collect();
    pods.sort_by_key(|pod| pod.ordinal);
    pods
}

fn observe_template(context: &Context, cluster: &ValidatedCluster) -> Option<ObservedTemplate> {
    let set = context.stores.stateful_sets.get(&cluster.namespace, &cluster.name)?;
    let seen = set.status.as_ref().filter(|status| status.observed_generation == set.metadata.generation);
    let of_pods = set.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref());
    let of_containers = set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let find = |annotations: Option<&BTreeMap<String, String>>, key: &str| annotations?.get(key).cloned();
    Some(ObservedTemplate {
        revision: seen.and_then(|status| status.update_revision.clone()),
        config: find(set.metadata.annotations.as_ref(), keys::CONFIG),
        resources: of_containers.and_then(pod::find_resources),
        images: pod::find_images(of_pods, of_containers),
        gives_wanted_volumes: gives_wanted_volumes(&set, cluster),
        replicas: set.spec.as_ref().and_then(|spec| spec.replicas).map_or(0, i32::unsigned_abs),
        uid: set.metadata.uid.clone().unwrap_or_default(),
        restarted_at: find(of_pods.and_then(|pods| pods.annotations.as_ref()), keys::RESTART),
    })
}

async fn find_refusal(context: &Context, cluster: &ValidatedCluster, pods: usize) -> Option<String> {
    let set = context.stores.stateful_sets.get(&cluster.namespace, &cluster.name)?;
    let (uid, wanted) = (set.metadata.uid.as_ref()?, set.spec.as_ref()?.replicas?);
    if usize::try_from(wanted).is_ok_and(|wanted| pods >= wanted) {
        context.refusals.forget(uid);
        return None;
    }
    context.refusals.explain(&context.client, context.clock.now(), &set.metadata).await
}

type ReadRegister = (Option<StoredRegister>, Option<String>, u64);

async fn read_register(
    context: &Context,
    cluster: &ValidatedCluster,
    watched: Option<StoredRegister>,
) -> Result<ReadRegister, ObserveError> {
    if watched.is_some() {
        return Ok((watched, None, context.clock.now().monotonic_ms));
    }
    let client = RegisterClient::new(context.client.clone(), &cluster.namespace);
    let within = context.api_timeout(REGISTER_TIMEOUT);
    let read = timeout(within, client.read(&cluster.name)).await.map_err(|_| ObserveError::RegisterTimeout(within))?;
    let read_at_ms = context.clock.now().monotonic_ms;
    match read {
        Ok(register) => Ok((register, None, read_at_ms)),
        Err(problem @ RegisterError::Malformed { .. }) => Ok((None, Some(problem.to_string()), read_at_ms)),
        Err(error) => Err(ObserveError::ReadRegister(error)),
    }
}

/// Those that answered are asked again after a wait for one that is silent: how long they have not heard of it decides a failover.
async fn ask_all(client: &AgentClient, cluster: &ValidatedCluster, pods: &[ObservedPod]) -> Vec<Answer> {
    let began = Instant::now();
    let ask = async |pod: &ObservedPod| ask(client, pod.address(cluster), &pod.uid).await;
    let answers = make_way_if_silent(join_all(pods.iter().map(&ask))).await;
    if began.elapsed() < STALE_AFTER || answers.iter().all(Result::is_ok) {
        return answers;
    }
    let renew = async |(pod, answer): (&ObservedPod, Answer)| match answer {
        Ok(before) => Ok(timeout(STALE_AFTER, ask(pod)).await.ok().and_then(Result::ok).unwrap_or(before)),
        silent => silent,
    };
    join_all(pods.iter().zip(answers).map(renew)).await
}

/// Asks one agent. An answer of another pod than the one that is meant counts as none.
pub(super) async fn ask(client: &AgentClient, address: Option<AgentAddress>, uid: &str) -> Answer {
    let address = address.ok_or("its container does not run")?;
    match client.status(&address).await {
        Ok(status) if status.pod_uid == uid => Ok(Box::new(status)),
        Ok(_) => Err("an earlier pod of its name answers at its address".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// The claims straight from the API server: that no data directory exists must not be concluded from a cache.
async fn list_claims(
    context: &Context,
    cluster: &ValidatedCluster,
) -> Result<BTreeMap<u32, ObservedClaim>, ObserveError> {
    let list = context
        .client
        .list::<PersistentVolumeClaim>(&cluster.namespace, &ListParams::default().labels(&cluster.selector()))
        .await
        .map_err(|error| ObserveError::ListClaims(Box::new(error)))?;
    Ok(list
        .into_iter()
        .filter_map(|claim| {
            let ordinal = claim_ordinal(&cluster.name, &claim).filter(|_| holds_data(&claim))?;
            let may_be_used = volumes::may_be_used(&claim);
            Some((
                ordinal,
                ObservedClaim { created_at: claim.metadata.creation_timestamp.map(|time| time.0), may_be_used },
            ))
        })
        .collect())
}

/// The ordinal of the instance that the claim is of; none if it is of none.
pub(super) fn claim_ordinal(cluster: &str, claim: &PersistentVolumeClaim) -> Option<u32> {
    names::ordinal(cluster, ClaimName::of(claim)?.pod)
}

/// A volume for WAL alone holds no database.
pub(super) fn holds_data(claim: &PersistentVolumeClaim) -> bool {
    is_of_kind(claim, VolumeKind::Data)
}

/// The address of a pod whose container runs.
fn parse_ip(ip: Option<&str>) -> Option<IpAddr> {
    ip?.parse().ok()
}
