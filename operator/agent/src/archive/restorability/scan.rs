//! One scan of the cluster's backups and WAL. The primary uploads the missing files that it still has, and then finds what can be restored.

use std::{ops::Range, time::Duration};

use jiff::Timestamp;
use pgherd_backup::{
    catalog::find_earlier,
    inventory_cache::{Archiver, InventoryCache},
    judge::Judgement,
    store::ObjectStore,
    wal::{self, Rival, WalError},
};
use pgherd_core::{
    agent_api::{ArchiveScan, BackupVerdict, EarlierDatabase},
    backup::{lost::LostBranch, record::ClusterLocation},
    postgres::{lsn::Lsn, segment::Segment, timeline::TimelineHistory},
};

use super::lost_branches::{Review, ReviewError};
use crate::{
    archive::{
        store_access::{observe_archived, own_location},
        upload::{
            archiver,
            backlog::bring_again,
            history_conflict::{self, find_rival},
            missing_metadata::put_back,
            owner::validate_own,
        },
    },
    base::causes::describe_chain,
    postgres::probe::Sample,
    state::{agent::Agent, archive::Refusal, status::observe_history},
    volume::folders::{may_exist, surely_exists},
};

/// A look at the store waits this long for the segments that it has found missing. The next look goes on with the rest.
const MENDING: Duration = Duration::from_secs(30);

/// So many of the newest segments are searched for a time. The last may have none, or only that of a checkpoint's start.
const SEARCHED: u64 = 3;

/// Where a primary archives, and how far it has got.
#[derive(Clone, Debug)]
pub(super) struct Writer {
    pub(in crate::archive) location: ClusterLocation,
    pub(in crate::archive) history: TimelineHistory,
    pub(in crate::archive) archived: Lsn,
    /// It has written WAL up to here.
    written: Lsn,
    segment_bytes: u64,
    server_version: u32,
}

/// What a look found.
#[derive(Clone, Debug, Default)]
pub(in crate::archive) struct Found {
    pub(super) judgement: Judgement,
    pub(super) summary: ArchiveScan,
    /// Something is still to be put back.
    pub(super) is_unfinished: bool,
}

impl Writer {
    /// None on a standby, without a store, while the data directory is made or upgraded, and if pg_wal can't be read.
    pub(in crate::archive) fn observe(agent: &Agent, sample: &Sample) -> Option<Self> {
        if sample.in_recovery || may_exist(&agent.layout.building_marker()) {
            return None;
        }
        let archived = observe_archived(&agent.layout.pgdata, sample).inspect_err(|error| {
            tracing::warn!(error = describe_chain(error), "failed to find out which WAL waits for the archive");
        });
        Some(Self {
            location: own_location(agent).filter(|location| location.system_id == sample.system_id)?,
            history: observe_history(&agent.layout, sample)?,
            archived: archived.ok()?,
            written: sample.received,
            segment_bytes: sample.segment_bytes,
            server_version: sample.server_version,
        })
    }

    /// Where the first finished segment begins that is not archived yet.
    pub(super) fn find_waiting(&self) -> Option<Lsn> {
        (self.written.bytes_since(self.archived) >= self.segment_bytes).then_some(self.archived)
    }

    pub(in crate::archive) async fn look(
        &self,
        agent: &Agent,
        inventory_cache: &mut InventoryCache,
    ) -> Result<Found, Refusal> {
        let location = &self.location;
        let store = ObjectStore::connect(&location.store).await.map_err(|error| Refusal::of(&error))?;
        let mut found = Found::default();
        found.summary.place = location.place();
        found.summary.credentials_expire_at = store.credentials_expire_at().map(|end| end.to_string());
        if let Err(refusal) = put_back(agent, &store, location).await {
            tracing::warn!(error = refusal.text, "failed to make sure that the archive has its owner and histories");
            found.is_unfinished = true;
            match validate_own(agent, &store, location).await {
                // Nothing of another cluster's archive can be restored here.
                Err(refusal) if refusal.lasting => return Ok(found),
                proven => proven?,
            }
        }
        found.judgement = self.judge(&store, inventory_cache).await?;
        let rival = Box::pin(find_rival(agent, &store, location)).await?;
        if let Some(rival) = &rival {
            // The archiver of an idle database has not been refused yet.
            archiver::note(agent, "", Err(&history_conflict::describe(rival)));
            disown(&mut found.judgement);
        }
        if let Some(first) = find_mendable(agent, &found.judgement).filter(|_| !found.is_unfinished) {
            let from = Segment::parse(&first, self.segment_bytes).map_or(Lsn::ZERO, Segment::begin);
            bring_again(agent, self.history.clone(), from..self.archived, self.segment_bytes, MENDING).await;
            found.judgement = self.judge(&store, inventory_cache).await?;
        }
        let mut verdicts = found.judgement.verdicts.iter().map(|(_, verdict)| verdict);
        found.summary.newest = verdicts.rfind(|verdict| **verdict != BackupVerdict::OffHistory).cloned();
        found.summary.earlier = self.find_earlier(&store).await;
        found.summary.lost = self.review_branches(agent, &store, inventory_cache, rival).await.unwrap_or_else(|error| {
            tracing::warn!(error = %describe_chain(&error), "failed to look for commits that the present history lacks");
            found.is_unfinished = true;
            agent.board.status().archive.look.map(|look| look.lost).unwrap_or_default()
        });
        Ok(found)
    }

