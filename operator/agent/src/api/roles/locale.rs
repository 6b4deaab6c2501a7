//! Whether a database has the encoding and locale that are declared. Only CREATE DATABASE can set them, so a difference is only reported.

use pgherd_core::postgres::roles::WantedDatabase;

use crate::postgres::sql::{Session, SqlError};

/// The column with the provider's locale has another name from PostgreSQL 17 on.
const LOCALE: &str = "SELECT pg_encoding_to_char(encoding)::text, pg_char_to_encoding($2) = encoding, \
    CASE datlocprovider WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' ELSE 'libc' END, datcollate::text, \
    coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale', datcollate::text) FROM pg_database d WHERE datname = $1";

/// What differs, with both values.
pub(super) async fn find_other_locale(session: &Session, wanted: &WantedDatabase) -> Result<Option<String>, SqlError> {
    let rows = session.query(LOCALE, &[&wanted.name, &wanted.encoding]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let (encoding, has_encoding, provider): (&str, Option<bool>, &str) = (row.get(0), row.get(1), row.get(2));
    let (of_libc, locale): (&str, &str) = (row.get(3), row.get(4));
    let has_locale = |name: &str| {
        plain(provider, name) == plain(provider, locale)
            || wanted.locale_provider.is_none() && plain("libc", name) == plain("libc", of_libc)
    };
    let fields = [
        ("encoding", encoding, wanted.encoding.as_deref().filter(|_| has_encoding != Some(true))),
        ("localeProvider", provider, wanted.locale_provider.as_deref().filter(|name| *name != provider)),
        ("locale", locale, wanted.locale.as_deref().filter(|name| !has_locale(name))),
    ];
    let differences: Vec<String> = fields
        .into_iter()
        .filter_map(|(field, has, other)| Some(format!("{field} {has} instead of {}", other?)))
        .collect();
    Ok((!differences.is_empty()).then(|| {
        format!(
            "the database \"{}\" has {}, which PostgreSQL can't change: declare what it has, or declare a new database and copy the data with pg_dump",
            wanted.name,
            differences.join(" and ")
        )
    }))
}

/// One spelling for each locale. PostgreSQL rewrites the options of an ICU locale, so they are left out.
fn plain(provider: &str, locale: &str) -> String {
    let mut name = locale.to_lowercase();
    if provider == "icu" {
        name.truncate(["-u-", "@", "."].into_iter().filter_map(|mark| name.find(mark)).min().unwrap_or(name.len()));
    }
    name.retain(|c| c.is_ascii_alphanumeric());
    match name.as_str() {
        "posix" => "c".to_owned(),
        "" | "root" => "und".to_owned(),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_spelling_is_the_same_locale() {
        assert_eq!(plain("libc", "en_US.UTF-8"), plain("libc", "en_US.utf8"));
        assert_eq!(plain("libc", "POSIX"), plain("libc", "C"));
        assert_eq!(plain("icu", "de_DE@collation=phonebook"), plain("icu", "de-DE-u-co-phonebk"));
        assert_ne!(plain("libc", "C"), plain("libc", "C.UTF-8"));
        assert_ne!(plain("icu", "de-DE"), plain("icu", "de-AT"));
    }
}
