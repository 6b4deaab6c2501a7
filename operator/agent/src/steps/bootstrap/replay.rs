//! Runs the server on restored files until its recovery has ended.

use std::time::Duration;

use pgherd_core::{agent_api::Phase, postgres::segment::Segment};
use pgherd_migration::clear_restored;
use tokio::time::sleep;

use super::outcome::PlannedWal;
use crate::{
    base::causes::describe_chain,
    features::scripts::copy::mask_copy,
    leadership::admission::indexes::prepare_indexes,
    observe::differences::{SourceFiles, find_differences, find_half_dropped},
    postgres::{
        access::explain_refusal,
        config::Role,
        own_database::ensure_own_database,
        probe::Sample,
        process::{ProcessState, StopMode},
        reindex::mark::Occasion,
        sql::{SUPERUSER, SqlError},
    },
    state::{
        agent::Agent,
        error::{StepError, last_words},
    },
    steps::{
        download::discard,
        subscriptions::{detach_slots, disable_subscriptions, warn_of_subscriptions},
    },
    volume::{
        folders::surely_exists,
        marker,
        tablespaces::{list_tablespaces, provide_folder},
    },
};

/// A server that keeps ending is given up after this many starts in a row that got no further than an earlier one.
const MAX_IDLE_STARTS: u32 = 2;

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

/// The recovery of the restored files in PGDATA.
pub(super) struct Replay<'a> {
    pub(super) agent: &'a Agent,
    pub(super) role: Role,
    pub(super) kind: RecoveryKind,
    pub(super) source: SourceFiles,
    /// None if `pg_wal` has all of it.
    pub(super) wal: Option<PlannedWal<'a>>,
}

impl Replay<'_> {
    /// Runs the server until it has promoted itself at the target, then stops it. Nobody can connect from outside.
    ///
    /// No subscription runs meanwhile. Those of a copy, which its source goes on to use, are disabled, and their names returned.
    pub(super) async fn run(self) -> Result<Recovered, StepError> {
        let agent = self.agent;
        agent.server.set_role(Some(self.role.clone()));
        agent.board.set_phase(Phase::Starting, "replaying WAL");
        let replayed = self.replay().await;
        agent.board.update(|status| status.progress = None);
        let promoted = replayed?;
        if let Some(wal) = self.wal
            && let Err(error) = Box::pin(wal.confirm_end(&promoted)).await
        {
            agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
            return Err(error);
        }
        // What follows can't be continued, and masking must never run twice on the same data.
        marker::note_restore(&agent.layout, None)?;
        let recovered = finish(agent, &self.source, self.kind).await;
        agent.server.postgres.stop(StopMode::Fast, Duration::from_secs(60)).await;
        recovered
    }

    /// A server that ends is started again for as long as that gets it further. It continues at its last restartpoint.
    ///
    /// Even a start that got nowhere is repeated: where an unlogged index was built while the backup was made, its files are in the copy
    /// but not the fork that they are reset from, which comes by WAL, and PostgreSQL ends at the end of recovery because the files are there
    /// ("File exists"). When it starts again it removes them first (`ResetUnloggedRelations`).
    async fn replay(&self) -> Result<Sample, StepError> {
        let (agent, postgres) = (self.agent, &self.agent.server.postgres);
        let (mut furthest, mut idle_starts) = (None, 0);
        agent.archive.deliveries.reset();
        postgres.start(&self.role).await?;
        loop {
            let mut error = match self.await_end().await {
                Ok(promoted) => return Ok(promoted),
                Err(error) => error,
            };
            // PostgreSQL deletes this file before it records the new timeline. A start in between would be a crash recovery, which passes the
            // target and stays on the old timeline. Only a new copy of the backup helps then.
            let has_ended = !surely_exists(&agent.layout.pgdata.join("recovery.signal"));
            // The agent has waited for the store already. The data stays for the next attempt.
            if has_ended || agent.archive.deliveries.observe().has_store_failed {
                return Err(error);
            }
            let delivered = self.wal.and_then(PlannedWal::observe_delivered).map(Segment::begin);
            let reached = postgres.control().await.ok().map(|control| control.lsn).max(delivered);
            let has_new_folder =
                postgres.log().missing_tablespace().map_or(Ok(false), |it| provide_folder(&agent.layout, &it))?;
            idle_starts = if reached > furthest || has_new_folder { 0 } else { idle_starts + 1 };
            furthest = furthest.max(reached);
            if idle_starts >= MAX_IDLE_STARTS {
                // A new download can cure damaged files, but not a bad parameter, a full volume or a lack of memory.
                if postgres.log().recovery_failed() && !postgres.log().disk_full() {
                    if let Some(wal) = self.wal {
                        error = Box::pin(wal.explain(error)).await;
                    }
                    discard(&agent.layout)?;
                }
                return Err(error);
            }
            tracing::warn!(%error, "the recovery ended early; starting it again");
            agent.archive.deliveries.reset();
            postgres.resume_recovery(&self.role).await?;
        }
    }

    /// Returns the first sample after the promotion.
    async fn await_end(&self) -> Result<Sample, StepError> {
        let (agent, postgres) = (self.agent, &self.agent.server.postgres);
        let mut has_warned = false;
        loop {
            if let ProcessState::Died(status) = postgres.state().await {
                postgres.acknowledge_death().await;
                let why = format!("PostgreSQL ended ({status}): {}", last_words(postgres.log()));
                return Err(StepError::Bootstrap { what: "recovery failed", why });
            }
            match agent.server.sample_now().await {
                Ok(sample) if !sample.in_recovery => return Ok(sample),
                Ok(_) => {}
                Err(error) => refuse_refusal(agent, &error).await?,
            }
            // How much WAL the replay may keep depends on the free room.
            let fitted = postgres.configure(&self.role).await;
            if let (Err(error), false) = (&fitted, has_warned) {
                tracing::warn!(error = describe_chain(error), "failed to fit the replay's settings to the volume");
            }
            has_warned = fitted.is_err();
            let progress = self.wal.and_then(PlannedWal::observe_progress);
            agent.board.update(|status| status.progress = progress);
            sleep(Duration::from_millis(300)).await;
        }
    }
}

