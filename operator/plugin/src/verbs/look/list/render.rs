//! The entries of the list as text. Pure.

use std::collections::BTreeSet;

use jiff::Zoned;
use pgherd_loader::{
    accident::{
        Accident,
        loss::{Kind, Loss},
    },
    words::count,
};
use serde_json::Value;

use crate::{json::Fields, screens::layout::table, time};

/// No line is cut, because the user has to copy the table's name.
pub(super) fn build_table(losses: &[&Loss], now: &Zoned) -> Vec<String> {
    let mut rows = vec![["ID", "TIME", "DATABASE", "WHAT"].map(String::from).to_vec()];
    let mut bursts = BTreeSet::new();
    for loss in losses {
        let row = |id: String, what: String| vec![id, time::second(loss.time, now), name_database(loss), what];
        if let Some(id) = loss.burst_id.filter(|id| bursts.insert(id.position)) {
            let members = losses.iter().copied().filter(|loss| loss.burst_id == Some(id));
            rows.push(row(id.to_string(), describe_burst(members) + ":"));
        }
        let indent = if loss.burst_id.is_some() { "  " } else { "" };
        let state = match (loss.is_undone, loss.is_partly_undone) {
            (true, _) => " (undone)",
            (_, true) => " (partly undone)",
            _ => "",
        };
        rows.push(row(loss.id.to_string(), format!("{indent}{}{state}", loss.describe())));
    }
    table(&rows, None)
}

pub(super) fn describe_accident(accident: &Accident, now: &Zoned) -> String {
    let (newest, entries) = (&accident.newest, || accident.losses.iter().filter(|loss| !loss.is_detail()));
    let transactions: BTreeSet<_> = entries().map(Loss::position).collect();
    let tables: BTreeSet<_> = entries().map(|loss| (loss.name_table(), loss.file)).collect();
    let what = if accident.is_burst() {
        describe_burst(entries())
    } else if entries().count() == 1 {
        newest.describe()
    } else {
        format!("{} changed {}", count(transactions.len() as i64, "transaction"), count(tables.len() as i64, "table"))
    };
    format!("at {} in {}: {what}", time::second(newest.time, now), name_database(newest))
}

fn describe_burst<'a>(members: impl Iterator<Item = &'a Loss>) -> String {
    let tables = members.filter(|loss| loss.kind == Kind::Dropped).count();
    format!("a burst of drops removed {}", count(tables as i64, "table"))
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

fn name_database(loss: &Loss) -> String {
    loss.database.clone().unwrap_or_else(|| format!("(OID {})", loss.database_oid))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::screens::tests::now;

    /// A loss in the database `app`, with further fields.
    fn loss(id: &str, kind: &str, mut fields: Value) -> Loss {
        let common =
            json!({"id": id, "kind": kind, "time": "2026-12-18T01:50:00Z", "databaseOid": 5, "database": "app"});
        fields.as_object_mut().unwrap().extend(common.as_object().unwrap().clone());
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn a_burst_has_a_line_of_its_own_above_its_tables() {
        let loss = |id: &str, table: &str| {
            loss(
                id,
                "Dropped",
                json!({"burstId": "1:0/10", "table": table, "isUndone": table == "b", "isPartlyUndone": table == "a"}),
            )
        };
        let expected = [
            "1:0/10  02:50:00  app       a burst of drops removed 2 tables:",
            "1:0/20  02:50:00  app         a was dropped (partly undone)",
            "1:0/30  02:50:00  app         b was dropped (undone)",
        ];
        assert_eq!(build_table(&[&loss("1:0/20", "a"), &loss("1:0/30", "b")], &now())[1..], expected);
    }

    #[test]
    fn each_kind_of_loss_has_a_line_and_a_name_cannot_steer_the_terminal() {
        let loss = |kind: &str, table: Option<&str>, rows: Option<u32>| {
            loss("1:0/E02858", kind, json!({"schema": "public", "table": table, "rows": rows}))
        };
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
        assert_eq!(build_table(&losses.each_ref(), &now()), expected);
    }
}
