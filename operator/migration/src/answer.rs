//! Fits the outcome of a step to the operator that has asked for it. Pure.

use pgherd_core::{
    agent_api::{MigrationBlocker, MigrationPhase, MigrationReport},
    moving::findings::summarize,
};

use crate::MigrationError;

/// The status has room for so many blockers, and for so many bytes of commands.
const MAX_BLOCKERS: usize = 50;
const COMMAND_BYTES: usize = 20_000;
/// An operator of 0.12.0 puts all of it into a condition, whose message may have 32 KiB.
const TEXT_BYTES: usize = 28_000;

pub(crate) fn fit(
    outcome: Result<MigrationReport, MigrationError>,
    reads_blockers: bool,
) -> Result<MigrationReport, MigrationError> {
    let (mut report, mut blockers) = match outcome {
        Err(MigrationError::Blocked(blockers)) => {
            (MigrationReport::brief(MigrationPhase::Refused, summarize(&blockers)), blockers)
        }
        Ok(MigrationReport { blockers: Some(ref blockers), .. }) => {
            let blockers = blockers.clone();
            (outcome?, blockers)
        }
        other => return other,
    };
    limit(&mut blockers);
    if reads_blockers {
        return Ok(MigrationReport { blockers: Some(blockers), ..report });
    }
    if report.phase == MigrationPhase::Refused {
        return Err(MigrationError::Refused(render_whole(&blockers)));
    }
    blockers.retain(|blocker| !blocker.commands.is_empty());
    if let Some(message) = report.message.as_mut().filter(|_| !blockers.is_empty()) {
        *message = format!("{message}. {}", render_whole(&blockers));
    }
    Ok(report)
}

/// What is left out appears once the user has removed the blockers before it.
fn limit(blockers: &mut Vec<MigrationBlocker>) {
    blockers.truncate(MAX_BLOCKERS);
    let mut bytes = 0;
    for MigrationBlocker { commands, .. } in blockers {
        let all = commands.len();
        commands.retain(|command| {
            bytes += command.len();
            bytes <= COMMAND_BYTES || all == 1
        });
        let more = all - commands.len();
        commands.extend((more > 0).then(|| format!("/* {more} more statements appear here afterwards. */")));
    }
}

fn render_whole(blockers: &[MigrationBlocker]) -> String {
    let render = |MigrationBlocker { message, commands }: &MigrationBlocker| match commands.is_empty() {
        true => message.clone(),
        false => format!("{message}. To do so, run: {}", commands.join(" ")),
    };
    let mut text = Vec::from_iter(blockers.iter().map(render)).join(" | ");
    text.truncate(text.floor_char_boundary(TEXT_BYTES));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refuse(statements: usize, reads_blockers: bool) -> Result<MigrationReport, MigrationError> {
        let commands = (0..statements).map(|number| format!("GRANT role_{number:04} TO mover;")).collect();
        let rights = MigrationBlocker { message: "grant rights".to_owned(), commands };
        fit(Err(MigrationError::Blocked(vec![rights, "raise a limit".to_owned().into()])), reads_blockers)
    }

    #[test]
    fn only_whole_statements_are_listed_and_the_others_are_counted() {
        let report = refuse(1000, true).unwrap();
        assert_eq!(
            (report.phase, report.message.unwrap().as_str()),
            (MigrationPhase::Refused, "grant rights. Also, raise a limit")
        );
        let commands = &report.blockers.unwrap()[0].commands;
        assert_eq!(commands[799..], ["GRANT role_0799 TO mover;", "/* 200 more statements appear here afterwards. */"]);
    }

    #[test]
    fn an_operator_of_0_12_gets_a_refusal_that_has_the_statements() {
        let refusal = refuse(2, false).unwrap_err();
        assert!(refusal.needs_user());
        assert_eq!(
            refusal.to_string(),
            "grant rights. To do so, run: GRANT role_0000 TO mover; GRANT role_0001 TO mover; | raise a limit"
        );
    }
}