async fn finish(agent: &Agent, source: &SourceFiles, kind: RecoveryKind) -> Result<Recovered, StepError> {
    let mut recovered = look_after(agent, source, kind).await?;
    // Masking restarts the server, and with it the log.
    recovered.last_transaction = agent.server.postgres.log().last_transaction();
    let describe = |folder| {
        format!("it has a tablespace in {folder}, which keeps pgherd from building replicas until you drop it")
    };
    recovered.differences.extend(list_tablespaces(&agent.layout.pgdata)?.into_iter().map(describe));
    if kind == RecoveryKind::Copy && !agent.config().copy_scripts.is_empty() {
        recovered.differences.extend(mask_copy(agent).await?);
    }
    Ok(recovered)
}

pub(crate) async fn look_after(agent: &Agent, source: &SourceFiles, kind: RecoveryKind) -> Result<Recovered, SqlError> {
    let is_new = ensure_own_database(&agent.layout).await?;
    prepare_indexes(agent, Occasion::NewData, agent.timeouts.new_data_indexes).await;
    let mut followed = [clear_restored(&(&agent.layout).into()).await?, find_half_dropped(agent).await?].concat();
    followed.extend(is_new.then(|| "the database postgres was missing, so pgherd created it".to_owned()));
    if kind == RecoveryKind::Resume {
        followed.extend(warn_of_subscriptions(&agent.layout).await?);
    }
    if kind != RecoveryKind::Copy {
        return Ok(Recovered { differences: followed, ..Recovered::default() });
    }
    let disabled = disable_subscriptions(&agent.layout).await?;
    // A promoted standby takes its source's place, and with it the slots.
    if agent.config().standby.is_none() {
        followed.extend(detach_slots(&agent.layout).await?);
    }
    // The data is good without this.
    let differences = find_differences(agent, source).await.unwrap_or_else(|error| {
        tracing::warn!(error = %error, "failed to compare the settings with those of the server that the data came from");
        Vec::new()
    });
    for difference in &differences {
        tracing::warn!(difference, "this differs from the server that the data came from");
    }
    Ok(Recovered { disabled, differences: [followed, differences].concat(), last_transaction: None })
}

/// A session that the server refuses while it recovers is waited for; one that it refuses for what its data is never comes.
async fn refuse_refusal(agent: &Agent, error: &SqlError) -> Result<(), StepError> {
    let Some(said) = error.refusal().map(|said| explain_refusal(error, said)) else { return Ok(()) };
    agent.server.postgres.stop(StopMode::Fast, Duration::from_secs(60)).await;
    let why =
        format!("PostgreSQL refused the user {SUPERUSER} access to the database postgres, which pgherd needs: {said}");
    Err(StepError::Bootstrap { what: "recovery failed", why })
}
