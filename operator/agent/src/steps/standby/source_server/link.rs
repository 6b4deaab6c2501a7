//! Keeps a session with the source's primary, beside the control loop. That session checks the server again and again, and holds a
//! temporary slot. A permanent slot would outlive a deleted cluster, and would then fill the source's disk.

use std::{sync::Arc, time::Duration};

use pgherd_backup::replication::{ReplicationError, WalSlot, has_wal};
use pgherd_core::{
    agent_api::{FollowerStage, Phase, Reached, TroubleKind},
    cluster::standby::server::{has_forked, holds_slot},
    postgres::lsn::Lsn,
};
use tokio::time::{Instant, sleep, timeout};

use super::{SLOT_PREFIX, await_source_server, read_server};
use crate::{
    postgres::{
        config::{observe_major, observe_segment_bytes},
        source_server::{
            SourceError, name_host,
            primary::{Primary, check_primary, observe_settings},
        },
    },
    state::{
        agent::Agent,
        source_link::{Approval, Hold, LinkSession},
    },
};

const CHECK_EVERY: Duration = Duration::from_millis(500);
/// Each refused login writes a line into the source's log.
const AFTER_REFUSAL: Duration = Duration::from_secs(5);
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);
const SETTINGS_EVERY: Duration = Duration::from_secs(30);
/// If the replay waits for so long without a stream, the source is asked whether it still has the WAL.
const STARVES_AFTER: Duration = Duration::from_secs(3);
/// If it has that WAL, the receiver counts as failing after this time.
const RECEIVER_FAILS_AFTER: Duration = Duration::from_secs(20);

/// What the follower has. It is read before the source is asked.
struct Own {
    system_id: String,
    reached: Reached,
    /// The follower needs the source's WAL from here on.
    needed: Lsn,
}

#[derive(Default)]
struct Link {
    settings_read_at: Option<Instant>,
    /// Since when the replay has waited at this position without a stream.
    starving: Option<(Lsn, Instant)>,
}

/// Never ends.
pub async fn keep_linked(agent: Arc<Agent>) {
    let (shared, mut link) = (&agent.source_link, Link::default());
    loop {
        let (mut session, mut pause) = (shared.session.lock().await, CHECK_EVERY);
        match observe_own(&agent) {
            Some(own) => {
                let found = link.check(&agent, &own, &mut session).await;
                match found.as_ref().map_err(SourceError::kind) {
                    Ok(approval) if !approval.does_receiver_fail => {}
                    Err(TroubleKind::ServerUnreachable) => link.starving = None,
                    _ => pause = AFTER_REFUSAL,
                }
                let is_approved = found.is_ok();
                if shared.found.send_replace(Some(found)).map(|before| before.is_ok()) != Some(is_approved) {
                    agent.wake.notify_one();
                }
            }
            None => keep_for_copy(&agent, &mut session).await,
        }
        let is_idle = session.is_none();
        drop(session);
        sleep(pause).await;
        if is_idle {
            await_source_server(&agent).await;
        }
    }
}

fn observe_own(agent: &Agent) -> Option<Own> {
    agent.config().source_server()?;
    let status = agent.board.status();
    let reached = status.follower.filter(|follower| follower.stage == FollowerStage::Following)?.reached?;
    let needed = agent.server.sample().map_or(reached.lsn, |sample| sample.received.max(reached.lsn));
    Some(Own { system_id: status.system_id?, reached, needed })
}

/// A complete copy can take minutes to reach the disk, and the source ends an idle session.
async fn keep_for_copy(agent: &Agent, session: &mut Option<LinkSession>) {
    let Some(mut open) = session.take().filter(|_| agent.board.status().phase == Phase::Restoring) else { return };
    match open.hold.client().identify_system().await {
        Ok(_) => *session = Some(open),
        Err(error) => tracing::warn!(%error, "the slot of the copy is lost; a new one is made when the replay begins"),
    }
}

