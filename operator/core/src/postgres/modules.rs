//! Finds parameters whose module is not loaded. PostgreSQL accepts any parameter with a dot in its name, and nothing reads it then.

use std::collections::BTreeMap;

use super::parameters::LIBRARIES;

/// Modules that do nothing unless they are preloaded. Other prefixes may be those of an application, or of a module that loads on demand.
const MODULES: [&str; 20] = [
    "auth_delay",
    "auto_explain",
    "citus",
    "credcheck",
    "passwordcheck",
    "pg_cron",
    "pg_failover_slots",
    "pg_hint_plan",
    "pg_partman_bgw",
    "pg_prewarm",
    "pg_qualstats",
    "pg_squeeze",
    "pg_stat_kcache",
    "pg_stat_monitor",
    "pg_stat_statements",
    "pg_wait_sampling",
    "pgaudit",
    "pgauditlogtofile",
    "pglogical",
    "timescaledb",
];
/// These work also if only a session loads them.
const OF_SESSIONS: [&str; 3] = ["auto_explain", "passwordcheck", "pg_hint_plan"];

/// The modules that these normalized parameters set up but don't load, each with its first parameter.
#[must_use]
pub fn list_unloaded(parameters: &BTreeMap<String, String>) -> Vec<(&'static str, &str)> {
    let find = |module: &'static str| {
        let prefix = if matches!(module, "pg_cron" | "pg_squeeze") { module.trim_start_matches("pg_") } else { module };
        let name = parameters.keys().find(|name| name.split_once('.').is_some_and(|(first, _)| first == prefix))?;
        let lists = if OF_SESSIONS.contains(&module) { LIBRARIES } else { &["shared_preload_libraries"] };
        let mut loaded = lists.iter().filter_map(|list| parameters.get(*list)).flat_map(|list| list.split(','));
        loaded.all(|library| library.trim() != module).then_some((module, name.as_str()))
    };
    MODULES.into_iter().filter_map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loaded_modules_and_the_parameters_of_applications_are_not_listed() {
        let parameters = [
            ("shared_preload_libraries", "vector, pg_stat_statements"),
            ("session_preload_libraries", "auto_explain,pgaudit"),
            ("pg_stat_statements.max", "100"),
            ("auto_explain.log_analyze", "on"),
            ("pgaudit.log", "ddl"),
            ("cron.timezone", "UTC"),
            ("shop.currency", "EUR"),
        ];
        let parameters = parameters.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert_eq!(list_unloaded(&parameters), [("pg_cron", "cron.timezone"), ("pgaudit", "pgaudit.log")]);
    }
}
