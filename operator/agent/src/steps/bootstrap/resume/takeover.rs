//! Makes the archive the newcomer's own, after the restore and before the first client. The agent may end between any two steps, and the
//! next attempt then restores again. `operator/core/tests/decisions/takeover` checks these steps in every order.

use std::{error::Error, time::Duration};

use pgherd_backup::{
    catalog::ClusterFolder,
    recovery_plan::look_at_source,
    wal::{self, Owner, read_owner, replace_owner},
};
use pgherd_core::{backup::resume::CurrentDatabase, cluster::register::Term};
use tokio::time::sleep;

use super::preflight::Estate;
use crate::{
    base::causes::describe_chain,
    lease::holding::LeaseError,
    state::{agent::Agent, error::StepError},
    steps::origin::give_origin,
};

pub(super) struct Takeover<'a> {
    pub(super) agent: &'a Agent,
    pub(super) folder: &'a ClusterFolder,
    pub(super) estate: &'a Estate,
    pub(super) uid: &'a str,
}

impl Takeover<'_> {
    /// `settle` is the time in which the former owner's last uploads can arrive.
    pub(super) async fn run(self, term: Term, settle: Duration) -> Result<(), StepError> {
        let Self { agent, folder, estate, uid } = self;
        let (store, location) = (&folder.store, &estate.plan.location.cluster);
        let timeline = agent.server.postgres.control().await?.timeline;
        let origin = give_origin(&agent.layout.pgdata, timeline)?;
        let owner =
            estate.owner.succeeded_by(&origin, format!("{}/{}", agent.identity.namespace, location.cluster), uid);

        self.validate_holder(term).await?;
        self.validate_archive(&estate.owner).await?;
        self.validate_silence().await?;
        replace_owner(store, location, &estate.owner, &owner).await.map_err(failed)?;
        tracing::warn!(former = estate.owner.cluster, "took over the archive, because its cluster does not answer");
        folder.replace_current(&self.build_record()).await.map_err(failed)?;

        sleep(settle).await;
        self.validate_archive(&owner).await?;
        // The former owner may still be uploading a history of this number. Whoever is second must not use the number.
        let name = format!("{timeline}.history");
        let file = agent.layout.pgdata.join("pg_wal").join(&name);
        Box::pin(wal::push(store, location, &file, &name)).await.map_err(failed)?;
        if let Err(error) = folder.delete_liveness_probe(uid).await {
            tracing::warn!(error = describe_chain(&error), "failed to delete the liveness probe, which does no harm");
        }
        Ok(())
    }

    /// A pod that has lost the role must not take the archive from the next holder of its own cluster. This only reads the Lease,
    /// because a renewal would arm the fence.
    async fn validate_holder(&self, term: Term) -> Result<(), LeaseError> {
        let seen = self.agent.lease.refresh().await?;
        if self.agent.lease.still_holds(&seen.lease.register, term) { Ok(()) } else { Err(LeaseError::Lost(term)) }
    }

    /// The archive has this owner, and no WAL and no backup that the restore has not seen.
    async fn validate_archive(&self, owner: &Owner) -> Result<(), StepError> {
        let (store, location) = (&self.folder.store, &self.estate.plan.location.cluster);
        if Box::pin(look_at_source(store, location, None)).await.map_err(failed)?.outline != self.estate.archive {
            return Err(start_over("the archive has changed"));
        }
        if read_owner(store, location).await.map_err(failed)?.as_ref() != Some(owner) {
            return Err(start_over("another cluster has taken over the archive"));
        }
        Ok(())
    }

    async fn validate_silence(&self) -> Result<(), StepError> {
        if self.folder.read_current().await.map_err(failed)?.as_ref() != Some(&self.estate.current) {
            return Err(start_over("current.json has changed"));
        }
        if self.estate.owner.uid.as_deref() != Some(self.uid)
            && self.folder.is_refused(self.uid).await.map_err(failed)?
        {
            return Err(start_over("the former cluster has answered"));
        }
        Ok(())
    }

    fn build_record(&self) -> CurrentDatabase {
        let Estate { current, systems, .. } = self.estate;
        let other_systems = systems.iter().filter(|id| **id != current.system_id).cloned().collect();
        CurrentDatabase { uid: self.uid.to_owned(), other_systems, clean_shutdown: false, ..current.clone() }
    }
}

fn start_over(why: &str) -> StepError {
    StepError::NotYet(format!("the restore begins again, because {why}"))
}

fn failed(error: impl Error + 'static) -> StepError {
    StepError::Bootstrap { what: "failed to take over the archive", why: describe_chain(&error) }
}
