//! Finds the accident for an undo, together with the small transactions around it.
//!
//! An instance of 0.7.0 can list those only up to the present, and keeps them all in its memory. So it is asked only if they are few.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::{List, Question, find_min_rows, observe_list, render};
use crate::{
    cli::{Before, Look},
    entry_id::{EntrySpan, Position},
    error::{Error, Result},
    exec::Instance,
    json::Fields,
    session::Session,
    terminal,
    verbs::look::{
        accident::Accident,
        evidence::{Coverage, Surroundings},
        loss::Loss,
        rescue::ask,
    },
};

/// An instance of 0.7.0 is asked for the small transactions from this long before the accident on, if at most so many have followed.
const LEAD: SignedDuration = SignedDuration::from_secs(60);
const MOST_TRANSACTIONS: i64 = 30_000;

pub(crate) async fn find_accident(session: &Session, call: &Look, cluster: &Value, entry: Before) -> Result<Accident> {
    let id = match entry {
        Before::Entry(id) => id,
        Before::LastEntry => super::find_last_id(session, call, cluster).await?.0,
    };
    let question = Question { include: Some(id), ..Question::new(session, call)? };
    let mut list = observe_list(session, cluster, question).await?;
    if let Err(error) = list.require_complete() {
        terminal::warn(&format!("{error} So an earlier undo of this entry may go unnoticed."));
    }
    let now = session.now();
    let accident = Accident::find(&list.losses, id, find_min_rows(call))
        .ok_or_else(|| describe_unknown_id(id, &render::describe_times(&list.covered, &now)))?;
    let which = if entry == Before::LastEntry { "last entry" } else { "entry" };
    session.say(&format!("The {which} is {id}, {}.", render::describe_accident(&accident, &now)))?;
    let coverage = match serde_json::from_value(list.covered.at("surroundings").clone()) {
        _ if !list.is_complete_since(accident.newest.time) => describe_gap(),
        Ok(surroundings) => Coverage::Known(surroundings),
        Err(_) if !accident.depends_on_others() => Coverage::Known(Surroundings::default()),
        Err(_) => add_small_transactions(session, cluster, &accident, &mut list).await?,
    };
    Ok(accident.survey(&list.losses, &coverage, call.neighbours))
}

fn describe_unknown_id(id: EntrySpan, times: &str) -> Error {
    Error::NotFound(match id.last {
        Some(_) => format!(
            "The list {times} lacks an end of {id}, or has them in two databases. Give the same --since and --min-rows as for the list."
        ),
        None => format!("The list {times} has no entry {id}. For an older entry, add --since."),
    })
}

fn describe_gap() -> Coverage {
    Coverage::Unknown("the archive lacks some of the WAL since the accident".to_owned())
}

async fn add_small_transactions(
    session: &Session,
    cluster: &Value,
    accident: &Accident,
    list: &mut List,
) -> Result<Coverage> {
    let (Some(first), Some(end)) = (accident.losses.first(), accident.find_end()) else { return Ok(describe_gap()) };
    let primary = Instance { session, pod: cluster.text("status.primary") };
    let (transactions, table) =
        (json!(first.transactions).to_string(), first.table_oid.unwrap_or_default().to_string());
    let variables = [("transactions", transactions.as_str()), ("table", table.as_str())];
    // Only a truncate needs its own database for this, and a database that was dropped since would fail the query.
    let database = first.database.as_deref().filter(|_| first.transactions.is_empty()).unwrap_or("postgres");
    let age: Option<i64> = ask(&primary, database, include_str!("age.sql"), &variables).await?;
    if age.is_none_or(|age| age > MOST_TRANSACTIONS) {
        return Ok(Coverage::Unknown(
            "the instances run a pgherd before 0.8.0, which can't list so many transactions".to_owned(),
        ));
    }
    let since = first.time.checked_sub(LEAD).unwrap_or(first.time);
    let all = observe_list(session, cluster, Question { since, min_rows: 1, include: None }).await?;
    if !all.is_complete_since(first.time) {
        return Ok(describe_gap());
    }
    Ok(Coverage::Known(merge_lists(&mut list.losses, all.losses, end.position)))
}

/// Adds the small transactions that only the list of `all` has.
pub(crate) fn merge_lists(list: &mut Vec<Loss>, all: Vec<Loss>, end: Position) -> Surroundings {
    let surroundings = Surroundings::infer(&all, end);
    let known: BTreeSet<_> = list.iter().filter(|loss| loss.run.is_none()).map(Loss::position).collect();
    list.extend(all.into_iter().filter(|loss| !known.contains(&loss.position())));
    list.sort_by_key(Loss::position);
    surroundings
}
