//! What the WAL shows about the writes of others during and after an accident. An undo claims no more than this allows. Pure.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::loss::{Kind, Loss};
use crate::entry_id::Position;

/// How much of the application's work the list has.
pub enum Coverage {
    Known(Surroundings),
    /// The list lacks small transactions, for this reason. It is a clause that can follow "because".
    Unknown(String),
}

/// `operator/backup/src/losses/surroundings.rs` explains the fields.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Surroundings {
    complete_after_lsn: Option<Position>,
    complete_before_lsn: Option<Position>,
    short_lived_rows: BTreeSet<(i64, i64)>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Evidence {
    /// Why the small transactions are unknown, if they are.
    pub gap: Option<String>,
    /// The deletes and updates of others between the accident's transactions. None unless all of them are known.
    others: Option<Vec<OtherWrite>>,
    short_lived_files: BTreeSet<i64>,
    /// The OIDs of the tables that were truncated after the accident.
    truncated_later: BTreeSet<i64>,
}

/// These fields of a [`Loss`].
#[derive(Clone, Serialize, Deserialize)]
struct OtherWrite {
    file: Option<i64>,
    kind: Kind,
    places: Option<Vec<(u32, u16)>>,
}

impl Evidence {
    /// The accident has the `own` losses, and its old rows are those at `start`.
    pub fn collect(list: &[Loss], own: &[Loss], start: Position, coverage: &Coverage) -> Self {
        let Some(last) = own.last() else { return Self::default() };
        let positions: BTreeSet<Position> = own.iter().map(Loss::position).collect();
        let others = || {
            let in_database = list.iter().filter(|loss| loss.database_oid == last.database_oid && loss.run.is_none());
            in_database.filter(|loss| loss.position() >= start && !positions.contains(&loss.position()))
        };
        let truncates = others().filter(|loss| loss.kind == Kind::Truncated && !loss.has_had_undo());
        let truncated_later = truncates.filter_map(|loss| loss.table_oid).collect();
        let surroundings = match coverage {
            Coverage::Known(surroundings) => surroundings,
            Coverage::Unknown(why) => return Self { gap: Some(why.clone()), truncated_later, ..Self::default() },
        };
        let is_complete = surroundings.complete_after_lsn.is_none_or(|limit| limit < start)
            && surroundings.complete_before_lsn.is_none_or(|limit| limit > last.position());
        let during = others().filter(|loss| loss.position() < last.position() && loss.has_changed_old_rows());
        let during =
            during.map(|loss| OtherWrite { file: loss.file, kind: loss.kind.clone(), places: loss.places.clone() });
        let short_lived = surroundings.short_lived_rows.iter().filter(|(database, _)| *database == last.database_oid);
        Self {
            gap: None,
            others: is_complete.then(|| during.collect()),
            short_lived_files: short_lived.map(|(_, file)| *file).collect(),
            truncated_later,
        }
    }

    /// The `ctid` of each row of this file that others have deleted or updated during the accident. None if some are unknown.
    pub fn list_other_places(&self, file: i64, kind: &Kind) -> Option<Vec<String>> {
        let mut places = Vec::new();
        for loss in self.others.as_ref()?.iter().filter(|loss| loss.file == Some(file) && loss.kind == *kind) {
            places.extend(loss.places.as_ref()?.iter().map(|(page, item)| format!("({page},{item})")));
        }
        Some(places)
    }

    pub fn had_short_lived_rows(&self, file: i64) -> bool {
        self.short_lived_files.contains(&file)
    }

    pub fn is_truncated_later(&self, table_oid: i64) -> bool {
        self.truncated_later.contains(&table_oid)
    }
}
