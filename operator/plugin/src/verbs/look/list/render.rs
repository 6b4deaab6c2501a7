//! The entries of the list as text. Pure.

use std::collections::HashSet;

use jiff::Zoned;
use serde_json::Value;

use crate::{
    json::Fields,
    screens::layout::table,
    time,
    verbs::look::{accident::Accident, count_rows},
};

/// No line is cut, because the user has to copy the table's name.
pub(super) fn build_table(losses: &[Value], now: &Zoned) -> Vec<String> {
    let mut rows = vec![["ID", "TIME", "DATABASE", "WHAT"].map(String::from).to_vec()];
    let mut bursts = HashSet::new();
    for loss in losses {
        let row =
            |id: &str, what: String| vec![id.to_owned(), describe_time(loss, "time", now), name_database(loss), what];
        let burst = loss.given("burstId");
        if let Some(id) = burst.filter(|id| bursts.insert(*id)) {
            rows.push(row(id, describe_burst(losses.iter().filter(|loss| loss["burstId"] == id).count()) + ":"));
        }
        let indent = if burst.is_some() { "  " } else { "" };
        let state = if loss["isUndone"] == true { " (undone)" } else { "" };
        rows.push(row(loss.text("id"), format!("{indent}{}{state}", describe_loss(loss))));
    }
    table(&rows, None)
}

pub(super) fn describe_accident(accident: &Accident, now: &Zoned) -> String {
    let loss = accident.newest();
    let what = match accident.losses.len() {
        count if accident.is_burst() => describe_burst(count),
        1 => describe_loss(loss),
        count => format!("{}, which is one of {count} losses", describe_loss(loss)),
    };
    format!("at {} in {}: {what}", describe_time(loss, "time", now), name_database(loss))
}

fn describe_burst(tables: usize) -> String {
    format!("a burst of drops removed {tables} {}", if tables == 1 { "table" } else { "tables" })
}

/// Of an object with `from` and `to`.
pub(super) fn describe_times(times: &Value, now: &Zoned) -> String {
    match times["to"] {
        Value::Null => format!("from {} on", describe_time(times, "from", now)),
        _ => format!("from {} to {}", describe_time(times, "from", now), describe_time(times, "to", now)),
    }
}

fn describe_time(object: &Value, field: &str, now: &Zoned) -> String {
    object.time(field).map(|time| time::second(time, now)).unwrap_or_default()
}

fn name_database(loss: &Value) -> String {
    loss.given("database").map_or_else(|| format!("(OID {})", loss["databaseOid"]), String::from)
}

fn describe_loss(loss: &Value) -> String {
    let table = match (loss.given("schema"), loss.given("table")) {
        (Some(schema), Some(table)) => format!("{}.{}", quote(schema), quote(table)),
        (None, Some(table)) => quote(table),
        (_, None) => "a table with an unknown name".to_owned(),
    };
    let rows = loss.number("rows").map(count_rows);
    let estimate = rows.as_ref().map(|rows| format!(" with about {rows}")).unwrap_or_default();
    match loss.text("kind") {
        "DatabaseDropped" => "the whole database was dropped".to_owned(),
        "Deleted" => format!("{table} had {} deleted", rows.unwrap_or_default()),
        "Updated" => format!("{table} had {} updated", rows.unwrap_or_default()),
        "Truncated" if loss["isRefilled"] == true => format!("{table} was truncated{estimate}, and filled again"),
        kind => format!("{table} was {}{estimate}", kind.to_lowercase()),
    }
}

/// As SQL writes a name.
fn quote(name: &str) -> String {
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::screens::tests::now;

    #[test]
    fn a_burst_has_a_line_of_its_own_above_its_tables() {
        let loss = |id: &str, table: &str| json!({"id": id, "burstId": "1:0/10", "time": "2026-12-18T01:50:00Z", "database": "app", "kind": "Dropped", "table": table, "isUndone": table == "b"});
        let expected = [
            "1:0/10  02:50:00  app       a burst of drops removed 2 tables:",
            "1:0/20  02:50:00  app         a was dropped",
            "1:0/30  02:50:00  app         b was dropped (undone)",
        ];
        assert_eq!(build_table(&[loss("1:0/20", "a"), loss("1:0/30", "b")], &now())[1..], expected);
    }

    #[test]
    fn each_kind_of_loss_has_a_line_and_a_name_cannot_steer_the_terminal() {
        let loss = |kind: &str, table: Option<&str>, rows: Option<u32>| json!({"id": "1:0/E02858", "time": "2026-12-18T01:50:00Z", "database": "app", "schema": "public", "kind": kind, "table": table, "rows": rows});
        let losses = [
            loss("Deleted", Some("items"), Some(3000)),
            loss("Dropped", Some("My \"Orders\"\u{1b}"), Some(70)),
            loss("Truncated", None, None),
            loss("DatabaseDropped", None, None),
        ];
        let expected = [
            "ID          TIME      DATABASE  WHAT",
            "1:0/E02858  02:50:00  app       public.items had 3,000 rows deleted",
            r#"1:0/E02858  02:50:00  app       public."My ""Orders"" " was dropped with about 70 rows"#,
            "1:0/E02858  02:50:00  app       a table with an unknown name was truncated",
            "1:0/E02858  02:50:00  app       the whole database was dropped",
        ];
        assert_eq!(build_table(&losses, &now()), expected);
    }
}
