//! Reads the table of contents of a dump in pg_dump's custom format (`pg_backup_archiver.c`). Pure.
//!
//! A dump in plain SQL would not do. Only comments say there where an object begins and who owns it, and the body of a user's
//! function can imitate these comments.

use std::ops::RangeInclusive;

/// The minor versions of format 1 that PostgreSQL 15 and later write.
const VERSIONS: RangeInclusive<u8> = 14..=16;
/// `SECTION_POST_DATA`.
const AFTER_ROWS: i64 = 4;
/// `SECTION_PRE_DATA`.
const BEFORE_ROWS: i64 = 2;
/// `K_OFFSET_NO_DATA`.
const NO_ROWS: u8 = 3;

/// Why a dump can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DumpError {
    /// It is no whole dump.
    #[error("the output of pg_dump is damaged or incomplete")]
    Damaged,
    /// It has this major and minor version of the format.
    #[error("this release can't read format {0}.{1} of pg_dump: upgrade pgherd")]
    Format(u8, u8),
}

/// One object, or one attribute of an object. Its texts have the encoding of the dump.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the other fields have the names that PostgreSQL uses")]
pub struct DumpEntry<'a> {
    /// Its number in this dump.
    pub id: i64,
    /// The OID of the catalog that has the object.
    pub catalog: i64,
    pub oid: i64,
    /// pg_dump's word, such as `TABLE` or `FK CONSTRAINT`.
    pub kind: &'a str,
    pub schema: &'a [u8],
    pub name: &'a [u8],
    pub owner: &'a [u8],
    pub definition: &'a [u8],
    pub tablespace: &'a [u8],
    pub access_method: &'a [u8],
    pub comes_after_rows: bool,
    /// The numbers of the entries that it needs.
    pub dependencies: Vec<i64>,
    /// So many bytes of the dump follow the definition.
    bytes_behind: usize,
}

/// The entries in an order in which they can be created.
///
/// # Errors
/// [`DumpError`].
pub fn parse_contents(dump: &[u8]) -> Result<Vec<DumpEntry<'_>>, DumpError> {
    Reader::new(dump)?.read_contents().ok_or(DumpError::Damaged)
}

