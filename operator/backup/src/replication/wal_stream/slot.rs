//! The temporary slot that keeps a backup's WAL on the server. Its session is idle nearly all the time, so a server that shuts down ends it
//! at once.

use std::{convert::Infallible, time::Duration};

use bytes::{BufMut, BytesMut};
use pgherd_core::postgres::lsn::Lsn;
use postgres_protocol::message::frontend;
use tokio::{
    sync::{oneshot, watch},
    time::sleep,
};
use uuid::Uuid;

use super::{Positions, WalStart, WalStreamError};
use crate::replication::{
    ConnectOptions, DUPLICATE_OBJECT, ReplicationClient, ReplicationError, SILENCE_TIMEOUT,
    query::{converse, query, render_identifier},
};

/// The server is asked this often how far its WAL is.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// A temporary slot of this name holds no WAL, but is the permission to copy. So a server sends one copy at a time.
const TURN: &str = "pgherd_copy_turn";
const TURN_POLL: Duration = Duration::from_secs(1);

/// The slot goes with this value.
#[derive(Debug)]
pub struct WalSlot {
    client: ReplicationClient,
    name: String,
    /// The permanent slot of the replica that this copy becomes. It advances with this one.
    follower: Option<String>,
    guest: Option<Guest>,
}

/// The terms of a copy from a server that pgherd does not run.
#[derive(Debug)]
struct Guest {
    /// The copy fails before the slot holds more bytes of WAL.
    limit: u64,
    /// Gets the slot when the copy is complete.
    heir: oneshot::Sender<WalSlot>,
}

impl WalSlot {
    /// Keeps all WAL since the server's last checkpoint. The slot's name begins with `prefix`.
    pub async fn reserve(mut client: ReplicationClient, prefix: &str) -> Result<Self, ReplicationError> {
        let name = format!("{prefix}_{}", Uuid::new_v4().simple());
        client.create_physical_slot(&name, true, true).await?;
        Ok(Self { client, name, follower: None, guest: None })
    }

    /// The same for a copy from a server that pgherd does not run. It first waits until no other such copy runs. The slot holds at most
    /// `limit` bytes of WAL, and goes to the `heir` after the copy.
    pub async fn reserve_in_turn(
        mut client: ReplicationClient,
        prefix: &str,
        limit: u64,
        heir: oneshot::Sender<Self>,
    ) -> Result<Self, ReplicationError> {
        loop {
            // Asking first keeps errors out of the server's log.
            while client.read_slot(TURN).await?.is_some() {
                sleep(TURN_POLL).await;
            }
            match take_turn(&mut client).await {
                Err(error) if error.code() == Some(DUPLICATE_OBJECT) => {}
                taken => break taken?,
            }
        }
        Ok(Self { guest: Some(Guest { limit, heir }), ..Self::reserve(client, prefix).await? })
    }

    /// The slot's session. After any error in it, the server has dropped the slot.
    pub fn client(&mut self) -> &mut ReplicationClient {
        &mut self.client
    }

    /// Drops the slot, and keeps its session.
    pub async fn release(mut self) -> Result<ReplicationClient, ReplicationError> {
        self.client.drop_slot(&self.name).await?;
        Ok(self.client)
    }

    /// Call this right after the backup's checkpoint. The slot has held the WAL since the checkpoint before, which the backup does not
    /// need. If that was more than `max_slot_wal_keep_size`, the server has ended the slot's session, and a new slot begins at the backup.
    pub(crate) async fn renew_if_lost(&mut self, connect: &ConnectOptions) -> Result<(), ReplicationError> {
        if let Err(error) = self.client.identify_system_within(SILENCE_TIMEOUT).await {
            tracing::info!(%error, "the slot was lost during the checkpoint, so a new one is made");
            self.client = ReplicationClient::connect(connect).await?;
            if self.guest.is_some() {
                take_turn(&mut self.client).await?;
            }
            self.client.create_physical_slot(&self.name, true, true).await?;
        }
        Ok(())
    }

