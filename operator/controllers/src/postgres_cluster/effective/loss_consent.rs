//! The consent that lets a major upgrade or its rollback discard data: the annotation `pgherd.dev/accept-loss`. Pure.
//!
//! Its value names the loss and the occasion. An occasion begins when `spec.version` asks for the change, and ends when it no longer
//! does. So the annotation may stay in a manifest, and permits nothing on a later occasion.

use pgherd_core::{agent_api::UpgradeLosses, message::render_command};
use pgherd_crds::consent::Consent;

use crate::{kubernetes::short_hash::hex8, postgres_cluster::validate::ValidatedCluster};

/// The name of what a rollback loses.
const WRITES: &str = "writes-since-upgrade";

/// The consent for a change of the data's major version.
pub struct LossConsent<'a> {
    pub cluster: &'a ValidatedCluster,
    /// The version that the spec asks for.
    pub version: u32,
}

impl LossConsent<'_> {
    /// The generation of the spec with which this occasion has begun.
    #[must_use]
    pub fn requested_generation(&self) -> i64 {
        let known = self.cluster.status.upgrade.as_ref().and_then(|upgrade| upgrade.requested_generation);
        known.unwrap_or(self.cluster.generation)
    }

    /// The name of the loss that the user has accepted on this occasion.
    #[must_use]
    pub fn find_accepted(&self) -> Option<&str> {
        let occasion = self.name_occasion();
        self.cluster.requests.accepted_losses.iter().rev().find_map(|loss| loss.strip_suffix(&occasion))
    }

    #[must_use]
    pub fn permits_rollback(&self) -> bool {
        self.find_accepted() == Some(WRITES)
    }

    /// Why the rollback does not begin, and the ways on.
    #[must_use]
    pub fn explain_rollback(&self) -> String {
        let (asked, served) = (self.version, self.cluster.served_version().unwrap_or_default());
        format!(
            "spec.version is {asked}, but a rollback discards everything that was written since the upgrade, so the cluster keeps \
             running PostgreSQL {served}. To keep these writes, set spec.version to {served} again. To discard them, {}",
            self.advise(WRITES)
        )
    }

    /// The same for an upgrade.
    #[must_use]
    pub fn explain_upgrade(&self, losses: &UpgradeLosses) -> String {
        format!(
            "{}. pgherd checks again each minute, so you can first make these tables logged or drop these subscriptions. To accept \
             the loss instead, {}",
            losses.description,
            self.advise(&losses.name)
        )
    }

    fn advise(&self, loss: &str) -> String {
        let ValidatedCluster { name, namespace, .. } = self.cluster;
        let offer = Consent::Loss.offer(format_args!("{loss}{}", self.name_occasion()));
        format!(
            "annotate the cluster, or put the annotation into its manifest{}",
            render_command(offer.render_command(name, namespace))
        )
    }

    fn name_occasion(&self) -> String {
        let (uid, system) = (&self.cluster.uid, self.cluster.status.system_id.as_deref().unwrap_or_default());
        format!("-{}", hex8(&format!("{uid} {system} {} {}", self.version, self.requested_generation())))
    }
}
