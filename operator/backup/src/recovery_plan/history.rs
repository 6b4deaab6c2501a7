//! The histories that an archive tells of.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::{
    backup::{record::ClusterLocation, strays::find_strays},
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::ProofError;
use crate::{
    store::ObjectStore,
    wal::{self, WalError},
};

#[cfg(test)]
thread_local! {
    /// How many history files this thread has parsed.
    pub(super) static PARSED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// History files by their timelines.
#[derive(Clone, Debug, Default)]
pub(super) struct Histories {
    pub(super) listed: BTreeSet<TimelineId>,
    /// The listed files from this timeline on have been read.
    pub(super) read_from: Option<TimelineId>,
    contents: BTreeMap<TimelineId, Vec<u8>>,
    /// Key and problem. Such a file stops only the recoveries that need it.
    damaged: BTreeMap<TimelineId, (String, String)>,
}

impl Histories {
    pub(super) async fn read(
        &mut self,
        store: &ObjectStore,
        location: &ClusterLocation,
        timeline: TimelineId,
    ) -> Result<(), WalError> {
        match wal::read(store, location, &format!("{timeline}.history")).await {
            Ok(content) => self.contents.extend(content.map(|content| (timeline, content))),
            Err(WalError::Damaged { key, problem }) => self.damaged.extend([(timeline, (key, problem))]),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The timeline's file, or the copy of it with which the file of each descendant begins.
    pub(super) fn content(&self, timeline: TimelineId) -> Option<&[u8]> {
        let left = format!("\n{}\t", timeline.0);
        let copy = || {
            self.contents.values().find_map(|content| {
                content.get(..content.windows(left.len()).position(|text| text == left.as_bytes())?)
            })
        };
        self.contents.get(&timeline).map(Vec::as_slice).or_else(copy)
    }

    /// The timelines that a displaced cluster has added.
    pub(super) fn strays(&self) -> BTreeSet<TimelineId> {
        let texts: Vec<_> = self.contents.values().map(|content| String::from_utf8_lossy(content)).collect();
        find_strays(self.contents.keys().copied().zip(texts.iter().map(|text| wal::list_origins(text).collect())))
    }

    /// None where the archive does not tell.
    pub(super) fn parse(&self, timeline: TimelineId) -> Result<Option<TimelineHistory>, ProofError> {
        if timeline.0 <= 1 {
            return Ok(Some(TimelineHistory::root(timeline)));
        }
        if let Some((key, problem)) = self.damaged.get(&timeline).cloned() {
            return Err(WalError::Damaged { key, problem }.into());
        }
        #[cfg(test)]
        PARSED.set(PARSED.get() + 1);
        let parsed =
            self.content(timeline).map(|text| TimelineHistory::parse(timeline, &String::from_utf8_lossy(text)));
        parsed.transpose().map_err(|source| ProofError::History { name: format!("{timeline}.history"), source })
    }
}

/// The history along which WAL is fetched. It has no ancestors where the archive lacks the file: PostgreSQL then reads the one in pg_wal.
pub async fn read_history(
    store: &ObjectStore,
    location: &ClusterLocation,
    timeline: TimelineId,
) -> Result<TimelineHistory, ProofError> {
    let mut histories = Histories::default();
    if timeline.0 > 1 {
        histories.read(store, location, timeline).await?;
    }
    Ok(histories.parse(timeline)?.unwrap_or_else(|| TimelineHistory::root(timeline)))
}

/// A history along which nothing of `timeline` is fetched from `end` on.
#[must_use]
pub fn end_history_at(timeline: TimelineId, end: Lsn) -> TimelineHistory {
    TimelineHistory::root(timeline).fork(end, TimelineId(u32::MAX))
}
