//! Watches the voters while clients are refused, and says when enough of them have what the primary began with. pg_hba.conf is written by
//! [`crate::steps::lead`].

use std::{sync::Arc, time::Duration};

use pgherd_core::{cluster::admission::decide_admission, postgres::lsn::Lsn};
use tokio::time::sleep;

use super::indexes::prepare_indexes;
use crate::{
    base::clock::{Boottime, poll_pause},
    postgres::{
        interface::{LocalSession, TIMEOUT},
        probe::Replication,
        reindex::{
            image::{Image, observe_image},
            mark::Occasion,
        },
        sql::SqlError,
    },
    state::{
        admission::{AdmissionStage, Entry},
        agent::Agent,
    },
};

/// While clients are refused, the standbys are looked at at least this often: it is a part of the write gap of a failover.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// Nobody can be that quick when the server does not answer, or the voters have been missing for long.
const LOOK_LATER: Duration = Duration::from_millis(200);
/// Refused for longer than this is long.
const LONG: Duration = Duration::from_secs(10);

/// Never ends.
pub async fn keep_admission(agent: Arc<Agent>) {
    let mut entries = agent.server.admission.entry.subscribe();
    loop {
        let entry = match entries.wait_for(|entry| entry.as_ref().is_some_and(Entry::is_closed)).await {
            Ok(entry) => entry.clone(),
            Err(_) => return,
        };
        if let Some(entry) = entry {
            watch_voters(&agent, &entry).await;
        }
    }
}

/// Until clients may be let in, or another start of the server has begun.
async fn watch_voters(agent: &Agent, entry: &Entry) {
    let (generation, admission) = (entry.generation, &agent.server.admission);
    let mut session: Option<Box<dyn LocalSession>> = None;
    let mut ended_at: Option<Lsn> = None;
    while admission.stage(generation) == AdmissionStage::Closed && agent.server.postgres.generation() == generation {
        let looked = look(agent, &mut session).await;
        if let (Ok(Some(seen)), None) = (&looked, ended_at) {
            // Taken at the first look after the recovery: nobody but pgherd has been let in since.
            ended_at = Some(seen.flushed);
            if observe_image(&agent.layout.pgdata) == Image::Other {
                admission.note_waiting(generation, "clients are let in once the indexes fit the new image".to_owned());
                prepare_indexes(agent, Occasion::OtherImage, agent.timeouts.other_image_indexes).await;
                continue;
            }
        }
        let waited = Boottime::now().since(entry.since);
        let pause = match looked {
            Ok(Some(seen)) => match decide(agent, &seen, ended_at) {
                Ok(()) => {
                    tracing::info!(
                        at = ended_at.map(|lsn| lsn.to_string()),
                        closed_ms = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX),
                        "enough voters have what this primary started with: clients are let in"
                    );
                    admission.advance(generation, AdmissionStage::Closed, AdmissionStage::Passed);
                    agent.wake.notify_one();
                    return;
                }
                Err(why) => {
                    admission.note_waiting(generation, why);
                    if waited > LONG { LOOK_LATER } else { poll_pause(waited, LOOK_EVERY) }
                }
            },
            Ok(None) => poll_pause(waited, LOOK_EVERY),
            Err(_) => LOOK_LATER,
        };
        sleep(pause).await;
    }
    admission.forget(generation);
}

/// Over one session, which is opened again after an error.
async fn look(agent: &Agent, open: &mut Option<Box<dyn LocalSession>>) -> Result<Option<Replication>, SqlError> {
    let session = match open.take() {
        Some(session) => session,
        None => agent.server.postgres.connect(TIMEOUT).await?,
    };
    let seen = session.replication().await?;
    *open = Some(session);
    Ok(seen)
}

fn decide(agent: &Agent, seen: &Replication, ended_at: Option<Lsn>) -> Result<(), String> {
    let register = agent.lease.register.borrow().as_ref().map(|known| known.lease.register.clone());
    let (Some(register), Some(at)) = (register, ended_at) else {
        return Err("clients are let in once the register is known".to_owned());
    };
    decide_admission(&register, &seen.standbys, at).map_err(|closed| closed.to_string())
}
