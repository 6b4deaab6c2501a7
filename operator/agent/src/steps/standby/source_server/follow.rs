//! One turn of a follower that streams: PostgreSQL gets the primary that [`super::link`] has approved, and no other.

use pgherd_core::agent_api::Phase;

use crate::{
    observe::differences::SourceFiles,
    postgres::{config::Role, probe::Sample, process::ProcessState, source_server::SourceError},
    state::{
        agent::Agent,
        error::{StepError, last_words},
        source_watch::SourceWatch,
    },
    steps::standby::{
        finding::{Finding, describe_stuck},
        follow::{keep_server, note_progress},
    },
    volume::{followed::Followed, wal_dir::observe_history},
};

pub(in crate::steps::standby) async fn advance(
    agent: &Agent,
    followed: &mut Followed,
    watch: &mut SourceWatch,
    sample: Option<&Sample>,
) -> Result<Finding, StepError> {
    let (postgres, pgdata) = (&agent.server.postgres, &agent.layout.pgdata);
    if let Some(folder) = postgres.log().missing_tablespace()
        && postgres.state().await != ProcessState::Running
    {
        // Each start would fail at the same record.
        let trouble = SourceError::Tablespace(folder.display().to_string()).to_trouble();
        agent.board.set_phase(Phase::Failed, &trouble.message);
        return Ok(Finding { trouble: Some(trouble), ..Finding::default() });
    }
    if let Some(settings) = agent.source_link.settings.send_replace(None) {
        SourceFiles::read_kept(pgdata)?.keep_shown(pgdata, settings)?;
    }
    if let Some(sample) = sample {
        note_progress(agent, followed, sample)?;
    }
    // A restart deletes the histories above this one.
    if followed.reached.timeline > followed.history.timeline {
        followed.history = observe_history(pgdata, followed.reached.timeline);
        followed.write(pgdata)?;
    }
    watch.note_replay(sample);
    let found = agent.source_link.found.borrow().clone();
    let (conninfo, source_lsn, error) = match found {
        None => (String::new(), None, None),
        Some(Ok(approval)) => {
            let error = approval.does_receiver_fail.then(|| SourceError::Receiver(last_words(postgres.log())));
            (approval.conninfo, Some(approval.lsn), error)
        }
        Some(Err(error)) if error.forbids_streaming() => (String::new(), None, Some(error)),
        Some(Err(error)) => (find_running_stream(agent, sample).unwrap_or_default(), None, Some(error)),
    };
    agent.board.update(|status| status.follower.get_or_insert_default().source_lsn = source_lsn);
    keep_server(agent, followed, conninfo).await?;
    let trouble = error.map(|error| error.to_trouble()).or_else(|| watch.is_blocked().then(describe_stuck));
    Ok(Finding { trouble, ..Finding::default() })
}

/// The present `primary_conninfo`, unless the receiver is known to have ended. A new connection needs a new approval.
fn find_running_stream(agent: &Agent, sample: Option<&Sample>) -> Option<String> {
    let Role::Following { conninfo, .. } = agent.server.role()? else { return None };
    sample.is_none_or(|sample| sample.receiver.is_some()).then_some(conninfo)
}
