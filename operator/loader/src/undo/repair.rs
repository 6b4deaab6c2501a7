//! Decides which of the tables that still exist an undo repairs, and how it finds their old rows. Pure.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use serde::Serialize;

use super::{
    record::Record,
    verdict::{Counts, Damage, Method},
};
use crate::{
    accident::{
        Accident,
        loss::{Kind, Loss},
    },
    error::{Error, Result},
    logical_restore::{catalog::Catalog, restore::Sequence, tables::Table},
    words::count_rows,
};

/// The SQL functions of an undo get it as their `source`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Repair {
    /// As it was before the accident, but with its present name.
    #[serde(flatten)]
    pub table: Table,
    /// Its name before the accident.
    pub origin: String,
    #[serde(flatten)]
    pub damage: Damage,
    /// The transactions and subtransactions of the accident that wrote to it.
    transactions: BTreeSet<u32>,
    /// None if nobody else wrote to it between the accident's transactions, or if their rows are unknown.
    pub others: Option<OtherRows>,
    /// The schema for the saved rows, and the number that this undo has there.
    pub saved_in: String,
    undo: i64,
    // The undo learns the rest as it goes.
    pub sequences: Vec<Sequence>,
    pub counts: Counts,
    pub saves: bool,
}

/// The rows that others wrote between the accident's transactions, by their `ctid` in the copy from before it.
#[derive(Serialize)]
pub(super) struct OtherRows {
    pub deleted: Vec<String>,
    pub updated: Vec<String>,
    /// The copy tells the digests of the updated rows.
    pub digests: Vec<String>,
}

/// What the repairs of one undo have in common.
pub(super) struct Setting<'a> {
    pub accident: &'a Accident,
    pub past: &'a Catalog,
    pub present: &'a Catalog,
    pub record: &'a Record,
    pub merges: bool,
}

/// The copy from before the accident shows which rows one transaction has touched, but neither how, nor what it wrote. That is enough
/// if it did only one thing to each table.
pub fn needs_later_copy(accident: &Accident, merges: bool) -> bool {
    let dropped: BTreeSet<i64> = accident.list_of_kind(Kind::Dropped).filter_map(|loss| loss.table_oid).collect();
    let mut kinds = BTreeMap::new();
    let lasting = accident.losses.iter().filter(|loss| loss.table_oid.is_none_or(|oid| !dropped.contains(&oid)));
    lasting.filter(|loss| is_about_rows(loss)).any(|loss| {
        let first = *kinds.entry(loss.table_oid.ok_or(loss.file)).or_insert(&loss.kind);
        match loss.kind {
            _ if *first != loss.kind => true,
            Kind::Deleted | Kind::Updated => merges || accident.is_span(),
            Kind::Inserted => merges,
            _ => false,
        }
    })
}

fn is_about_rows(loss: &Loss) -> bool {
    matches!(loss.kind, Kind::Truncated | Kind::Deleted | Kind::Updated | Kind::Inserted)
}

