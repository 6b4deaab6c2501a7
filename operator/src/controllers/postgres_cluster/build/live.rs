//! Fits the objects that follow from the spec to what exists already. Pure.

use std::sync::Arc;

use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Service};

use super::{
    BuildInput, Resources, pdb::close_budgets, rbac::bind_accounts, services::keep_leading,
    stateful_set::claims::keep_claim_templates,
};
use crate::{controllers::postgres_cluster::observe::network::Neighbours, pod::ids::leave_ids_out};

/// What exists already, as far as it changes the objects. The default is a cluster of which nothing exists.
#[derive(Clone, Debug, Default)]
pub struct Live<'a> {
    pub stateful_set: Option<&'a StatefulSet>,
    pub services: Vec<Arc<Service>>,
    /// The ServiceAccounts that the pods run with.
    pub accounts: Vec<&'a String>,
    /// No pod may be evicted, because one of them holds data that no lasting volume has.
    pub blocks_evictions: bool,
    /// The platform assigns the ids of users and groups.
    pub are_ids_assigned: bool,
    /// What the NetworkPolicy depends on.
    pub neighbours: Neighbours,
}

pub(super) fn fit_to_live(resources: &mut Resources, input: &BuildInput<'_>) {
    let live = &input.live;
    keep_claim_templates(&mut resources.stateful_set, live.stateful_set);
    let of_template = input.live_pod.and_then(|pod| pod.service_account_name.as_ref());
    let accounts = live.accounts.iter().copied().chain(of_template).chain(&input.cluster.pods.account);
    bind_accounts(&mut resources.role_binding, accounts);
    if live.blocks_evictions {
        close_budgets(&mut resources.budgets, input.replicas);
    }
    for service in &mut resources.services {
        let existing = live.services.iter().find(|existing| existing.metadata.name == service.metadata.name);
        keep_leading(service, existing.map(Arc::as_ref));
    }
    if live.are_ids_assigned {
        leave_ids_out(resources.stateful_set.spec.as_mut().and_then(|set| set.template.spec.as_mut()));
        for pooler in &mut resources.poolers {
            leave_ids_out(pooler.deployment.spec.as_mut().and_then(|deployment| deployment.template.spec.as_mut()));
        }
    }
}
