//! `look`: lists what was dropped, opens the database as it was right before that, and undoes the accident or takes a table from there.
//!
//! The temporary copy `NAME-look` is an ordinary restored copy that the operator deletes after two hours.

mod announce;
mod checks;
mod copies;
mod database_restore;
mod dialog;
mod link;
pub(super) mod list;
mod load;
mod open;
mod runner;
mod take;
mod undo;
#[cfg(test)]
#[cfg(unix)]
mod with_postgres;

use self::open::Moment;
pub(crate) use self::{database_restore::run as restore_database, load::cancel as cancel_load};
use super::psql;
use crate::{
    api::CLUSTERS,
    cli::{Before, Look},
    error::{Error, Result},
    exec::name_database,
    request::Goal,
    session::Session,
    terminal, time, wait,
};

pub(crate) async fn run(session: &Session, call: &Look) -> Result<i32> {
    refuse_unused_flags(call, session.wants_json)?;
    if call.end {
        return open::end(session, &call.name).await;
    }
    let cluster = session.api.get(CLUSTERS, &call.name).await?;
    if let Some(entry) = call.undo {
        return undo::run(session, call, &cluster, entry).await;
    }
    if let Some(id) = call.take_back {
        return undo::take_back::run(session, call, &cluster, id).await;
    }
    let mut database = call.database.clone();
    let goal = match (call.before, &call.at) {
        (Some(Before::Entry(id)), _) => Some(Goal::before(id.first)),
        (Some(Before::LastEntry), _) => {
            let last = wait::limit(session, list::find_last(session, call, &cluster)).await?;
            last.warnings.iter().chain(&last.describe_missed_writes()).for_each(|warning| terminal::warn(warning));
            database = database.or(last.newest.database);
            Some(Goal::before(last.start))
        }
        (None, Some(at)) => {
            Some(Goal { time: Some(time::parse_moment("--at", "", at, &session.now())?), ..Goal::default() })
        }
        (None, None) => None,
    };
    let look = match goal {
        Some(goal) => Some(open::open(session, call, &cluster, goal, None).await?.0),
        None => None,
    };
    match (&call.take, look) {
        (Some(table), look) => take::run(session, call, look, table, database.as_deref()).await,
        (None, Some(look)) if session.wants_json => session.print_object(&open::summarize(&look)),
        (None, Some(_)) => {
            let database = database.iter().flat_map(|database| ["-d".to_owned(), name_database(database)]);
            let arguments: Vec<String> = database.chain(call.arguments.iter().cloned()).collect();
            psql::run(session, &Moment::Before.name_copy(&call.name), None, &arguments).await
        }
        (None, None) => wait::limit(session, list::run(session, call, &cluster)).await,
    }
}

/// Some flags have an effect only together with others.
fn refuse_unused_flags(call: &Look, wants_json: bool) -> Result<()> {
    let (opens, takes) = (call.before.is_some() || call.at.is_some(), call.take.is_some());
    let searches = call.before == Some(Before::LastEntry) || !(opens || takes || call.end);
    let problem = if !searches && (call.since.is_some() || call.min_rows.is_some()) {
        "--since and --min-rows go only with --dropped, --undo or --before last."
    } else if (call.dry_run || call.merge || call.neighbours.is_some()) && call.undo.is_none() {
        "--dry-run, --merge and --neighbours go only with --undo."
    } else if call.database.is_some() && !opens && !takes {
        "--database goes only with --before, --at or --take."
    } else if !call.arguments.is_empty() && (!opens || takes || wants_json) {
        "Arguments for psql go only with --before or --at, and without --take and -o."
    } else {
        return Ok(());
    };
    Err(Error::WrongCall(problem.to_owned()))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, Verb};

    #[test]
    fn a_flag_that_would_have_no_effect_is_refused() {
        let is_valid = |flags: &str| {
            let cli = Cli::try_parse_from(["pgherd", "look", "shop"].into_iter().chain(flags.split_whitespace()));
            matches!(cli, Ok(Cli { verb: Some(Verb::Look(call)), output, .. }) if refuse_unused_flags(&call, output.is_some()).is_ok())
        };
        for flags in [
            "",
            "--dropped --since 7d",
            "--before last --min-rows 5 --take t",
            "--at 10:21 -d x -- -l",
            "--take t --from c",
            "--undo last --since 7d --dry-run",
            "--undo 1:0/8..2:0/10 --min-rows 1 --merge",
            "--undo last --neighbours similar",
        ] {
            assert!(is_valid(flags), "{flags}");
        }
        for flags in [
            "--before 0/8",
            "--before 1:0/8 --since 1h",
            "-d x",
            "--end --take t",
            "--from c",
            "--take t --dry-run",
            "--take t --merge",
            "--neighbours all",
            "--undo 1:0/10..1:0/8",
            "--undo last --take t",
            "--undo last -d x",
            "--undo last --from c",
            "--take t -- -l",
            "--at 10:21 -o json -- -l",
        ] {
            assert!(!is_valid(flags), "{flags}");
        }
    }
}
