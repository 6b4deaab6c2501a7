//! The conditions `InstancesCurrent` and `AgentsSupported`.

use pgherd_core::message::join_findings;
use pgherd_crds::{
    Reason,
    consent::{ACCEPT_UPGRADE, Consent},
    v1alpha1::{
        conditions::{AGENTS_SUPPORTED, INSTANCES_CURRENT},
        postgres_cluster::{RolloutPhase, RolloutStatus, UpdateStrategy},
    },
};

use super::{
    Draft, StatusInput, name_some,
    parameters::{name_altered, name_refused},
    volumes::name_deletion,
};
use crate::{
    condition::Status,
    postgres_cluster::{
        observe::outdated::{Outdated, find_outdated, list_outdated_agents},
        status::extensions::explain_kept,
    },
};

/// Whether all run with the spec as it is now; where not, what comes of it.
pub(super) fn instances_current(input: &StatusInput<'_>) -> Draft {
    // No rollout is planned during a hibernation, so one that was stopped stays in the status although the spec was corrected.
    let is_corrected = input.cluster.instances == 0 && !input.cluster.is_put_back;
    let rollout = input
        .rollout()
        .filter(|it| it.phase != RolloutPhase::Completed && !(it.phase == RolloutPhase::Stopped && is_corrected));
    let by_hand = input.cluster.updates.strategy == UpdateStrategy::OnDelete;
    let restart = match rollout.filter(|_| !by_hand) {
        Some(rollout) => Some((name_phase(rollout), rollout.message.clone().unwrap_or_default())),
        None => name_outdated(input, by_hand),
    };
    let upgrade = input
        .pending_upgrade()
        .and_then(|upgrade| Some(format!("upgrade to PostgreSQL {}: {}", upgrade.version, upgrade.message.as_ref()?)));
    let restart = restart.or_else(|| Some((Reason::UpdatePending, upgrade?)));
    let restart = restart.or_else(|| Some((Reason::UpgradeOpen, name_kept(input)?)));
    let restart = restart.or_else(|| Some((Reason::ImageKept, input.cluster.image_kept.clone()?)));
    let restart = restart.or_else(|| Some((Reason::ExtensionInUse, explain_kept(input)?)));
    let (refused, altered) = (name_refused(input), name_altered(input));
    let volumes = input.applied.volumes.as_ref();
    let reason = match (refused.is_empty(), volumes, &restart, &altered) {
        (false, ..) => Reason::ParametersRefused,
        (true, Some(problem), ..) => problem.reason,
        // The restart would discard the setting, so the user must move it into the spec first.
        (true, None, Some((Reason::RestartNeeded, _)), Some(_)) => Reason::AlterSystem,
        (true, None, Some((reason, _)), _) => *reason,
        (true, None, None, Some(_)) => Reason::AlterSystem,
        (true, None, None, None) => return Draft::new(INSTANCES_CURRENT, Status::True, Reason::Current, ""),
    };
    let of_volumes = volumes.map(|problem| problem.message.clone());
    let restart = restart.filter(|_| reason != Reason::AlterSystem);
    let texts = refused.into_iter().chain(of_volumes).chain(restart.map(|(_, text)| text)).chain(altered);
    Draft::new(INSTANCES_CURRENT, Status::False, reason, join_findings(texts))
}

/// Only there while it is False.
pub(super) fn agents_supported(input: &StatusInput<'_>) -> Option<Draft> {
    let pods = list_outdated_agents(input.observed, &input.cluster.status);
    let message = format!(
        "the agent of {} is too old for this operator. The cluster keeps serving, archiving and failing over in its present mode, but \
         other features may wait until you restart it",
        name_some(&pods)
    );
    (!pods.is_empty()).then(|| Draft::new(AGENTS_SUPPORTED, Status::False, Reason::AgentsOutdated, message))
}

/// The rollback of a major upgrade, for as long as it is possible.
fn name_kept(input: &StatusInput<'_>) -> Option<String> {
    let (kept, from) = (input.kept()?, input.cluster.status.upgrade.as_ref()?.from);
    Some(format!(
        "{kept} keeps the data of before the upgrade and serves nobody: to have it follow, annotate {}; to go back, set \
         spec.version to {from}, and then accept the loss of what was written since",
        Consent::Upgrade.offer(ACCEPT_UPGRADE)
    ))
}

/// A rollout that is not complete, in one word.
fn name_phase(rollout: &RolloutStatus) -> Reason {
    match rollout.phase {
        RolloutPhase::Pending => Reason::UpdatePending,
        RolloutPhase::Stopped => Reason::UpdateStopped,
        _ => Reason::Updating,
    }
}

/// Who runs with something earlier, and what helps.
fn name_outdated(input: &StatusInput<'_>, by_hand: bool) -> Option<(Reason, String)> {
    let primary = input.holder_status().filter(|status| status.is_primary);
    let (mut of_template, mut deleted, mut texts) = (Vec::new(), Vec::new(), Vec::new());
    // One that keeps the data of before an upgrade runs what reads it.
    for pod in input.observed.pods.iter().filter(|pod| input.kept() != Some(pod.name.as_str())) {
        match find_outdated(input.observed, pod, primary) {
            Some(Outdated::Template | Outdated::Volumes) if pod.has_deleted_claim() => deleted.push(pod.name.as_str()),
            Some(Outdated::Volumes) if by_hand => texts.push(format!(
                "{} gets the volumes of the spec once spec.updates.strategy is not OnDelete for a while",
                pod.name
            )),
            Some(Outdated::Template | Outdated::Volumes) => of_template.push(pod.name.as_str()),
            Some(Outdated::Parameters(names)) => {
                texts.push(format!("{} runs with an earlier value of {}", pod.name, name_some(&names)));
            }
            None => {}
        }
    }
    // The usual advice, to restart or to delete the pods, could cost the data.
    if !deleted.is_empty() {
        let text = format!("{} must get new volumes: see the condition VolumesStay", deleted.join(", "));
        return Some((name_deletion(input), text));
    }
    if !of_template.is_empty() {
        let verb = if of_template.len() == 1 { "runs" } else { "run" };
        let earlier =
            "with earlier settings (image, resources, volumes, Secrets or scheduling) or an earlier version of pgherd";
        texts.insert(0, format!("{} still {verb} {earlier}", of_template.join(", ")));
    }
    let fix = match by_hand {
        true => "delete these pods one at a time, each when Ready is True again, the primary's last",
        false => {
            "the next change that needs a restart brings the new ones; to have them now, annotate pgherd.dev/restart=now"
        }
    };
    (!texts.is_empty()).then(|| (Reason::RestartNeeded, format!("{}: {fix}", texts.join("; "))))
}
