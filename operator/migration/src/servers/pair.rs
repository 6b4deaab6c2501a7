//! Both servers, with the part that each has at present.

use std::time::Duration;

use pgherd_core::{agent_api::MigrationPhase, moving::databases::Moving};
use pgherd_sessions::sql::{Session, SqlError};
use tokio::time::timeout;

use super::{kind::ServerKind, link::Link, plan::Plan, side::Side};
use crate::{TIMEOUT, connect_here};

/// The default of `maxExtraPauseSeconds`.
const EXTRA_PAUSE_SECONDS: u32 = 10;

#[derive(Clone, Copy)]
pub(crate) struct Pair<'a> {
    pub(crate) plan: &'a Plan<'a>,
    pub(crate) theirs: &'a Side,
    pub(crate) ours: &'a Side,
    pub(crate) we_lead: bool,
}

impl<'a> Pair<'a> {
    pub(crate) fn leader(self) -> &'a Side {
        if self.we_lead { self.ours } else { self.theirs }
    }

    pub(crate) fn follower(self) -> &'a Side {
        if self.we_lead { self.theirs } else { self.ours }
    }

    pub(crate) fn phase(self) -> MigrationPhase {
        if self.we_lead { MigrationPhase::Leading } else { MigrationPhase::Following }
    }

    /// The same servers after a cutover.
    pub(crate) fn turned(self) -> Self {
        Self { we_lead: !self.we_lead, ..self }
    }

    /// By how much the user lets the data that is not replicated lengthen the pause.
    pub(crate) fn extra_pause(self) -> Duration {
        Duration::from_secs(self.plan.options().max_extra_pause_seconds.unwrap_or(EXTRA_PAUSE_SECONDS).into())
    }

    /// New sessions for each database.
    pub(crate) async fn open_links(self) -> Result<Vec<Link>, SqlError> {
        let mut links = Vec::new();
        for database in &self.plan.databases {
            links.push(self.open_link(database).await?);
        }
        Ok(links)
    }

    pub(crate) async fn open_link(self, database: &Moving) -> Result<Link, SqlError> {
        let plan = self.plan;
        let link = Link::open(&plan.source, plan.server, database, self.we_lead, plan.former_role.as_deref());
        let link = timeout(TIMEOUT, link).await.map_err(|_| SqlError::Timeout)??;
        Ok(Link { progress: plan.migrator.background.clone(), ..link })
    }

    /// A new session for questions about the leader's whole server.
    pub(crate) async fn connect_leader(self) -> Result<Session, SqlError> {
        if self.we_lead {
            connect_here(self.plan.server, "postgres", TIMEOUT).await
        } else {
            self.plan.source.connect_admin(TIMEOUT).await
        }
    }

    /// New sessions with the source, or with this cluster. Each server is reached by itself, because the other one may be down.
    pub(crate) async fn reconnect(self, is_ours: bool) -> Result<Side, SqlError> {
        let plan = self.plan;
        if !is_ours {
            let names = plan.databases.iter().map(|database| database.there.clone()).collect();
            return Side::of_source(&plan.source, plan.source.connect_admin(TIMEOUT).await?, names).await;
        }
        let admin = connect_here(plan.server, "postgres", TIMEOUT).await?;
        let mut databases = Vec::new();
        for Moving { here, .. } in &plan.databases {
            databases.push((here.clone(), connect_here(plan.server, here, TIMEOUT).await?));
        }
        Ok(Side { admin, databases, kind: ServerKind::SelfManaged })
    }
}
