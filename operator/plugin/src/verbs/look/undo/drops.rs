//! Decides which dropped objects an undo creates again, and names those that it does not. Pure.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    error::{Error, Result},
    json::Fields,
    verbs::look::{
        accident::Accident,
        rescue::{
            archive::Entry,
            catalog::Catalog,
            selection::{Comparison, Fate, Ids, Selection},
        },
    },
};

pub(super) enum Drops<'a> {
    /// A new table or sequence has this name, which a dropped one had.
    NameInUse(String),
    Restorable {
        entries: Vec<&'a Entry>,
        objects: Vec<String>,
        notes: Vec<String>,
    },
}

pub(super) fn decide<'a>(comparison: &Comparison<'a>, accident: &Accident) -> Result<Drops<'a>> {
    let drops: Vec<&Value> = accident.losses.iter().filter(|loss| loss["kind"] == "Dropped").collect();
    let lost = find_lost(comparison, &drops, accident.is_burst());
    let selection = comparison.select(&lost, &(&lost & &comparison.find(|entry| entry.kind == "TABLE")));
    let is_name_in_use =
        |entry: &&Entry| entry.is(&["TABLE", "SEQUENCE"]) && matches!(comparison.fate(entry), Some(Fate::Replaced(_)));
    if let Some(entry) = comparison.list(&selection.affected).into_iter().find(is_name_in_use) {
        return Ok(Drops::NameInUse(entry.identity().to_owned()));
    }
    require_policies(comparison, &selection)?;
    let entries = comparison.list(&selection.created);
    let created = entries.iter().filter(|entry| entry.kind == "TABLE").map(|entry| entry.oid);
    let tables: BTreeSet<i64> = created.chain(drops.iter().filter_map(|loss| loss.number("tableOid"))).collect();
    let mut notes: Vec<String> =
        tables.iter().filter_map(|oid| describe_lost_rows(comparison.past.find_table("oid", &json!(oid))?)).collect();
    notes.extend(comparison.past.entries.iter().filter_map(|entry| describe_difference(comparison, &selection, entry)));
    let mut missing = comparison.describe_missing(&comparison.find(|entry| !selection.created.contains(&entry.id)));
    missing.extend(list_lost_columns(comparison));
    if !missing.is_empty() {
        notes.push(format!(
            "These objects are missing too, and this undo does not bring them back: {}.",
            missing.join(", ")
        ));
    }
    Ok(Drops::Restorable { entries, objects: comparison.describe_missing(&selection.created), notes })
}

/// `table` is an item of `tables.sql`.
pub(super) fn describe_lost_rows(table: &Value) -> Option<String> {
    let why = match (table["isUnlogged"] == true, table["isOfExtension"] == true) {
        (true, _) => "it is unlogged",
        (_, true) => "it belongs to an extension",
        _ => return None,
    };
    Some(format!("The rows that were written to {} don't come back, because {why}.", table.text("name")))
}

/// The listed tables, and whatever else their transaction has dropped. The look before a burst has not seen the later transactions,
/// so there the missing schemas of the tables count as dropped too.
fn find_lost(comparison: &Comparison<'_>, drops: &[&Value], is_burst: bool) -> Ids {
    let collect = |field: &str| -> BTreeSet<i64> { drops.iter().filter_map(|loss| loss.number(field)).collect() };
    let (tables, schemas) = (collect("tableOid"), collect("schemaOid"));
    let transactions: BTreeSet<i64> =
        drops.iter().flat_map(|loss| loss.items("transactions")).filter_map(Value::as_i64).collect();
    comparison.find(|entry| {
        let is_listed = match entry.kind.as_str() {
            "TABLE" => tables.contains(&entry.oid),
            "SCHEMA" => is_burst && schemas.contains(&entry.oid),
            _ => false,
        };
        let mut droppers = entry.facts.items("droppedBy").iter().filter_map(Value::as_i64);
        !comparison.survives(entry) && (is_listed || droppers.any(|transaction| transactions.contains(&transaction)))
    })
}

/// Without one of its policies, a table could show rows that it used to hide.
fn require_policies(comparison: &Comparison<'_>, selection: &Selection) -> Result<()> {
    let created = comparison.list(&selection.created);
    let is_on_new_table =
        |policy: &Entry| created.iter().any(|table| table.kind == "TABLE" && policy.facts["table"] == table.oid);
    let left_out = comparison.list(&(&selection.affected - &selection.created));
    match left_out.into_iter().find(|entry| entry.kind == "POLICY" && is_on_new_table(entry)) {
        Some(policy) => Err(Error::Refused(format!(
            "the {} needs another table or column that is missing. Bring that back first.",
            policy.describe()
        ))),
        None => Ok(()),
    }
}

/// Names an object that the accident has touched, and that exists in another form now.
fn describe_difference(comparison: &Comparison<'_>, selection: &Selection, entry: &Entry) -> Option<String> {
    match comparison.fate(entry)? {
        Fate::Replaced(other) if selection.affected.contains(&entry.id) => {
            let grants = list_grants(comparison.past, entry);
            let has_same_access = entry.owner == other.owner && grants == list_grants(comparison.present, other);
            let stays = format!("The {} was created again, and stays as it is.", entry.describe());
            match (entry.definition == other.definition, has_same_access) {
                (true, true) => None,
                (true, false) => Some(format!(
                    "{stays} Its owner or its grants differ. It belonged to {}, and had {}",
                    entry.owner,
                    if grants.is_empty() { "no grants.".to_owned() } else { format!("these grants: {}", grants.join(" ")) }
                )),
                (false, _) => Some(format!("{stays} It had another definition, which the look shows.")),
            }
        }
        Fate::Survives(same) if same.definition != entry.definition => {
            entry.dependencies.iter().any(|id| selection.affected.contains(id)).then(|| format!(
                "The {} stays as it is, but may have lost a column, a default or a check in the accident. Compare it with the look.",
                entry.describe()
            ))
        }
        _ => None,
    }
}

fn list_grants<'a>(catalog: &'a Catalog, object: &Entry) -> Vec<&'a str> {
    let grants = catalog.entries.iter().filter(|entry| entry.kind == "ACL" && entry.dependencies.contains(&object.id));
    grants.map(|entry| entry.definition.trim()).collect()
}

fn list_lost_columns(comparison: &Comparison<'_>) -> Vec<String> {
    let mut lost = Vec::new();
    for table in comparison.past.tables() {
        let columns =
            table.items("columns").iter().filter(|column| comparison.is_lost_column(&table["oid"], &column["number"]));
        lost.extend(columns.map(|column| format!("column {}.{}", table.text("name"), column.text("name"))));
    }
    lost
}
