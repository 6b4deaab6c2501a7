//! Reads the table of contents of a dump in pg_dump's custom format (`pg_backup_archiver.c`). Pure.
//!
//! A dump in plain SQL would not do. Only comments say there where an object begins and who owns it, and the body of a user's
//! function can imitate these comments.

use std::ops::RangeInclusive;

use serde::Deserialize;

use crate::error::{Error, Result};

/// The minor versions of format 1 that PostgreSQL 15 and later write.
const VERSIONS: RangeInclusive<u8> = 14..=16;
/// `SECTION_POST_DATA`.
const AFTER_ROWS: i64 = 4;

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
    // The header has the version in three parts, the sizes of a number and of an offset, and the kind of the format.
    let Some(&[major, minor, _, 4, offset_bytes, 1, ref rest @ ..]) = dump.strip_prefix(b"PGDMP") else {
        return Err(damaged());
    };
    if major != 1 || !VERSIONS.contains(&minor) {
        return Err(Error::Refused(format!(
            "this plugin can't read format {major}.{minor} of pg_dump. Upgrade the plugin."
        )));
    }
    Reader { rest, minor, offset_bytes }.read_contents().ok_or_else(damaged)
}

struct Reader<'a> {
    rest: &'a [u8],
    minor: u8,
    offset_bytes: u8,
}

impl Reader<'_> {
    fn read_contents(&mut self) -> Option<Vec<Entry>> {
        let _compression = self.take(if self.minor >= 15 { 1 } else { 5 })?;
        let _time = self.take(7 * 5)?;
        let (_database, _server_version, _dump_version) = (self.read_text()?, self.read_text()?, self.read_text()?);
        (0..self.read_number()?).map(|_| self.read_entry()).collect()
    }

    fn read_entry(&mut self) -> Option<Entry> {
        let mut entry = Entry { id: self.read_number()?, ..Entry::default() };
        let _has_rows = self.read_number()?;
        (entry.catalog, entry.oid) = (self.read_text()?.parse().ok()?, self.read_text()?.parse().ok()?);
        (entry.name, entry.kind) = (self.read_text()?, self.read_text()?);
        entry.comes_after_rows = self.read_number()? == AFTER_ROWS;
        entry.definition = self.read_text()?;
        let (_drop_statement, _copy_statement) = (self.read_text()?, self.read_text()?);
        (entry.schema, entry.tablespace, entry.access_method) =
            (self.read_text()?, self.read_text()?, self.read_text()?);
        if self.minor >= 16 {
            let _relation_kind = self.read_number()?;
        }
        entry.owner = self.read_text()?;
        let _has_oids = self.read_text()?;
        loop {
            match self.read_text()?.as_str() {
                "" => break,
                id => entry.dependencies.push(id.parse().ok()?),
            }
        }
        let _place_of_rows = self.take(1 + usize::from(self.offset_bytes))?;
        Some(entry)
    }

    /// A missing text has the length -1, and is read as an empty one.
    fn read_text(&mut self) -> Option<String> {
        let length = usize::try_from(self.read_number()?).unwrap_or_default();
        String::from_utf8(self.take(length)?.to_vec()).ok()
    }

    fn read_number(&mut self) -> Option<i64> {
        let (&sign, bytes) = self.take(5)?.split_first()?;
        let amount = i64::from(u32::from_le_bytes(bytes.try_into().ok()?));
        Some(if sign == 0 { amount } else { -amount })
    }

    fn take(&mut self, bytes: usize) -> Option<&[u8]> {
        self.rest.split_off(..bytes)
    }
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
