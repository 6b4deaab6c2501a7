//! Reads the objects of one database. It changes nothing.

use std::collections::HashMap;

use pgherd_core::postgres::session_settings::PORTABLE_VALUES;

use super::{
    archive::{self, Entry, Facts},
    tables::{Database, Table},
};
use crate::{
    error::Result,
    schema::{self, CreationStage, Object},
    server::{Server, ask},
};

/// The OID of `pg_namespace`.
const SCHEMAS: i64 = 2615;

pub(crate) struct Catalog {
    /// The objects in the database.
    pub entries: Vec<Entry>,
    /// What the loader needs to create them.
    pub facts: schema::Facts,
    pub database: Database,
}

impl Catalog {
    pub(crate) async fn observe(server: &Server<'_>, database: &str) -> Result<Self> {
        let (mut entries, description, facts, mut objects) = tokio::try_join!(
            dump(server, database),
            ask::<Database>(server, database, include_str!("tables.sql"), &[]),
            ask(server, database, schema::FACTS, &[]),
            ask::<HashMap<String, Facts>>(server, database, include_str!("objects.sql"), &[])
        )?;
        if let Some(public) = &description.public {
            define_public(&mut entries, public.oid, &public.owner);
        }
        let mut catalog = Self { entries, facts, database: description };
        for entry in catalog.entries.iter_mut().filter(|entry| !entry.is_attribute()) {
            entry.facts = objects.remove(&format!("{}/{}", entry.catalog, entry.oid)).unwrap_or_default();
            if let Some(extension) = entry.facts.extension_owner.clone().zip(entry.facts.extension_schema.clone()) {
                (entry.object.owner, entry.object.schema) = extension;
            }
        }
        complete_dependencies(&mut catalog.entries);
        Ok(catalog)
    }

    pub(crate) fn find_table(&self, oid: i64) -> Option<&Table> {
        self.database.tables.iter().find(|table| table.oid == oid)
    }
}

/// `name` must need no quotes in SQL.
pub(crate) fn build_schema(name: &str, owner: &str) -> Entry {
    let object = Object {
        catalog: SCHEMAS,
        kind: "SCHEMA".to_owned(),
        name: name.to_owned(),
        owner: owner.to_owned(),
        definition: format!("CREATE SCHEMA {name};"),
        ..Object::default()
    };
    Entry { object, facts: Facts { identity: Some(name.to_owned()), ..Facts::default() } }
}

async fn dump(server: &Server<'_>, database: &str) -> Result<Vec<Entry>> {
    let arguments = ["--encoding=UTF8", "--lock-wait-timeout=10000"];
    archive::parse(&server.dump((database, "pgherd"), &PORTABLE_VALUES, &arguments).await?)
}

/// pg_dump assumes that the schema `public` exists as initdb makes it, and writes only how it differs from that.
fn define_public(entries: &mut Vec<Entry>, oid: i64, owner: &str) {
    // pg_dump's own numbers are positive.
    let mut schema = build_schema("public", owner);
    (schema.object.id, schema.object.oid) = (-1, oid);
    let initial_state = [
        (-2, "ACL", CreationStage::Grants, "GRANT USAGE ON SCHEMA public TO PUBLIC;"),
        (-3, "COMMENT", CreationStage::BeforeRows, "COMMENT ON SCHEMA public IS 'standard public schema';"),
    ];
    let initial_state = initial_state.map(|(id, kind, stage, definition)| Object {
        id,
        stage,
        kind: kind.to_owned(),
        name: "SCHEMA public".to_owned(),
        definition: definition.to_owned(),
        ..Object::default()
    });
    entries.retain(|entry| (entry.catalog, entry.oid) != (SCHEMAS, oid));
    entries.splice(..0, initial_state.map(|object| Entry { object, facts: Facts::default() }));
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
    for Entry { object: entry, .. } in entries {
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
