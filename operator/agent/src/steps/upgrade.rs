//! The holder brings its own data to another major version. Afterwards this pod can't read it any more: the next one, with the next image, begins to serve.

use std::time::Duration;

use pgherd_core::{
    agent_api::{Phase, UpgradeReport},
    cluster::register::Register,
};

use crate::{
    archive::upload::last_wal::{self, DataDisposition},
    base::{causes::describe_chain, layout::slot_name},
    features::upgrade::{
        UpgradeError, finish::finish, helper::Errand, meeting_place, notes::read_warnings, run_errand,
        server::PrivateServer,
    },
    leadership::keep::renew,
    postgres::{binaries::Binaries, config::observe_major, process::StopMode},
    state::{agent::Agent, error::StepError},
    volume::{VolumeError, folders::exists, local_state::LocalState, upgrade::Volume, upgrade_record::Record},
};

/// Upgrades. The renewals go on meanwhile.
///
/// # Errors
/// What is in the way; [`recover`] then leaves data of the old version or of the new one.
pub async fn upgrade(agent: &Agent, register: &Register, version: u32) -> Result<(), StepError> {
    renew(agent, register.term).await?;
    agent.lease.prepare(register.term)?;
    // One attempt in a term: a second one would hide the failure from the operator, or run after it has given up.
    let mut failure = agent.upgrade_failure.lock().await;
    if let Some((_, why)) = failure.as_ref().filter(|(term, _)| *term == register.term) {
        return Err(failed(why.clone()));
    }
    agent.server.postgres.stop(StopMode::Fast, agent.timeouts.stop).await;
    agent.server.set_role(None);
    last_wal::keep(agent, register, &agent.layout.pgdata, DataDisposition::MayServeAgain)?;
    let note =
        read_warnings(&meeting_place(&agent.layout)).iter().fold(String::new(), |all, it| format!("{all}; {it}"));
    agent.board.set_phase(Phase::Initializing, format!("bringing the data to PostgreSQL {version}{note}"));
    let errand =
        Errand::Upgrade { member: (agent.name_member)(), term: register.term, slots: name_slots(agent, register) };
    let Err(why) = run_errand(&meeting_place(&agent.layout), errand).await else { return Ok(()) };
    *failure = Some((register.term, format!("{why}{note}")));
    // pg_upgrade may have left the old server running in this container.
    agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
    // The next turn reports the failure, unless it finds the data upgraded.
    tracing::warn!(why, "the upgrade failed");
    Ok(())
}

/// Brings the volume out of an interrupted upgrade, and says in the status whether its data is upgraded. It must come before each look at the data.
///
/// # Errors
/// Why no server may be started yet.
pub async fn recover(agent: &Agent) -> Result<(), StepError> {
    let data = &agent.layout.pgdata;
    if exists(&agent.layout.building_marker())? {
        return Ok(());
    }
    Volume::of(data).recover().map_err(explain)?;
    let Some(former_system_id) = LocalState::read(data)?.and_then(|local| local.upgraded_from) else {
        agent.board.update(|status| status.upgraded = None);
        return Ok(());
    };
    let read = || Record::read(data).map(Option::unwrap_or_default).map_err(explain);
    let mut record = read()?;
    if record.pending.is_some() && agent.server.postgres.reads_data().await? {
        Box::pin(finish_here(agent)).await.map_err(explain)?;
        record = read()?;
    }
    let Record { failure, warnings, .. } = record;
    let report = UpgradeReport { former_system_id, version: observe_major(data), failure, warnings };
    agent.board.update(|status| status.upgraded = Some(report));
    Ok(())
}

/// Does in the first pod with the new image what the last pod could not complete.
async fn finish_here(agent: &Agent) -> Result<(), UpgradeError> {
    agent.board.set_phase(Phase::Initializing, "completing the upgrade: indexes and statistics");
    agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
    let (folder, binaries) = (meeting_place(&agent.layout), Binaries::observe()?);
    finish(&PrivateServer { data: &agent.layout.pgdata, folder: &folder, binaries: &binaries }).await?;
    agent.board.set_phase(Phase::Waiting, "");
    Ok(())
}

fn explain(error: impl Into<UpgradeError>) -> StepError {
    match error.into() {
        UpgradeError::Volume(error @ VolumeError::Busy) => StepError::NotYet(error.to_string()),
        error => failed(describe_chain(&error)),
    }
}

fn failed(why: String) -> StepError {
    StepError::Bootstrap { what: "the data can't be upgraded", why }
}

/// Of all other instances but the one that keeps its data: for that one WAL would be kept until the upgrade is accepted.
fn name_slots(agent: &Agent, register: &Register) -> Vec<String> {
    let (config, kept) = (agent.config(), register.choose_kept());
    let pods = (0..config.instances).map(|ordinal| format!("{}-{ordinal}", config.cluster));
    let follows = |pod: &String| *pod != agent.identity.pod && kept.as_ref().is_none_or(|kept| kept.pod != *pod);
    pods.filter(follows).map(|pod| slot_name(&pod)).collect()
}
