//! What a cluster may leave open because it had clients before pgherd could close it: the network in a namespace that restricts ingress,
//! and the mode `Transaction` on a flawed PgBouncer. A new cluster gets neither. Pure.
//!
//! The decision follows the facts until the first primary serves, because GitOps applies a cluster and its namespace's policies in any
//! order. After that it stands. It is recorded on the cluster's objects, so it needs neither the status nor the operator's memory.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use kube::api::ObjectMeta;
use pgherd_core::agent_api::{Bootstrap, PoolerTarget, lets_clients_change_roles};
use pgherd_crds::{
    names::keys,
    v1alpha1::{conditions::PRIMARY_AVAILABLE, postgres_cluster::PoolMode},
};
use serde::{Deserialize, Serialize};

use super::{
    build::network_policy::others::is_ingress_restricted,
    observe::{Observed, exemption::ExemptionFacts},
    validate::{ValidatedCluster, ValidatedPooler},
};

/// The flaw by which a client of PgBouncer can run SQL as another role.
pub const POOLER_FLAW: &str = "CVE-2026-145683";

/// The value of the annotation [`keys::ALLOWANCE`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Exemption {
    pub stage: ExemptionStage,
    pub ingress: Ingress,
    /// The poolers that may run in mode `Transaction` on any version.
    pub flawed_poolers: BTreeSet<PoolerTarget>,
}

/// Whether the exemption can still change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExemptionStage {
    /// The cluster begins empty, and no primary has served yet.
    #[default]
    New,
    /// It goes on with an earlier database, whose clients it gets. No primary has served yet.
    Inherited,
    /// A primary has served.
    Serving,
}

/// Whom a port admits if the spec names no clients for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ingress {
    /// Everybody.
    #[default]
    Open,
    /// Everybody, but only while no other policy restricts the pods.
    LeftToPolicies,
}

impl Exemption {
    /// A new cluster may still turn out to have an earlier database. Until that is known, the status reports nothing that depends on it.
    #[must_use]
    pub fn is_decided(&self) -> bool {
        self.stage != ExemptionStage::New
    }

    /// None if the object has no record that can be read.
    #[must_use]
    pub fn read(metadata: &ObjectMeta) -> Option<Self> {
        serde_json::from_str(metadata.annotations.as_ref()?.get(keys::ALLOWANCE)?).ok()
    }

    pub fn write(&self, metadata: &mut ObjectMeta) {
        let text = serde_json::json!(self).to_string();
        metadata.annotations.get_or_insert_default().insert(keys::ALLOWANCE.to_owned(), text);
    }
}

/// The exemption in force, which is also the next record.
#[must_use]
pub fn decide_exemption(cluster: &ValidatedCluster, facts: &ExemptionFacts) -> Exemption {
    let mut known = facts.recorded.clone().unwrap_or_else(|| presume(cluster, facts));
    if known.stage == ExemptionStage::Serving {
        // A pooler that is removed and added again is a new one.
        known.flawed_poolers.retain(|target| cluster.poolers.iter().any(|pooler| pooler.target == *target));
        return known;
    }
    let is_inherited = known.stage == ExemptionStage::Inherited || facts.has_orphans || has_earlier_database(cluster);
    // The clients of a migration's source will be led here.
    let source = facts.of_migration_source.as_ref();
    let ingress = if is_inherited || source.is_some_and(|source| source.ingress == Ingress::Open) {
        Ingress::Open
    } else if is_ingress_restricted(cluster, &facts.neighbours) {
        Ingress::LeftToPolicies
    } else {
        known.ingress
    };
    let flawed_poolers = cluster
        .poolers
        .iter()
        .filter(|pooler| pooler.mode == PoolMode::Transaction)
        .map(|pooler| pooler.target)
        .filter(|target| is_inherited || source.is_some_and(|source| source.flawed_poolers.contains(target)))
        .collect();
    // A standby gets its poolers only with its promotion.
    let stage = match cluster.status.is_true(PRIMARY_AVAILABLE) && cluster.standby.is_none() {
        true => ExemptionStage::Serving,
        false if is_inherited => ExemptionStage::Inherited,
        false => ExemptionStage::New,
    };
    Exemption { stage, ingress, flawed_poolers }
}

/// A cluster that runs without a record keeps what it has.
fn presume(cluster: &ValidatedCluster, facts: &ExemptionFacts) -> Exemption {
    let has_run = facts.has_stateful_set || cluster.status.system_id.is_some();
    if !has_run || cluster.standby.is_some() {
        return Exemption::default();
    }
    Exemption {
        stage: ExemptionStage::Serving,
        ingress: Ingress::Open,
        flawed_poolers: facts.pooling_transactions.clone(),
    }
}

/// With `restoreOnCreate: IfFound`, only the finished recovery tells.
fn has_earlier_database(cluster: &ValidatedCluster) -> bool {
    cluster.bootstrap != Bootstrap::Initdb
        || cluster.source_server_secret.is_some()
        || cluster.resume.as_ref().is_some_and(|resume| !resume.may_start_empty)
        || cluster.status.recovery.is_some()
        || !cluster.kept_claims.is_empty()
}

/// What becomes of a pooler's `mode`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModeVerdict {
    /// It runs in the mode of the spec.
    Followed,
    /// It runs in mode `Session` until a pod has told its version of PgBouncer.
    AwaitsVersion,
    /// It runs in mode `Session`, because a pod has this flawed version.
    Refused(String),
}

/// Whatever works in mode `Transaction` works in mode `Session` too, so a refusal stops no pooler.
#[must_use]
pub fn decide_mode(cluster: &ValidatedCluster, pooler: &ValidatedPooler, observed: &Observed) -> ModeVerdict {
    let facts = &observed.exemption;
    if pooler.mode == PoolMode::Session
        || facts.accepted_flaw.as_deref() == Some(POOLER_FLAW)
        || decide_exemption(cluster, facts).flawed_poolers.contains(&pooler.target)
    {
        return ModeVerdict::Followed;
    }
    let versions = Vec::from_iter(observed.poolers.get(&pooler.target).into_iter().flat_map(|seen| &seen.versions));
    match versions.iter().find(|version| lets_clients_change_roles(version)) {
        Some(flawed) => ModeVerdict::Refused((*flawed).clone()),
        // While all pods are being replaced, the last verdict holds.
        None if versions.is_empty() && !facts.pooling_transactions.contains(&pooler.target) => {
            ModeVerdict::AwaitsVersion
        }
        None => ModeVerdict::Followed,
    }
}
