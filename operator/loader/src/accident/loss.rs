//! One line of `pgherd list-losses`. `operator/backup/src/losses/mod.rs` explains the fields. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    entry_id::{EntryId, EntrySpan, Position},
    words::{count, count_rows},
};

/// The name of the schema in which an undo saves rows begins with this.
pub const SAVED_PREFIX: &str = "pgherd_saved_";

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Loss {
    pub id: EntrySpan,
    pub after_id: Option<EntryId>,
    pub burst_id: Option<EntryId>,
    pub previous_write_lsn: Option<Position>,
    pub time: Timestamp,
    pub kind: Kind,
    pub database_oid: i64,
    pub database: Option<String>,
    pub schema_oid: Option<i64>,
    pub schema: Option<String>,
    pub table_oid: Option<i64>,
    pub table: Option<String>,
    pub file: Option<i64>,
    pub rows: Option<i64>,
    pub run: Option<Run>,
    #[serde(default)]
    pub moved_rows: i64,
    #[serde(default)]
    pub transactions: Vec<u32>,
    #[serde(default)]
    pub is_refilled: bool,
    #[serde(default)]
    pub is_undone: bool,
    #[serde(default)]
    pub is_partly_undone: bool,
    #[serde(default)]
    pub is_unlogged: bool,
    #[serde(default, skip_serializing)]
    pub places: Option<Vec<(u32, u16)>>,
    /// The running cluster knows it, and the WAL does not.
    #[serde(skip)]
    pub family: Family,
    /// `-o json` passes these on.
    #[serde(flatten)]
    pub(super) other_fields: Map<String, Value>,
}

/// How a table is related to others. A partition has the OID of its topmost partitioned table here.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Family {
    /// The table's own OID.
    pub root: Option<i64>,
    /// The other tables to which its foreign keys refer.
    pub parents: Vec<i64>,
    /// The tables in which a delete updates its rows, with `SET NULL` or `SET DEFAULT`.
    pub nulling_parents: Vec<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Kind {
    DatabaseDropped,
    Dropped,
    Truncated,
    Deleted,
    Updated,
    Inserted,
    ObjectDropped,
    ObjectCreated,
    /// A newer instance has listed it.
    #[serde(untagged)]
    Unknown(String),
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    pub last_lsn: Position,
    pub commits: i64,
}

impl Loss {
    pub fn position(&self) -> Position {
        self.id.first.position
    }

    pub fn is_named_by(&self, id: EntryId) -> bool {
        self.id == id.into() || self.burst_id == Some(id)
    }

    /// It only says what else a transaction did, and has no line in the list.
    pub fn is_detail(&self) -> bool {
        matches!(self.kind, Kind::Inserted | Kind::ObjectDropped | Kind::ObjectCreated)
    }

    /// Applications refill tables all the time, and an undo tells the user to drop its schema.
    pub fn is_routine(&self) -> bool {
        let is_saved = self.schema.as_ref().is_some_and(|schema| schema.starts_with(SAVED_PREFIX));
        self.is_refilled || self.run.is_some() || is_saved
    }

    pub fn has_changed_old_rows(&self) -> bool {
        matches!(self.kind, Kind::Deleted | Kind::Updated)
    }

    /// An undo has been committed for it, whatever its result was.
    pub fn has_had_undo(&self) -> bool {
        self.is_undone || self.is_partly_undone
    }

    pub fn name_table(&self) -> String {
        match (&self.schema, &self.table) {
            (Some(schema), Some(table)) => format!("{}.{}", quote(schema), quote(table)),
            (None, Some(table)) => quote(table),
            (_, None) => "a table with an unknown name".to_owned(),
        }
    }

    pub fn describe(&self) -> String {
        let (table, rows) = (self.name_table(), count_rows(self.rows.unwrap_or_default()));
        let estimate = self.rows.map(|_| format!(" with about {rows}")).unwrap_or_default();
        let run = self.run.map(|run| format!(" in {}", count(run.commits, "transaction"))).unwrap_or_default();
        match &self.kind {
            Kind::DatabaseDropped => "the whole database was dropped".to_owned(),
            Kind::Dropped => format!("{table} was dropped{estimate}"),
            Kind::Truncated if self.is_unlogged => format!("{table} was truncated{estimate}, and is unlogged"),
            Kind::Truncated if self.is_refilled => format!("{table} was truncated{estimate}, and filled again"),
            Kind::Truncated => format!("{table} was truncated{estimate}"),
            Kind::Deleted => format!("{table} had {rows} deleted{run}"),
            Kind::Updated => format!("{table} had {rows} updated"),
            Kind::Inserted => format!("{table} had {rows} inserted"),
            Kind::ObjectDropped => "a column or another object was dropped".to_owned(),
            Kind::ObjectCreated => "an object was created or changed".to_owned(),
            Kind::Unknown(kind) => format!("{table} had a loss of the kind {kind}"),
        }
    }
}

/// The entries that people see. The search also reports details and small transactions that may belong to an accident, and it may have
/// counted rows that turned out to be no user's, such as the pieces of long values.
pub fn list_shown(losses: &[Loss], min_rows: u64) -> Vec<&Loss> {
    let entries = || losses.iter().filter(|loss| !loss.is_detail());
    let key = |loss: &Loss| (loss.position(), loss.run.map(|run| run.last_lsn));
    let mut sums = BTreeMap::<_, u64>::new();
    for loss in entries() {
        let rows = if loss.file.is_none() { min_rows } else { loss.rows.unwrap_or_default().unsigned_abs() };
        let sum = sums.entry(key(loss)).or_default();
        *sum = sum.saturating_add(rows);
    }
    entries().filter(|loss| loss.burst_id.is_some() || sums[&key(loss)] >= min_rows).collect()
}

/// As SQL writes a name.
fn quote(name: &str) -> String {
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;

    /// A loss in the database `app`, with further fields.
    pub(crate) fn loss(id: &str, kind: &str, mut fields: Value) -> Loss {
        let common =
            json!({"id": id, "kind": kind, "time": "2026-12-18T01:50:00Z", "databaseOid": 5, "database": "app"});
        fields.as_object_mut().unwrap().extend(common.as_object().unwrap().clone());
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn the_limit_counts_the_lost_rows_of_a_whole_transaction() {
        let rows = |id: &str, kind: &str, rows: u32| loss(id, kind, json!({"file": 7, "rows": rows}));
        let losses = [
            rows("1:0/A", "Deleted", 6),
            rows("1:0/A", "Updated", 4),
            loss("1:0/B", "Dropped", json!({})),
            rows("1:0/B", "Deleted", 1),
            rows("1:0/C", "Deleted", 9),
            rows("1:0/C", "Inserted", 90),
        ];
        assert_eq!(json!(list_shown(&losses, 10)), json!(losses[..4]));
    }

    #[test]
    fn unknown_kinds_and_fields_are_passed_on() {
        let passed = json!(loss("1:0/A", "Shredded", json!({"lsn": "0/A"})));
        assert_eq!([&passed["id"], &passed["kind"], &passed["lsn"]], ["1:0/A", "Shredded", "0/A"]);
    }
}
