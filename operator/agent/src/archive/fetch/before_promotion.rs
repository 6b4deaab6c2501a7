//! Reads the WAL that the archive has beyond a sealed member's position. It writes nothing, and [`crate::steps::catch_up`] decides what
//! becomes of that WAL.

use std::time::Duration;

use pgherd_backup::{
    store::ObjectStore,
    wal::{self, segment_name},
};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};
use tokio_util::task::AbortOnDropHandle;

use super::timeline_numbers::TIMEOUT;
pub use crate::state::archive::intake::{Intake, NewerWal, NewerWalError, Segment};
use crate::{
    archive::upload::owner::validate_own, base::causes::describe_chain, state::agent::Agent,
    volume::wal_dir::is_diverged,
};

/// The download of one segment that the store is known to have may take this long.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// One history in the archive.
struct Source {
    store: ObjectStore,
    location: ClusterLocation,
    history: TimelineHistory,
    segment_bytes: u64,
}

impl NewerWal {
    /// Begins with the segment that holds `from`, on the history of the timeline `goal`. The store has [`TIMEOUT`] in all to say that it has
    /// this segment.
    pub async fn open(
        agent: &Agent,
        location: ClusterLocation,
        own: &TimelineHistory,
        from: Lsn,
        goal: TimelineId,
        segment_bytes: u64,
    ) -> Result<Self, NewerWalError> {
        let deadline = Instant::now() + TIMEOUT;
        let store = timeout_at(deadline, connect(agent, &location)).await??;
        let mut source = Source { store, location, history: own.clone(), segment_bytes };
        let history_files = timeout_at(deadline, source.lead_to(goal)).await??;
        if is_diverged(own, from, &source.history) {
            return Err(NewerWalError::OtherBranch);
        }
        let (sender, segments) = mpsc::channel(1);
        let download = source.download(Lsn(from.0 - from.0 % segment_bytes), deadline, sender);
        Ok(Self { history_files, segments, _download: AbortOnDropHandle::new(tokio::spawn(download)) })
    }
}

async fn connect(agent: &Agent, location: &ClusterLocation) -> Result<ObjectStore, NewerWalError> {
    let store =
        ObjectStore::connect(&location.store).await.map_err(|error| NewerWalError::Unusable(describe_chain(&error)))?;
    let store = store.with_short_timeouts();
    validate_own(agent, &store, location).await.map_err(|refusal| NewerWalError::Unusable(refusal.text))?;
    Ok(store)
}

impl Source {
    /// Changes to the history of `goal`, and returns the files of the timelines that this adds.
    async fn lead_to(&mut self, goal: TimelineId) -> Result<Vec<(TimelineId, Vec<u8>)>, NewerWalError> {
        let own = self.history.timeline;
        if goal == own {
            return Ok(Vec::new());
        }
        let newest = self.read_history(goal).await?;
        self.history = TimelineHistory::parse(goal, &String::from_utf8_lossy(&newest))?;
        let mut files = vec![(goal, newest)];
        for entry in self.history.ancestors.iter().rev() {
            if entry.timeline > own {
                files.push((entry.timeline, self.read_history(entry.timeline).await?));
            }
        }
        Ok(files)
    }

    async fn read_history(&self, timeline: TimelineId) -> Result<Vec<u8>, NewerWalError> {
        let name = format!("{timeline}.history");
        wal::read(&self.store, &self.location, &name)
            .await?
            .ok_or_else(|| NewerWalError::Unusable(format!("it lacks the file {name}")))
    }

    async fn download(
        self,
        mut begin: Lsn,
        first_deadline: Instant,
        sender: mpsc::Sender<Result<Segment, NewerWalError>>,
    ) {
        let mut first_deadline = Some(first_deadline);
        while let Ok(slot) = sender.reserve().await {
            let deadline = first_deadline.take().unwrap_or_else(|| Instant::now() + TIMEOUT);
            match self.read_segment(begin, deadline).await {
                Ok(Some(segment)) => slot.send(Ok(segment)),
                Ok(None) => return,
                Err(error) => return slot.send(Err(error)),
            }
            begin.0 += self.segment_bytes;
        }
    }

    /// A segment in which a timeline ends is read under the name of the next timeline, so it has no WAL of an abandoned branch.
    async fn read_segment(&self, begin: Lsn, deadline: Instant) -> Result<Option<Segment>, NewerWalError> {
        let timeline = self.history.timeline_at(Lsn(begin.0 + self.segment_bytes - 1));
        let name = segment_name(timeline, begin, self.segment_bytes);
        if !timeout_at(deadline, wal::is_archived(&self.store, &self.location, &name)).await?? {
            return Ok(None);
        }
        let content = timeout(DOWNLOAD_TIMEOUT, wal::read(&self.store, &self.location, &name)).await??;
        Ok(content.map(|content| Segment { timeline, begin, content }))
    }
}
