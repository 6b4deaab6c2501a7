//! Decides which dropped objects an undo creates again, and names the changes of definitions that stay. Pure.

use std::collections::BTreeSet;

use crate::{
    accident::{
        Accident,
        loss::{Kind, Loss},
    },
    error::{Error, Result},
    logical_restore::{
        archive::Entry,
        catalog::Catalog,
        selection::{Comparison, Ids, ObjectState, Selection},
        tables::Table,
    },
    words::join_names,
};

pub(super) enum Drops<'a> {
    /// A new table or sequence has this name, which a dropped one had.
    NameInUse(String),
    Restorable(Restorable<'a>),
}

pub(super) struct Restorable<'a> {
    pub entries: Vec<&'a Entry>,
    /// The same for people to read.
    pub objects: Vec<String>,
    /// The dropped tables that were created again, and are still empty.
    pub refills: Vec<&'a Table>,
    /// Sentences about the accident's damage that stays.
    pub left: Vec<String>,
    /// A sentence about objects that others have dropped since.
    pub note: Option<String>,
}

pub(super) fn decide<'a>(comparison: &Comparison<'a>, accident: &Accident) -> Result<Drops<'a>> {
    let drops: Vec<&Loss> = accident.list_of_kind(Kind::Dropped).collect();
    let lost = find_lost(comparison, &drops, accident);
    let selection = comparison.select(&lost, &(&lost & &comparison.find(|entry| entry.kind == "TABLE")));
    let refills = match find_refills(comparison, &selection, &drops) {
        Ok(refills) => refills,
        Err(name) => return Ok(Drops::NameInUse(name)),
    };
    require_policies(comparison, &selection)?;
    let entries = comparison.list(&selection.created);
    let created = entries.iter().filter(|entry| entry.kind == "TABLE").map(|entry| entry.oid);
    let tables: BTreeSet<i64> = created.chain(drops.iter().filter_map(|loss| loss.table_oid)).collect();
    let transactions = accident.losses.iter().flat_map(|loss| &loss.transactions).copied().collect();
    let inspection = Inspection { comparison, selection: &selection, transactions, has_refills: !refills.is_empty() };
    let mut left: Vec<String> =
        tables.iter().filter_map(|oid| describe_lost_rows(comparison.past.find_table(*oid)?)).collect();
    left.extend(accident.describe_missed_writes());
    left.extend(comparison.past.entries.iter().filter_map(|entry| inspection.describe_difference(entry)));
    // The copy has not seen the later transactions of a span, so it can't show what they have dropped.
    let (own, others) =
        inspection.list_missing(accident.is_span() && accident.list_of_kind(Kind::ObjectDropped).next().is_some());
    left.extend(describe_all("These objects stay missing", &own));
    left.extend(describe_all("These objects were created by the accident, and stay", &inspection.list_added()));
    let note = describe_all("These objects were dropped later, and this undo does not bring them back", &others);
    Ok(Drops::Restorable(Restorable {
        entries,
        objects: comparison.describe_missing(&selection.created),
        refills,
        left,
        note,
    }))
}

pub(crate) const UNLOGGED: &str = "it is unlogged";
pub(crate) const OF_EXTENSION: &str = "it belongs to an extension";

fn describe_lost_rows(table: &Table) -> Option<String> {
    let why = match (table.is_unlogged, table.is_of_extension) {
        (true, _) => UNLOGGED,
        (_, true) => OF_EXTENSION,
        _ => return None,
    };
    Some(describe_loss(&table.name, why))
}

pub(crate) fn describe_loss(table: &str, why: &str) -> String {
    format!("The rows that were written to {table} don't come back, because {why}.")
}

fn describe_all(introduction: &str, names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{introduction}: {}.", join_names(names)))
}

