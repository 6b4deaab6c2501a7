//! `look --undo`: shows what it takes to undo one accident, asks, and does it in one transaction. It never drops or overwrites what
//! was written after the accident.
//!
//! `drops` brings back objects, and `rows` repairs tables that still exist. If that is impossible, because the database is gone or
//! the names are in use again, `database` restores the whole database.

mod database;
mod drops;
pub(super) mod plan;
mod report;
mod rows;
mod verdict;

use serde_json::Value;

use self::plan::Undo;
use super::{
    confirm, list, open,
    rescue::{Rescue, checks::require_room, find_instances},
};
use crate::{
    api::CLUSTERS,
    cli::{Before, Look},
    error::{Error, Result},
    request::Goal,
    session::Session,
    wait,
};

/// The names of an undo's sessions begin with this, and so does the name of a database while an undo fills it.
pub(super) const PREFIX: &str = "pgherd_undo_";

pub(super) async fn run(session: &Session, call: &Look, cluster: &Value, entry: Before) -> Result<i32> {
    let mut accident = match entry {
        Before::Entry(id) => wait::limit(session, list::find(session, call, cluster, id)).await?,
        Before::LastEntry => wait::limit(session, list::find_last(session, call, cluster)).await?,
    };
    if accident.newest()["transactions"].is_null() {
        return Err(list::refuse_old_instances(session, cluster, "0.6.0"));
    }
    accident.losses.retain(|loss| loss["isUndone"] != true);
    if accident.losses.is_empty() {
        return report::finish_undone(session, accident.id);
    }
    let look = open::open(session, call, cluster, Goal::before(accident.id)).await?;
    // The restore may have taken long enough for the primary or the free space to change.
    let cluster = session.api.get(CLUSTERS, &call.name).await?;
    let (from, into) = find_instances(session, &look, &cluster).await?;
    let progress = |step: &str| session.say_step(step);
    let rescue = Rescue::new(PREFIX, &from, &into, &progress);
    let explain = |error| explain_failure(session, call, error);
    let mut undo = wait::limit(session, Undo::prepare(&rescue, &accident)).await.map_err(explain)?;
    require_room(&cluster, undo.count_bytes())?;
    report::show_plan(session, &undo)?;
    let outcome = if call.dry_run {
        wait::limit(session, undo.rehearse(&rescue)).await
    } else {
        confirm(call, &format!("This changes the running cluster {}.", call.name)).await?;
        session
            .note_unfinished("An undo happens either completely or not at all. You can repeat the command.".to_owned());
        wait::limit(session, undo.apply(&rescue)).await
    };
    report::finish(session, &undo, &outcome.map_err(explain)?, call.dry_run)
}

fn explain_failure(session: &Session, call: &Look, error: Error) -> Error {
    let take = session.style().command(&format!("kubectl pgherd look {} --take TABLE", call.name));
    let advice = format!("Nothing was changed. To get the old rows of a table into a schema of their own: {take}");
    match error {
        Error::Refused(why) => Error::Refused(format!("{why} {advice}")),
        Error::Failed(why) => Error::Failed(format!("{}. {advice}", why.trim_end_matches('.'))),
        error => error,
    }
}
