//! The one way in which pgherd creates the objects of a dump. Pure.
//!
//! 1. [`parse_objects`] reads the dump, and [`Facts`] adds what the source's catalogs say about each object.
//! 2. [`Plan`] turns the objects into [`Definition`]s, in the order in which they can be created.
//! 3. A superuser's transaction runs [`OPEN`], then calls `define` for the definitions, and runs [`CLOSE`].
//!
//! PostgreSQL evaluates parts of an expression while it creates an object. So each definition that can have one runs as the object's
//! owner, in the sandbox of `sandbox.sql`. An owner is lent the rights that it needs for that, and loses them right afterwards.

pub mod contents;
mod definition;
mod encoding;
mod facts;
pub(crate) mod normalized_comparison;
mod object;
pub(crate) mod tokens;

pub use self::{
    definition::{Definition, Plan, Reset, group_definitions},
    encoding::Encoding,
    facts::{FACTS, Facts, Loan, LoanKind},
    object::{CreationStage, Object, parse_objects},
};

/// The schema that has the sandbox's functions.
pub const SANDBOX: &str = "pgherd_rescue";

/// Creates that schema. It must run inside a transaction.
pub const OPEN: &str = concat!(include_str!("sandbox.sql"), include_str!("define.sql"), include_str!("fill.sql"));

/// Removes that schema. It must run before the commit.
pub const CLOSE: &str = "DROP SCHEMA pgherd_rescue CASCADE; DO $$ BEGIN \
    IF to_regnamespace(current_setting('pgherd.renamed_schema')) IS NOT NULL THEN \
      EXECUTE format('ALTER SCHEMA %I RENAME TO pgherd_rescue', current_setting('pgherd.renamed_schema')); \
    END IF; END $$;";

/// What a session that loads needs, besides the settings of all of pgherd's sessions. Whatever else the database sets stays in force.
pub const SETTINGS: [(&str, &str); 9] = [
    pgherd_core::postgres::session_settings::NO_TRIGGERS,
    ("search_path", "pg_catalog, pg_temp"),
    ("check_function_bodies", "off"),
    ("default_table_access_method", "heap"),
    ("default_tablespace", ""),
    // A policy raises an error instead of hiding rows.
    ("row_security", "off"),
    ("exit_on_error", "off"),
    ("client_min_messages", "error"),
    ("jit", "off"),
];

/// A sandbox under a name of its own. The dump may then have a schema with the usual name.
#[derive(Clone, Debug)]
pub struct Sandbox(String);

impl Sandbox {
    /// `name` must need no quotes in SQL.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(name.to_owned())
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.0
    }

    #[must_use]
    pub fn render_opening(&self) -> String {
        OPEN.replace(SANDBOX, &self.0)
    }

    #[must_use]
    pub fn render_closing(&self) -> String {
        CLOSE.replace(SANDBOX, &self.0)
    }

    /// The statement that runs these definitions.
    #[must_use]
    pub fn render_call(&self, definitions: &[Definition], encoding: &Encoding) -> String {
        let groups = serde_json::json!(group_definitions(definitions)).to_string();
        format!("SELECT {}.define({}::jsonb);", self.0, encoding.render_text(&groups))
    }
}