/// The listed tables, and whatever else their transaction has dropped. The copy before a span has not seen the later transactions,
/// so there the missing schemas of the tables count as dropped too.
fn find_lost(comparison: &Comparison<'_>, drops: &[&Loss], accident: &Accident) -> Ids {
    let collect =
        |field: fn(&Loss) -> Option<i64>| -> BTreeSet<i64> { drops.iter().filter_map(|loss| field(loss)).collect() };
    let (tables, schemas) = (collect(|loss| loss.table_oid), collect(|loss| loss.schema_oid));
    let dropping = drops.iter().copied().chain(accident.list_of_kind(Kind::ObjectDropped));
    let transactions: BTreeSet<&u32> = dropping.flat_map(|loss| &loss.transactions).collect();
    comparison.find(|entry| {
        let is_listed = match entry.kind.as_str() {
            "TABLE" => tables.contains(&entry.oid),
            "SCHEMA" => accident.is_span() && schemas.contains(&entry.oid),
            _ => false,
        };
        !comparison.survives(entry) && (is_listed || entry.facts.dropped_by.iter().any(|id| transactions.contains(id)))
    })
}

/// The dropped tables whose names belong to empty tables that can take their rows. The error is a name that is in use otherwise.
fn find_refills<'a>(
    comparison: &Comparison<'a>,
    selection: &Selection,
    drops: &[&Loss],
) -> std::result::Result<Vec<&'a Table>, String> {
    let replaced = |kind: &'static str| {
        comparison.list(&selection.affected).into_iter().filter(move |entry| entry.kind == kind).filter_map(|entry| {
            match comparison.state_of(entry)? {
                ObjectState::Replaced(other) => Some((entry, other)),
                ObjectState::Survives(_) | ObjectState::Missing => None,
            }
        })
    };
    // An earlier undo has given these names to what it restored.
    let restored: BTreeSet<i64> =
        drops.iter().filter(|loss| loss.has_had_undo()).filter_map(|loss| loss.table_oid).collect();
    let (mut refills, mut needed) = (Vec::new(), Ids::new());
    for (entry, other) in replaced("TABLE").filter(|(entry, _)| !restored.contains(&entry.oid)) {
        let can_take_rows = |(old, new): &(&Table, &Table)| {
            new.is_unused && old.is_partitioned == new.is_partitioned && old.find_column_missing_in(new).is_none()
                // The rows must not get more readers.
                && (new.has_row_security || !old.has_row_security)
        };
        let pair = comparison.past.find_table(entry.oid).zip(comparison.present.find_table(other.oid));
        refills.push(pair.filter(can_take_rows).ok_or_else(|| entry.identity().to_owned())?.0);
        needed.extend(&entry.dependencies);
    }
    // A repair advances only the sequences that fill its columns.
    let is_advanced =
        |entry: &Entry| needed.contains(&entry.id) || refills.iter().any(|table| entry.facts.table == Some(table.oid));
    match replaced("SEQUENCE").find(|(entry, _)| restored.is_empty() && !is_advanced(entry)) {
        Some((entry, _)) => Err(entry.identity().to_owned()),
        None => Ok(refills.into_iter().filter(|table| !table.is_partitioned).collect()),
    }
}

/// Without one of its policies, a table could show rows that it used to hide.
fn require_policies(comparison: &Comparison<'_>, selection: &Selection) -> Result<()> {
    let gets_rows = |table: &&Entry| {
        table.kind == "TABLE" && (selection.created.contains(&table.id) || !comparison.is_missing(table))
    };
    let tables: BTreeSet<i64> = comparison
        .list(&(&selection.affected | &selection.created))
        .into_iter()
        .filter(gets_rows)
        .map(|table| table.oid)
        .collect();
    let is_needed = |entry: &&Entry| {
        entry.kind == "POLICY"
            && comparison.is_missing(entry)
            && entry.facts.table.is_some_and(|oid| tables.contains(&oid))
    };
    match comparison.list(&(&selection.affected - &selection.created)).into_iter().find(is_needed) {
        Some(policy) => Err(Error::Refused(format!(
            "the {} needs another table or column that is missing. Bring that back first.",
            policy.describe()
        ))),
        None => Ok(()),
    }
}

