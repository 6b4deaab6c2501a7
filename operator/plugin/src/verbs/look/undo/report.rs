//! Prints what an undo will do, and what it has done. The result fits on a screen, and ends with the damage that is left.

mod commands;

use pgherd_loader::{
    accident::{
        Accident,
        neighbours::{Group, describe_transactions},
    },
    entry_id::EntrySpan,
    undo::{
        Counts,
        plan::{UndoOutcome, UndoPlan},
    },
    words::{count, count_rows},
};
use serde_json::{Value, json};

use self::commands::Commands;
use crate::{
    cli::Look,
    error::{DONE, PARTLY_UNDONE, Result},
    session::Session,
    verbs::look::dialog::print_statements,
};

/// A list has at most so many lines. `-o json` has all of them.
const MOST_LINES: usize = 6;
const MERGE_WARNING: &str = "A merge can't tell the accident's value from the same value that somebody wrote on purpose later, and reverts both.";

pub(super) fn show_plan(session: &Session, call: &Look, accident: &Accident, undo: &UndoPlan) -> Result<()> {
    let mut lines = Vec::from_iter(undo.explanation.clone());
    lines.extend(build_list(
        "The undo creates these objects as they were, with all that belongs to them:",
        &undo.objects,
    ));
    lines.extend(build_list(
        "The undo repairs these tables. Writes to them, and to the tables that they refer to, wait meanwhile:",
        &undo.repairs,
    ));
    if undo.is_in_place {
        let commands = Commands { session, call, id: undo.id };
        lines.extend(
            [true, false].into_iter().flat_map(|are_similar| commands.describe_neighbours(accident, are_similar)),
        );
        lines.extend(call.merge.then(|| MERGE_WARNING.to_owned()));
    }
    // A dry run prints these with its result right away.
    if !call.dry_run {
        lines.extend(undo.notes.iter().cloned());
        let shown: Vec<String> = accident.neighbours.iter().map(Group::describe_as_left_out).collect();
        let left: Vec<String> = undo.left.iter().filter(|sentence| !shown.contains(sentence)).cloned().collect();
        lines.extend(build_list("It can't repair or check this:", &left));
    }
    lines.iter().try_for_each(|line| session.say(line))
}

/// The undo that left the mark may have overlooked a part of the accident.
pub(super) fn finish_undone(session: &Session, call: &Look, accident: &Accident) -> Result<i32> {
    let id = accident.id;
    session.say(&format!("{id} is undone already. Nothing was changed."))?;
    let similar = Commands { session, call, id }.describe_neighbours(accident, true);
    similar.iter().try_for_each(|line| session.say(line))?;
    if session.wants_json {
        session.print_object(&json!({"id": id, "result": "AlreadyUndone", "neighbours": accident.neighbours}))?;
    }
    Ok(if similar.is_empty() { DONE } else { PARTLY_UNDONE })
}

pub(super) fn finish(
    session: &Session,
    call: &Look,
    accident: &Accident,
    undo: &UndoPlan,
    outcome: &UndoOutcome,
) -> Result<i32> {
    let code = if outcome.left.is_empty() { DONE } else { PARTLY_UNDONE };
    if session.wants_json {
        return session.print_object(&summarize(accident, undo, outcome, call.dry_run)).map(|_| code);
    }
    let (id, database) = (undo.id, &undo.database);
    let commands = Commands { session, call, id };
    let mut notes = vec![format!("This covers only {}.", describe_transactions(&accident.list_transactions()))];
    notes.extend(undo.notes.iter().cloned());
    if !call.dry_run {
        notes.extend(describe_take_back(undo, outcome, &commands.build("undo", &format!("{id} --take-back"))));
    }
    describe_outcome(id, database, outcome, &notes, call.dry_run).iter().try_for_each(|line| session.say(line))?;
    let has_similar = accident.neighbours.iter().any(|group| group.is_similar);
    if !call.dry_run && !undo.statements.is_empty() {
        session.say(&format!(
            "To use {database}, stop the applications, and run these statements in the database postgres:"
        ))?;
        print_statements(&undo.statements)?;
    } else if has_similar && undo.is_in_place {
        session.say(&commands.advise_on_neighbours(true))?;
    } else if outcome.can_merge {
        session.say(&format!("To repair these rows too: {}", commands.repeat(call.neighbours, true)))?;
        session.say(MERGE_WARNING)?;
    } else if code == PARTLY_UNDONE {
        let command = commands.build("look", &format!("--before {}", accident.start));
        session.say(&format!("To see the data from before the accident: {command}"))?;
    }
    Ok(code)
}

