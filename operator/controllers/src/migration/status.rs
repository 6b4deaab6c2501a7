//! Turns the agent's answer into `status.migration`. Pure.

use jiff::Timestamp;
use pgherd_core::agent_api::{self, MigrationBlocker, MigrationOutlook, MigrationReport};
use pgherd_crds::v1alpha1::postgres_cluster::{
    MigrationMove, MigrationPhase, MigrationStatus, MigrationTables, WritesGo,
};

use crate::clock::render_seconds;

/// So many moves are kept.
const MOVES: usize = 10;

/// `pooled` is a further remark, which only the operator can make.
pub(super) fn build_status(
    known: MigrationStatus,
    report: MigrationReport,
    pooled: Option<String>,
    now: Timestamp,
) -> MigrationStatus {
    let (phase, blockers) = (translate_phase(report.phase, &known.phase), report.blockers.unwrap_or_default());
    let add_commands = |message: &String| add_commands(message, &blockers);
    if phase == MigrationPhase::Refused {
        let obstacles = blockers.iter().map(|blocker| add_commands(&blocker.message)).collect();
        return MigrationStatus { obstacles, ..build_troubled(&known, phase, report.message.unwrap_or_default()) };
    }
    // The blockers of a refusal end with it.
    let known = if known.phase.is_begun() { known } else { MigrationStatus { obstacles: Vec::new(), ..known } };
    let mut status = MigrationStatus { message: report.message, failing: report.is_failing, ..known };
    if let Some(found) = report.differences {
        status.differences = found.iter().map(add_commands).chain(pooled).collect();
    }
    if let Some(watch) = report.watch.or_else(|| phase.is_over().then(Default::default)) {
        (status.former_server_writes, status.source_wal_bytes) = (watch.follower_writes, watch.source_wal_bytes);
    }
    let moved = find_move(&status.phase, &phase);
    // What was known belongs to the other direction, or to a migration that has ended.
    if let Some(outlook) = report.outlook.or_else(|| (moved.is_some() || phase.is_over()).then(Default::default)) {
        set_outlook(
            &mut status,
            MigrationOutlook { blockers: outlook.blockers.iter().map(add_commands).collect(), ..outlook },
        );
    }
    if let Some(to) = moved {
        let (pause_milliseconds, missing) = (report.pause_milliseconds, report.missing);
        status.moves.push(MigrationMove { at: render_seconds(now), to, pause_milliseconds, missing });
        status.moves.drain(..status.moves.len().saturating_sub(MOVES));
    }
    status.ended_at = phase.is_over().then(|| render_seconds(now));
    MigrationStatus { phase, ..status }
}

/// Each command gets a line of its own. A name in the message can have a line break, after which its rest would look like a command.
fn add_commands(message: &str, blockers: &[MigrationBlocker]) -> String {
    let commands =
        blockers.iter().find(|blocker| blocker.message == message).into_iter().flat_map(|blocker| &blocker.commands);
    commands.fold(message.replace(char::is_control, " "), |text, command| format!("{text}\n{command}"))
}

/// For a step that has brought no report. What was reached stays so, and so does an error that only the user can end.
pub(super) fn build_troubled(known: &MigrationStatus, phase: MigrationPhase, message: String) -> MigrationStatus {
    let is_lasting = known.failing && known.error.is_some();
    let failing = known.phase.is_begun() && (phase == MigrationPhase::Refused || is_lasting);
    let message = match &known.error {
        Some(error) if is_lasting => format!("{message}; {error}"),
        _ => message,
    };
    let (phase, obstacles) =
        if known.phase.is_begun() { (known.phase.clone(), known.obstacles.clone()) } else { (phase, Vec::new()) };
    MigrationStatus { phase, message: Some(message), failing, obstacles, lag_bytes: None, ..known.clone() }
}

