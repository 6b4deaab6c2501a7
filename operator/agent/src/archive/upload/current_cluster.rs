//! Shows a new cluster with `spec.backup.restoreOnCreate` that this cluster still runs. Every instance refuses its requests to take the
//! archive over. The primary keeps `current.json` up to date, and deletes it when the field is removed. An idle cluster writes nothing.

use std::{sync::Arc, time::Duration};

use pgherd_backup::{catalog::ClusterFolder, notes::NoteError, store::StoreError, wal::read_owner};
use pgherd_core::{
    agent_api::{LIVENESS_PROBE_INTERVAL_MS, Presence, Standing},
    backup::{record::StoreConfig, resume::CurrentDatabase},
    cluster::used_restores::UsedRestores,
};
use tokio::time::{Instant, timeout};

use super::owner::{claim_again, validate_own};
use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, archive::Refusal},
    volume::folders::may_exist,
};

/// A change of the role or of the configuration is noticed within this time.
const TICK: Duration = Duration::from_secs(1);
/// An iteration that hangs must not keep the next one from answering a liveness probe.
const ITERATION_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
enum PresenceError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Record(#[from] NoteError),
    #[error("{}", .0.text)]
    Owner(Refusal),
    #[error("the object store does not answer")]
    Timeout,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Primary,
    /// It holds the role while PostgreSQL is down, as during a demotion.
    StoppedHolder,
    Other,
}

/// All that an iteration depends on. A change begins the next iteration at once.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PresenceIteration {
    store: StoreConfig,
    uid: String,
    presence: Presence,
    part: Part,
    /// None without a complete data directory. A newcomer must not refuse other newcomers in the name of the data that it is restoring.
    system_id: Option<String>,
    used_restores: UsedRestores,
}

/// Runs until the pod is told to end. A pod of a deleted cluster must not refuse the cluster that replaces it.
pub async fn keep_present(agent: Arc<Agent>) {
    let (mut last, mut due) = (None, None);
    while agent.shutdown.run_until_cancelled(agent.tick(TICK)).await.is_some() {
        let Some(iteration) = PresenceIteration::observe(&agent) else { continue };
        if last.as_ref() == Some(&iteration) && due.is_none_or(|due| Instant::now() < due) {
            continue;
        }
        let outcome =
            timeout(ITERATION_TIMEOUT, Box::pin(iteration.run(&agent))).await.unwrap_or(Err(PresenceError::Timeout));
        let interval_ms =
            agent.config().resume.as_ref().map_or(LIVENESS_PROBE_INTERVAL_MS, |resume| resume.interval_ms);
        // Without the field, one iteration that succeeds is enough.
        let is_done = iteration.presence == Presence::Withheld && outcome.is_ok();
        (last, due) = (Some(iteration), (!is_done).then(|| Instant::now() + Duration::from_millis(interval_ms)));
        show(&agent, outcome);
    }
}

impl PresenceIteration {
    /// None without an object store.
    fn observe(agent: &Agent) -> Option<Self> {
        let config = agent.config();
        let store = config.store.clone()?;
        let (status, register) = (agent.board.status(), agent.lease.known().unwrap_or_default());
        let system_id = status.system_id.filter(|_| !may_exist(&agent.layout.building_marker()));
        let is_holder = register.holder.is_some_and(|holder| holder.pod == agent.identity.pod);
        let part = match is_holder && system_id.is_some() && system_id == register.system_id {
            true if status.is_primary => Part::Primary,
            true => Part::StoppedHolder,
            false => Part::Other,
        };
        let presence = config.resume.as_ref().map_or(Presence::Withheld, |resume| resume.presence);
        Some(Self {
            store,
            uid: config.uid.clone(),
            presence,
            part,
            system_id,
            used_restores: status.used_restores.unwrap_or_default(),
        })
    }

