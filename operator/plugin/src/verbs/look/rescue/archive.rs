//! The objects of a dump, with what the catalogs say about them. Pure.

use pgherd_core::postgres::dump_contents::{DumpEntry, DumpError, parse_contents};
use serde::Deserialize;

use crate::error::{Error, Result};

/// One object, or one attribute of an object.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    /// Its number in this dump.
    pub id: i64,
    /// The OID of the catalog that has the object.
    pub catalog: i64,
    pub oid: i64,
    /// pg_dump's word, such as `TABLE` or `FK CONSTRAINT`.
    pub kind: String,
    pub schema: String,
    pub name: String,
    pub owner: String,
    pub definition: String,
    pub tablespace: String,
    pub access_method: String,
    pub comes_after_rows: bool,
    /// The numbers of the entries that it needs.
    pub dependencies: Vec<i64>,
    pub facts: Facts,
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
    pub is_unconditional_trigger: bool,
    pub extension_owner: Option<String>,
    pub extension_schema: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct UsedColumn {
    pub table: i64,
    pub number: i64,
}

impl Entry {
    /// Grants, comments and the like are no objects. They exist as long as the objects on which they depend.
    pub(crate) fn is_attribute(&self) -> bool {
        self.catalog == 0
    }

    pub(crate) fn is(&self, kinds: &[&str]) -> bool {
        kinds.contains(&self.kind.as_str())
    }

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

/// The entries in an order in which they can be created.
pub(super) fn parse(dump: &[u8]) -> Result<Vec<Entry>> {
    let damaged = || Error::Failed("The output of pg_dump is damaged or incomplete.".to_owned());
    match parse_contents(dump) {
        Ok(entries) => entries.into_iter().map(|entry| decode(entry).ok_or_else(damaged)).collect(),
        Err(DumpError::Damaged) => Err(damaged()),
        Err(DumpError::Format(major, minor)) => Err(Error::Refused(format!(
            "this plugin can't read format {major}.{minor} of pg_dump. Upgrade the plugin."
        ))),
    }
}

fn decode(entry: DumpEntry<'_>) -> Option<Entry> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
    Some(Entry {
        id: entry.id,
        catalog: entry.catalog,
        oid: entry.oid,
        kind: entry.kind.to_owned(),
        schema: text(entry.schema)?,
        name: text(entry.name)?,
        owner: text(entry.owner)?,
        definition: text(entry.definition)?,
        tablespace: text(entry.tablespace)?,
        access_method: text(entry.access_method)?,
        comes_after_rows: entry.comes_after_rows,
        dependencies: entry.dependencies,
        facts: Facts::default(),
    })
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
