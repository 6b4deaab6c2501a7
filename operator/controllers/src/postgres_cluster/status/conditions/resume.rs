//! What the status says about `spec.backup.restoreOnCreate`: why a new cluster does not start, and whether a running one would return.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    agent_api::{Presence, Standing},
    backup::resume::ResumeBlocker,
    message::render_command,
};
use pgherd_crds::{Reason, consent::Consent, v1alpha1::conditions::RESTORED_ON_CREATE};

use super::{Draft, StatusInput, Why, backup_healthy, why};
use crate::{
    condition::Status,
    postgres_cluster::{observe::outdated::list_outdated_agents, status::window::restorable_window},
};

/// A hibernation waits this long for an object store that does not take its note.
const NOTE_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// Why the first holder neither restores nor starts empty.
pub(super) fn find_blocker(input: &StatusInput<'_>) -> Option<Why> {
    let cluster = input.cluster;
    cluster.resume.as_ref()?;
    let blocker = input.holder_status().filter(|status| status.member.is_none())?.resume.as_ref()?.blocker.as_ref()?;
    Some(match blocker {
        ResumeBlocker::InUse => why(Reason::ArchiveInUse, blocker.to_string()),
        ResumeBlocker::Doubt(doubt) => {
            let command = Consent::RestoreAnyway.offer(&cluster.uid).render_command(&cluster.name, &cluster.namespace);
            why(
                Reason::RestoreInDoubt,
                format!("{doubt}. To restore anyway, annotate the cluster{}", render_command(command)),
            )
        }
        _ => why(Reason::RestoreOnCreateBlocked, blocker.to_string()),
    })
}

/// The condition `RestoredOnCreate`. It appears when the primary has first looked at `current.json`.
pub(super) fn restored_on_create(input: &StatusInput<'_>) -> Option<Draft> {
    let presence = input.cluster.resume.as_ref()?.presence;
    input.cluster.status.system_id.as_ref()?;
    // An outdated agent may answer no liveness probe, so no record is begun. One that exists must stay, or a loss would not be restored.
    let lacks_record = input.published(RESTORED_ON_CREATE).is_none_or(|known| known.reason == Reason::AgentsOutdated);
    if lacks_record && !list_outdated_agents(input.observed, &input.cluster.status).is_empty() {
        return Some(failing(
            Reason::AgentsOutdated,
            "an instance has an outdated agent, so this database would not be restored after a loss: restart the cluster",
        ));
    }
    let standing = input.holder_status().and_then(|status| status.resume.as_ref()?.standing.as_ref());
    Some(match standing {
        Some(Standing::Displaced) => {
            failing(Reason::ArchiveRefused, "the archive belongs to another cluster; the condition Archiving names it")
        }
        Some(Standing::OtherDatabase(system_id)) => failing(
            Reason::NotRestoredOnCreate,
            format!(
                "after a loss, the database {system_id} would be restored instead of this one. To keep this one, set another \
             spec.backup.objectStore.prefix. To get the other one, delete this PostgresCluster and its volume claims, and create it again"
            ),
        ),
        _ if presence == Presence::CleanShutdown => judge_shutdown_marker(input, standing),
        Some(Standing::Serving | Standing::Unknown(_))
            if restorable_window(input).is_none_or(|window| window.earliest_backup.is_none()) =>
        {
            backup_healthy(input).why().into_draft(RESTORED_ON_CREATE, Status::False)
        }
        Some(Standing::Unknown(error)) => failing(Reason::RecordNotWritten, error),
        Some(Standing::Serving) => Draft::new(
            RESTORED_ON_CREATE,
            Status::True,
            Reason::RestoredOnCreate,
            "if this cluster is lost, the same manifest restores its database",
        ),
        // A new primary has not looked yet.
        Some(Standing::CleanShutdown) | None => {
            let is_over = [Reason::AgentsOutdated, Reason::NotingRest, Reason::RestNoted, Reason::RestNotNoted];
            Draft::kept(
                input.published(RESTORED_ON_CREATE).filter(|known| is_over.iter().all(|it| known.reason != *it))?,
            )
        }
    })
}

/// The instances keep running while this is `Unknown`. No other reason has that status, so its transition time starts the timeout.
fn judge_shutdown_marker(input: &StatusInput<'_>, standing: Option<&Standing>) -> Draft {
    if standing == Some(&Standing::CleanShutdown) {
        return Draft::new(
            RESTORED_ON_CREATE,
            Status::True,
            Reason::RestNoted,
            "this cluster stops on purpose, so a new one asks before it restores this database",
        );
    }
    let known = input.published(RESTORED_ON_CREATE);
    if let Some(known) = known.filter(|_| input.cluster.may_shut_down()) {
        return Draft::kept(known);
    }
    let since = known
        .filter(|known| known.reason == Reason::NotingRest)
        .and_then(|known| known.last_transition_time.parse::<Timestamp>().ok());
    if input.cluster.instances == 0
        || since.is_some_and(|since| input.now.wall.duration_since(since).abs() >= NOTE_TIMEOUT)
    {
        return failing(Reason::RestNotNoted, "the object store does not say that this cluster has stopped on purpose");
    }
    Draft::new(
        RESTORED_ON_CREATE,
        Status::Unknown,
        Reason::NotingRest,
        "the primary notes in the object store that it stops on purpose",
    )
}

fn failing(reason: Reason, message: impl Into<String>) -> Draft {
    Draft::new(RESTORED_ON_CREATE, Status::False, reason, message)
}
