//! Compares this instance's kind of processor with the one that has built the trigram indexes, and keeps the record of that.

use std::time::Duration;

use pgherd_core::{
    agent_api::REPLICATION_ROLE,
    postgres::processor::{OtherProcessor, ProcessorVerdict, SETTING, SEVERAL_KINDS, decide_processor, render_forget},
};

use super::{
    sort_order::list_databases,
    sql::{Session, SqlError},
};
use crate::base::layout::Layout;

const TIMEOUT: Duration = Duration::from_secs(20);
const HAS_TRIGRAMS: &str = "SELECT FROM pg_opclass c JOIN pg_index i ON c.oid = ANY (i.indclass) \
    WHERE c.opcname IN ('gist_trgm_ops', 'gin_trgm_ops') LIMIT 1";
const RECORD: &str = "SELECT pg_is_in_recovery(), current_setting('server_version_num')::int / 10000, \
    (SELECT option_value FROM pg_options_to_table(rolconfig) WHERE option_name = $2) FROM pg_roles WHERE rolname = $1";

/// This program's kind of processor, as Kubernetes names it.
#[must_use]
pub fn name_own() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Returns the difference, if there is one. Only a primary changes the record.
pub async fn check(layout: &Layout, own: &'static str) -> Result<Option<OtherProcessor>, SqlError> {
    let session = Session::connect_own(layout, "postgres", TIMEOUT).await?;
    let mut databases = Vec::new();
    for name in list_databases(&session).await? {
        if !Session::connect_own(layout, &name, TIMEOUT).await?.query(HAS_TRIGRAMS, &[]).await?.is_empty() {
            databases.push(name);
        }
    }
    let Some(row) = session.query(RECORD, &[&REPLICATION_ROLE, &SETTING]).await?.pop() else { return Ok(None) };
    let (is_standby, major): (bool, i32) = (row.get(0), row.get(1));
    let record = |kind| format!("ALTER ROLE {REPLICATION_ROLE} SET {SETTING} = '{kind}'");
    let (change, other) = match decide_processor(row.get(2), own, major.unsigned_abs(), databases) {
        // Each write into such an index depends on the processor, so moving back repairs nothing.
        ProcessorVerdict::Differs(other) if !is_standby && other.made_on != SEVERAL_KINDS => {
            (record(SEVERAL_KINDS), Some(OtherProcessor { made_on: SEVERAL_KINDS.to_owned(), ..other }))
        }
        ProcessorVerdict::Differs(other) => return Ok(Some(other)),
        ProcessorVerdict::Record if !is_standby => (record(own), None),
        ProcessorVerdict::Forget if !is_standby => (render_forget(), None),
        _ => return Ok(None),
    };
    session.execute(&format!("SET synchronous_commit = local; {change}")).await.map(|()| other)
}
