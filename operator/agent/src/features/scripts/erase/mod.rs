//! Erases the values that the scripts of a copy have removed. PostgreSQL keeps them in statistics, materialized views, old versions of
//! rows, indexes and the WAL, from where they would reach clients and the copy's bucket.
//!
//! This may run only on a copy that is still being made. Nobody has written to it, and its source keeps everything that is deleted here.

mod database;
mod files;

use std::{collections::BTreeSet, time::Duration};

use pgherd_core::{
    agent_api::Phase,
    moving::findings::tell,
    postgres::quote::{quote_identifier, quote_literal},
};
use tokio::time::sleep;

use self::{database::Database, files::RelationFiles};
use super::login::list_databases;
use crate::{
    base::layout::Layout,
    postgres::{
        binaries::Binaries,
        config::Role,
        error::PostgresError,
        process::{ProcessState, StopMode},
        sql::SqlError,
    },
    state::{
        agent::Agent,
        error::{StepError, last_words},
    },
};

/// The last checkpoint writes all that is in memory, and the stop has to be clean.
const STOP_TIMEOUT: Duration = Duration::from_secs(3600);
/// A rewrite that has failed is tried again after this time, in which the volume may have grown.
const RETRY_AFTER: Duration = Duration::from_secs(60);

const PREPARED: &str = "SELECT database::text, gid FROM pg_prepared_xacts ORDER BY 1, 2";
const HALF_DROPPED: &str = "SELECT datname::text FROM pg_database WHERE datconnlimit = -2";
const USERS_DATABASES: &str =
    "SELECT datname::text FROM pg_database WHERE NOT datistemplate AND datname <> 'postgres' ORDER BY 1";

/// Drops what holds real values out of a script's reach. A client could commit a prepared transaction, or decode the source's WAL through
/// a slot, and a half dropped database still has its files. Returns a sentence if there were prepared transactions.
pub(super) async fn drop_holders(layout: &Layout) -> Result<Vec<String>, StepError> {
    let drop_all = async {
        let postgres = Database::open(layout, "postgres").await?;
        let mut rolled_back = Vec::new();
        for row in postgres.admin.query(PREPARED, &[]).await? {
            let (database, id): (&str, &str) = (row.get(0), row.get(1));
            Database::open(layout, database).await?.run(&format!("ROLLBACK PREPARED {}", quote_literal(id))).await?;
            rolled_back.push(format!("{id} in {database}"));
        }
        postgres.admin.execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots").await?;
        for name in postgres.list(HALF_DROPPED).await? {
            postgres.run(&format!("DROP DATABASE {}", quote_identifier(&name))).await?;
        }
        Ok::<_, SqlError>(rolled_back)
    };
    let mut remarks = Vec::new();
    tell(&mut remarks, "prepared transactions that were rolled back before masking", &drop_all.await.map_err(failed)?);
    Ok(remarks)
}

/// Starts the server anew in the role for masking, and waits until it answers.
pub(super) async fn restart(agent: &Agent) -> Result<(), StepError> {
    let postgres = &agent.server.postgres;
    postgres.stop(StopMode::Fast, STOP_TIMEOUT).await;
    agent.server.set_role(Some(Role::Masking));
    postgres.start(&Role::Masking).await?;
    while agent.server.sample_now().await.is_err() {
        refuse_death(agent).await?;
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Erases the old values in all databases, and stops the server. `masked` names the databases in which scripts have run. Returns sentences
/// about what the copy's user should know.
pub(super) async fn erase_old_values(agent: &Agent, masked: &BTreeSet<String>) -> Result<Vec<String>, StepError> {
    let layout = &agent.layout;
    agent.board.set_phase(Phase::Starting, "refreshing the materialized views of the masked copy");
    let (databases, mut remarks) = clear_derived_values(layout, masked).await.map_err(failed)?;
    // A rewrite keeps the rows that an open transaction could still see. After a restart there is no such transaction.
    restart(agent).await?;
    let mut files = RelationFiles::observe(&layout.pgdata)?;
    let mut unanalyzed = Vec::new();
    for name in databases {
        let database = Database::open(layout, &name).await.map_err(failed)?;
        rewrite(agent, &database, &name).await?;
        if let Err(error) = database.analyze().await {
            tracing::warn!(error = %error, database = name, "failed to analyze the masked copy");
            unanalyzed.push(name);
        }
        let (folder, in_use) = database.list_files().await.map_err(failed)?;
        files.keep_only(&folder, &in_use);
    }
    tell(&mut remarks, "databases that lack statistics, because ANALYZE failed after masking", &unanalyzed);

    agent.server.postgres.stop(StopMode::Fast, STOP_TIMEOUT).await;
    files.remove_unused()?;
    // This deletes all WAL, also the segments that wait to be recycled, and begins a new segment. It refuses unless the stop was clean.
    let binaries = Binaries::observe().map_err(PostgresError::from)?;
    binaries.run("pg_resetwal", &[layout.pgdata.as_os_str()], &[]).await.map_err(PostgresError::from)?;
    Ok(remarks)
}

/// Returns the databases that can be opened, and the sentences for the user.
async fn clear_derived_values(
    layout: &Layout,
    masked: &BTreeSet<String>,
) -> Result<(Vec<String>, Vec<String>), SqlError> {
    let (mut opened, mut remarks) = (Vec::new(), Vec::new());
    for name in list_databases(layout).await? {
        let database = match Database::open(layout, &name).await {
            // No script has removed anything from a database that refuses the superuser.
            Err(error) if error.refusal().is_some() && !masked.contains(&name) => continue,
            database => database?,
        };
        if masked.contains(&name) {
            database.drop_saved_rows().await?;
            let what = format!(
                "materialized views of the database {name} that are empty, because their refresh failed after masking"
            );
            tell(&mut remarks, &what, &database.refresh_views().await?);
        }
        database.delete_statistics().await?;
        opened.push(name);
    }
    let mut unmasked = Database::open(layout, "postgres").await?.list(USERS_DATABASES).await?;
    unmasked.retain(|name| !masked.contains(name));
    tell(&mut remarks, "databases that keep their real data, because no script of the copy names them", &unmasked);
    Ok((opened, remarks))
}

/// Returns when the database is rewritten. A second restore would not cure a failure, so the copy waits and says why.
async fn rewrite(agent: &Agent, database: &Database, name: &str) -> Result<(), StepError> {
    agent.board.set_phase(Phase::Starting, format!("erasing the old values in the database {name} with VACUUM FULL"));
    loop {
        let Err(error) = database.run("VACUUM FULL").await else { return Ok(()) };
        if error.answer().is_none() {
            return Err(failed(error));
        }
        agent.board.set_phase(
            Phase::Failed,
            format!(
                "spec.scripts: the old values in the database {name} are not erased, so this copy admits no clients: {error}. If the \
                 volume is full, raise spec.storage.size. Otherwise let a script remove the cause, and delete the pod"
            ),
        );
        sleep(RETRY_AFTER).await;
    }
}

async fn refuse_death(agent: &Agent) -> Result<(), StepError> {
    let postgres = &agent.server.postgres;
    let ProcessState::Died(status) = postgres.state().await else { return Ok(()) };
    postgres.acknowledge_death().await;
    Err(failed(format!("PostgreSQL ended ({status}): {}", last_words(postgres.log()))))
}

/// Each further attempt restores the whole backup, so it gets the long pauses.
fn failed(why: impl ToString) -> StepError {
    StepError::Bootstrap { what: "failed to mask the copy", why: why.to_string() }
}