impl Setting<'_> {
    /// The `refills` were dropped, and empty tables have their names now.
    pub(super) fn decide_repairs(&self, refills: &[&Table]) -> Result<Vec<Repair>> {
        let dropped: BTreeSet<i64> =
            self.accident.list_of_kind(Kind::Dropped).filter_map(|loss| loss.table_oid).collect();
        let mut repairs = BTreeMap::new();
        let mut losses = BTreeMap::<_, Vec<&Loss>>::new();
        for table in refills.iter().copied().chain(self.list_partly_refilled()) {
            let drops = self.accident.list_of_kind(Kind::Dropped).filter(|loss| loss.table_oid == Some(table.oid));
            losses.insert(&table.name, drops.collect());
            let mut repair = self.begin_repair(table)?;
            repair.damage.is_emptied = true;
            repairs.insert(&table.name, repair);
        }
        let has_later_copy = needs_later_copy(self.accident, self.merges);
        for loss in self.accident.losses.iter().filter(|loss| is_about_rows(loss) && !loss.is_unlogged) {
            let Some(table) =
                self.find_damaged_table(loss, has_later_copy)?.filter(|table| !dropped.contains(&table.oid))
            else {
                continue;
            };
            if loss.kind == Kind::Inserted && self.find_present(table).is_none() {
                // The added rows have gone with their table.
                continue;
            }
            let repair = match repairs.entry(&table.name) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => place.insert(self.begin_repair(table)?),
            };
            repair.add(loss)?;
            losses.entry(&table.name).or_default().push(loss);
        }
        for loss in self.accident.list_contested() {
            let table = self.find_damaged_table(loss, true)?.filter(|table| !dropped.contains(&table.oid));
            if let Some(repair) = table.and_then(|table| repairs.get_mut(&table.name)) {
                repair.damage.is_contested = true;
            }
        }
        for (name, repair) in &mut repairs {
            let losses = losses.remove(name).unwrap_or_default();
            let mixed =
                || format!("some of these changes of {name} have had an undo already. Undo the others without them.");
            let damage = &mut repair.damage;
            damage.history = self.record.decide_history(&losses).ok_or_else(|| Error::Refused(mixed()))?;
            damage.method = match (has_later_copy, damage.is_emptied) {
                (_, true) if damage.inserted == 0 => Method::Whole,
                (true, _) => Method::Difference,
                (false, _) => Method::Marks,
            };
            repair.others = self.find_other_rows(repair, &losses);
        }
        Ok(repairs.into_values().collect())
    }

    /// The places of rows mean nothing once their table has another file.
    fn find_other_rows(&self, repair: &Repair, losses: &[&Loss]) -> Option<OtherRows> {
        let (file, damage) = (repair.table.file, repair.damage);
        let is_possible = damage.method == Method::Difference
            && damage.deleted + damage.updated > 0
            && losses.iter().all(|loss| loss.file == Some(file));
        let list = |kind| self.accident.evidence.list_other_places(file, &kind).filter(|_| is_possible);
        let (deleted, updated) = (list(Kind::Deleted)?, list(Kind::Updated)?);
        let has_others = damage.is_contested || !deleted.is_empty() || !updated.is_empty();
        has_others.then_some(OtherRows { deleted, updated, digests: Vec::new() })
    }

    /// The dropped tables that an earlier undo has filled again. A schema without a record shows that only by saved rows.
    /// `name_saved` in `save.sql` ends the name of their table with the OID of the dropped one.
    fn list_partly_refilled(&self) -> impl Iterator<Item = &Table> {
        let schema = format!("{}.", self.record.schema);
        let has_saved_rows = move |oid: &i64| {
            self.present.database.tables.iter().any(|saved| {
                saved.name.starts_with(&schema) && saved.name.trim_end_matches('"').ends_with(&format!("_{oid}"))
            })
        };
        let dropped = self
            .accident
            .list_of_kind(Kind::Dropped)
            .filter(|loss| loss.has_had_undo())
            .filter_map(|loss| loss.table_oid);
        dropped
            .filter(move |oid| self.record.has_repaired(*oid) || has_saved_rows(oid))
            .filter_map(|oid| self.past.find_table(oid))
    }

    /// The table may have a new name by now, or an earlier undo may have given it a new OID.
    fn find_present(&self, past: &Table) -> Option<&Table> {
        self.present
            .find_table(past.oid)
            .or_else(|| self.present.database.tables.iter().find(|table| table.name == past.name))
    }

    fn begin_repair(&self, past: &Table) -> Result<Repair> {
        let (origin, found) = (past.name.clone(), self.find_present(past));
        let found = found.ok_or_else(|| Error::Refused(format!("{origin} was dropped later. Undo that first.")))?;
        if let Some(column) = past.find_column_missing_in(found) {
            return Err(Error::Refused(format!(
                "{origin} no longer has the column {} with the type {}.",
                column.name, column.type_
            )));
        }
        let evidence = &self.accident.evidence;
        Ok(Repair {
            table: Table { name: found.name.clone(), ..past.clone() },
            origin,
            damage: Damage {
                had_short_lived_rows: evidence.had_short_lived_rows(past.file)
                    || evidence.had_short_lived_rows(found.file),
                is_truncated_later: evidence.is_truncated_later(found.oid),
                merges: self.merges,
                ..Damage::default()
            },
            others: None,
            undo: self.record.find_next_number(),
            transactions: BTreeSet::new(),
            saved_in: self.record.schema.clone(),
            sequences: Vec::new(),
            counts: Counts::default(),
            saves: false,
        })
    }

    /// None if the rows are not those of a user's table that existed before the accident.
    fn find_damaged_table(&self, loss: &Loss, has_later_copy: bool) -> Result<Option<&Table>> {
        let database = &self.past.database;
        if let Some(table) = database.tables.iter().find(|table| Some(table.file) == loss.file) {
            return Ok(Some(table));
        }
        let needs_marks = matches!(loss.kind, Kind::Deleted | Kind::Updated) && !has_later_copy;
        let name = loss.name_table();
        match loss.table_oid.map(|oid| self.past.find_table(oid)) {
            _ if loss.file.is_some_and(|file| database.other_files.contains(&file)) => Ok(None),
            Some(Some(_)) if needs_marks && !self.accident.is_span() => Err(Error::Refused(format!(
                "the accident has rewritten {name} before it changed the rows, so one copy does not show which rows these were. Add --merge."
            ))),
            Some(table) => Ok(table),
            None if loss.kind == Kind::Dropped => Ok(None),
            None => {
                Err(Error::Refused(format!("the accident has changed rows of {name}, which the copy does not have.")))
            }
        }
    }
}

