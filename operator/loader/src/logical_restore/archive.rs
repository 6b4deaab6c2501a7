//! The objects of a dump, with what the catalogs say about them. Pure.

use std::ops::{Deref, DerefMut};

use pgherd_core::postgres::dump_contents::DumpError;
use serde::Deserialize;

use crate::{
    error::{Error, Result},
    schema::{CreationStage, Encoding, Object, parse_objects},
};

#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    pub object: Object,
    pub facts: Facts,
}

impl Deref for Entry {
    type Target = Object;

    fn deref(&self) -> &Object {
        &self.object
    }
}

impl DerefMut for Entry {
    fn deref_mut(&mut self) -> &mut Object {
        &mut self.object
    }
}

/// What `objects.sql` says about an object. It leaves out what does not apply.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Facts {
    pub identity: Option<String>,
    /// As SQL writes it.
    pub schema: Option<String>,
    /// The OID of the table of which it is a part.
    pub table: Option<i64>,
    pub used_columns: Vec<UsedColumn>,
    /// In a copy, the transaction that was about to drop it is among these.
    pub dropped_by: Vec<u32>,
    /// The transactions that have written its present rows in the catalogs.
    pub written_by: Vec<u32>,
    pub is_empty_view: bool,
    /// The index of a constraint.
    pub index: Option<String>,
    /// The two tables of a foreign key.
    pub joined_tables: Vec<String>,
    pub extension_owner: Option<String>,
    pub extension_schema: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct UsedColumn {
    pub table: i64,
    pub number: i64,
}

impl Entry {
    /// Its name in SQL, with the schema.
    pub(crate) fn identity(&self) -> &str {
        self.facts.identity.as_deref().unwrap_or(&self.name)
    }

    /// Such as `view public.titles`.
    pub(crate) fn describe(&self) -> String {
        let kind = if self.kind == "FK CONSTRAINT" { "foreign key".to_owned() } else { self.kind.to_lowercase() };
        format!("{kind} {}", self.identity())
    }

    /// The word for it in `GRANT`, if default privileges can apply to it.
    pub(crate) fn find_grant_kind(&self) -> Option<&str> {
        match self.kind.as_str() {
            "TABLE" | "VIEW" | "MATERIALIZED VIEW" | "FOREIGN TABLE" => Some("TABLE"),
            "FUNCTION" | "PROCEDURE" | "AGGREGATE" => Some("ROUTINE"),
            "TYPE" | "DOMAIN" => Some("TYPE"),
            kind @ ("SCHEMA" | "SEQUENCE") => Some(kind),
            _ => None,
        }
    }
}

/// The objects inside the database, in an order in which they can be created.
pub(super) fn parse(dump: &[u8]) -> Result<Vec<Entry>> {
    let objects = parse_objects(dump, &Encoding::utf8()).map_err(|error| match error {
        DumpError::Damaged => Error::Failed("The output of pg_dump is damaged or incomplete.".to_owned()),
        DumpError::Format(major, minor) => Error::Refused(format!(
            "this version of pgherd can't read format {major}.{minor} of pg_dump. Upgrade the operator."
        )),
    })?;
    let inside = objects.into_iter().filter(|object| object.stage != CreationStage::Database);
    Ok(inside.map(|object| Entry { object, facts: Facts::default() }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_of_an_unknown_format_or_without_its_end_is_refused() {
        let refusal = |dump: &[u8]| parse(dump).unwrap_err().to_string();
        assert!(refusal(b"PGDMP\x01\x11\0\x04\x08\x01").contains("format 1.17"));
        assert!(refusal(b"PGDMP\x01\x10\0\x04\x08\x01\0").contains("incomplete"));
    }
}