/// Finds the definitions that will differ from those before the accident.
struct Inspection<'a> {
    comparison: &'a Comparison<'a>,
    selection: &'a Selection,
    /// Those of the accident.
    transactions: BTreeSet<u32>,
    has_refills: bool,
}

impl Inspection<'_> {
    fn is_written_by_accident(&self, present: &Entry) -> bool {
        present.facts.written_by.iter().any(|id| self.transactions.contains(id))
    }

    /// Names an object that the accident has touched, and that exists in another form now.
    fn describe_difference(&self, entry: &Entry) -> Option<String> {
        let (Comparison { past, present, .. }, affected) = (self.comparison, &self.selection.affected);
        let has_same_access =
            |other: &Entry| entry.owner == other.owner && list_grants(past, entry) == list_grants(present, other);
        match self.comparison.state_of(entry)? {
            ObjectState::Replaced(other) if affected.contains(&entry.id) || self.is_written_by_accident(other) => {
                let (stays, grants) = (
                    format!("The {} was created again, and stays as it is.", entry.describe()),
                    list_grants(past, entry),
                );
                match (entry.definition == other.definition, has_same_access(other)) {
                    (true, true) => {
                        (self.has_refills && entry.kind == "MATERIALIZED VIEW").then(|| format!("{stays} Refresh it."))
                    }
                    (true, false) => Some(format!(
                        "{stays} Its owner or its grants differ. It belonged to {}, and had {}",
                        entry.owner,
                        if grants.is_empty() {
                            "no grants.".to_owned()
                        } else {
                            format!("these grants: {}", grants.join(" "))
                        }
                    )),
                    (false, _) => Some(format!("{stays} It had another definition, which the temporary copy shows.")),
                }
            }
            ObjectState::Survives(same) => {
                let (is_written, differs) = (self.is_written_by_accident(same), same.definition != entry.definition);
                let is_changed = differs && entry.dependencies.iter().any(|id| affected.contains(id))
                    || is_written && (differs || !has_same_access(same));
                is_changed.then(|| format!(
                    "The {} stays as it is, but the accident may have changed its definition or its grants. Compare it with the temporary copy.",
                    entry.describe()
                ))
            }
            ObjectState::Replaced(_) | ObjectState::Missing => None,
        }
    }

    /// The objects and columns that don't come back: those that the accident has dropped, and the others.
    fn list_missing(&self, blames_all: bool) -> (Vec<String>, Vec<String>) {
        let (comparison, mut missing) = (self.comparison, Vec::new());
        for entry in comparison.list_missing(&comparison.find(|entry| !self.selection.created.contains(&entry.id))) {
            missing.push((entry.describe(), self.selection.affected.contains(&entry.id)));
        }
        for entry in comparison.past.entries.iter().filter(|entry| entry.kind == "TABLE") {
            let (Some(table), Some(ObjectState::Survives(same))) =
                (comparison.past.find_table(entry.oid), comparison.state_of(entry))
            else {
                continue;
            };
            let columns = table.columns.iter().filter(|column| comparison.is_lost_column(table.oid, column.number));
            missing.extend(
                columns.map(|column| {
                    (format!("column {}.{}", table.name, column.name), self.is_written_by_accident(same))
                }),
            );
        }
        let select = |is_wanted: bool| {
            missing
                .iter()
                .filter(|(_, is_own)| (blames_all || *is_own) == is_wanted)
                .map(|(name, _)| name.clone())
                .collect()
        };
        (select(true), select(false))
    }

    fn list_added(&self) -> Vec<String> {
        let backwards = Comparison::new(self.comparison.present, self.comparison.past);
        backwards.describe_missing(&backwards.find(|entry| self.is_written_by_accident(entry)))
    }
}

fn list_grants<'a>(catalog: &'a Catalog, object: &Entry) -> Vec<&'a str> {
    let grants = catalog.entries.iter().filter(|entry| entry.kind == "ACL" && entry.dependencies.contains(&object.id));
    grants.map(|entry| entry.definition.trim()).collect()
}
