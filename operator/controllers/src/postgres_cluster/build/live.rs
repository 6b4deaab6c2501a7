//! Fits the objects that follow from the spec to what exists already. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Service};
use pgherd_core::agent_api::{ParameterRecord, PoolerTarget};

use super::{
    BuildInput, Resources,
    pdb::close_budgets,
    rbac::bind_accounts,
    services::{keep_leading, keep_pin},
    stateful_set::claims::keep_claim_templates,
};
use crate::{
    kubernetes::pins::Pins,
    pod::ids::{keep_ids, leave_ids_out},
    postgres_cluster::{
        exemption::{Exemption, ModeVerdict, decide_exemption, decide_mode},
        observe::{Observed, network::Neighbours},
        validate::{ValidatedCluster, ValidatedPooler},
    },
};

/// What exists already, as far as it changes the objects. The default is a cluster of which nothing exists.
#[derive(Clone, Debug, Default)]
pub struct Live<'a> {
    pub stateful_set: Option<&'a StatefulSet>,
    pub services: Vec<Arc<Service>>,
    /// The pods that the Services select by name.
    pub pins: Pins,
    /// The ServiceAccounts that the pods run with.
    pub accounts: Vec<&'a String>,
    /// No pod may be evicted, because one of them holds data that no lasting volume has.
    pub blocks_evictions: bool,
    /// The operator can see nodes, and none with an instance is being drained.
    pub awaits_drain: bool,
    /// The platform assigns the ids of users and groups.
    pub are_ids_assigned: bool,
    /// What the NetworkPolicy depends on.
    pub neighbours: Neighbours,
    /// What each Deployment of poolers has made of the user's parameters.
    pub pooler_parameters: BTreeMap<PoolerTarget, &'a ParameterRecord>,
    /// What the cluster may leave open. It is recorded on the objects.
    pub exemption: Option<Exemption>,
    /// The poolers that run in mode `Session`, although the spec asks for `Transaction`.
    pub held_poolers: BTreeSet<PoolerTarget>,
}

impl Live<'_> {
    /// With only the fields that decide who may connect.
    #[must_use]
    pub fn with_exemption(cluster: &ValidatedCluster, observed: &Observed) -> Self {
        let is_held = |pooler: &&ValidatedPooler| decide_mode(cluster, pooler, observed) != ModeVerdict::Followed;
        Self {
            neighbours: observed.exemption.neighbours.clone(),
            exemption: Some(decide_exemption(cluster, &observed.exemption)),
            held_poolers: cluster.poolers.iter().filter(is_held).map(|pooler| pooler.target).collect(),
            ..Self::default()
        }
    }
}

pub(super) fn fit_to_live(resources: &mut Resources, input: &BuildInput<'_>) {
    let live = &input.live;
    keep_claim_templates(&mut resources.stateful_set, live.stateful_set);
    if let Some(exemption) = &live.exemption {
        let of_policy = resources.network_policy.as_mut().map(|policy| &mut policy.metadata);
        let holders = [&mut resources.config_map.metadata, &mut resources.stateful_set.metadata];
        holders.into_iter().chain(of_policy).for_each(|metadata| exemption.write(metadata));
    }
    let of_template = input.live_pod.and_then(|pod| pod.service_account_name.as_ref());
    let accounts = live.accounts.iter().copied().chain(of_template).chain(&input.cluster.pods.account);
    bind_accounts(&mut resources.role_binding, accounts);
    if live.blocks_evictions {
        close_budgets(&mut resources.budgets, input.cluster, input.replicas);
    }
    for service in &mut resources.services {
        let existing = live.services.iter().find(|existing| existing.metadata.name == service.metadata.name);
        if !keep_leading(service, existing.map(Arc::as_ref)) {
            keep_pin(service, &input.cluster.name, &live.pins);
        }
    }
    for pooler in &mut resources.poolers {
        let record =
            live.pooler_parameters.get(&pooler.target).filter(|record| ***record != ParameterRecord::default());
        let file = record.map(|record| (ParameterRecord::KEY.to_owned(), serde_json::json!(record).to_string()));
        pooler.config_map.data.get_or_insert_default().extend(file);
    }
    if live.are_ids_assigned && input.cluster.pods.run_as.is_none() {
        leave_ids_out(resources.stateful_set.spec.as_mut().and_then(|set| set.template.spec.as_mut()));
        for pooler in &mut resources.poolers {
            leave_ids_out(pooler.deployment.spec.as_mut().and_then(|deployment| deployment.template.spec.as_mut()));
        }
        leave_ids_out(
            resources.relay.as_mut().and_then(|relay| relay.daemon_set.spec.as_mut()?.template.spec.as_mut()),
        );
    }
    if input.cluster.status.system_id.is_some() {
        keep_ids(resources.stateful_set.spec.as_mut().and_then(|set| set.template.spec.as_mut()), input.live_pod);
    }
}