    async fn judge(&self, store: &ObjectStore, inventory_cache: &mut InventoryCache) -> Result<Judgement, Refusal> {
        inventory_cache.judge(store, &self.location, self.archiver()).await.map_err(|error| Refusal::of(&error))
    }

    fn archiver(&self) -> Archiver<'_> {
        Archiver { history: &self.history, archived: self.archived, segment_bytes: self.segment_bytes }
    }

    async fn review_branches(
        &self,
        agent: &Agent,
        store: &ObjectStore,
        inventory_cache: &InventoryCache,
        rival: Option<Rival>,
    ) -> Result<Vec<LostBranch>, ReviewError> {
        let (register, branches) =
            (agent.lease.known().unwrap_or_default(), inventory_cache.list_branches(self.archiver()));
        // PostgreSQL writes this file at each start.
        let options = tokio::fs::metadata(agent.layout.pgdata.join("postmaster.opts")).await;
        let started_at = options.and_then(|file| file.modified()).ok().and_then(|time| time.try_into().ok());
        let review =
            Review { store, location: &self.location, register: &register, archiver: self.archiver(), started_at };
        Box::pin(review.run(&branches, rival, agent.config().dismissal.as_deref())).await
    }

    async fn find_earlier(&self, store: &ObjectStore) -> Option<EarlierDatabase> {
        if Timestamp::now() > EarlierDatabase::reported_until(&self.location.system_id)? {
            return None;
        }
        let found = find_earlier(store, &self.location, self.server_version).await.inspect_err(|error| {
            tracing::warn!(error = %describe_chain(error), "failed to look for backups of earlier databases");
        });
        found.ok()?.map(|backup| EarlierDatabase { system_id: backup.system_id, last_backup: backup.stopped_at })
    }

    /// The last time and position that the archived WAL in `span` proves. The time of an upload proves nothing: the archiver may lag.
    pub(in crate::archive) async fn find_end(
        &self,
        agent: &Agent,
        span: Range<Lsn>,
    ) -> Result<Option<(Timestamp, Lsn)>, WalError> {
        let (bytes, next) = (self.segment_bytes, span.end.0 / self.segment_bytes);
        let (mut time, mut lsn) = (None, None);
        for number in next.saturating_sub(SEARCHED).max(span.start.0 / bytes)..next {
            let begin = Lsn(number * bytes);
            let Some(name) = wal::decide_needed(&self.history, begin, Lsn(begin.0 + 1), bytes)?.pop() else { break };
            let segment = match tokio::fs::read(agent.layout.pgdata.join("pg_wal").join(&name)).await {
                Ok(segment) => segment,
                // A checkpoint has recycled it.
                Err(_) => {
                    let store = ObjectStore::connect(&self.location.store).await?.with_short_timeouts();
                    wal::read(&store, &self.location, &name).await?.unwrap_or_default()
                }
            };
            let search = move || (wal::last_time(&segment, begin), wal::last_record(&segment, begin));
            let (last_time, last_record) = tokio::task::spawn_blocking(search).await?;
            (time, lsn) = (time.max(last_time), lsn.max(last_record));
        }
        Ok(time.zip(lsn))
    }
}

/// The archive has another history, so no backup leads to the present database.
fn disown(judgement: &mut Judgement) {
    (judgement.window, judgement.awaited) = (None, None);
    for (_, verdict) in &mut judgement.verdicts {
        if !matches!(verdict, BackupVerdict::Gone(_)) {
            *verdict = BackupVerdict::OffHistory;
        }
    }
}

/// The first missing segment of the oldest backup for which pg_wal still has it.
fn find_mendable(agent: &Agent, judgement: &Judgement) -> Option<String> {
    let wanting = judgement.verdicts.iter().filter(|(id, _)| !judgement.own_wal_only.contains(id));
    let mut first = wanting.filter_map(|(_, verdict)| match verdict {
        BackupVerdict::WalMissing { files, broken: None, .. } => files.first(),
        _ => None,
    });
    first
        .find(|name| !name.ends_with(".history") && surely_exists(&agent.layout.pgdata.join("pg_wal").join(name)))
        .cloned()
}
