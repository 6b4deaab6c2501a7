//! Prints what an undo will do, and what it has done. The result fits on a screen, and ends with the damage that is left.

use serde_json::{Value, json};

use super::{
    plan::{Outcome, Target, Undo},
    repair::Repair,
    verdict::Counts,
};
use crate::{
    cli::Look,
    entry_id::EntrySpan,
    error::{DONE, PARTLY_UNDONE, Result},
    session::Session,
    verbs::look::{count, count_rows, print_statements},
};

/// A list has at most so many lines. `-o json` has all of them.
const MOST_LINES: usize = 6;

pub(super) fn show_plan(session: &Session, call: &Look, undo: &Undo) -> Result<()> {
    let mut lines = Vec::new();
    if let Target::New(database) = &undo.target {
        lines.extend(database.explanation.clone());
    }
    lines.extend(build_list(
        "The undo creates these objects as they were, with all that belongs to them:",
        &undo.objects,
    ));
    let repairs: Vec<String> =
        undo.repairs.tables.iter().filter(|repair| repair.may_write()).map(Repair::describe).collect();
    lines.extend(build_list(
        "The undo repairs these tables. Writes to them, and to the tables that they refer to, wait meanwhile:",
        &repairs,
    ));
    // A dry run prints these with its result right away.
    if !call.dry_run {
        lines.extend(undo.notes.iter().cloned());
        lines.extend(build_list("It can't repair this:", &undo.left));
    }
    lines.iter().try_for_each(|line| session.say(line))
}

pub(super) fn finish_undone(session: &Session, id: EntrySpan) -> Result<i32> {
    session.say(&format!("{id} is undone already. Nothing was changed."))?;
    if session.wants_json { session.print_object(&json!({"id": id, "result": "AlreadyUndone"})) } else { Ok(DONE) }
}

pub(super) fn finish(session: &Session, call: &Look, undo: &Undo, outcome: &Outcome) -> Result<i32> {
    let code = if outcome.left.is_empty() { DONE } else { PARTLY_UNDONE };
    if session.wants_json {
        return session.print_object(&summarize(undo, outcome, call.dry_run)).map(|_| code);
    }
    let (id, database) = (undo.id, undo.database());
    describe_outcome(id, database, outcome, &undo.notes, call.dry_run).iter().try_for_each(|line| session.say(line))?;
    let command = |flags: &str| session.style().command(&format!("kubectl pgherd look {} {flags}", call.name));
    if !call.dry_run && !undo.statements().is_empty() {
        session.say(&format!(
            "To use {database}, stop the applications, and run these statements in the database postgres:"
        ))?;
        print_statements(undo.statements())?;
    } else if outcome.can_merge {
        let since = call.since.as_ref().map(|since| format!(" --since '{since}'")).unwrap_or_default();
        let min_rows = call.min_rows.map(|rows| format!(" --min-rows {rows}")).unwrap_or_default();
        session
            .say(&format!("To repair these rows too: {}", command(&format!("--undo {id}{since}{min_rows} --merge"))))?;
    } else if code == PARTLY_UNDONE {
        session.say(&format!(
            "To see the data from before the accident: {}",
            command(&format!("--before {}", id.first))
        ))?;
    }
    Ok(code)
}

fn describe_outcome(
    id: EntrySpan,
    database: &str,
    outcome: &Outcome,
    notes: &[String],
    is_dry_run: bool,
) -> Vec<String> {
    let extent = if outcome.left.is_empty() { "undone" } else { "partly undone" };
    let heading = match is_dry_run {
        true => {
            format!("This was a dry run, and nothing was changed. {id} would be {extent} in the database {database}.")
        }
        false => format!("{id} is {extent} in the database {database}."),
    };
    let changed = outcome.tables.iter().filter(|(_, counts)| *counts != Counts::default());
    let tables: Vec<String> = changed.map(|(table, counts)| format!("{table}: {}", describe_counts(*counts))).collect();
    let mut lines = if tables.is_empty() { vec![heading] } else { build_list(&heading, &tables) };
    if tables.len() > 1 {
        let sum = |field: fn(&Counts) -> i64| outcome.tables.iter().map(|(_, counts)| field(counts)).sum();
        let total = Counts {
            inserted: sum(|counts| counts.inserted),
            reverted: sum(|counts| counts.reverted),
            removed: sum(|counts| counts.removed),
            changed_since: sum(|counts| counts.changed_since),
        };
        lines.push(format!("  In {}: {}", count(tables.len() as i64, "table"), describe_counts(total)));
    }
    lines.extend(notes.iter().cloned());
    lines.extend(outcome.saved_in.iter().filter(|_| !is_dry_run).map(|schema| {
        format!("The rows that were merged, removed or not repaired are saved in the schema {schema}. Drop it when you have checked them.")
    }));
    lines.extend(build_list("This damage is left:", &outcome.left));
    lines
}

/// No lines for an empty list.
fn build_list(heading: &str, items: &[String]) -> Vec<String> {
    let shown = if items.len() > MOST_LINES { MOST_LINES - 1 } else { items.len() };
    let heading = (!items.is_empty()).then(|| heading.to_owned());
    let rest = (items.len() > shown).then(|| format!("  and {} more, which -o json lists", items.len() - shown));
    heading.into_iter().chain(items[..shown].iter().map(|item| format!("  {item}"))).chain(rest).collect()
}

fn summarize(undo: &Undo, outcome: &Outcome, is_dry_run: bool) -> Value {
    let summarize_table = |(table, counts): &(String, Counts)| {
        let mut object = json!(counts);
        object["table"] = json!(table);
        object
    };
    json!({
        "id": undo.id,
        "result": if is_dry_run { "DryRun" } else if outcome.left.is_empty() { "Undone" } else { "PartlyUndone" },
        "database": undo.database(),
        "objects": undo.objects,
        "tables": outcome.tables.iter().map(summarize_table).collect::<Value>(),
        // Scripts for 0.6.0 look here for what does not come back.
        "notes": undo.notes.iter().chain(&outcome.left).collect::<Vec<_>>(),
        "left": outcome.left,
        "savedIn": outcome.saved_in,
        "statements": undo.statements(),
    })
}

fn describe_counts(Counts { inserted, reverted, removed, changed_since }: Counts) -> String {
    let parts =
        [(inserted, "inserted"), (reverted, "reverted"), (removed, "removed"), (changed_since, "changed since")];
    let parts = parts.iter().filter(|(rows, _)| *rows > 0).map(|(rows, what)| format!("{} {what}", count_rows(*rows)));
    parts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_for_hundreds_of_tables_fits_on_a_screen_and_ends_with_the_damage() {
        let tables =
            (0..227).map(|number| (format!("t{number}"), Counts { inserted: 10, ..Counts::default() })).collect();
        let outcome = Outcome { tables, left: vec!["The grants differ.".to_owned()], ..Outcome::default() };
        let lines = describe_outcome("1:0/8".parse().unwrap(), "app", &outcome, &[], false);
        assert_eq!(lines[0], "1:0/8 is partly undone in the database app.");
        let end = [
            "  and 222 more, which -o json lists",
            "  In 227 tables: 2,270 rows inserted",
            "This damage is left:",
            "  The grants differ.",
        ];
        assert_eq!(lines[6..], end);
    }
}
