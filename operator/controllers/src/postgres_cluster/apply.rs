//! Applies what was built, in an order in which each object finds what it needs.

pub(super) mod hibernation;
mod relay;

use k8s_openapi::{api::core::v1::Service, apimachinery::pkg::apis::meta::v1::OwnerReference};
use kube::{
    ResourceExt,
    api::{DeleteParams, Preconditions},
};
use pgherd_core::agent_api::PoolerTarget;
use pgherd_crds::{Reason, names};

use super::{
    build::{
        Resources,
        pooler::{PoolerResources, pooler_name},
        pooler_peers::with_peers,
        rbac::WorkloadRights,
        services::keep_balancer_class,
    },
    deletion::await_former,
    execute::{ExecuteError, Executed},
    monitoring::{MonitoringMemory, keep_monitoring},
    observe::pooler::list_pooler_pods,
    problem::ApplyProblem,
    validate::ValidatedCluster,
};
use crate::{
    clock::Now,
    context::Context,
    kubernetes::{
        answers::is_gone,
        apply::{AppliedObjects, Applier, ApplyError},
        kept::{Keepable, Kept},
        owner::is_controlled_by,
    },
    telemetry::error_chain,
};

/// What was applied last, so that a settled cluster causes no writes.
#[derive(Debug, Default)]
pub struct ApplyMemory {
    objects: AppliedObjects,
    monitoring: MonitoringMemory,
}

/// What applying came to; data for the status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// What could not be applied, and why: each is shown in the status.
    pub problems: Vec<ApplyProblem>,
    /// Why the volumes don't have the size that is asked for. The instances serve all the same.
    pub volumes: Option<ApplyProblem>,
    /// What of `spec.monitoring` can't be had, and why. The instances serve all the same.
    pub monitoring: Vec<ApplyProblem>,
    /// Other parts of the spec that can't be followed, or look mistyped. The instances serve all the same.
    pub warnings: Vec<ApplyProblem>,
    /// Objects that were written in this reconcile.
    pub writes: u32,
}

impl Applied {
    /// The work was cancelled, and may have written something before.
    pub(super) fn cancelled() -> Self {
        let message =
            "the API server or an admission webhook is slow, so the spec is applied once the primary is known to serve";
        Self { warnings: vec![ApplyProblem::new(Reason::ApplyFailed, message)], writes: 1, ..Self::default() }
    }

    /// Adds what kept the reconcile from changing role labels. It is only a warning while the Services select by name instead.
    pub(super) fn note_routing(&mut self, executed: &Result<Option<Executed>, ExecuteError>) {
        match executed {
            Ok(Some(Executed { label_failure: Some(why), .. })) => {
                let message = format!(
                    "{why}; pgherd's Services select instances by name, but a Service of your own may lead to the wrong one"
                );
                self.warnings.insert(0, ApplyProblem::new(Reason::LabelsRefused, message));
            }
            Err(error @ ExecuteError::Route { .. }) => {
                self.problems.insert(0, ApplyProblem::new(Reason::ApplyFailed, error_chain(error)));
            }
            _ => {}
        }
    }
}

/// Applies everything. Objects of somebody else and objects that are refused become problems and don't keep the others
/// from being applied, but for the StatefulSet, which comes last and only if all it needs is there.
pub async fn apply_resources(
    context: &Context,
    cluster: &ValidatedCluster,
    resources: &Resources,
    memory: &mut ApplyMemory,
    now: Now,
) -> Applied {
    // Without `..`: a kind that is built and that nobody applies must not compile.
    let Resources {
        account,
        role,
        role_binding,
        config_map,
        services,
        budgets,
        network_policy,
        relay_policy,
        poolers,
        relay,
        stateful_set,
    } = resources;
    let stores = &context.stores;
    let applier = Applier {
        client: &context.client,
        field_manager: names::CLUSTER_FIELD_MANAGER,
        owner_uid: &cluster.uid,
        now_ms: now.monotonic_ms,
    };
    let monitored = keep_monitoring(context, cluster, &mut memory.monitoring, now).await;
    let config_map = &monitored.fill_in(config_map);
    let mut applying =
        ApplyState { context, applied: Applied { monitoring: monitored.problems, ..Applied::default() } };
    let objects = &mut memory.objects;
    applying.note(applier.apply(&stores.accounts, account, objects).await);
    applying.note(applier.apply(&stores.roles, role, objects).await);
    applying.note(applier.apply(&stores.role_bindings, role_binding, objects).await);
    applying.note(applier.apply(&stores.config_maps, config_map, objects).await);
    let claims = stores.claims.of_cluster(&cluster.namespace, &cluster.name);
    applying.applied.problems.extend(await_former(claims.iter().map(|claim| &**claim), &cluster.name, &cluster.uid));
    let pods_can_run = applying.applied.problems.is_empty();
    for service in services {
        applying.keep_service(&applier, service.clone(), objects).await;
    }
    for budget in budgets {
        applying.note(applier.apply(&stores.budgets, budget, objects).await);
    }
    for name in [names::pdb(&cluster.name), names::primary_pdb(&cluster.name)] {
        if budgets.iter().all(|budget| budget.name_any() != name) {
            applying.delete_own(&stores.budgets, cluster, &name).await;
        }
    }
    match network_policy {
        Some(policy) => applying.note(applier.apply(&stores.network_policies, policy, objects).await),
        None => applying.delete_own(&stores.network_policies, cluster, &names::network_policy(&cluster.name)).await,
    }
    for target in PoolerTarget::ALL {
        let wanted = poolers.iter().find(|pooler| pooler.target == target);
        applying.keep_pooler(&applier, cluster, target, wanted, objects).await;
    }
    applying.keep_relay(&applier, cluster, relay.as_ref(), relay_policy.as_ref(), objects).await;
    // A new cluster waits for everything: its names may be taken. Later a refused Service or pooler must not hold up a new image.
    if applying.applied.problems.is_empty() || (pods_can_run && cluster.status.system_id.is_some()) {
        applying.note(applier.apply(&stores.stateful_sets, stateful_set, objects).await);
    }
    applying.applied
}

