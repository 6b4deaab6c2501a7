//! Begins with the archive of a server that pgherd did not make.

use pgherd_backup::{
    restore::import::import_archive,
    store::{LONG_RETRY_BUDGET, ObjectStore},
};
use pgherd_core::{
    agent_api::{DataSource, Phase, RecoveryTarget, SourceReport},
    backup::record::StoreConfig,
};
use tokio_util::sync::CancellationToken;

use super::replay::{Recovered, RecoveryKind, Replay};
use crate::{
    base::causes::describe_chain,
    observe::differences::SourceFiles,
    postgres::{binaries::Binaries, config::Role, error::PostgresError},
    state::{agent::Agent, error::StepError},
    steps::{download::watch_progress, origin, subscriptions::render_disabled},
};

pub(super) async fn import(
    agent: &Agent,
    store: &StoreConfig,
    key: &str,
    target: RecoveryTarget,
) -> Result<SourceReport, StepError> {
    agent.board.set_phase(Phase::Restoring, format!("importing {key}"));
    let failed = |why: String| StepError::Bootstrap { what: "failed to import the archive", why };
    let store = ObjectStore::connect(store).await.map_err(|error| failed(describe_chain(&error)))?;
    let cancel = CancellationToken::new();
    let _cancelled_when_dropped = cancel.clone().drop_guard();
    let store = store.with_retry_budget(LONG_RETRY_BUDGET, &cancel);
    let progress = watch_progress(&agent.board);
    let outcome = import_archive(&store, key, &agent.layout.pgdata, progress, cancel).await;
    let outcome = outcome.map_err(|error| failed(describe_chain(&error)))?;
    validate_version(agent).await?;
    let system_id = agent.server.postgres.control().await?.system_id;
    Box::pin(origin::refuse_used_archive(agent, &system_id, None)).await?;
    let role = Role::Recovery { target, archived: false, timeline: None };
    let replay =
        Replay { agent, role, kind: RecoveryKind::Copy, source: SourceFiles::read(&agent.layout.pgdata), wal: None };
    let Recovered { disabled, differences, last_transaction } = replay.run().await?;
    super::recover::forget_partial(&agent.layout.pgdata.join("pg_wal"));
    let checked = if outcome.verified { "checked against its manifest" } else { "without a manifest to check against" };
    Ok(SourceReport {
        source: DataSource::Import,
        from: key.to_owned(),
        reason: format!("import of the archive {key}, {checked}{}", render_disabled(&disabled)),
        differences,
        copy_bytes: Some(outcome.bytes),
        last_transaction,
        ..SourceReport::default()
    })
}

/// The data must be of the major version that the image runs.
async fn validate_version(agent: &Agent) -> Result<(), StepError> {
    let path = agent.layout.pgdata.join("PG_VERSION");
    let failed = |why: String| StepError::Bootstrap { what: "failed to import the archive", why };
    let data = std::fs::read_to_string(&path).map_err(|error| failed(format!("{}: {error}", path.display())))?;
    let runs = Binaries::observe_image_major().await.map_err(PostgresError::from)?;
    let runs = runs.map(|major| major.to_string()).unwrap_or_default();
    if data.trim() == runs {
        return Ok(());
    }
    Err(failed(format!(
        "it is of PostgreSQL {}, but the image runs {runs}: set spec.version to {}, or spec.image to such an image",
        data.trim(),
        data.trim()
    )))
}