    async fn run(&self, agent: &Agent) -> Result<Option<Standing>, PresenceError> {
        if self.presence == Presence::Withheld && self.part != Part::Primary {
            return Ok(None);
        }
        let folder = ClusterFolder::connect(&self.store, &agent.config().cluster).await?;
        let found = folder.read_current().await?;
        let own = found.clone().filter(|record| record.names(&self.uid, self.system_id.as_deref()));
        if own.is_some() || self.has_taken_over(&folder, found.as_ref()).await? {
            self.refuse_liveness_probes(agent, &folder).await?;
        }
        let Some(system_id) = &self.system_id else { return Ok(None) };
        let claim =
            async || claim_again(agent, &folder.store, &folder.locate(system_id)).await.map_err(PresenceError::Owner);
        match (self.part, self.presence, own) {
            (Part::Primary, Presence::Withheld, Some(_)) => {
                claim().await?;
                folder.delete_current().await?;
                Ok(None)
            }
            (Part::Primary, Presence::Serving | Presence::CleanShutdown, _) => {
                claim().await?;
                self.record(&folder, system_id, found).await.map(Some)
            }
            (Part::StoppedHolder, Presence::CleanShutdown, Some(record)) if record.uid == self.uid => {
                self.record(&folder, system_id, Some(record)).await.map(Some)
            }
            _ => Ok(None),
        }
    }

    /// A newcomer that has to restore again owns the archive already, whichever UID a late write has left in the record.
    async fn has_taken_over(
        &self,
        folder: &ClusterFolder,
        found: Option<&CurrentDatabase>,
    ) -> Result<bool, PresenceError> {
        let Some(record) = found.filter(|_| self.system_id.is_none()) else { return Ok(false) };
        let owner = read_owner(&folder.store, &folder.locate(&record.system_id)).await;
        let owner = owner.map_err(|error| PresenceError::Owner(Refusal::of(&error)))?;
        Ok(owner.is_some_and(|owner| owner.uid.as_ref() == Some(&self.uid)))
    }

    /// A cluster that has been displaced does not refuse, because the archive is no longer its own.
    async fn refuse_liveness_probes(&self, agent: &Agent, folder: &ClusterFolder) -> Result<(), PresenceError> {
        for uid in folder.list_liveness_probes().await?.iter().filter(|uid| **uid != self.uid) {
            if let Some(system_id) = &self.system_id
                && validate_own(agent, &folder.store, &folder.locate(system_id))
                    .await
                    .is_err_and(|refusal| refusal.lasting)
            {
                return Ok(());
            }
            folder.refuse(uid).await?;
            tracing::warn!(uid, "another PostgresCluster wanted to take over this cluster's archive, and was refused");
        }
        Ok(())
    }

    /// Makes `current.json` name this cluster, unless it names another one.
    async fn record(
        &self,
        folder: &ClusterFolder,
        system_id: &str,
        found: Option<CurrentDatabase>,
    ) -> Result<Standing, PresenceError> {
        let wanted = CurrentDatabase {
            system_id: system_id.to_owned(),
            uid: self.uid.clone(),
            other_systems: folder.list_systems().await?.into_iter().filter(|other| other != system_id).collect(),
            clean_shutdown: self.presence == Presence::CleanShutdown,
            used_restores: found.iter().fold(self.used_restores.clone(), |ids, found| ids.union(&found.used_restores)),
        };
        let found = match found {
            Some(found) => found,
            None => folder.create_current(&wanted).await?,
        };
        if !found.names(&self.uid, Some(system_id)) {
            return Ok(Standing::OtherDatabase(found.system_id));
        }
        if found != wanted {
            folder.replace_current(&wanted).await?;
        }
        Ok(if wanted.clean_shutdown { Standing::CleanShutdown } else { Standing::Serving })
    }
}

/// An idle cluster uploads nothing, so this is also how it shows that it has been displaced.
fn show(agent: &Agent, outcome: Result<Option<Standing>, PresenceError>) {
    let standing = match &outcome {
        Ok(standing) => standing.clone(),
        Err(PresenceError::Owner(refusal)) if refusal.lasting => Some(Standing::Displaced),
        Err(error) => Some(Standing::Unknown(describe_chain(error))),
    };
    let before = agent.board.update_resume(|resume| std::mem::replace(&mut resume.standing, standing.clone()));
    if let Err(error) = &outcome
        && before != standing
    {
        tracing::warn!(error = describe_chain(error), "failed to bring current.json in the object store up to date");
    }
    agent.board.update(|status| match outcome {
        Err(PresenceError::Owner(refusal)) if refusal.lasting => {
            (status.archive.last_error, status.archive.refused) = (Some(refusal.text), true);
        }
        // It has got another prefix.
        Ok(_) if before == Some(Standing::Displaced) => {
            (status.archive.last_error, status.archive.refused) = (None, false)
        }
        _ => {}
    });
}