struct ApplyState<'a> {
    context: &'a Context,
    applied: Applied,
}

/// A reference to the cluster's workload of this name, if it exists.
fn find_own<K: Keepable>(store: &Kept<K>, cluster: &ValidatedCluster, name: &str) -> Option<OwnerReference> {
    let live = store.get(&cluster.namespace, name).filter(|live| is_controlled_by(live.meta(), &cluster.uid));
    live?.controller_owner_ref(&())
}

impl ApplyState<'_> {
    async fn keep_service(&mut self, applier: &Applier<'_>, mut service: Service, objects: &mut AppliedObjects) {
        let store = &self.context.stores.services;
        let live = store.get(&service.namespace().unwrap_or_default(), &service.name_any());
        let kept = keep_balancer_class(&mut service, live.as_deref());
        self.applied.warnings.extend(kept.map(|why| ApplyProblem::new(Reason::LoadBalancerKept, why)));
        self.note(applier.apply(store, &service, objects).await);
    }

    /// The Deployment owns the objects that its pods need, so that they are deleted with it. It is therefore created first.
    /// It stays paused until those objects are applied, because Kubernetes would refuse its pods and report a failure.
    async fn keep_pooler(
        &mut self,
        applier: &Applier<'_>,
        cluster: &ValidatedCluster,
        target: PoolerTarget,
        wanted: Option<&PoolerResources>,
        objects: &mut AppliedObjects,
    ) {
        let (stores, name) = (&self.context.stores, pooler_name(&cluster.name, target));
        let Some(wanted) = wanted else { return self.delete_own(&stores.deployments, cluster, &name).await };
        let Some(owner) = find_own(&stores.deployments, cluster, &name) else {
            let mut paused = wanted.deployment.clone();
            paused.spec.get_or_insert_default().paused = Some(true);
            return self.note(applier.apply(&stores.deployments, &paused, objects).await);
        };
        let PoolerResources { target: _, deployment, rights, config_map, service, budget } =
            &wanted.clone().owned_by(&owner);
        let pods = list_pooler_pods(self.context, &cluster.namespace, &cluster.name, target);
        let config_map = &with_peers(config_map, stores.config_maps.get(&cluster.namespace, &name).as_deref(), &pods);
        let for_deployment = self.keep_rights(applier, &owner, rights, objects).await;
        self.note(for_deployment.apply(&stores.config_maps, config_map, objects).await);
        self.note(for_deployment.apply(&stores.services, service, objects).await);
        self.note(for_deployment.apply(&stores.budgets, budget, objects).await);
        self.note(applier.apply(&stores.deployments, deployment, objects).await);
    }

    /// Returns the applier for the other objects that belong to this workload.
    async fn keep_rights<'a>(
        &mut self,
        applier: &Applier<'a>,
        owner: &'a OwnerReference,
        rights: &WorkloadRights,
        objects: &mut AppliedObjects,
    ) -> Applier<'a> {
        let (stores, applier) = (&self.context.stores, Applier { owner_uid: &owner.uid, ..*applier });
        self.note(applier.apply(&stores.accounts, &rights.account, objects).await);
        self.note(applier.apply(&stores.roles, &rights.role, objects).await);
        self.note(applier.apply(&stores.role_bindings, &rights.role_binding, objects).await);
        applier
    }

    /// Deletes an object that the spec no longer asks for. Somebody else's object of that name stays.
    async fn delete_own<K: Keepable>(&mut self, store: &Kept<K>, cluster: &ValidatedCluster, name: &str) {
        let Some(live) = store.get(&cluster.namespace, name) else { return };
        if !is_controlled_by(live.meta(), &cluster.uid) || live.meta().deletion_timestamp.is_some() {
            return;
        }
        let same_object = Preconditions { uid: live.uid(), resource_version: None };
        let params = DeleteParams::background().preconditions(same_object);
        match self.context.client.delete::<K>(&cluster.namespace, name, &params).await {
            Ok(_) => {}
            // The watch has not yet shown the deletion of the last reconcile.
            Err(kube::Error::Api(status)) if is_gone(&status) => {}
            Err(error) => {
                let message = format!("failed to delete the {} {name}: {}", K::kind(&()), error_chain(&error));
                self.applied.problems.push(ApplyProblem::new(Reason::ApplyFailed, message));
            }
        }
    }

    fn note(&mut self, outcome: Result<bool, ApplyError>) {
        match outcome {
            Ok(false) => {}
            Ok(true) => self.applied.writes += 1,
            Err(error @ ApplyError::Foreign { .. }) => self.problem(Reason::ForeignObject, &error),
            Err(error) => self.problem(Reason::ApplyFailed, &error),
        }
    }

    fn problem(&mut self, reason: Reason, error: &ApplyError) {
        let message = error_chain(error);
        tracing::warn!(%reason, error = message, "an object could not be applied");
        self.applied.problems.push(ApplyProblem { reason, message });
    }
}
