//! Puts truncated, deleted and updated rows back into tables that still exist. It never deletes a row.

use std::collections::{BTreeMap, btree_map::Entry};

use serde_json::{Value, json};

use super::{
    plan::Outcome,
    verdict::{self, Damage, Survey},
};
use crate::{
    error::{Error, Result},
    json::Fields,
    verbs::look::{
        accident::Accident,
        count_rows,
        rescue::{catalog::Catalog, transfer::Transfer},
    },
};

const FUNCTIONS: &str = include_str!("rows.sql");

struct Repair {
    /// The table's name in the look.
    origin: String,
    /// The `source` of the functions in `rows.sql`, with the table's present name.
    table: Value,
    damage: Damage,
}

#[derive(Default)]
pub(super) struct Repairs(Vec<Repair>);

impl Repairs {
    pub(super) fn plan(accident: &Accident, past: &Catalog, present: &Catalog) -> Result<Self> {
        let mut repairs = BTreeMap::new();
        for loss in &accident.losses {
            let Some(table) = find_damaged_table(past, loss)? else { continue };
            let repair = match repairs.entry(table.text("name")) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => place.insert(Repair::plan(table, present)?),
            };
            repair.add(loss)?;
        }
        Ok(Self(repairs.into_values().collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A line for each table.
    pub(super) fn describe(&self) -> Vec<String> {
        let describe = |repair: &Repair| {
            let what = match repair.damage {
                Damage { is_truncated: true, .. } => "was truncated".to_owned(),
                Damage { deleted, updated: 0, .. } => format!("had {} deleted", count_rows(deleted)),
                Damage { deleted: 0, updated, .. } => format!("had {} updated", count_rows(updated)),
                Damage { deleted, updated, .. } => {
                    format!("had {} deleted and {} updated", count_rows(deleted), count_rows(updated))
                }
            };
            format!("{}, which {what}", repair.name())
        };
        self.0.iter().map(describe).collect()
    }

    /// An estimate of the size of the rows that come back.
    pub(super) fn count_bytes(&self) -> i64 {
        let estimate = |Repair { table, damage, .. }: &Repair| {
            let [bytes, rows] = ["bytes", "estimate"].map(|field| table.number(field).unwrap_or_default());
            let touched = damage.deleted + damage.updated;
            if damage.is_truncated || touched >= rows { bytes } else { bytes / rows * touched }
        };
        self.0.iter().map(estimate).sum()
    }

    /// Fetches all that is needed from the look.
    pub(super) async fn stage(&mut self, transfer: &mut Transfer<'_>) -> Result<()> {
        tokio::try_join!(transfer.from.execute(FUNCTIONS), transfer.into.execute(FUNCTIONS))?;
        for Repair { origin, table, damage } in &mut self.0 {
            let mut in_look = table.clone();
            in_look["name"] = json!(origin);
            table["sequences"] = transfer.from.call("read_sequences", &in_look).await?;
            let rows = if damage.is_truncated {
                json!(origin)
            } else {
                transfer.from.call("collect_changed", &in_look).await?
            };
            transfer.stage(rows.as_str().unwrap_or_default(), table).await?;
        }
        Ok(())
    }

    /// Compares the staged rows with the tables, and changes none of these.
    pub(super) async fn judge(&mut self, transfer: &mut Transfer<'_>) -> Result<Outcome> {
        let mut outcome = Outcome::default();
        for repair in &mut self.0 {
            let (name, damage) = (repair.name().to_owned(), repair.damage);
            (transfer.progress)(&format!("comparing the rows of {name}"))?;
            let survey = Survey::parse(&transfer.into.call("survey", &repair.table).await?);
            let counts = verdict::decide(&name, damage, survey)?;
            (repair.table["inserted"], repair.table["reverted"]) = (json!(counts.inserted), json!(counts.reverted));
            if survey.staged < damage.deleted + damage.updated {
                outcome.notes.push(format!(
                    "The accident changed {} of {name}, but the look shows only {} as changed. That is right if it changed rows twice, or rows that it had inserted itself.",
                    count_rows(damage.deleted + damage.updated), count_rows(survey.staged)
                ));
            }
            outcome.tables.push((name, counts));
        }
        Ok(outcome)
    }

    /// Triggers don't fire, so the order of the tables does not matter. The foreign keys are checked once all rows are back.
    pub(super) async fn apply(&mut self, transfer: &mut Transfer<'_>) -> Result<Outcome> {
        for repair in &self.0 {
            (transfer.progress)(&format!("locking {}", repair.name()))?;
            transfer.into.call("lock", &repair.table).await?;
        }
        let outcome = self.judge(transfer).await?;
        for repair in &self.0 {
            (transfer.progress)(&format!("repairing {}", repair.name()))?;
            if let Some(error) = transfer.into.call("put_back", &repair.table).await?.as_str() {
                return Err(Error::Refused(format!("an old row no longer fits into {}: {error}.", repair.name())));
            }
        }
        for repair in &self.0 {
            if let Some(key) = transfer.into.call("find_broken_key", &repair.table).await?.as_str() {
                return Err(Error::Refused(format!(
                    "the foreign key {key} would not hold, because rows were deleted or changed since. If that was an accident too, undo it first."
                )));
            }
            if repair.damage.is_truncated || repair.damage.deleted > 0 {
                transfer.into.call("advance_sequences", &repair.table).await?;
            }
        }
        Ok(outcome)
    }
}

impl Repair {
    /// The table may have a new name by now, or an earlier undo may have given it a new OID.
    fn plan(past: &Value, present: &Catalog) -> Result<Self> {
        let origin = past.text("name");
        let found = present.find_table("oid", &past["oid"]).or_else(|| present.find_table("name", &past["name"]));
        let found = found.ok_or_else(|| Error::Refused(format!("{origin} was dropped later. Undo that first.")))?;
        let is_kept = |column: &Value| {
            found
                .items("columns")
                .iter()
                .any(|other| ["name", "type", "isGenerated"].iter().all(|field| other[field] == column[field]))
        };
        if let Some(column) = past.items("columns").iter().find(|column| !is_kept(column)) {
            return Err(Error::Refused(format!(
                "{origin} no longer has the column {} with the type {}.",
                column.text("name"),
                column.text("type")
            )));
        }
        let mut table = past.clone();
        table["name"] = found["name"].clone();
        Ok(Self { origin: origin.to_owned(), table, damage: Damage::default() })
    }

    fn add(&mut self, loss: &Value) -> Result<()> {
        if loss["hasMovedRows"] == true {
            return Err(Error::Refused(format!(
                "the accident has moved rows of {} to another partition, so they can't be matched with the old ones.",
                self.name()
            )));
        }
        let rows = loss.number("rows").unwrap_or_default();
        match loss.text("kind") {
            "Deleted" => self.damage.deleted += rows,
            "Updated" => self.damage.updated += rows,
            _ => self.damage.is_truncated = true,
        }
        if !self.damage.is_truncated {
            (self.table["transactions"], self.table["updated"]) =
                (loss["transactions"].clone(), json!(self.damage.updated));
        }
        Ok(())
    }

    fn name(&self) -> &str {
        self.table.text("name")
    }
}

/// None if the loss is not about the rows of a user's table that still existed after the accident.
fn find_damaged_table<'a>(past: &'a Catalog, loss: &Value) -> Result<Option<&'a Value>> {
    let table = match loss.text("kind") {
        "Truncated" => past.find_table("oid", &loss["tableOid"]),
        "Deleted" | "Updated" if !past.facts.items("otherFiles").contains(&loss["file"]) => {
            past.find_table("file", &loss["file"])
        }
        _ => return Ok(None),
    };
    let name = loss.given("table").unwrap_or("a table");
    table.map(Some).ok_or_else(|| Error::Refused(format!("the accident has rewritten {name} before it changed the rows, so the look does not show which rows these were.")))
}
