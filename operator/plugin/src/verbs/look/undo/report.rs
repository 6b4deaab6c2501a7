//! Prints what an undo will do, and what it has done.

use serde_json::{Value, json};

use super::{
    plan::{Outcome, Target, Undo},
    verdict::Counts,
};
use crate::{
    entry_id::EntryId,
    error::{DONE, Result},
    session::Session,
    verbs::look::{count_rows, print_statements},
};

pub(super) fn show_plan(session: &Session, undo: &Undo) -> Result<()> {
    if let Target::New(database) = &undo.target
        && let Some(explanation) = &database.explanation
    {
        session.say(explanation)?;
    }
    for (heading, lines) in [
        ("The undo creates these objects as they were, with all that belongs to them:", &undo.objects),
        (
            "The undo repairs these tables. Writes to them, and to the tables that they refer to, wait meanwhile:",
            &undo.repairs.describe(),
        ),
    ] {
        if !lines.is_empty() {
            session.say(heading)?;
        }
        lines.iter().try_for_each(|line| session.say(&format!("  {line}")))?;
    }
    undo.notes.iter().try_for_each(|note| session.say(note))
}

pub(super) fn finish_undone(session: &Session, id: EntryId) -> Result<i32> {
    session.say(&format!("{id} is undone already. Nothing was changed."))?;
    if session.wants_json {
        session.print_object(&json!({"id": id.to_string(), "result": "AlreadyUndone"}))
    } else {
        Ok(DONE)
    }
}

pub(super) fn finish(session: &Session, undo: &Undo, outcome: &Outcome, is_dry_run: bool) -> Result<i32> {
    if session.wants_json {
        return session.print_object(&summarize(undo, outcome, is_dry_run));
    }
    let (id, database) = (undo.id, undo.database());
    session.say(&match (is_dry_run, outcome.tables.is_empty()) {
        (true, true) => "This was a dry run, and nothing was changed.".to_owned(),
        (true, false) => "This was a dry run, and nothing was changed. The result would be:".to_owned(),
        (false, _) => format!("{id} is undone in the database {database}."),
    })?;
    outcome
        .tables
        .iter()
        .try_for_each(|(table, counts)| session.say(&format!("  {table}: {}", describe_counts(*counts))))?;
    outcome.notes.iter().try_for_each(|note| session.say(note))?;
    if !is_dry_run && !undo.statements().is_empty() {
        session.say(&format!(
            "To use {database}, stop the applications, and run these statements in the database postgres:"
        ))?;
        print_statements(undo.statements())?;
    }
    Ok(DONE)
}

fn summarize(undo: &Undo, outcome: &Outcome, is_dry_run: bool) -> Value {
    let summarize_table = |(table, counts): &(String, Counts)| json!({"table": table, "inserted": counts.inserted, "reverted": counts.reverted, "changedSince": counts.changed_since});
    json!({
        "id": undo.id.to_string(),
        "result": if is_dry_run { "DryRun" } else { "Undone" },
        "database": undo.database(),
        "objects": undo.objects,
        "tables": outcome.tables.iter().map(summarize_table).collect::<Value>(),
        "notes": undo.notes.iter().chain(&outcome.notes).collect::<Vec<_>>(),
        "statements": undo.statements(),
    })
}

fn describe_counts(Counts { inserted, reverted, changed_since }: Counts) -> String {
    let parts = [(inserted, "inserted"), (reverted, "reverted"), (changed_since, "changed since and left alone")];
    let parts: Vec<String> = parts
        .iter()
        .filter(|(rows, _)| *rows > 0)
        .map(|(rows, what)| format!("{} {what}", count_rows(*rows)))
        .collect();
    if parts.is_empty() { "no rows".to_owned() } else { parts.join(", ") }
}