/// The same dump with other definitions for some of its entries, which are given in their order. The dump must have no rows, because
/// their offsets would be wrong afterwards. pg_restore skips an entry whose definition is empty.
///
/// # Errors
/// [`DumpError::Damaged`] if the entries are not those of this dump.
pub fn replace_definitions(dump: &[u8], replacements: &[(&DumpEntry<'_>, Vec<u8>)]) -> Result<Vec<u8>, DumpError> {
    let (mut result, mut rest) = (Vec::new(), dump);
    for (entry, definition) in replacements {
        let mut replace = || {
            let through = rest.split_off(..rest.len().checked_sub(entry.bytes_behind)?)?;
            let (before, _length) = through.strip_suffix(entry.definition)?.split_last_chunk::<5>()?;
            Some([before, &[0], &u32::try_from(definition.len()).ok()?.to_le_bytes(), definition].concat())
        };
        result.extend(replace().ok_or(DumpError::Damaged)?);
    }
    result.extend(rest);
    Ok(result)
}

/// The same dump, with statements that pg_restore runs before all others, and statements that it runs after all others. The dump must
/// have no rows.
///
/// # Errors
/// [`DumpError`].
pub fn surround(dump: &[u8], first: &str, last: &str) -> Result<Vec<u8>, DumpError> {
    let highest = parse_contents(dump)?.iter().map(|entry| entry.id).max().unwrap_or_default();
    let mut reader = Reader::new(dump)?;
    let mut build = || {
        reader.skip_header()?;
        let header = dump.strip_suffix(reader.rest)?;
        let count = render_number(reader.read_number()? + 2)?;
        // pg_restore runs the event triggers in its last pass, after the grants.
        let first = reader.render_entry(highest + 1, "STATEMENTS", BEFORE_ROWS, first)?;
        let last = reader.render_entry(highest + 2, "EVENT TRIGGER", AFTER_ROWS, last)?;
        Some([header, &count, &first, reader.rest, &last].concat())
    };
    build().ok_or(DumpError::Damaged)
}

fn render_number(number: i64) -> Option<Vec<u8>> {
    Some([&[u8::from(number < 0)], u32::try_from(number.unsigned_abs()).ok()?.to_le_bytes().as_slice()].concat())
}

struct Reader<'a> {
    rest: &'a [u8],
    minor: u8,
    offset_bytes: u8,
}

impl<'a> Reader<'a> {
    fn new(dump: &'a [u8]) -> Result<Self, DumpError> {
        // The header has the version in three parts, the sizes of a number and of an offset, and the kind of the format.
        let Some(&[major, minor, _, 4, offset_bytes, 1, ref rest @ ..]) = dump.strip_prefix(b"PGDMP") else {
            return Err(DumpError::Damaged);
        };
        if major != 1 || !VERSIONS.contains(&minor) {
            return Err(DumpError::Format(major, minor));
        }
        Ok(Self { rest, minor, offset_bytes })
    }

    fn skip_header(&mut self) -> Option<()> {
        let _compression = self.take(if self.minor >= 15 { 1 } else { 5 })?;
        let _time = self.take(7 * 5)?;
        let (_database, _server_version, _dump_version) = (self.read_text()?, self.read_text()?, self.read_text()?);
        Some(())
    }

    fn read_contents(&mut self) -> Option<Vec<DumpEntry<'a>>> {
        self.skip_header()?;
        (0..self.read_number()?).map(|_| self.read_entry()).collect()
    }

    /// An entry without an owner, in this dump's format. Its fields have the order of [`Self::read_entry`].
    fn render_entry(&self, id: i64, kind: &str, section: i64, definition: &str) -> Option<Vec<u8>> {
        let text =
            |text: &str| Some([render_number(text.len().try_into().ok()?)?.as_slice(), text.as_bytes()].concat());
        let (missing, zero) = (render_number(-1)?, render_number(0)?);
        let relation_kind = if self.minor >= 16 { zero.clone() } else { Vec::new() };
        let place_of_rows = [vec![NO_ROWS], vec![0; self.offset_bytes.into()]].concat();
        let names = [text("0")?, text("0")?, text("pgherd")?, text(kind)?].concat();
        let statements = [text(definition)?, text("")?, missing.repeat(4)].concat();
        let end = [text("")?, text("false")?, missing, place_of_rows].concat();
        Some([render_number(id)?, zero, names, render_number(section)?, statements, relation_kind, end].concat())
    }

    fn read_entry(&mut self) -> Option<DumpEntry<'a>> {
        let mut entry = DumpEntry { id: self.read_number()?, ..DumpEntry::default() };
        let _has_rows = self.read_number()?;
        (entry.catalog, entry.oid) = (self.read_word()?.parse().ok()?, self.read_word()?.parse().ok()?);
        (entry.name, entry.kind) = (self.read_text()?, self.read_word()?);
        entry.comes_after_rows = self.read_number()? == AFTER_ROWS;
        entry.definition = self.read_text()?;
        entry.bytes_behind = self.rest.len();
        let (_drop_statement, _copy_statement) = (self.read_text()?, self.read_text()?);
        (entry.schema, entry.tablespace, entry.access_method) =
            (self.read_text()?, self.read_text()?, self.read_text()?);
        if self.minor >= 16 {
            let _relation_kind = self.read_number()?;
        }
        entry.owner = self.read_text()?;
        let _has_oids = self.read_text()?;
        loop {
            match self.read_word()? {
                "" => break,
                id => entry.dependencies.push(id.parse().ok()?),
            }
        }
        let _place_of_rows = self.take(1 + usize::from(self.offset_bytes))?;
        Some(entry)
    }

    /// A missing text has the length -1, and is read as an empty one.
    fn read_text(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.read_number()?).unwrap_or_default();
        self.take(length)
    }

    fn read_word(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.read_text()?).ok()
    }

    fn read_number(&mut self) -> Option<i64> {
        let (&sign, bytes) = self.take(5)?.split_first()?;
        let amount = i64::from(u32::from_le_bytes(bytes.try_into().ok()?));
        Some(if sign == 0 { amount } else { -amount })
    }

    fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..bytes)
    }
}