fn translate_phase(reported: agent_api::MigrationPhase, known: &MigrationPhase) -> MigrationPhase {
    match reported {
        agent_api::MigrationPhase::Refused => MigrationPhase::Refused,
        agent_api::MigrationPhase::Copying => MigrationPhase::Copying,
        agent_api::MigrationPhase::Following => MigrationPhase::Following,
        agent_api::MigrationPhase::Leading => MigrationPhase::Leading,
        agent_api::MigrationPhase::Completed => MigrationPhase::Completed,
        // The answer to the call that ended it did not arrive.
        agent_api::MigrationPhase::Apart if *known == MigrationPhase::Leading => MigrationPhase::Completed,
        agent_api::MigrationPhase::Cancelled | agent_api::MigrationPhase::Apart => MigrationPhase::Cancelled,
    }
}

/// The phases tell it, because the answer to the call that has performed the cutover can get lost.
fn find_move(before: &MigrationPhase, after: &MigrationPhase) -> Option<WritesGo> {
    match (before, after) {
        (MigrationPhase::Copying | MigrationPhase::Following, MigrationPhase::Leading) => Some(WritesGo::Here),
        (MigrationPhase::Leading, MigrationPhase::Copying | MigrationPhase::Following) => Some(WritesGo::Source),
        _ => None,
    }
}

fn set_outlook(status: &mut MigrationStatus, outlook: MigrationOutlook) {
    let MigrationOutlook { blockers, error, lag_bytes, tables, extra_pause_seconds, has_failback } = outlook;
    (status.obstacles, status.error, status.lag_bytes) = (blockers, error, lag_bytes);
    (status.extra_pause_seconds, status.has_way_back) = (extra_pause_seconds, has_failback);
    status.tables = tables.map(|it| MigrationTables { total: it.total, copied: it.copied, compared: it.compared });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(known: MigrationStatus, phase: agent_api::MigrationPhase) -> MigrationStatus {
        build_status(known, MigrationReport::brief(phase, None), None, Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn each_move_is_listed_once_and_the_list_is_bounded() {
        let (following, leading) = (agent_api::MigrationPhase::Following, agent_api::MigrationPhase::Leading);
        let status =
            [following, following, leading, leading, following].into_iter().fold(MigrationStatus::default(), step);
        assert_eq!(Vec::from_iter(status.moves.iter().map(|it| it.to)), [WritesGo::Here, WritesGo::Source]);
        let status = [leading, following].repeat(MOVES).into_iter().fold(status, step);
        assert_eq!((status.moves.len(), status.moves.last().map(|it| it.to)), (MOVES, Some(WritesGo::Source)));
    }

    #[test]
    fn the_blockers_of_a_refusal_are_listed_until_it_ends() {
        let blockers = Some(vec![MigrationBlocker {
            message: "no\nkey".to_owned(),
            commands: vec!["ALTER a;".to_owned(), "ALTER b;".to_owned()],
        }]);
        let report = MigrationReport { blockers, ..MigrationReport::brief(agent_api::MigrationPhase::Refused, None) };
        let refused = build_status(MigrationStatus::default(), report.clone(), None, Timestamp::UNIX_EPOCH);
        assert_eq!(
            (&refused.phase, &refused.obstacles[..]),
            (&MigrationPhase::Refused, &["no key\nALTER a;\nALTER b;".to_owned()][..])
        );
        assert!(build_troubled(&refused, MigrationPhase::Pending, String::new()).obstacles.is_empty());
        let copying = step(refused, agent_api::MigrationPhase::Copying);
        assert!(copying.obstacles.is_empty());
        let failing = build_status(copying, report, None, Timestamp::UNIX_EPOCH);
        assert_eq!((failing.phase, failing.failing), (MigrationPhase::Copying, true), "a further database is refused");
    }

    #[test]
    fn the_error_of_a_move_outlasts_a_restart_of_the_primary() {
        let failing = MigrationStatus { phase: MigrationPhase::Following, failing: true, ..MigrationStatus::default() };
        let wait = |known| build_troubled(known, MigrationPhase::Pending, "no primary".to_owned());
        assert!(!wait(&failing).failing);
        let failed = MigrationStatus { error: Some("the move has failed".to_owned()), ..failing.clone() };
        let status = wait(&failed);
        assert_eq!((status.failing, status.message.as_deref()), (true, Some("no primary; the move has failed")));
    }
}
