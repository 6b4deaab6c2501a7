//! `status.upgrade`, from the step of an upgrade. Pure.

use pgherd_core::{agent_api::UpgradeAnswer, cluster::in_place::InPlaceStep};
use pgherd_crds::v1alpha1::postgres_cluster::{UpgradePhase, UpgradeStatus};

use super::{LossConsent, PlanInput, keys};
use crate::postgres_cluster::decide::changes::in_place::{StepPhase, describe_step};

const CHECKS_AGAIN: &str = "pgherd checks again after a minute, and shows this result until that check has ended";

pub(super) fn new_status(
    input: &PlanInput<'_>,
    version: u32,
    phase: UpgradePhase,
    message: Option<String>,
) -> UpgradeStatus {
    let known = input.cluster.status.upgrade.as_ref().filter(|known| known.version == version);
    let wall = input.now.wall;
    let now = || jiff::Timestamp::from_second(wall.as_second()).unwrap_or(wall).to_string();
    let has_begun = matches!(
        phase,
        UpgradePhase::Stopping | UpgradePhase::Upgrading | UpgradePhase::Starting | UpgradePhase::Completed
    );
    let started_at = known.and_then(|known| known.started_at.clone()).or_else(|| Some(now()));
    let asked = input.cluster.upgrade.as_ref().filter(|pending| pending.version == version);
    UpgradeStatus {
        version,
        from: known.map(|known| known.from).or_else(|| input.cluster.served_version()).unwrap_or_default(),
        image: asked.map(|pending| pending.image.clone()).or_else(|| known?.image.clone()),
        kept: None,
        message,
        generation: input.cluster.generation,
        requested_generation: None,
        started_at: started_at.filter(|_| has_begun),
        completed_at: (phase == UpgradePhase::Completed).then(now),
        phase,
        backup: None,
    }
}

/// For the status; None where nothing new is to be said.
pub(super) fn describe(
    input: &PlanInput<'_>,
    step: &InPlaceStep,
    answer: Option<&UpgradeAnswer>,
) -> Option<UpgradeStatus> {
    let present = input.view.register;
    let entry = step.register_after(present).and_then(|next| next.upgrade.as_ref().or(present.upgrade.as_ref()));
    let asked = input.cluster.upgrade.as_ref().map(|pending| pending.version);
    let version = entry.map(|entry| entry.version).or(asked);
    let published = input.cluster.status.upgrade.as_ref().filter(|known| Some(known.version) == version);
    let refusal =
        published.filter(|known| known.phase == UpgradePhase::Refused && known.generation == input.cluster.generation);
    let refusal = refusal.and_then(|known| known.message.as_ref());
    let (phase, message) = match describe_step(input, step, refusal) {
        None => return describe_end(input),
        Some((StepPhase::Failed, _)) if asked.is_none() => (UpgradePhase::Cancelled, None),
        Some((StepPhase::Failed, Some(why))) => {
            let again = format!("To try again, annotate the PostgresCluster with {}=retry", keys::UPGRADE);
            (UpgradePhase::Failed, Some(format!("{why}; the cluster goes on with the data as it is. {again}")))
        }
        Some((StepPhase::Refused, _)) if let Some(UpgradeAnswer::Loses(losses)) = answer => (
            UpgradePhase::Refused,
            Some(LossConsent { cluster: input.cluster, version: version? }.explain_upgrade(losses)),
        ),
        // A check can take minutes, so the user may have corrected the cause long before the refusal ends.
        Some((StepPhase::Refused, Some(why))) if matches!(step, InPlaceStep::Refused { .. }) => {
            (UpgradePhase::Refused, Some(format!("{why}. {CHECKS_AGAIN}")))
        }
        Some((phase, message)) => (name_phase(phase), message),
    };
    Some(new_status(input, version?, phase, message))
}

fn name_phase(phase: StepPhase) -> UpgradePhase {
    match phase {
        StepPhase::Waiting => UpgradePhase::Pending,
        StepPhase::Checking => UpgradePhase::Checking,
        StepPhase::Refused => UpgradePhase::Refused,
        StepPhase::Stopping => UpgradePhase::Stopping,
        StepPhase::Running => UpgradePhase::Upgrading,
        StepPhase::Starting => UpgradePhase::Starting,
        StepPhase::Failed => UpgradePhase::Failed,
    }
}

/// Without a step an upgrade is starting, completed or cancelled.
/// The register says which: the reconcile that wrote it may have had no time for the status.
fn describe_end(input: &PlanInput<'_>) -> Option<UpgradeStatus> {
    let cluster = input.cluster;
    let known = cluster.status.upgrade.as_ref().filter(|known| known.phase != UpgradePhase::Completed)?;
    let version = known.version;
    if input.view.register.upgraded_to() != Some(version) {
        let is_cancelled = cluster.upgrade.is_none() && !cluster.is_put_back && known.phase != UpgradePhase::Cancelled;
        return is_cancelled.then(|| new_status(input, version, UpgradePhase::Cancelled, None));
    }
    let Some(primary) = input.view.admitting_primary() else {
        let advice = || format!("the data is upgraded already: set spec.version to {version}");
        let is_unasked = cluster.upgrade.is_none() && cluster.served_version() != Some(version);
        return Some(new_status(input, version, UpgradePhase::Starting, is_unasked.then(advice)));
    };
    let warnings = primary.upgraded.as_ref().map(|report| report.warnings.join("; "));
    Some(new_status(input, version, UpgradePhase::Completed, warnings.filter(|text| !text.is_empty())))
}
