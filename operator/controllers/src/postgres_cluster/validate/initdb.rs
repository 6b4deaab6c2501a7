//! `spec.bootstrap.initdb`: how an empty data directory is made. What only the image knows, such as its locales, initdb itself says.

use pgherd_core::agent_api::InitdbOptions;
use pgherd_crds::{
    PostgresClusterSpec,
    v1alpha1::postgres_cluster::{Initdb, LocaleProvider},
};

use super::Problems;

const FIELD: &str = "spec.bootstrap.initdb";
/// What PostgreSQL itself knows, and since when.
const BUILTIN: [(&str, u32); 3] = [("C", 17), ("C.UTF-8", 17), ("PG_UNICODE_FAST", 18)];
/// The allowed sizes of a WAL segment, in MiB.
const SEGMENT_SIZES: std::ops::RangeInclusive<u32> = 1..=1024;

/// What initdb is told.
pub(super) fn validate_initdb(spec: &PostgresClusterSpec, problems: &mut Problems) -> InitdbOptions {
    let Some(bootstrap) = &spec.bootstrap else { return InitdbOptions::default() };
    let Some(initdb) = &bootstrap.initdb else { return InitdbOptions::default() };
    if bootstrap.recovery.is_some() {
        let message = "give only one of initdb and recovery: restored data keeps the encoding, locale and size of WAL files that it has";
        problems.add("spec.bootstrap", message);
    }
    if initdb.wal_segment_size.is_some_and(|size| !size.is_power_of_two() || !SEGMENT_SIZES.contains(&size)) {
        problems.add(format!("{FIELD}.walSegmentSize"), "must be a power of two from 1 to 1024 (MiB)");
    }
    let options = InitdbOptions {
        encoding: initdb.encoding.clone(),
        locale_provider: initdb.locale_provider.map(|provider| name_provider(provider).to_owned()),
        locale: initdb.locale.clone(),
        wal_segment_size: initdb.wal_segment_size,
    };
    match initdb.locale_provider.unwrap_or_default() {
        LocaleProvider::Icu if initdb.locale.is_none() => {
            problems.add(format!("{FIELD}.locale"), "icu needs one, such as de-DE, or und for no particular language");
        }
        LocaleProvider::Builtin => check_builtin(initdb, spec.version, problems),
        LocaleProvider::Icu | LocaleProvider::Libc => {}
    }
    // The usual locale is one of UTF-8.
    if let (Some(encoding), None, false) = (&initdb.encoding, &initdb.locale, options.is_utf8()) {
        let message = format!("the encoding {encoding} needs a locale that goes with it, such as C");
        problems.add(format!("{FIELD}.locale"), message);
    }
    options
}

/// As initdb has it.
fn name_provider(provider: LocaleProvider) -> &'static str {
    match provider {
        LocaleProvider::Libc => "libc",
        LocaleProvider::Icu => "icu",
        LocaleProvider::Builtin => "builtin",
    }
}

/// Where only an image is given, its version is not known here.
fn check_builtin(initdb: &Initdb, version: Option<u32>, problems: &mut Problems) {
    let locale = initdb.locale.as_deref().unwrap_or("C.UTF-8");
    let Some((_, since)) = BUILTIN.iter().find(|(known, _)| *known == locale) else {
        let message = "builtin knows C, C.UTF-8 and (from PostgreSQL 18 on) PG_UNICODE_FAST; others need localeProvider libc or icu";
        problems.add(format!("{FIELD}.locale"), message);
        return;
    };
    if let Some(version) = version.filter(|version| version < since) {
        let message = format!(
            "builtin has the locale {locale} from PostgreSQL {since} on, and spec.version is {version}: use libc or icu"
        );
        problems.add(format!("{FIELD}.localeProvider"), message);
    }
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::{validate, validated};

    fn spec(more: &str, initdb: &str) -> String {
        format!("{{instances: 1, storage: {{size: 1Gi}}, {more} bootstrap: {{initdb: {{{initdb}}}}}}}")
    }

    fn fields(more: &str, initdb: &str) -> Vec<String> {
        let problems = validate(&spec(more, initdb)).err().map(|invalid| invalid.problems);
        problems.into_iter().flatten().map(|problem| problem.field).collect()
    }

    #[test]
    fn what_is_said_reaches_initdb() {
        let options =
            validated(&spec("", "encoding: UTF8, localeProvider: icu, locale: de-DE, walSegmentSize: 64")).initdb;
        let text = |text: &str| Some(text.to_owned());
        let expected = (text("UTF8"), text("icu"), text("de-DE"), Some(64));
        assert_eq!((options.encoding, options.locale_provider, options.locale, options.wal_segment_size), expected);
        assert!(validated(&spec("", "")).initdb.is_usual());
    }

    #[test]
    fn a_size_that_is_none_is_refused() {
        for size in ["0", "3", "2048"] {
            assert_eq!(
                fields("", &format!("walSegmentSize: {size}")),
                ["spec.bootstrap.initdb.walSegmentSize"],
                "{size}"
            );
        }
        assert_eq!(fields("", "walSegmentSize: 1"), [""; 0]);
        assert_eq!(fields("", "walSegmentSize: 1024"), [""; 0]);
    }

    #[test]
    fn providers_have_the_locales_that_they_know() {
        let locale = ["spec.bootstrap.initdb.locale"];
        assert_eq!(fields("", "localeProvider: icu"), locale);
        assert_eq!(fields("", "localeProvider: builtin, locale: de_DE.UTF-8"), locale);
        assert_eq!(fields("", "localeProvider: builtin"), [""; 0]);
        let provider = ["spec.bootstrap.initdb.localeProvider"];
        assert_eq!(fields("version: 16,", "localeProvider: builtin, locale: C"), provider);
        assert_eq!(fields("version: 17,", "localeProvider: builtin, locale: PG_UNICODE_FAST"), provider);
    }

    #[test]
    fn another_encoding_comes_with_its_locale() {
        assert_eq!(fields("", "encoding: LATIN1"), ["spec.bootstrap.initdb.locale"]);
        assert_eq!(fields("", "encoding: LATIN1, locale: C"), [""; 0]);
        assert_eq!(fields("", "encoding: utf-8"), [""; 0]);
    }

    #[test]
    fn restored_data_is_not_made_by_initdb() {
        let both = "{instances: 1, storage: {size: 1Gi}, bootstrap: {initdb: {}, recovery: {from: {archive: a.tar, objectStore: \
                    {endpoint: 'https://m', bucket: abc, credentialsSecretRef: {name: m}}}}}}";
        let problems = validate(both).unwrap_err().to_string();
        assert!(problems.contains("spec.bootstrap: give only one of initdb and recovery"), "{problems}");
    }
}