impl Repair {
    pub(super) fn name(&self) -> &str {
        &self.table.name
    }

    /// Without a merge, the rows that the accident added are only counted.
    pub(super) fn may_write(&self) -> bool {
        self.damage.has_lost_rows() || self.damage.merges
    }

    pub(super) fn describe(&self) -> String {
        let Damage { is_emptied, deleted, updated, inserted, .. } = self.damage;
        let counts = [(deleted, "deleted"), (updated, "updated"), (inserted, "inserted")]
            .into_iter()
            .filter(|(rows, _)| *rows > 0);
        let counts = counts.map(|(rows, what)| format!("had {} {what}", count_rows(rows)));
        let parts: Vec<String> = is_emptied.then(|| "was emptied".to_owned()).into_iter().chain(counts).collect();
        format!("{}, which {}", self.name(), parts.join(" and "))
    }

    /// An estimate of the size of the rows that come back, and of those that are saved.
    pub(super) fn count_bytes(&self) -> i64 {
        let (Table { bytes, estimate, .. }, touched) = (&self.table, self.damage.deleted + self.damage.updated);
        let old = match touched {
            _ if self.damage.is_emptied => *bytes,
            0 => 0,
            _ if touched >= *estimate => *bytes,
            _ => bytes / estimate * touched,
        };
        old + old / touched.max(1) * self.damage.updated
    }

    fn add(&mut self, loss: &Loss) -> Result<()> {
        let name = &self.table.name;
        if loss.moved_rows > 0 && !self.damage.merges {
            return Err(Error::Refused(format!(
                "the accident has moved rows of {name} to another partition. Add --merge, which removes them there."
            )));
        }
        let rows = loss.rows.unwrap_or_default();
        match loss.kind {
            Kind::Deleted => self.damage.deleted += rows,
            Kind::Updated => self.damage.updated += rows,
            Kind::Inserted => self.damage.inserted += rows,
            _ => self.damage.is_emptied = true,
        }
        self.damage.moved += loss.moved_rows;
        self.transactions.extend(&loss.transactions);
        Ok(())
    }
}
