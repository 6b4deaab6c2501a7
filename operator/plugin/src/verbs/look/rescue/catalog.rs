//! Reads the objects of one database. It changes nothing.

use std::collections::HashMap;

use serde_json::{Value, json};

use super::archive::{self, Entry};
use crate::{
    error::{Error, Result},
    exec::{Server, describe_failure, failed_to_run, name_own_connection},
    json::Fields,
};

/// The OID of `pg_namespace`.
const SCHEMAS: i64 = 2615;

#[derive(Default)]
pub(crate) struct Catalog {
    /// The objects in the database.
    pub entries: Vec<Entry>,
    /// The database itself, and then its grants, settings and comment.
    pub own_entries: Vec<Entry>,
    /// The answer of `tables.sql`.
    pub facts: Value,
}

impl Catalog {
    /// The entries of the running cluster need no facts, because they are only compared.
    pub(crate) async fn observe_present(server: &impl Server, database: &str) -> Result<Self> {
        let (entries, facts) =
            tokio::try_join!(dump(server, database), server.query(database, include_str!("tables.sql"), &[]))?;
        Ok(Self::build(entries, facts))
    }

    pub(crate) async fn observe_past(server: &impl Server, database: &str) -> Result<Self> {
        let (mut catalog, mut objects) = tokio::try_join!(
            Self::observe_present(server, database),
            server.query(database, include_str!("objects.sql"), &[])
        )?;
        for entry in catalog.entries.iter_mut().filter(|entry| !entry.is_attribute()) {
            entry.facts = objects[format!("{}/{}", entry.catalog, entry.oid)].take();
            if let Some(owner) = entry.facts.given("extensionOwner") {
                (entry.owner, entry.schema) = (owner.to_owned(), entry.facts.text("extensionSchema").to_owned());
            }
        }
        complete_dependencies(&mut catalog.entries);
        Ok(catalog)
    }

    fn build(mut entries: Vec<Entry>, facts: Value) -> Self {
        entries.retain(|entry| !entry.is(&["ENCODING", "STDSTRINGS", "SEARCHPATH"]));
        let database = entries.iter().find(|entry| entry.kind == "DATABASE").map(|entry| entry.id);
        let (own_entries, mut entries): (Vec<_>, Vec<_>) = entries.into_iter().partition(|entry| {
            entry.is(&["DATABASE", "DATABASE PROPERTIES"])
                || database.is_some_and(|id| entry.dependencies.contains(&id))
        });
        if let Some(oid) = facts.number("public.oid") {
            define_public(&mut entries, oid, facts.text("public.owner"));
        }
        Self { entries, own_entries, facts }
    }

    pub(crate) fn tables(&self) -> &[Value] {
        self.facts.items("tables")
    }

    pub(crate) fn find_table(&self, field: &str, value: &Value) -> Option<&Value> {
        self.tables().iter().find(|table| table[field] == *value)
    }
}

/// `name` must need no quotes in SQL.
pub(crate) fn build_schema(name: &str, owner: &str) -> Entry {
    Entry {
        catalog: SCHEMAS,
        kind: "SCHEMA".to_owned(),
        name: name.to_owned(),
        owner: owner.to_owned(),
        definition: format!("CREATE SCHEMA {name};"),
        facts: json!({"identity": name}),
        ..Entry::default()
    }
}

async fn dump(server: &impl Server, database: &str) -> Result<Vec<Entry>> {
    let connection = name_own_connection(database);
    let program = [
        "pg_dump",
        "--format=custom",
        "--schema-only",
        "--no-subscriptions",
        "--encoding=UTF8",
        "--lock-wait-timeout=10000",
        "-d",
        &connection,
    ];
    let output = server.start(&program, None)?.wait_with_output().await.map_err(failed_to_run)?;
    if !output.status.success() {
        return Err(Error::Failed(format!("pg_dump has failed in {}: {}", server.name(), describe_failure(&output))));
    }
    archive::parse(&output.stdout)
}

/// pg_dump assumes that the schema `public` exists as initdb makes it, and writes only how it differs from that.
fn define_public(entries: &mut Vec<Entry>, oid: i64, owner: &str) {
    // pg_dump's own numbers are positive.
    let schema = Entry { id: -1, oid, ..build_schema("public", owner) };
    let initial_state = [
        (-2, "ACL", "GRANT USAGE ON SCHEMA public TO PUBLIC;"),
        (-3, "COMMENT", "COMMENT ON SCHEMA public IS 'standard public schema';"),
    ];
    let initial_state = initial_state.map(|(id, kind, definition)| Entry {
        id,
        kind: kind.to_owned(),
        name: "SCHEMA public".to_owned(),
        definition: definition.to_owned(),
        ..Entry::default()
    });
    entries.retain(|entry| (entry.catalog, entry.oid) != (SCHEMAS, oid));
    entries.splice(..0, initial_state);
    for attribute in entries.iter_mut().filter(|entry| entry.is_attribute() && entry.name == "SCHEMA public") {
        attribute.dependencies = vec![schema.id];
    }
    entries.insert(0, schema);
}

/// Makes each entry depend on its schema, and `OWNED BY` on its table. It removes dependencies on objects that the dump leaves out.
fn complete_dependencies(entries: &mut [Entry]) {
    let schemas: HashMap<String, i64> =
        entries.iter().filter(|entry| entry.catalog == SCHEMAS).map(|entry| (entry.name.clone(), entry.id)).collect();
    let known: HashMap<i64, Vec<i64>> = entries.iter().map(|entry| (entry.id, entry.dependencies.clone())).collect();
    for entry in entries {
        if entry.kind == "SEQUENCE OWNED BY" {
            entry.dependencies.extend(known[&entry.id].iter().filter_map(|sequence| known.get(sequence)).flatten());
        }
        entry.dependencies.retain(|id| known.contains_key(id));
        // An attribute follows its object. The dump lacks that object only if it is part of an extension.
        if !entry.is_attribute() || entry.dependencies.is_empty() {
            entry.dependencies.extend(schemas.get(&entry.schema));
        }
    }
}
