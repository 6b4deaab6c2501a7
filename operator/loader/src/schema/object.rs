//! The objects of a dump. Pure.

use pgherd_core::postgres::dump_contents::{DumpEntry, DumpError, parse_contents};

use super::Encoding;

/// One object, or one attribute of an object.
#[derive(Clone, Debug, Default)]
pub struct Object {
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
    /// The statement that drops it.
    pub removal: String,
    pub tablespace: String,
    pub access_method: String,
    /// Only dumps of PostgreSQL 17 and later say this.
    pub is_partitioned: bool,
    pub stage: CreationStage,
    /// The numbers of the objects that it needs.
    pub dependencies: Vec<i64>,
}

/// When an object is created. The stages follow each other in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum CreationStage {
    /// The database itself, and its grants, settings and comment.
    Database,
    #[default]
    BeforeRows,
    AfterRows,
    /// These come late, so that each owner has the usual rights on new objects until then.
    Grants,
    /// Event triggers would fire for all that follows them, so they come after the sandbox is closed.
    Last,
}

impl Object {
    /// Grants, comments and the like are no objects. They exist as long as the objects on which they depend.
    #[must_use]
    pub fn is_attribute(&self) -> bool {
        self.catalog == 0
    }

    #[must_use]
    pub fn is(&self, kinds: &[&str]) -> bool {
        kinds.contains(&self.kind.as_str())
    }

    /// Its kind and its whole name as SQL writes them, such as `FUNCTION public.tidy(text)`.
    #[must_use]
    pub fn find_target(&self) -> Option<&str> {
        let target = self.removal.strip_prefix("DROP ")?.trim_end().strip_suffix(';')?;
        Some(target.strip_suffix(" CASCADE").unwrap_or(target))
    }

    /// For people, such as `the view public.titles`.
    #[must_use]
    pub fn describe(&self) -> String {
        let Self { schema, name, .. } = self;
        let place = if schema.is_empty() { String::new() } else { format!(" in the schema {schema}") };
        match self.kind.as_str() {
            "ACL" => format!("the grants on {name}{place}"),
            "DEFAULT ACL" => format!("the {} of {}{place}", name.to_lowercase(), self.owner),
            "COMMENT" => format!("the comment on {name}{place}"),
            "FK CONSTRAINT" => format!("the foreign key {schema}.{name}"),
            kind if schema.is_empty() => format!("the {} {name}", kind.to_lowercase()),
            kind => format!("the {} {schema}.{name}", kind.to_lowercase()),
        }
    }
}

/// The objects in the order of the dump, which is one in which they can be created.
///
/// # Errors
/// [`DumpError`].
pub fn parse_objects(dump: &[u8], encoding: &Encoding) -> Result<Vec<Object>, DumpError> {
    let mut entries = parse_contents(dump)?;
    entries.retain(|entry| !["ENCODING", "STDSTRINGS", "SEARCHPATH"].contains(&entry.kind));
    let database = entries.iter().find(|entry| entry.kind == "DATABASE").map(|entry| entry.id);
    let (mut objects, mut section) = (Vec::new(), CreationStage::BeforeRows);
    for entry in entries {
        // An attribute has no section of its own, and follows its object.
        section = if entry.comes_after_rows { CreationStage::AfterRows } else { section };
        let is_of_event_trigger = entry.catalog == 0 && entry.name.starts_with(b"EVENT TRIGGER ");
        let stage = match entry.kind {
            "DATABASE" | "DATABASE PROPERTIES" => CreationStage::Database,
            _ if database.is_some_and(|id| entry.dependencies.contains(&id)) => CreationStage::Database,
            "ACL" | "ACL LANGUAGE" | "DEFAULT ACL" => CreationStage::Grants,
            "EVENT TRIGGER" => CreationStage::Last,
            "COMMENT" | "SECURITY LABEL" if is_of_event_trigger => CreationStage::Last,
            _ => section,
        };
        objects.push(decode(entry, stage, encoding).ok_or(DumpError::Damaged)?);
    }
    Ok(objects)
}

fn decode(entry: DumpEntry<'_>, stage: CreationStage, encoding: &Encoding) -> Option<Object> {
    Some(Object {
        id: entry.id,
        catalog: entry.catalog,
        oid: entry.oid,
        kind: entry.kind.to_owned(),
        schema: encoding.decode(entry.schema)?,
        name: encoding.decode(entry.name)?,
        owner: encoding.decode(entry.owner)?,
        definition: encoding.decode(entry.definition)?,
        removal: encoding.decode(entry.removal)?,
        tablespace: encoding.decode(entry.tablespace)?,
        access_method: encoding.decode(entry.access_method)?,
        is_partitioned: entry.is_partitioned,
        stage,
        dependencies: entry.dependencies,
    })
}
