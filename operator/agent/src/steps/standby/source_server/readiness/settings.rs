//! The findings in the source's settings and files. None of them blocks a promotion.

use std::collections::BTreeMap;

use pgherd_core::moving::findings::tell;

use crate::{
    postgres::config::observe_major,
    state::{agent::Agent, error::StepError},
    volume::folders::list_names,
};

pub(super) const KEEPS_NO_WAL: &str = "the source's wal_keep_size is 0, so an instance that restarts may need a new copy. Set it to the WAL of a few minutes";

/// The names of PostgreSQL's and pgherd's own entries in a data directory begin like this.
const OWN_FILES: [&str; 10] = [
    "PG_VERSION",
    "backup_",
    "base",
    "global",
    "pg_",
    "pgherd",
    "postgresql.",
    "postmaster.",
    "standby.signal",
    "tablespace_map",
];

pub(super) async fn check(
    agent: &Agent,
    shown: &BTreeMap<String, String>,
    found: &mut Vec<String>,
) -> Result<(), StepError> {
    let (pgdata, value) = (&agent.layout.pgdata, |name: &str| shown.get(name).map(String::as_str));
    let minimums = agent.server.postgres.control().await?.minimums;
    let raised = minimums.above_configured(&agent.config().parameters, observe_major(pgdata));
    let raised: Vec<String> = raised.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    tell(found, "settings that the promotion lowers, unless you put them into spec.postgresql.parameters", &raised);
    let notes = [
        (
            value("shared_preload_libraries").is_none(),
            "the source's shared_preload_libraries are unknown, because its login is no member of pg_read_all_settings",
        ),
        (
            value("wal_level") == Some("logical"),
            "replication slots are not copied, so the source's logical consumers must begin again",
        ),
        (value("wal_keep_size") == Some("0"), KEEPS_NO_WAL),
    ];
    found.extend(notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()));
    let is_own = |name: &str| name != "pg_log" && OWN_FILES.iter().any(|start| name.starts_with(start));
    let others: Vec<String> = list_names(pgdata)?.into_iter().filter(|name| !is_own(name)).collect();
    tell(found, "other files in the data directory, which stay there and become part of each backup", &others);
    Ok(())
}
