//! What `move-writes` asks the user, and how it reads the operator's answers. Pure.

use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::CHANGES_PROCEED,
        postgres_cluster::{Migration, MigrationPhase, MigrationStatus, WritesGo},
    },
};

use crate::{
    cli::MoveWrites,
    diagnosis::is_unread,
    error::{DONE, Error, PARTLY_CHECKED, REFUSED, Result},
    objects::{Cluster, Text},
    request::{CutoverRequest, find_answer},
    screens::migration,
    wait::Step,
};

/// What the user agrees to.
pub(super) struct Effect {
    pub(super) text: String,
    /// `--yes` is not enough.
    pub(super) needs_name: bool,
}

/// Refuses a request that can't be carried out, whatever the operator finds.
pub(super) fn refuse_request(cutover: &CutoverRequest, status: &MigrationStatus) -> Result<()> {
    if !status.phase.is_begun() {
        let why = status.message.given().map(|message| format!(": {message}")).unwrap_or_default();
        return Err(Error::Refused(format!("the initial sync has not begun{why}")));
    }
    if cutover.to == WritesGo::Source && status.phase == MigrationPhase::Leading && status.has_way_back == Some(false) {
        return Err(Error::Refused("the source does not follow this cluster, so the writes can't go back.".to_owned()));
    }
    Ok(())
}

pub(super) fn describe_move(call: &MoveWrites, status: &MigrationStatus) -> Effect {
    let name = &call.change.name;
    let mut parts = vec![match (call.back, call.force) {
        (true, _) => format!("The writes move from {name} back to its source. Sessions end, and writes pause."),
        (false, false) => format!("The writes move to {name}. Sessions on the source end, and writes pause."),
        (false, true) => format!("The writes move to {name} although DATA MAY BE MISSING there. There is no failback."),
    }];
    let extra = status.extra_pause_seconds.filter(|seconds| *seconds > 0);
    parts.extend(extra.map(|seconds| format!("Data that is not replicated adds about {seconds} s to the pause.")));
    if call.accepted.loses_data() {
        parts.push("The rows and large objects that you leave out may be missing afterwards.".to_owned());
    }
    if !call.back && !call.force && status.has_way_back == Some(false) {
        parts.push("The move is final, because the source will not follow.".to_owned());
    }
    Effect { text: parts.join(" "), needs_name: call.force || call.accepted.loses_data() }
}

/// It fails while a cutover is requested, because nobody could say where the writes would stay.
pub(super) fn describe_end(name: &str, spec: &Migration, status: &MigrationStatus) -> Result<Effect> {
    let leads = status.phase == MigrationPhase::Leading;
    if status.phase.is_begun() && leads != (spec.writes == Some(WritesGo::Here)) {
        let flag = if leads { "" } else { " --back" };
        return Err(Error::Refused(format!(
            "a cutover is requested, but not done. Wait for it, or withdraw it: kubectl pgherd move-writes {name}{flag}"
        )));
    }
    let text = match (leads, &status.former_server_writes) {
        (true, None) => format!("The migration ends, and the writes stay in {name}. They can't go back afterwards."),
        (true, Some(writes)) => format!("The migration ends, and the writes stay in {name}, although {writes}."),
        (false, _) => {
            format!("The migration is CANCELLED. The writes stay on the source, and {name} no longer gets its changes.")
        }
    };
    Ok(Effect { text, needs_name: status.phase.is_begun() && (!leads || status.former_server_writes.is_some()) })
}

/// A dry run can't tell which blockers the flags would remove, or what the operator will say about a spec that it has not read.
pub(super) fn find_dry_exit_code(call: &MoveWrites, cluster: &Cluster) -> i32 {
    match find_answer(cluster) {
        _ if call.force => DONE,
        None => PARTLY_CHECKED,
        Some(status) if status.obstacles.is_empty() && !status.failing => match status.message {
            None => DONE,
            Some(_) => PARTLY_CHECKED,
        },
        Some(status) if status.obstacles.is_empty() && status.error.is_some() => PARTLY_CHECKED,
        Some(_) if call.accepted.is_empty() => REFUSED,
        Some(_) => PARTLY_CHECKED,
    }
}

pub(super) fn judge_move(cutover: &CutoverRequest, cluster: &Cluster) -> Result<Step> {
    if cluster.spec.migration.as_ref().is_none_or(|spec| spec.writes.unwrap_or_default() != cutover.to) {
        return Err(Error::Failed("Somebody has changed spec.migration meanwhile.".to_owned()));
    }
    let Some(status) = find_answer(cluster) else { return Ok(wait_for_answer(cluster)) };
    let message = status.message.text();
    // Before the copy has ended, `--back` only withdraws a request.
    if cutover.is_done(status) || cutover.to == WritesGo::Source && status.phase == MigrationPhase::Copying {
        let last = status.moves.last().filter(|last| last.to == cutover.to);
        return Ok(Step::Done(last.map_or_else(|| format!("the phase is {}", status.phase), migration::describe_move)));
    }
    match (status.failing, &status.error) {
        (true, Some(_)) => Err(Error::Failed(format!("The writes have not moved: {message}"))),
        (true, None) => Err(Error::Refused(message.to_owned())),
        (false, _) => Ok(Step::Going(message.to_owned())),
    }
}

pub(super) fn judge_end(cluster: &Cluster) -> Result<Step> {
    if cluster.spec.migration.is_some() {
        return Err(Error::Failed("Somebody has set spec.migration again.".to_owned()));
    }
    let (name, status) = (cluster.name(), cluster.status.migration.clone().unwrap_or_default());
    Ok(match (&status.phase, find_answer(cluster)) {
        (MigrationPhase::Completed, _) => {
            Step::Done(format!("the migration is completed, and {name} takes the writes"))
        }
        (phase, _) if phase.is_over() || phase.is_unset() => {
            let left = status.message.given().map(|message| format!(": {message}")).unwrap_or_default();
            Step::Done(format!("the migration is cancelled{left}"))
        }
        (_, Some(answer)) => Step::Going(answer.message.text().to_owned()),
        (_, None) => wait_for_answer(cluster),
    })
}

/// A step answers only when it has ended. If the rest of the status is current, an operator is at work.
fn wait_for_answer(cluster: &Cluster) -> Step {
    match cluster.condition(CHANGES_PROCEED, "False").filter(|it| it.reason == Reason::MigrationWaiting) {
        _ if is_unread(cluster) => Step::Unanswered,
        Some(waiting) => Step::Going(waiting.message.clone()),
        None => Step::Going("the operator checks both servers".to_owned()),
    }
}
