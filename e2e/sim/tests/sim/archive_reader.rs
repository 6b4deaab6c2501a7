//! The simulated store as a source of evidence. The requests and the placing of segments are restated here. What follows from an answer is
//! decided by the agent's and the operator's own code.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use pgherd_agent::{
    postgres::probe::Sample,
    state::{
        agent::{Agent, ArchiveReader},
        archive::intake::ArchiveRemainder,
    },
    steps::catch_up::enter_history,
    volume::wal_dir::is_diverged,
};
use pgherd_core::{
    agent_api::{ArchiveFinding, SealReport},
    cluster::catch_up::decide_catch_up,
    postgres::content::Content,
};
use tokio::time::{Instant, sleep};

use crate::{mutants::Mutant, server::Server, trace::note};

/// One request to the store takes this long.
const REQUEST: Duration = Duration::from_millis(50);

/// The archive as the agent of one container reads it.
pub(crate) struct Reader {
    pub(crate) server: Arc<Server>,
}

impl Reader {
    fn has_archive(&self, agent: &Agent) -> bool {
        agent.config().store.is_some() && self.server.world.mutant != Mutant::NoGate
    }
}

#[async_trait]
impl ArchiveReader for Reader {
    async fn look(&self, agent: &Agent, own: &Content, _segment_bytes: u64) -> ArchiveFinding {
        if !self.has_archive(agent) {
            return ArchiveFinding::NotAsked;
        }
        sleep(REQUEST).await;
        let Some(newest) = self.server.world.archive.read() else { return ArchiveFinding::Unreachable };
        let end = newest.map(|wal| Content { lsn: wal.flushed_lsn(), history: wal.history });
        end.filter(|end| !own.covers(end)).map_or(ArchiveFinding::Level, ArchiveFinding::Further)
    }

    async fn fetch(
        &self,
        agent: &Agent,
        own: &SealReport,
        _sample: &Sample,
        is_asked: bool,
        _deadline: Instant,
    ) -> ArchiveRemainder {
        let find_goal = || decide_catch_up(&agent.lease.known()?, own, is_asked);
        if !self.has_archive(agent) || find_goal().is_none() {
            return ArchiveRemainder::Nothing;
        }
        sleep(REQUEST).await;
        let (Some(goal), Some(server)) = (find_goal(), self.server.process()) else { return ArchiveRemainder::Nothing };
        let Some(newest) = self.server.world.archive.read() else { return ArchiveRemainder::Unknown };
        let Some(mut wal) = newest else { return ArchiveRemainder::Nothing };
        wal.wal.retain(|record| record.timeline <= goal.timeline.0);
        let count = server.with(|data| data.flushed);
        if wal.wal.len() <= count {
            return ArchiveRemainder::Nothing;
        }
        let end = wal.lsn_at(wal.wal.len());
        let history = wal.history.up_to(end);
        if is_diverged(&own.history, own.replayed_lsn, &history) || !server.with(|data| wal.wal.starts_with(&data.wal))
        {
            return ArchiveRemainder::Unknown;
        }
        note(format!("{} takes WAL up to {end} from the archive", self.server.pod));
        enter_history(agent, goal).unwrap();
        server.take_in((wal.wal.split_off(count), history));
        agent.archive.intake.lock().await.placed = end;
        ArchiveRemainder::Nothing
    }
}
