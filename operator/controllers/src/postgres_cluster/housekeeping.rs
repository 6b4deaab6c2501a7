//! The small jobs that follow the main work of a reconcile. Each one implements [`HousekeepingTask`], and keeps what it must remember in
//! its own type. To add one, give it a file in this folder, a field in [`Housekeeping`], and a place in one of the two lists.
//!
//! A housekeeping task can't fail the reconcile. It reports what went wrong, and the next reconcile tries again.

mod claim_settings;
mod deliver_config;
pub(super) mod demoted_claims;
pub(super) mod expiry;
mod lowered_limit;
mod recovered_claims;
mod refused_clients;
mod refused_pods;
mod replace;
mod sizes;

use async_trait::async_trait;
use pgherd_crds::PostgresCluster;

use self::{
    claim_settings::ApplyClaimSettings,
    deliver_config::DeliverConfig,
    demoted_claims::NoteDemotion,
    expiry::WarnOfOverdueCopy,
    lowered_limit::WarnOfLoweredLimit,
    recovered_claims::NoteRecovery,
    refused_clients::TellRefusedClients,
    refused_pods::RetryRefusedPods,
    replace::{ReplacePods, accounts::ReplaceLockedOutPods},
    sizes::ApplySizes,
};
use super::{apply::Applied, decide::Memory, observe::Observed, validate::ValidatedCluster};
use crate::{clock::Now, context::Context};

/// What a reconcile gives to its housekeeping tasks.
#[derive(Clone, Copy)]
pub(super) struct HousekeepingInput<'a> {
    pub(super) context: &'a Context,
    pub(super) object: &'a PostgresCluster,
    /// The spec in force.
    pub(super) cluster: &'a ValidatedCluster,
    pub(super) observed: &'a Observed,
    /// Knows for how long each instance has been silent.
    pub(super) silences: &'a Memory,
    pub(super) now: Now,
}

#[async_trait]
trait HousekeepingTask: Send {
    /// Does what is due. It adds its writes to `applied`, and what the status has to show.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied);
}

/// The housekeeping tasks of one cluster.
#[derive(Debug, Default)]
pub(super) struct Housekeeping {
    sizes: ApplySizes,
    lowered_limit: WarnOfLoweredLimit,
    claim_settings: ApplyClaimSettings,
    config: DeliverConfig,
    replace: ReplacePods,
    locked_out: ReplaceLockedOutPods,
    refused_pods: RetryRefusedPods,
    demotion: NoteDemotion,
    recovery: NoteRecovery,
    overdue: WarnOfOverdueCopy,
    refused_clients: TellRefusedClients,
}

impl Housekeeping {
    /// Runs the housekeeping tasks in their order. `follows_spec` is true if this reconcile has applied the spec's objects. It has not
    /// while the cluster is suspended or hibernated, or while its spec is invalid.
    pub(super) async fn run(&mut self, input: HousekeepingInput<'_>, follows_spec: bool, applied: &mut Applied) {
        let of_spec: [&mut dyn HousekeepingTask; _] = [
            &mut self.sizes,
            &mut self.lowered_limit,
            &mut self.claim_settings,
            &mut self.config,
            &mut self.replace,
            &mut self.locked_out,
            &mut self.refused_pods,
        ];
        let always: [&mut dyn HousekeepingTask; _] =
            [&mut self.demotion, &mut self.recovery, &mut self.overdue, &mut self.refused_clients];
        let mut due = if follows_spec { Vec::from(of_spec) } else { Vec::new() };
        due.extend(always);
        for task in due {
            task.run(input, applied).await;
        }
    }
}
