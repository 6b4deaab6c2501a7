//! One attempt to stream. One connection brings the WAL, and a second one asks how far the source and its replicas are.

use std::{convert::Infallible, time::Duration};

use bytes::BytesMut;
use jiff::{SignedDuration, Timestamp};
use pgherd_backup::{
    replication::{ConnectOptions, LiveWal, ReplicationClient, ReplicationError},
    wal::find_origin,
};
use pgherd_core::{
    cluster::standby::stream::{SourcePositions, VOTERS_SETTING, VoterSlots, find_confirmed, plan_stretches},
    postgres::lsn::Lsn,
};
use tokio::time::{sleep, timeout};

use super::{StreamError, held::release, is_promotion_running};
use crate::{
    postgres::{
        probe::Sample,
        source_server::{SourceError, SourceServer, name_host},
    },
    state::{
        agent::Agent,
        source_stream::{Flow, HeldWal, StreamRequest},
    },
    volume::inherited::read_text,
};

/// Each side gives up the other after so long without a message. The source sends one after half of that time.
const SILENCE: Duration = Duration::from_secs(10);
/// The pause between two questions while WAL is held.
const BUSY_PAUSE: Duration = Duration::from_millis(50);
/// The same while none is.
const IDLE_PAUSE: Duration = Duration::from_millis(400);
/// A stream that lacks older WAL than this counts as behind.
const LEVEL_WITHIN: SignedDuration = SignedDuration::from_secs(5);
/// No more is read while so much WAL is held.
const MAX_HELD_BYTES: usize = 8 << 20;

/// The source's primary.
struct Source<'a> {
    agent: &'a Agent,
    request: &'a StreamRequest,
    host: ConnectOptions,
}

/// Streams until something fails.
pub(super) async fn stream(agent: &Agent, request: &StreamRequest) -> Result<Infallible, StreamError> {
    let sample = await_replay_end(agent).await;
    // The name of a slot would be taken for one of the source's own instances.
    let server = SourceServer::read(&request.secret_dir, &agent.layout, &format!("standby {}", agent.identity.pod))?;
    let (host, mut client) = server.find_primary().await?;
    let source = Source { agent, request, host: ConnectOptions { silence_timeout: Some(SILENCE), ..host } };
    source.check(&mut client).await?;
    tokio::select! {
        ended = Box::pin(source.receive(&sample)) => ended,
        ended = Box::pin(source.confirm(client)) => ended,
    }
}

/// The archive comes first, because the source keeps no WAL for a standby.
async fn await_replay_end(agent: &Agent) -> Sample {
    loop {
        match agent.server.sample().filter(|sample| sample.replay_waits) {
            Some(sample) => return sample,
            None => sleep(BUSY_PAUSE).await,
        }
    }
}

