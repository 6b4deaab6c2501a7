//! What earlier undos of one id have done. Each has written that into the schema with its saved rows, in its own transaction.
//!
//! The record is a stored format. Later versions read it, and the user may drop it at any time.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    accident::{
        Accident,
        loss::{Loss, SAVED_PREFIX},
    },
    entry_id::{EntrySpan, Position},
    error::{Error, Result},
    server::{Server, ask},
};

/// Anybody else's table could run that user's code as the superuser, so it does not count.
const IS_RECORDED: &str = "SELECT to_jsonb(EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE (nspname, relname) = (:'schema', 'pgherd_undos') AND ARRAY[relowner, nspowner] <@ ARRAY(SELECT oid FROM pg_roles WHERE rolsuper)))";

/// A row of `pgherd_undos`, which `sql/journal.sql` creates.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RecordedUndo {
    /// The undos of one id are counted from 1 on.
    pub number: i64,
    pub id: EntrySpan,
    /// Those of its transactions.
    pub positions: BTreeSet<Position>,
    /// The tables that it has repaired, each as a `source` for the SQL functions.
    pub sources: Vec<Value>,
    /// Sentences about what it may have done wrong. A repeated undo can't see that any more, and repeats them.
    pub doubts: Vec<String>,
    /// It has brought back dropped tables.
    pub has_drops: bool,
    pub is_taken_back: bool,
}

/// What earlier undos have done to one table, and so which of its rows this undo may touch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) enum History {
    /// Nothing, so it may touch all rows.
    #[default]
    Fresh,
    /// One had the same transactions. Only the rows that it has left are touched.
    Recorded,
    /// One had fewer transactions, or was taken back. The rows that are still repaired are not touched.
    Extended,
    /// The WAL shows one, but there is no record. Missing rows stay missing, and a merge is not exact.
    Unrecorded,
}

#[derive(Clone)]
pub(super) struct Record {
    id: EntrySpan,
    pub schema: String,
    /// The oldest first.
    pub undos: Vec<RecordedUndo>,
}

impl Record {
    pub(super) async fn observe(server: &Server<'_>, database: &str, id: EntrySpan) -> Result<Self> {
        let schema = format!("{SAVED_PREFIX}{}", id.first.position).replace('/', "_").to_lowercase();
        let mut undos = Vec::new();
        if ask(server, database, IS_RECORDED, &[("schema", &schema)]).await? {
            let query = format!("SELECT coalesce(jsonb_agg(undo ORDER BY number), '[]') FROM {schema}.pgherd_undos");
            undos = ask(server, database, &query, &[]).await?;
        }
        Ok(Self { id, schema, undos })
    }

    /// A plan holds only for the record from which it was made. The caller's transaction keeps other undos out from now on.
    pub(super) async fn require_unchanged(&self, server: &Server<'_>, database: &str) -> Result<()> {
        if Self::observe(server, database, self.id).await?.undos == self.undos {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "another command has undone {} or taken that back since the plan was made. Repeat the command.",
            self.id
        )))
    }

    /// The undos that were not taken back, the oldest first.
    pub(super) fn list_in_force(&self) -> impl DoubleEndedIterator<Item = &RecordedUndo> {
        self.undos.iter().filter(|undo| !undo.is_taken_back)
    }

    pub(super) fn find_next_number(&self) -> i64 {
        self.undos.last().map_or(1, |undo| undo.number + 1)
    }

    pub(super) fn has_repaired(&self, table_oid: i64) -> bool {
        self.undos.iter().flat_map(|undo| &undo.sources).any(|source| source["oid"] == table_oid)
    }

    /// An undo with fewer transactions would replace the list of the rows that are left with a shorter one.
    pub(super) fn require_covered_by(&self, accident: &Accident) -> Result<()> {
        if accident.losses.iter().all(|loss| loss.is_undone) {
            // That list is empty.
            return Ok(());
        }
        let positions: BTreeSet<Position> = accident.losses.iter().map(Loss::position).collect();
        match self.list_in_force().rfind(|undo| !undo.positions.is_subset(&positions)) {
            Some(undo) => Err(Error::Refused(format!(
                "the earlier undo of {} had more transactions. Repeat it with that id and the same --min-rows and --neighbours, \
                 or take it back first with --take-back.",
                undo.id
            ))),
            None => Ok(()),
        }
    }

    /// For the table that has these `losses`. None if some of them had an undo that is not in this record, and others did not.
    pub(super) fn decide_history(&self, losses: &[&Loss]) -> Option<History> {
        let is_recorded = |loss: &&Loss| self.undos.iter().any(|undo| undo.positions.contains(&loss.position()));
        let (recorded, others): (Vec<&Loss>, Vec<&Loss>) = losses.iter().copied().partition(is_recorded);
        let unrecorded = others.iter().filter(|loss| loss.has_had_undo()).count();
        let is_repeated = |undo: &RecordedUndo| {
            !undo.is_taken_back && losses.iter().all(|loss| undo.positions.contains(&loss.position()))
        };
        match unrecorded {
            0 if recorded.is_empty() => Some(History::Fresh),
            0 if self.undos.last().is_some_and(is_repeated) => Some(History::Recorded),
            0 => Some(History::Extended),
            _ => (unrecorded == losses.len()).then_some(History::Unrecorded),
        }
    }
}
