//! The statements. Each can be repeated: what is there already stays as it is.

use super::{RoleAttributes, WantedDatabase, WantedExtension};
use crate::postgres::quote::{quote_identifier, quote_literal};

/// Creates a role, or gives one that is there the attributes that are wanted. None where there is nothing to say.
#[must_use]
pub fn render_role(name: &str, exists: bool, attributes: &RoleAttributes, verifier: Option<&str>) -> Option<String> {
    let switch =
        |value: Option<bool>, word: &str| value.map(|on| if on { word.to_owned() } else { format!("NO{word}") });
    // Whoever declares a role wants to log in by it, unless they say otherwise; one that is there was made by somebody who has decided.
    let login = attributes.login.or((!exists).then_some(true));
    let mut options: Vec<String> = [
        switch(login, "LOGIN"),
        switch(attributes.superuser, "SUPERUSER"),
        switch(attributes.createdb, "CREATEDB"),
        switch(attributes.createrole, "CREATEROLE"),
        switch(attributes.replication, "REPLICATION"),
        switch(attributes.bypassrls, "BYPASSRLS"),
    ]
    .into_iter()
    .flatten()
    .collect();
    options.extend(attributes.connection_limit.map(|limit| format!("CONNECTION LIMIT {limit}")));
    options.extend(attributes.valid_until.as_deref().map(|until| format!("VALID UNTIL {}", quote_literal(until))));
    options.extend(verifier.map(|verifier| format!("PASSWORD {}", quote_literal(verifier))));
    if exists && options.is_empty() {
        return None;
    }
    let verb = if exists { "ALTER" } else { "CREATE" };
    Some(format!("{verb} ROLE {} WITH {}", quote_identifier(name), options.join(" ")))
}

/// Makes it a member of a role.
#[must_use]
pub fn render_membership(name: &str, group: &str) -> String {
    format!("GRANT {} TO {}", quote_identifier(group), quote_identifier(name))
}

/// Creates a database. What is given of encoding and locale needs template0: template1 has the cluster's.
#[must_use]
pub fn render_database(owner: &str, database: &WantedDatabase) -> String {
    let mut text = format!("CREATE DATABASE {} OWNER {}", quote_identifier(&database.name), quote_identifier(owner));
    let is_special = database.encoding.is_some() || database.locale.is_some() || database.locale_provider.is_some();
    if is_special {
        text.push_str(" TEMPLATE template0");
    }
    if let Some(encoding) = &database.encoding {
        text.push_str(&format!(" ENCODING {}", quote_literal(encoding)));
    }
    let provider = database.locale_provider.as_deref();
    if let Some(provider) = provider {
        text.push_str(&format!(" LOCALE_PROVIDER {}", quote_identifier(provider)));
    }
    if let Some(locale) = database.locale.as_deref() {
        match provider {
            Some("icu") => text.push_str(&format!(" ICU_LOCALE {}", quote_literal(locale))),
            Some("builtin") => text.push_str(&format!(" BUILTIN_LOCALE {}", quote_literal(locale))),
            _ => text.push_str(&format!(" LOCALE {}", quote_literal(locale))),
        }
    }
    text
}

/// Settings of a database that can change.
#[must_use]
pub fn render_database_settings(database: &WantedDatabase) -> Option<String> {
    let limit = database.connection_limit?;
    Some(format!("ALTER DATABASE {} CONNECTION LIMIT {limit}", quote_identifier(&database.name)))
}

/// Creates a schema that belongs to the role, in the database of the session.
#[must_use]
pub fn render_schema(owner: &str, schema: &str) -> String {
    format!("CREATE SCHEMA IF NOT EXISTS {} AUTHORIZATION {}", quote_identifier(schema), quote_identifier(owner))
}

/// Creates an extension, or brings one that is there to the version that is wanted. `present` is the version that is there, `fixed_schema`
/// the one that the extension insists on.
#[must_use]
pub fn render_extension(
    extension: &WantedExtension,
    present: Option<&str>,
    fixed_schema: Option<&str>,
) -> Option<String> {
    let name = quote_identifier(&extension.name);
    match (present, extension.version.as_deref()) {
        (Some(present), Some(wanted)) if present != wanted => {
            Some(format!("ALTER EXTENSION {name} UPDATE TO {}", quote_literal(wanted)))
        }
        (Some(_), _) => None,
        (None, wanted) => {
            let schema = extension.schema.as_deref().or(fixed_schema).unwrap_or("public");
            let version = wanted.map(|wanted| format!(" VERSION {}", quote_literal(wanted))).unwrap_or_default();
            Some(format!("CREATE EXTENSION {name} SCHEMA {}{version} CASCADE", quote_identifier(schema)))
        }
    }
}

/// In a database that stays: what the role owns there and what it was granted.
#[must_use]
pub fn render_drop_owned(role: &str) -> String {
    format!("DROP OWNED BY {}", quote_identifier(role))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_created_with_a_login_and_keeps_what_nobody_speaks_of() {
        let nothing = RoleAttributes::default();
        assert_eq!(render_role("wiki", false, &nothing, None).unwrap(), r#"CREATE ROLE "wiki" WITH LOGIN"#);
        assert_eq!(render_role("wiki", true, &nothing, None), None);
        assert_eq!(
            render_role("wiki", true, &nothing, Some("x'y")).unwrap(),
            r#"ALTER ROLE "wiki" WITH PASSWORD 'x''y'"#
        );
        let attributes = RoleAttributes {
            login: Some(false),
            createdb: Some(true),
            connection_limit: Some(-1),
            valid_until: Some("infinity".into()),
            ..RoleAttributes::default()
        };
        assert_eq!(
            render_role(r#"a"b"#, false, &attributes, None).unwrap(),
            r#"CREATE ROLE "a""b" WITH NOLOGIN CREATEDB CONNECTION LIMIT -1 VALID UNTIL 'infinity'"#
        );
    }

    #[test]
    fn a_database_has_the_locale_that_is_asked_for_and_else_the_clusters() {
        let plain = WantedDatabase { name: "wiki".into(), ..WantedDatabase::default() };
        assert_eq!(render_database("wiki", &plain), r#"CREATE DATABASE "wiki" OWNER "wiki""#);
        let icu = WantedDatabase {
            locale_provider: Some("icu".into()),
            locale: Some("de-DE".into()),
            encoding: Some("UTF8".into()),
            ..plain
        };
        assert_eq!(
            render_database("wiki", &icu),
            r#"CREATE DATABASE "wiki" OWNER "wiki" TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER "icu" ICU_LOCALE 'de-DE'"#
        );
    }

    #[test]
    fn an_extension_is_made_once_and_follows_the_version_that_is_asked_for() {
        let vector = WantedExtension { name: "vector".into(), ..WantedExtension::default() };
        let created = r#"CREATE EXTENSION "vector" SCHEMA "public" CASCADE"#;
        assert_eq!(render_extension(&vector, None, None).unwrap(), created);
        assert_eq!(render_extension(&vector, Some("0.7"), None), None);
        let newer = WantedExtension { version: Some("0.8".into()), ..vector };
        assert_eq!(render_extension(&newer, Some("0.7"), None).unwrap(), r#"ALTER EXTENSION "vector" UPDATE TO '0.8'"#);
        assert_eq!(render_extension(&newer, Some("0.8"), None), None);
        let elsewhere = render_extension(&newer, None, Some("pg_catalog")).unwrap();
        assert_eq!(elsewhere, r#"CREATE EXTENSION "vector" SCHEMA "pg_catalog" VERSION '0.8' CASCADE"#);
    }
}
