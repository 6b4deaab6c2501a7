//! The data directory that a term begins with: by initdb, by a backup that is recovered to its target, or by an archive of another server's. Runs
//! only while the register says that this pod has to make one, and proves that by a compare-and-swap before it touches the volume.

mod empty_start;
mod import;
mod outcome;
mod plan;
mod record;
mod recover;
mod replay;
mod resume;

use std::time::Duration;

use pgherd_core::{
    agent_api::{Bootstrap, DataSource, InitdbOptions, Phase, SourceReport, WalJudge},
    backup::record::BackupLocation,
    cluster::register::{CheckedRestore, Register},
    postgres::inherited::INHERITED,
};
use tokio::time::Instant;

pub(crate) use self::{
    plan::{connect_source, plan_copy},
    record::show_recovery,
    replay::{RecoveryKind, look_after},
};
use super::{data_dir, download, origin};
use crate::{
    archive::store_access::own_location,
    leadership::keep::renew,
    postgres::{binaries::ProgramError, error::PostgresError, process::StopMode},
    state::{agent::Agent, error::StepError},
    volume::{
        local_state::LocalState,
        marker::{Purpose, mark},
        orphans::describe_orphans,
        pgdata,
    },
};

/// A standby that is in the way is stopped cleanly within this time, or killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes the data directory. The renewals go on meanwhile, and the work goes on without them while the API server is unreachable.
///
/// # Errors
/// [`StepError`]; the next try continues the recovery of a backup where it can, and otherwise starts over.
pub async fn bootstrap(agent: &Agent, register: &Register, source: Bootstrap) -> Result<(), StepError> {
    renew(agent, register.term).await?;
    agent.lease.prepare(register.term)?;
    agent.server.postgres.stop(StopMode::Fast, STOP_TIMEOUT).await;
    agent.server.set_role(None);
    // An interrupted recovery stays until this attempt knows what it will restore.
    let has_begun = download::observe_begun(agent).is_some_and(|intent| intent.recovery.is_some());
    if !has_begun {
        pgdata::clear(&agent.layout)?;
        mark(&agent.layout, Purpose::Bootstrap)?;
    }
    let started = Instant::now();
    let is_copy = register.restore_of_term().is_none() && source != Bootstrap::Initdb;
    let resumed = if source == Bootstrap::Initdb { Box::pin(resume::resume(agent, register)).await? } else { None };
    let is_resumed = resumed.is_some();
    if has_begun && !is_resumed && !matches!(source, Bootstrap::Recovery { .. }) {
        download::discard(&agent.layout)?;
    }
    let mut report = match (resumed, source) {
        (Some(report), _) => report,
        (None, Bootstrap::Initdb) => begin_empty(agent).await?,
        (None, Bootstrap::Import { store, key, target }) => {
            let outcome = import::import(agent, &store, &key, target).await;
            agent.server.set_role(None);
            outcome?
        }
        (None, Bootstrap::Recovery { from, target, timeline, judge }) => {
            recover::recover(agent, register, &from, target, timeline, judge).await?
        }
    };
    report.differences.extend(describe_orphans(&agent.layout)?);
    report.took_ms = u64::try_from(started.elapsed().as_millis()).ok();
    let control = agent.server.postgres.control().await?;
    let local = describe_first_member(agent, register);
    if is_copy {
        origin::give_origin(&agent.layout.pgdata, control.timeline)?;
    }
    if is_copy || is_resumed {
        record::record_recovery(agent, &local.member, &report, control.timeline)?;
    }
    data_dir::complete(agent, &local, &control.system_id).await?;
    agent.board.update(|status| (status.source, status.first_timeline) = (Some(report), Some(control.timeline)));
    agent.wake.notify_one();
    Ok(())
}

/// A new member that has come out of recovery, or out of initdb, in the register's term.
pub(crate) fn describe_first_member(agent: &Agent, register: &Register) -> LocalState {
    LocalState {
        term: register.term,
        was_primary: true,
        promoted_term: register.term,
        ..LocalState::new((agent.name_member)())
    }
}

/// Restores in place: what is there is moved aside, and a backup of this very cluster is recovered to the target. The new timeline is above every one
/// in the archive, so what this history writes never meets what an abandoned one wrote. The next try continues, with the same backup.
pub async fn restore(agent: &Agent, register: &Register, checked: &CheckedRestore) -> Result<(), StepError> {
    let cluster = own_location(agent).ok_or_else(|| StepError::Bootstrap {
        what: "failed to restore",
        why: "no object store is configured any more: set spec.backup.objectStore".to_owned(),
    })?;
    let from = BackupLocation { cluster, backup_id: checked.backup_id.clone() };
    bootstrap(
        agent,
        register,
        Bootstrap::Recovery {
            from,
            target: checked.target.clone(),
            timeline: Some(checked.timeline),
            judge: WalJudge::default(),
        },
    )
    .await
}

/// An empty cluster.
async fn begin_empty(agent: &Agent) -> Result<SourceReport, StepError> {
    Box::pin(empty_start::validate_empty_start(agent)).await?;
    refuse_other_meaning(agent)?;
    agent.board.set_phase(Phase::Initializing, "initdb");
    let options = agent.config().initdb.clone();
    agent.server.postgres.initdb(&options).await.map_err(|error| explain(error, &options))?;
    let reason = "a new cluster begins empty".to_owned();
    Ok(SourceReport { source: DataSource::Initdb, from: String::new(), reason, ..SourceReport::default() })
}

/// Rows that are written under another time zone or date style than the spec's would stay wrong after the parameter is corrected.
fn refuse_other_meaning(agent: &Agent) -> Result<(), StepError> {
    let is_inherited = |refusal: &String| refusal.split_once(':').is_some_and(|(name, _)| INHERITED.contains(&name));
    match agent.board.status().refused_parameters.into_iter().find(is_inherited) {
        Some(refusal) => Err(StepError::Bootstrap {
            what: "the new database needs a valid value in spec.postgresql.parameters",
            why: format!("{refusal}; once you correct it, the database is made"),
        }),
        None => Ok(()),
    }
}

/// What somebody asked for is theirs to correct.
fn explain(error: PostgresError, options: &InitdbOptions) -> StepError {
    match error {
        PostgresError::Program(ProgramError::Failed { output, .. }) if !options.is_usual() => StepError::Bootstrap {
            what: "initdb refused spec.bootstrap.initdb",
            why: format!("{output}; once you correct it, initdb runs again"),
        },
        error => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_somebody_asked_for_is_theirs_to_correct() {
        let failed = || {
            let (program, output) = ("initdb".to_owned(), "invalid locale name".to_owned());
            PostgresError::from(ProgramError::Failed { program, output })
        };
        let asked = InitdbOptions { locale: Some("xx_XX".to_owned()), ..InitdbOptions::default() };
        let said = explain(failed(), &asked).to_string();
        assert!(said.starts_with("initdb refused spec.bootstrap.initdb: invalid locale name"), "{said}");
        assert_eq!(explain(failed(), &InitdbOptions::default()).to_string(), "initdb failed: invalid locale name");
    }
}