impl Link {
    /// The session, and with it the slot, is gone after an error of the connection.
    async fn check(
        &mut self,
        agent: &Agent,
        own: &Own,
        session: &mut Option<LinkSession>,
    ) -> Result<Approval, SourceError> {
        let (known, server) = (session.take(), read_server(agent)?);
        let open = match known.filter(|open| open.server == server) {
            Some(open) => open,
            None => {
                let (host, client) = server.find_primary().await?;
                self.settings_read_at = None;
                LinkSession { server, host, hold: Hold::Nothing(client) }
            }
        };
        let silent = SourceError::Unreachable { host: name_host(&open.host), error: "it does not answer".to_owned() };
        let (open, approval) = timeout(CHECK_TIMEOUT, self.ask(agent, own, open)).await.map_err(|_| silent)??;
        *session = Some(open);
        Ok(approval)
    }

    async fn ask(
        &mut self,
        agent: &Agent,
        own: &Own,
        open: LinkSession,
    ) -> Result<(LinkSession, Approval), SourceError> {
        let (LinkSession { server, host, mut hold }, pgdata) = (open, &agent.layout.pgdata);
        let failed = |error| SourceError::of_host(&host, &error);
        let primary = check_primary(hold.client(), &host, observe_major(pgdata)).await?;
        if primary.system_id != own.system_id {
            return Err(SourceError::OtherDatabase { theirs: primary.system_id, own: own.system_id.clone() });
        }
        if has_forked(&own.reached, &primary.content) {
            return Err(SourceError::Forked(own.reached.lsn));
        }
        let needed = own.needed.min(primary.content.lsn);
        if self.is_starving(agent, needed)
            && needed < primary.content.lsn
            && !has_wal(&host, primary.content.history.timeline_at(Lsn(needed.0 + 1)), needed).await.map_err(failed)?
        {
            return Err(SourceError::WalDeleted(needed));
        }
        if self.settings_read_at.is_none_or(|at| at.elapsed() >= SETTINGS_EVERY) {
            agent.source_link.settings.send_replace(Some(observe_settings(hold.client()).await.map_err(failed)?));
            self.settings_read_at = Some(Instant::now());
        }
        let from = Lsn(needed.0 - needed.0 % observe_segment_bytes(pgdata).unwrap_or(1));
        let hold = keep_slot(hold, &primary, from).await.map_err(failed)?;
        let does_receiver_fail = self.starving.is_some_and(|(_, since)| since.elapsed() >= RECEIVER_FAILS_AFTER);
        let approval =
            Approval { conninfo: server.render_conninfo(&host), lsn: primary.content.lsn, does_receiver_fail };
        Ok((LinkSession { server, host, hold }, approval))
    }

    fn is_starving(&mut self, agent: &Agent, needed: Lsn) -> bool {
        let waits = agent
            .server
            .sample()
            .is_some_and(|sample| sample.replay_waits && !sample.receiver.is_some_and(|it| it.streaming));
        self.starving =
            waits.then(|| self.starving.filter(|(at, _)| *at == needed).unwrap_or((needed, Instant::now())));
        self.starving.is_some_and(|(_, since)| since.elapsed() >= STARVES_AFTER)
    }
}

/// Holds the WAL from `from` on, unless that is more than the source should keep.
async fn keep_slot(hold: Hold, primary: &Primary, from: Lsn) -> Result<Hold, ReplicationError> {
    let behind = primary.content.lsn.bytes_since(from);
    let (mut slot, at) = match (holds_slot(matches!(hold, Hold::Slot(..)), behind, primary.wal_limit), hold) {
        (true, Hold::Slot(slot, at)) => (slot, at),
        (true, Hold::Nothing(client)) => (WalSlot::reserve(client, SLOT_PREFIX).await?, None),
        (false, Hold::Slot(slot, _)) => {
            tracing::warn!(behind, "this instance is too far behind, so it drops its slot on the source");
            return slot.release().await.map(Hold::Nothing);
        }
        (false, nothing) => return Ok(nothing),
    };
    if at != Some(from) {
        slot.advance(from).await?;
    }
    Ok(Hold::Slot(slot, Some(from)))
}
