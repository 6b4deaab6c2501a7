//! Runs the server on restored files until its recovery has ended.

use std::time::Duration;

use pgherd_core::agent_api::Phase;
use tokio::time::sleep;

use crate::{
    features::{migration::clear_restored, scripts::copy::mask_copy},
    observe::differences::{SourceFiles, find_differences, find_half_dropped},
    postgres::{
        access::explain_refusal,
        config::Role,
        own_database::ensure_own_database,
        process::{ProcessState, StopMode},
        sql::{SUPERUSER, SqlError},
    },
    state::{
        agent::Agent,
        error::{StepError, last_words},
    },
    steps::subscriptions::{disable_subscriptions, warn_of_subscriptions},
};

/// Whose data is recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryKind {
    /// That of another cluster, which may still run.
    Copy,
    /// That of this cluster, by `spec.restore`.
    InPlace,
    /// That of a lost cluster, which this one replaces.
    Resume,
}

/// What became of a copy's data.
#[derive(Default)]
pub(crate) struct Recovered {
    /// Subscriptions that were enabled.
    pub(crate) disabled: Vec<String>,
    /// What is other than where it came from.
    pub(crate) differences: Vec<String>,
    /// The commit time of the last transaction that was replayed, as PostgreSQL has logged it.
    pub(super) last_transaction: Option<String>,
}

/// Runs the server until it has promoted itself at the target, then stops it. Nobody can connect from outside.
///
/// A server that ends is started once more: where an unlogged index was built while the backup was made, its files are in the copy
/// but not the fork that they are reset from, which comes by WAL, and PostgreSQL ends at the end of recovery because the files are there
/// ("File exists"). When it starts again it removes them first (`ResetUnloggedRelations`).
///
/// No subscription runs meanwhile. Those of a copy, which its source goes on to use, are disabled, and their names returned.
pub(super) async fn run_recovery(agent: &Agent, role: Role, kind: RecoveryKind) -> Result<Recovered, StepError> {
    let source = SourceFiles::read(&agent.layout.pgdata);
    agent.server.set_role(Some(role.clone()));
    agent.board.set_phase(Phase::Starting, "replaying WAL");
    agent.server.postgres.start(&role).await?;
    if let Err(first) = await_end(agent).await {
        // PostgreSQL deletes this file before it records the new timeline. A start in between would be a crash recovery, which passes the
        // target and stays on the old timeline. Only a new copy of the backup helps then.
        if !agent.layout.pgdata.join("recovery.signal").exists() {
            return Err(first);
        }
        tracing::warn!(error = %first, "the recovery ended early; starting it once more");
        agent.server.postgres.resume_recovery(&role).await?;
        await_end(agent).await?;
    }
    let recovered = finish(agent, &source, kind).await;
    agent.server.postgres.stop(StopMode::Fast, Duration::from_secs(60)).await;
    recovered
}

async fn finish(agent: &Agent, source: &SourceFiles, kind: RecoveryKind) -> Result<Recovered, StepError> {
    let mut recovered = look_after(agent, source, kind).await?;
    // Masking restarts the server, and with it the log.
    recovered.last_transaction = agent.server.postgres.log().last_transaction();
    if kind == RecoveryKind::Copy && !agent.config().copy_scripts.is_empty() {
        recovered.differences.extend(mask_copy(agent).await?);
    }
    Ok(recovered)
}

pub(crate) async fn look_after(agent: &Agent, source: &SourceFiles, kind: RecoveryKind) -> Result<Recovered, SqlError> {
    let is_new = ensure_own_database(&agent.layout).await?;
    let mut followed = [clear_restored(agent).await?, find_half_dropped(agent).await?].concat();
    followed.extend(is_new.then(|| "the database postgres was missing, so pgherd created it".to_owned()));
    if kind == RecoveryKind::Resume {
        followed.extend(warn_of_subscriptions(&agent.layout).await?);
    }
    if kind != RecoveryKind::Copy {
        return Ok(Recovered { differences: followed, ..Recovered::default() });
    }
    let disabled = disable_subscriptions(&agent.layout).await?;
    // The data is good without this.
    let differences = find_differences(agent, source).await.unwrap_or_else(|error| {
        tracing::warn!(error = %error, "failed to compare the settings with those of the server that the data came from");
        Vec::new()
    });
    Ok(Recovered { disabled, differences: [followed, differences].concat(), last_transaction: None })
}

async fn await_end(agent: &Agent) -> Result<(), StepError> {
    let postgres = &agent.server.postgres;
    loop {
        if let ProcessState::Died(status) = postgres.state().await {
            postgres.acknowledge_death().await;
            let why = format!("PostgreSQL ended ({status}): {}", last_words(postgres.log()));
            return Err(StepError::Bootstrap { what: "recovery failed", why });
        }
        match agent.server.sample_now().await {
            Ok(sample) if !sample.in_recovery => return Ok(()),
            Ok(_) => {}
            Err(error) => refuse_refusal(agent, &error).await?,
        }
        sleep(Duration::from_millis(300)).await;
    }
}

/// A session that the server refuses while it recovers is waited for; one that it refuses for what its data is never comes.
async fn refuse_refusal(agent: &Agent, error: &SqlError) -> Result<(), StepError> {
    let Some(said) = error.refusal().map(|said| explain_refusal(error, said)) else { return Ok(()) };
    agent.server.postgres.stop(StopMode::Fast, Duration::from_secs(60)).await;
    let why =
        format!("PostgreSQL refused the user {SUPERUSER} access to the database postgres, which pgherd needs: {said}");
    Err(StepError::Bootstrap { what: "recovery failed", why })
}
