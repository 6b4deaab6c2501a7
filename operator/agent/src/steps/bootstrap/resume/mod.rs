//! The part of a newcomer in `spec.backup.restoreOnCreate`: it restores the database of a lost cluster, and then takes over its archive.
//! The restore comes first, so a restore that fails displaces nobody. See [`pgherd_core::backup::resume`].

mod liveness_probe;
mod preflight;
mod takeover;

use std::time::Duration;

use pgherd_backup::{catalog::ClusterFolder, store::LONG_RETRY_BUDGET};
use pgherd_core::{
    agent_api::{Phase, SourceReport, WalJudge},
    backup::resume::ResumeBlocker,
    cluster::register::Register,
};
use tokio_util::sync::CancellationToken;

use self::{
    liveness_probe::LivenessProbe,
    preflight::{Estate, run_preflight, store_fails},
    takeover::Takeover,
};
use super::{plan::validate_major, recover::Recovery, replay::RecoveryKind};
use crate::{
    state::{agent::Agent, error::StepError},
    steps::used_restores,
};

/// Fills the data directory. None if the cluster has to start empty: it lacks the field, or the store is proven to hold no database.
pub(super) async fn resume(agent: &Agent, register: &Register) -> Result<Option<SourceReport>, StepError> {
    let config = agent.config();
    let Some((settings, store)) = config.resume.as_ref().zip(config.store.as_ref()) else { return Ok(None) };
    let interval = Duration::from_millis(settings.interval_ms);
    if agent.board.status().phase != Phase::Failed {
        agent.board.set_phase(Phase::Restoring, "looking for a database of this name in the object store");
    }
    let folder =
        ClusterFolder::connect(store, &config.cluster).await.map_err(|error| stall(agent, store_fails(error)))?;
    // The network may admit a new pod late, and the store may be starting too.
    let found = Box::pin(run_preflight(&with_retries(&folder, interval * 2), &config.uid, settings, agent)).await;
    let found = found.map_err(|blocker| stall(agent, blocker))?;
    agent.board.update_resume(|resume| resume.blocker = None);
    let Some(estate) = found else { return Ok(None) };
    validate_major(&estate.plan.backup).await?;

    let mut probe = LivenessProbe::new(&folder, &config.uid, interval, &estate.owner);
    let mut report = restore(agent, register, &estate, &mut probe).await?;
    report.differences.extend(estate.gap.iter().map(ToString::to_string));
    used_restores::inherit(&agent.layout.volume, register, &estate.current.used_restores)?;
    let show_wait = |left: Duration| {
        let message = format!(
            "the database is restored from the backup {}; waiting {} more seconds to see whether its former cluster still runs",
            report.from,
            left.as_secs().max(1)
        );
        agent.board.set_phase(Phase::Restoring, message);
    };
    probe.await_silence(show_wait).await.map_err(|blocker| stall(agent, blocker))?;

    agent.board.set_phase(Phase::Restoring, "the database is restored; taking over its archive");
    // An error from here on costs the whole restore.
    let folder = &with_retries(&folder, LONG_RETRY_BUDGET);
    Box::pin(Takeover { agent, folder, estate: &estate, uid: &config.uid }.run(register.term, interval)).await?;
    Ok(Some(report))
}

/// The time of the restore counts as waiting for an answer, and a refusal ends it.
async fn restore(
    agent: &Agent,
    register: &Register,
    estate: &Estate,
    probe: &mut LivenessProbe<'_>,
) -> Result<SourceReport, StepError> {
    let recovery = Recovery {
        agent,
        register,
        kind: RecoveryKind::Resume,
        from: &estate.plan.location,
        target: estate.plan.stop(),
        timeline: Some(estate.plan.followed),
        judge: WalJudge::default(),
        cancel: CancellationToken::new(),
    };
    recovery.run_until(async { stall(agent, probe.await_refusal().await) }).await
}

fn with_retries(folder: &ClusterFolder, budget: Duration) -> ClusterFolder {
    let mut retrying = folder.clone();
    retrying.store = folder.store.with_retry_budget(budget, &CancellationToken::new());
    retrying
}

/// Shows the blocker to the operator, and ends this attempt.
fn stall(agent: &Agent, blocker: ResumeBlocker) -> StepError {
    let why = blocker.to_string();
    agent.board.update_resume(|resume| resume.blocker = Some(blocker));
    StepError::Plan { what: "the cluster does not start", why }
}
