//! Once the replicated rows are here, each database gets the other data, its statistics and its materialized views. That can take hours,
//! so it runs beside the operator's calls. A database is done when it has the table `pgherd_migration.unfilled`.

use std::slice;

use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::{Session, SqlError};

use super::views;
use crate::{
    MigrationError, connect_here,
    final_sync::{self, Choice, Occasion},
    memory::Job,
    servers::{
        link::{Link, READ_TIMEOUT},
        pair::Pair,
        records,
    },
};

const UNANALYZED: &str = "SELECT relid::regclass::text FROM pg_stat_user_tables \
    WHERE last_analyze IS NULL AND last_autoanalyze IS NULL AND pg_relation_size(relid) > 0";

/// The database that is being worked on. None once all are done.
pub(crate) async fn maintain<'a>(pair: Pair<'a>, job: &mut Option<Job<()>>) -> Result<Option<&'a str>, MigrationError> {
    let plan = pair.plan;
    for (database, (_, own)) in plan.databases.iter().zip(&pair.ours.databases) {
        while !records::exists(own, "unfilled").await? {
            if job.is_none() {
                let link = pair.open_link(database).await?;
                let work = maintain_database(
                    connect_here(plan.server, &database.here, READ_TIMEOUT).await?,
                    link,
                    Choice::of(plan.options()),
                );
                *job = Some(Job::start(async move { work.await.map_err(|error| describe_chain(&error)) }));
            }
            let Some((outcome, _)) = Job::finish(job).await else { return Ok(Some(&database.here)) };
            outcome.map_err(MigrationError::Waits)?;
        }
    }
    Ok(None)
}

/// `own` has the database's own settings, which a view may depend on. PostgreSQL analyzes each table with its owner's rights.
async fn maintain_database(own: Session, link: Link, choice: Choice) -> Result<(), SqlError> {
    // The server stops too when the migration is given up.
    own.execute("SET client_connection_check_interval = '1s'").await?;
    let filled = views::list_filled(&link.leader).await?;
    // A view may read this data. If it can't be copied, the dry run of the cutover says why.
    if let Err(error) = final_sync::copy(slice::from_ref(&link), &choice, Occasion::DryRun).await {
        tracing::warn!(%error, "failed to copy the data that is not replicated");
    }
    drop(link);
    for table in own.list(UNANALYZED).await? {
        match own.execute(&format!("ANALYZE {table}")).await {
            Err(error) if error.answer().is_some() => tracing::warn!(%error, "a migrated table has no statistics"),
            done => done?,
        }
    }
    views::fill(&own, filled).await
}
