//! Compares this instance's kind of processor with the one that has built the trigram indexes, and keeps the record of that.

use std::time::Duration;

use pgherd_core::{
    agent_api::REPLICATION_ROLE,
    postgres::processor::{OtherProcessor, ProcessorVerdict, SETTING, decide_processor, render_forget},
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

/// Returns the difference, if there is one. Only a primary changes the record, and [`super::reindex`] repairs a difference.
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
    match decide_processor(row.get(2), own, major.unsigned_abs(), databases) {
        ProcessorVerdict::Differs(other) => return Ok(Some(other)),
        ProcessorVerdict::Record if !is_standby => record(&session, own).await?,
        ProcessorVerdict::Forget if !is_standby => change(&session, &render_forget()).await?,
        _ => {}
    }
    Ok(None)
}

/// The kind that has built the trigram indexes, if the cluster has a record of it.
pub(super) async fn observe_record(session: &Session) -> Result<Option<String>, SqlError> {
    Ok(session.query(RECORD, &[&REPLICATION_ROLE, &SETTING]).await?.first().and_then(|row| row.get(2)))
}

pub(super) async fn record(session: &Session, kind: &str) -> Result<(), SqlError> {
    change(session, &format!("ALTER ROLE {REPLICATION_ROLE} SET {SETTING} = '{kind}'")).await
}

async fn change(session: &Session, statement: &str) -> Result<(), SqlError> {
    session.execute(&format!("SET synchronous_commit = local; {statement}")).await
}