impl Source<'_> {
    async fn ask<T>(&self, question: impl Future<Output = Result<T, ReplicationError>>) -> Result<T, StreamError> {
        match timeout(SILENCE, question).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error)) if error.is_wal_gone() => Err(StreamError::WalGone),
            Ok(Err(error)) => Err(SourceError::of_host(&self.host, &error).into()),
            Err(_) => {
                let error = "it does not answer".to_owned();
                Err(SourceError::Unreachable { host: name_host(&self.host), error }.into())
            }
        }
    }

    /// A restored copy has the source's system identifier, and its timeline may have the same number and beginning. Its origin differs.
    async fn check(&self, client: &mut ReplicationClient) -> Result<(), StreamError> {
        let (system, history) = (self.ask(client.identify_system()).await?, &self.request.history);
        if system.system_id != self.request.system_id {
            let own = self.request.system_id.clone();
            return Err(SourceError::OtherDatabase { theirs: system.system_id, own }.into());
        }
        if system.timeline > history.timeline {
            return Err(StreamError::NewerTimeline(system.timeline));
        }
        let own = read_text(&self.agent.layout.pgdata.join(format!("pg_wal/{}.history", history.timeline)));
        let is_same = system.timeline == history.timeline
            && self.ask(client.timeline_history(system.timeline)).await? == *history
            && self.ask(client.timeline_origin(system.timeline)).await?.as_deref() == find_origin(&own);
        if is_same { Ok(()) } else { Err(StreamError::OtherHistory) }
    }

    /// Begins with WAL that is replayed already, so that the first bytes prove the history once more.
    async fn receive(&self, sample: &Sample) -> Result<Infallible, StreamError> {
        let (held, history) = (&self.agent.source_stream.held, &self.request.history);
        let (mut room, mut has_begun) = (held.subscribe(), false);
        for (timeline, range) in plan_stretches(history, sample.replayed, sample.segment_bytes) {
            let mut client = self.ask(ReplicationClient::connect(&self.host)).await?;
            // The same address may lead to another server by now.
            self.check(&mut client).await?;
            let (mut live, mut at) = (self.ask(LiveWal::start(client, timeline, range.start)).await?, range.start);
            while at < range.end {
                let replayed = self.agent.server.last_sample().map_or(sample.replayed, |sample| sample.replayed);
                let mut wal = self.ask(live.next(replayed)).await?;
                wal.truncate(usize::try_from(range.end.bytes_since(at)).unwrap_or(usize::MAX));
                if wal.is_empty() {
                    continue;
                }
                if !std::mem::replace(&mut has_begun, true) {
                    let (history, segment_bytes) = (history.clone(), sample.segment_bytes);
                    held.send_replace(Some(HeldWal { history, segment_bytes, from: at, wal: BytesMut::new() }));
                }
                held.send_modify(|held| held.iter_mut().for_each(|held| held.wal.extend_from_slice(&wal)));
                at = Lsn(at.0 + wal.len() as u64);
                // The source ends the connection if this takes long, so its stop never waits for it.
                drop(room.wait_for(|held| held.as_ref().is_none_or(|held| held.wal.len() < MAX_HELD_BYTES)).await);
            }
        }
        Err(StreamError::OtherHistory)
    }

    /// Passes on the WAL that the source's voters have, and notes how far the stream is behind.
    async fn confirm(&self, mut client: ReplicationClient) -> Result<Infallible, StreamError> {
        let (agent, shared) = (self.agent, &self.agent.source_stream);
        let mut positions = SourcePositions::default();
        loop {
            let asked_at = Timestamp::now();
            positions.note(asked_at, self.ask(client.identify_system()).await?.lsn);
            let confirmed = self.observe_confirmed(&mut client).await?;
            if is_promotion_running(agent) {
                return Err(StreamError::Promotion);
            }
            release(agent, &self.request.history, confirmed).await?;
            let (received, holds_wal) = match &*shared.held.borrow() {
                Some(held) if held.history == self.request.history => (held.end(), !held.wal.is_empty()),
                _ => (Lsn::ZERO, false),
            };
            let replayed = agent.server.sample().map_or(Lsn::ZERO, |sample| sample.replayed);
            if let Some(time) = positions.pass(received.max(replayed)) {
                shared.level_at.send_replace(Some(time));
            }
            self.show(shared.level_at.borrow().is_some_and(|time| asked_at.duration_since(time) < LEVEL_WITHIN));
            let mut changes = shared.held.subscribe();
            sleep(BUSY_PAUSE).await;
            if !holds_wal {
                // Without new WAL, the next question only shows that the follower is still level.
                let _ = timeout(IDLE_PAUSE, changes.changed()).await;
            }
        }
    }

    /// The position up to which the source's voters have its WAL.
    async fn observe_confirmed(&self, client: &mut ReplicationClient) -> Result<Lsn, StreamError> {
        let setting = self.ask(client.show_if_known(VOTERS_SETTING)).await?;
        let voters = setting.as_deref().and_then(VoterSlots::parse).ok_or(StreamError::NoVoters)?;
        let slots = self.ask(client.read_slots(&voters.slots)).await?;
        Ok(find_confirmed(voters.acks, slots.iter().flatten().filter_map(|slot| slot.restart_lsn).collect()))
    }

    /// A stream that fails again before it is level keeps showing its failure, so that the status does not flicker.
    fn show(&self, is_level: bool) {
        let agent = self.agent;
        // A promotion takes the newest commits from both ways.
        let has_promotion_target = agent.config().standby.as_ref().is_some_and(|standby| standby.promote.is_some());
        agent.archive.feed.set_streamed(is_level && !has_promotion_target);
        agent.source_stream.flow.send_modify(|flow| match (is_level, &*flow) {
            (true, _) => *flow = Flow::Level,
            (false, Flow::Failed(_)) => {}
            (false, _) => *flow = Flow::Behind,
        });
    }
}