    /// Has a permanent slot advance with this one. It is made again if the checkpoint has cost it its WAL.
    pub(crate) async fn lead(&mut self, follower: &str) -> Result<(), ReplicationError> {
        if self.client.read_slot(follower).await?.is_some_and(|slot| slot.restart_lsn.is_none()) {
            self.client.drop_slot(follower).await?;
            self.client.create_physical_slot(follower, false, true).await?;
        }
        self.follower = Some(follower.to_owned());
        Ok(())
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Tells how far the server's WAL is, and lets go of what was taken. Returns only when the backup can't be completed.
    pub(super) async fn keep(&mut self, start: &WalStart, positions: &watch::Sender<Positions>) -> WalStreamError {
        let Err(error) = self.try_keep(start, positions).await;
        match error {
            WalStreamError::Receive(error) => WalStreamError::SlotLost(error),
            error => error,
        }
    }

    async fn try_keep(
        &mut self,
        start: &WalStart,
        positions: &watch::Sender<Positions>,
    ) -> Result<Infallible, WalStreamError> {
        let mut kept = positions.borrow().taken;
        loop {
            let system = self.client.identify_system_within(SILENCE_TIMEOUT).await?;
            start.validate_timeline(system.timeline)?;
            positions.send_modify(|positions| positions.flushed = system.lsn.max(positions.flushed));
            let taken = positions.borrow().taken;
            if kept < taken && taken <= system.lsn {
                self.advance(taken).await?;
                kept = taken;
            }
            if let Some(guest) = self.guest.as_ref().filter(|guest| system.lsn.bytes_since(kept) > guest.limit) {
                return Err(ReplicationError::TooFarBehind(guest.limit).into());
            }
            tokio::select! {
                biased;
                error = self.client.watch() => return Err(error.into()),
                () = sleep(LOOK_EVERY) => {}
            }
        }
    }

    /// Keeps the WAL from `to` on.
    pub async fn advance(&mut self, to: Lsn) -> Result<(), ReplicationError> {
        move_slot(&mut self.client, &self.name, to).await?;
        self.move_follower(to).await
    }

    /// The copy does not depend on that slot, so it goes on if the server refuses.
    async fn move_follower(&mut self, to: Lsn) -> Result<(), ReplicationError> {
        let Some(follower) = &self.follower else { return Ok(()) };
        match move_slot(&mut self.client, follower, to).await {
            Err(ReplicationError::Server(refusal)) if !refusal.ends_session() => {
                tracing::warn!(error = %refusal, "the new replica's slot can't be advanced, so it keeps all WAL of the copy");
                self.follower = None;
                Ok(())
            }
            moved => moved,
        }
    }

    /// Drops the slot, or passes it on. The follower's slot stays at `needed_from`, which can lie before WAL that was taken and is not kept.
    pub(super) async fn close(mut self, needed_from: Lsn) -> Result<(), ReplicationError> {
        self.move_follower(needed_from).await?;
        let Some(Guest { heir, .. }) = self.guest.take() else {
            self.client.close().await;
            return Ok(());
        };
        self.advance(needed_from).await?;
        self.client.drop_slot(TURN).await?;
        // If nobody waits for the slot any more, it goes with its session.
        drop(heir.send(self));
        Ok(())
    }
}

async fn take_turn(client: &mut ReplicationClient) -> Result<(), ReplicationError> {
    query(client.wire(), &format!("CREATE_REPLICATION_SLOT {TURN} TEMPORARY PHYSICAL")).await.map(drop)
}

/// Only a stream can move a slot without SQL. This one ends before it sends anything, because the server finds the report and the
/// end together with the command.
async fn move_slot(client: &mut ReplicationClient, slot: &str, to: Lsn) -> Result<(), ReplicationError> {
    let command = format!("START_REPLICATION SLOT {} PHYSICAL {to}", render_identifier(slot));
    let ask = |buffer: &mut BytesMut| {
        frontend::query(&command, buffer)?;
        frontend::CopyData::new(render_report(to, to, Lsn::ZERO))?.write(buffer);
        frontend::copy_done(buffer);
        Ok(())
    };
    converse(client.wire(), ask, |_| Ok(()), SILENCE_TIMEOUT).await
}

/// A standby status update without a time, and without a request for an answer. Only a flushed position moves a slot or acknowledges a commit.
pub(super) fn render_report(received: Lsn, flushed: Lsn, replayed: Lsn) -> BytesMut {
    let mut report = BytesMut::new();
    report.put_u8(b'r');
    for field in [received.0, flushed.0, replayed.0, 0] {
        report.put_u64(field);
    }
    report.put_u8(0);
    report
}
