//! `undo`: shows what it takes to undo one accident, asks, and does it in one transaction. The WAL does not say which
//! transactions the user regards as the accident. So an undo names those that it undoes and their neighbours, and it ends with 0 only
//! if it knows of no damage that is left and of no later write that it has reversed. It saves what it overwrites, for `take_back`.
//!
//! `drops` brings back objects, and `rows` repairs tables that still exist. If that is impossible, because the database is gone or
//! the names are in use again, `load` restores the whole database. `database_restore` does that for any moment, and swaps it in.

mod announce;
mod database;
pub(super) mod database_restore;
mod drops;
pub(super) mod load;
mod migrations;
pub(super) mod plan;
pub(super) mod preflight;
mod record;
pub(super) mod repair;
mod report;
mod rows;
pub(super) mod take_back;
mod unlogged;
mod verdict;

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use self::plan::Undo;
use super::{
    confirm, list,
    logical_restore::{LogicalRestore, checks::require_room, find_instances},
    open,
};
use crate::{
    api::CLUSTERS,
    cli::{Before, Look},
    error::{Error, Result},
    objects::Cluster,
    request::Goal,
    session::Session,
    wait,
};

/// The names of an undo's sessions begin with this, and so does the name of a database while an undo fills it.
pub(super) const PREFIX: &str = "pgherd_undo_";
/// The name of the schema in which an undo saves rows begins with this.
pub(super) const SAVED_PREFIX: &str = "pgherd_saved_";
/// Each table has several steps, and hundreds of quick ones would push the plan off the screen.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn run(session: &Session, call: &Look, cluster: &Cluster, entry: Before) -> Result<i32> {
    let accident = wait::limit(session, list::accident_search::find_accident(session, call, cluster, entry)).await?;
    let end = accident
        .find_end()
        .ok_or_else(|| Error::Failed("The list does not tell where the accident ends.".to_owned()))?;
    // A merge goes on, because the WAL may have the mark of a whole undo although damage was left.
    if !call.merge && accident.losses.iter().all(|loss| loss.is_undone || loss.is_detail()) {
        return report::finish_undone(session, call, &accident);
    }
    let after = repair::needs_later_copy(&accident, call.merge).then(|| Goal::before(end));
    let (look, later_copy) = open::open(session, call, cluster, Goal::before(accident.start), after).await?;
    // The restore may have taken long enough for the primary or the free space to change.
    let cluster = session.api.get(CLUSTERS, &call.name).await?;
    let (from, into) = find_instances(session, &look, &cluster).await?;
    let later = match &later_copy {
        Some(copy) => Some(find_instances(session, copy, &cluster).await?.0),
        None => None,
    };
    let progress = limit_progress(session);
    let restore = LogicalRestore { later: later.as_ref(), ..LogicalRestore::new(PREFIX, &from, &into, &progress) };
    let explain = |error| explain_failure(session, call, error);
    let mut undo = wait::limit(session, Undo::prepare(&restore, &accident, call.merge)).await.map_err(explain)?;
    undo.overrides = call.overrides;
    let wanted = undo.find_wanted();
    // A load that has begun has taken its room already.
    let is_loading = match &wanted {
        Some(wanted) => wait::limit(session, load::find(&into, wanted)).await?.is_some(),
        None => false,
    };
    if !is_loading {
        require_room(&cluster, undo.count_bytes())?;
    }
    report::show_plan(session, call, &accident, &undo)?;
    let outcome = if call.dry_run {
        wait::limit(session, undo.dry_run(&restore)).await
    } else {
        confirm(call, &format!("This changes the running cluster {}.", call.name)).await?;
        for copy in [&look].into_iter().chain(&later_copy) {
            open::require_unchanged(session, copy).await?;
        }
        session
            .note_unfinished("An undo happens either completely or not at all. You can repeat the command.".to_owned());
        if let Some(wanted) = &wanted {
            session.note_load(into.pod, &wanted.database);
        }
        wait::limit(session, undo.apply(&restore)).await
    };
    let outcome = outcome.map_err(explain)?;
    if !call.dry_run {
        let extent = if outcome.left.is_empty() { "undone" } else { "partly undone" };
        let what = format!("{} was {extent} in the database {}", undo.id, undo.database());
        session.take_load();
        announce::announce(session, &cluster, "Undone", &what, &outcome.tables).await;
    }
    report::finish(session, call, &accident, &undo, &outcome)
}

/// Shows a step, unless it has just shown another one.
fn limit_progress(session: &Session) -> impl Fn(&str) -> Result<()> {
    let shown = Cell::new(None::<Instant>);
    move |step| {
        if shown.get().is_some_and(|time| time.elapsed() < PROGRESS_INTERVAL) {
            return Ok(());
        }
        shown.set(Some(Instant::now()));
        session.say_step(step)
    }
}

fn explain_failure(session: &Session, call: &Look, error: Error) -> Error {
    let take = session.style().command(&format!("kubectl pgherd look {} --take TABLE", call.name));
    let advice = format!("Nothing was changed. To get the old rows of a table into a schema of their own: {take}");
    match error {
        Error::Refused(why) => Error::Refused(format!("{}. {advice}", why.trim_end_matches('.'))),
        Error::Failed(why) => Error::Failed(format!("{}. {advice}", why.trim_end_matches('.'))),
        error => error,
    }
}