fn describe_take_back(undo: &UndoPlan, outcome: &UndoOutcome, command: &str) -> Vec<String> {
    let Some(schema) = &outcome.saved_in else {
        let advice = "It has overwritten nothing. To take the undo back, drop what it has created.";
        return (!undo.objects.is_empty()).then(|| advice.to_owned()).into_iter().collect();
    };
    let mut lines = vec![format!(
        "The schema {schema} has the rows that were overwritten, removed or not repaired, and a record of this undo. \
         Drop it as a superuser when you are done."
    )];
    lines.extend(outcome.has_merged.then(|| {
        "Look there among the rows \"before the merge\" for values that somebody wrote on purpose after the accident.".to_owned()
    }));
    lines.extend(outcome.publication.iter().map(|publication| {
        format!("Its tables are unlogged, so that the publication {publication} does not send them. A crash or a failover empties them.")
    }));
    lines.push(format!("To take the undo back: {command}"));
    lines
}

fn describe_outcome(
    id: EntrySpan,
    database: &str,
    outcome: &UndoOutcome,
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
    let mut lines = describe_tables(heading, &outcome.tables);
    lines.extend(notes.iter().cloned());
    lines.extend(build_list("This damage is left:", &outcome.left));
    lines
}

/// The heading, and a line for each table that has any counts.
pub(super) fn describe_tables(heading: String, tables: &[(String, Counts)]) -> Vec<String> {
    let changed = tables.iter().filter(|(_, counts)| *counts != Counts::default());
    let changed: Vec<String> =
        changed.map(|(table, counts)| format!("{table}: {}", describe_counts(*counts))).collect();
    let mut lines = if changed.is_empty() { vec![heading] } else { build_list(&heading, &changed) };
    if changed.len() > 1 {
        let sum = |field: fn(&Counts) -> i64| tables.iter().map(|(_, counts)| field(counts)).sum();
        let total = Counts {
            inserted: sum(|counts| counts.inserted),
            reverted: sum(|counts| counts.reverted),
            removed: sum(|counts| counts.removed),
            changed_since: sum(|counts| counts.changed_since),
        };
        lines.push(format!("  In {}: {}", count(changed.len() as i64, "table"), describe_counts(total)));
    }
    lines
}

/// No lines for an empty list.
fn build_list(heading: &str, items: &[String]) -> Vec<String> {
    let shown = if items.len() > MOST_LINES { MOST_LINES - 1 } else { items.len() };
    let heading = (!items.is_empty()).then(|| heading.to_owned());
    let rest = (items.len() > shown).then(|| format!("  and {} more, which -o json lists", items.len() - shown));
    heading.into_iter().chain(items[..shown].iter().map(|item| format!("  {item}"))).chain(rest).collect()
}

fn summarize(accident: &Accident, undo: &UndoPlan, outcome: &UndoOutcome, is_dry_run: bool) -> Value {
    json!({
        "id": undo.id,
        "result": if is_dry_run { "DryRun" } else if outcome.left.is_empty() { "Undone" } else { "PartlyUndone" },
        "database": undo.database,
        "transactions": accident.list_transactions(),
        "neighbours": accident.neighbours,
        "objects": undo.objects,
        "tables": outcome.tables.iter().map(|(table, counts)| counts.summarize(table)).collect::<Value>(),
        "notes": undo.notes.iter().chain(&outcome.left).collect::<Vec<_>>(),
        "left": outcome.left,
        "savedIn": outcome.saved_in,
        "statements": undo.statements,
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
        let outcome = UndoOutcome { tables, left: vec!["The grants differ.".to_owned()], ..UndoOutcome::default() };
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
