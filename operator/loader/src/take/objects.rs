//! Decides which objects a take creates in the new schema, and writes the statements that put them back in their place. Pure.

use std::collections::{BTreeSet, HashMap};

use super::plan::Found;
use crate::{
    error::Result,
    logical_restore::{
        archive::Entry,
        catalog::build_schema,
        restore::Restoration,
        selection::{Comparison, Ids},
        sql::{Renaming, quote_name},
    },
};

/// These parts of a table come with it. Triggers, rules and foreign keys to other tables don't, because they act on tables in use.
const PARTS: [&str; 6] = ["SEQUENCE", "DEFAULT", "CONSTRAINT", "CHECK CONSTRAINT", "INDEX", "POLICY"];
/// These come with a table that uses them, if the running cluster has lost them too.
const COMPANIONS: [&str; 3] = ["TYPE", "DOMAIN", "SEQUENCE"];
/// These have owners, besides the objects that have grants.
const OWNED: [&str; 5] = ["STATISTICS", "OPERATOR", "COLLATION", "TEXT SEARCH CONFIGURATION", "TEXT SEARCH DICTIONARY"];

pub(super) struct Taken<'a> {
    comparison: &'a Comparison<'a>,
    schema: &'a str,
    /// The OIDs of the table, and of its partitions or heirs.
    tree: BTreeSet<i64>,
    ids: Ids,
    renaming: Renaming,
}

impl<'a> Taken<'a> {
    pub(super) fn select(comparison: &'a Comparison<'a>, table: &Found, schema: &'a str) -> Result<Self> {
        let tree: BTreeSet<i64> = table.tree.iter().copied().collect();
        let tables = comparison.find(|entry| entry.kind == "TABLE" && tree.contains(&entry.oid));
        let names: BTreeSet<&str> = comparison.list(&tables).into_iter().map(Entry::identity).collect();
        let parts = comparison.find(|entry| match entry.kind.as_str() {
            "FK CONSTRAINT" => entry.facts.joined_tables.iter().all(|name| names.contains(name.as_str())),
            _ => entry.is(&PARTS) && belongs_to(entry, &tree),
        });
        let objects = comparison
            .add_dependencies(&tables | &parts, |entry| entry.is(&COMPANIONS) && comparison.is_missing(entry));
        let other_tables = &comparison.find(|entry| entry.kind == "TABLE") - &tables;
        let ids = comparison.add_dependents(objects, |entry| {
            entry.is_attribute() && !entry.dependencies.iter().any(|id| other_tables.contains(id))
        });
        let renaming = Renaming::new(list_new_names(&comparison.list(&ids), schema))?;
        Ok(Self { comparison, schema, tree, ids, renaming })
    }

    pub(super) fn build_restoration(&self, owner: &str) -> Restoration {
        let mut entries = vec![build_schema(self.schema, owner)];
        for entry in self.comparison.list(&self.ids) {
            let mut moved = entry.clone();
            self.schema.clone_into(&mut moved.schema);
            // The rows must not show up in a parent that is in use.
            for parent in self.list_other_parents(entry) {
                moved.definition += &format!("ALTER TABLE {} NO INHERIT {parent};", entry.identity());
            }
            entries.push(moved);
        }
        Restoration::new(self.comparison.past, &entries.iter().collect::<Vec<_>>(), |sql| self.renaming.apply(sql))
    }

    /// Returns the statements that put a dropped table back, and the names of what stays missing then.
    pub(super) fn list_next_steps(&self) -> (Vec<String>, Vec<String>) {
        let comparison = self.comparison;
        let selection = comparison.select(&self.ids, &self.ids);
        let rest = &selection.created - &self.ids;
        let schemas = &comparison.find(|entry| entry.kind == "SCHEMA") & &rest;
        let schemas = comparison.add_dependents(schemas, |entry| entry.is_attribute() && entry.schema.is_empty());
        let define = |ids: &Ids| {
            comparison.list(ids).into_iter().flat_map(|entry| self.write_definition(entry)).collect::<Vec<_>>()
        };
        let mut statements = define(&schemas);
        for entry in comparison.list(&self.ids) {
            // A table takes its own sequences along.
            if entry.kind == "TABLE" || entry.is(&COMPANIONS) && !belongs_to(entry, &self.tree) {
                let name = entry.identity();
                statements.push(format!(
                    "ALTER {} {} SET SCHEMA {};",
                    entry.kind,
                    self.renaming.apply(name),
                    entry.facts.schema.as_deref().unwrap_or(&entry.schema)
                ));
                statements.extend(
                    self.list_other_parents(entry).iter().map(|parent| format!("ALTER TABLE {name} INHERIT {parent};")),
                );
            }
        }
        statements.extend(define(&(&rest - &schemas)));
        let views = comparison
            .list(&rest)
            .into_iter()
            .filter(|entry| entry.kind == "MATERIALIZED VIEW" && !entry.facts.is_empty_view);
        statements.extend(views.map(|view| format!("REFRESH MATERIALIZED VIEW {};", view.identity())));
        statements.push(format!("DROP SCHEMA {};", self.schema));
        (statements, comparison.describe_missing(&(&selection.affected - &selection.created)))
    }

    /// Whoever runs the definition, the object gets its former owner, and no grant from default privileges.
    fn write_definition(&self, entry: &Entry) -> Vec<String> {
        let (name, owner) = (entry.identity(), quote_name(&entry.owner));
        let mut statements = vec![entry.definition.trim().to_owned()];
        if entry.find_grant_kind().is_some() || entry.is(&OWNED) {
            statements.push(format!("ALTER {} {name} OWNER TO {owner};", entry.kind));
        }
        let grantees = &self.comparison.present.database.default_grantees;
        if let Some(kind) = entry.find_grant_kind().filter(|_| !grantees.is_empty()) {
            let public = if ["ROUTINE", "TYPE"].contains(&kind) { "PUBLIC, " } else { "" };
            statements.push(format!("REVOKE ALL ON {kind} {name} FROM {};", grantees.join(", ")));
            statements.push(format!("GRANT ALL ON {kind} {name} TO {public}{owner};"));
        }
        statements
    }

    /// The tables from which this entry inherits, and which are not taken.
    fn list_other_parents(&self, entry: &Entry) -> Vec<&'a str> {
        let table = self.comparison.past.find_table(entry.oid).filter(|_| entry.kind == "TABLE");
        let parents = table.into_iter().flat_map(|table| &table.inherits).map(String::as_str);
        parents.filter(|parent| self.renaming.apply(parent) == *parent).collect()
    }
}

fn belongs_to(entry: &Entry, tables: &BTreeSet<i64>) -> bool {
    entry.facts.table.is_some_and(|oid| tables.contains(&oid))
}

fn list_new_names(entries: &[&Entry], schema: &str) -> HashMap<String, String> {
    let rename = |entry: &&Entry| {
        let has_own_name = entry.is(&["TABLE", "INDEX"]) || entry.is(&COMPANIONS);
        let name = if has_own_name { entry.identity() } else { entry.facts.index.as_deref()? };
        Some((name.to_owned(), format!("{schema}{}", name.strip_prefix(entry.facts.schema.as_deref()?)?)))
    };
    entries.iter().filter_map(rename).collect()
}
