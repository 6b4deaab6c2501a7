//! Finds the accident for an undo, together with the small transactions around it.

use pgherd_loader::{
    accident::{Accident, evidence::Coverage},
    entry_id::EntrySpan,
};

use super::{Question, find_min_rows, observe_list, render};
use crate::{
    cli::{Before, Look},
    error::{Error, Result},
    json::Fields,
    objects::Cluster,
    session::Session,
    terminal,
};

pub(crate) async fn find_accident(
    session: &Session,
    call: &Look,
    cluster: &Cluster,
    entry: Before,
) -> Result<Accident> {
    let id = match entry {
        Before::Entry(id) => id,
        Before::LastEntry => super::find_last_id(session, call, cluster).await?.0,
    };
    let question = Question { include: Some(id), ..Question::new(session, call)? };
    let list = observe_list(session, cluster, question).await?;
    if let Err(error) = list.require_complete() {
        terminal::warn(&format!("{error} So an earlier undo of this entry may go unnoticed."));
    }
    let now = session.now();
    let accident = Accident::find(&list.losses, id, find_min_rows(call))
        .ok_or_else(|| describe_unknown_id(id, &render::describe_times(&list.covered, &now)))?;
    let which = if entry == Before::LastEntry { "last entry" } else { "entry" };
    session.say(&format!("The {which} is {id}, {}.", render::describe_accident(&accident, &now)))?;
    let coverage = match serde_json::from_value(list.covered.at("surroundings").clone()) {
        _ if !list.is_complete_since(accident.newest.time) => {
            Coverage::Unknown("the archive lacks some of the WAL since the accident".to_owned())
        }
        Ok(surroundings) => Coverage::Known(surroundings),
        Err(error) => Coverage::Unknown(format!("the search has not listed the small transactions ({error})")),
    };
    Ok(accident.with_neighbours(&list.losses, &coverage, call.neighbours))
}

fn describe_unknown_id(id: EntrySpan, times: &str) -> Error {
    Error::NotFound(match id.last {
        Some(_) => format!(
            "The list {times} lacks an end of {id}, or has them in two databases. Give the same --since and --min-rows as for the list."
        ),
        None => format!("The list {times} has no entry {id}. For an older entry, add --since."),
    })
}
