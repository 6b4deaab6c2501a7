//! The objects of a dump that are not loaded. pg_dump itself leaves out the schemas. Pure.

use pgherd_loader::schema::{Encoding, Object, Plan};

use crate::{
    follow::guard::TRIGGERS,
    servers::{kind::ServerKind, statements::NAME},
};

pub(super) struct LeftOut {
    /// The extensions that stay behind.
    pub(super) extensions: Vec<String>,
    pub(super) source: ServerKind,
}

impl LeftOut {
    /// Whether it is left out itself, or is an attribute or a member of something that is.
    pub(super) fn skips(&self, object: &Object, plan: &Plan<'_>) -> bool {
        let is_part = object.is(&["COMMENT", "SECURITY LABEL", "PUBLICATION TABLE", "PUBLICATION TABLES IN SCHEMA"]);
        self.names(object) || is_part && plan.list_dependencies(object).any(|whole| self.names(whole))
    }

    /// Other statements for a grant that may be on an object of an extension that stays behind. The dump does not say which it is.
    pub(super) fn soften(&self, object: &Object, plan: &Plan<'_>, encoding: &Encoding) -> Option<String> {
        let is_of_extension = object.kind == "ACL" && plan.list_dependencies(object).next().is_none();
        let missing = "undefined_function OR undefined_table OR undefined_object OR invalid_schema_name";
        (is_of_extension && !self.extensions.is_empty()).then(|| {
            format!(
                "DO $$ BEGIN EXECUTE {}; EXCEPTION WHEN {missing} THEN END $$;",
                encoding.render_text(&object.definition)
            )
        })
    }

    fn names(&self, object: &Object) -> bool {
        match object.kind.as_str() {
            "EXTENSION" => self.extensions.contains(&object.name),
            // Only a superuser can own an event trigger here, and it would run the customer's code in our superuser's sessions.
            "EVENT TRIGGER" => self.source.has_vendor() || TRIGGERS.contains(&object.name.as_str()),
            "PUBLICATION" => object.name.starts_with(NAME),
            // Grants on PostgreSQL's own functions are a vendor's special rights.
            "ACL" => self.source.has_vendor() && object.schema == "pg_catalog",
            _ => false,
        }
    }
}
