//! The entries of the list as text. Pure.

use jiff::Zoned;
use serde_json::Value;

use crate::{json::Fields, screens::layout::table, time, verbs::look::count_rows};

/// No line is cut, because the user has to copy the table's name.
pub(super) fn build_table(losses: &[Value], now: &Zoned) -> Vec<String> {
    let heading = ["ID", "TIME", "DATABASE", "WHAT"].map(String::from).to_vec();
    let row = |loss: &Value| {
        vec![loss.text("id").to_owned(), describe_time(loss, "time", now), name_database(loss), describe_loss(loss)]
    };
    table(&std::iter::once(heading).chain(losses.iter().map(row)).collect::<Vec<_>>(), None)
}

pub(super) fn describe_entry(loss: &Value, now: &Zoned) -> String {
    format!("at {} in {}: {}", describe_time(loss, "time", now), name_database(loss), describe_loss(loss))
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
