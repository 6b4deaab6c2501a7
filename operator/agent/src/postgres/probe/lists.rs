//! The WAL senders and the replication slots in a sample. Each of them arrives as JSON.

use pgherd_core::{
    agent_api::{REPLICATION_ROLE, SlotState, Standby},
    cluster::quorum::parse_receiver_name,
    postgres::lsn::Lsn,
};
use serde::Deserialize;

use crate::postgres::senders::ForeignSender;

#[derive(Debug, Deserialize)]
pub(super) struct Sender {
    pid: i32,
    /// None while the client logs in, and after its role was dropped.
    role: Option<String>,
    /// PostgreSQL hides this and the following fields from a role that is no superuser.
    state: Option<String>,
    pub(super) application_name: Option<String>,
    address: Option<String>,
    flush_lsn: Option<Lsn>,
    replay_lsn: Option<Lsn>,
    is_physical: bool,
    is_voter: bool,
}

impl Sender {
    /// A session that only asks stays in the state `startup`.
    pub(super) fn serves_pgherd(&self) -> bool {
        self.role.as_deref() == Some(REPLICATION_ROLE) && self.state.as_deref().is_some_and(|state| state != "startup")
    }

    pub(super) fn to_standby(&self) -> Standby {
        let (member, term) = parse_receiver_name(self.application_name.as_deref().unwrap_or_default());
        Standby {
            member,
            term,
            state: self.state.clone().unwrap_or_default(),
            flush_lsn: self.flush_lsn.unwrap_or_default(),
            replay_lsn: self.replay_lsn.unwrap_or_default(),
        }
    }

    pub(super) fn to_foreign(&self, slots: &[Slot]) -> Option<ForeignSender> {
        let role = self.role.clone().filter(|role| role != REPLICATION_ROLE)?;
        let uses_our_slot = slots.iter().any(|slot| slot.is_of_instance() && slot.active_pid == Some(self.pid));
        Some(ForeignSender {
            pid: self.pid,
            role,
            address: self.address.clone().unwrap_or_else(|| "this pod".to_owned()),
            is_physical: self.is_physical,
            poses_as_instance: self.is_voter || uses_our_slot,
            is_streaming: matches!(self.state.as_deref(), Some("catchup" | "streaming" | "stopping")),
            replayed: self.replay_lsn,
        })
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Slot {
    pub(super) slot_name: String,
    slot_type: String,
    temporary: bool,
    pub(super) active: bool,
    active_pid: Option<i32>,
    wal_status: Option<String>,
    pub(super) is_stale: bool,
    /// Only PostgreSQL 17 and later have this and the following fields.
    invalidation_reason: Option<String>,
    failover: Option<bool>,
    synced: Option<bool>,
}

impl Slot {
    pub(super) fn is_of_instance(&self) -> bool {
        self.slot_type == "physical" && !self.temporary && self.slot_name.starts_with("pgherd_")
    }

    /// None for a physical slot, and for one that ends with its session anyway. A copy is temporary until it is usable.
    pub(super) fn to_logical(&self, in_recovery: bool) -> Option<(String, SlotState)> {
        // A promoted copy stays marked as synchronized.
        let is_copy = in_recovery && self.synced == Some(true);
        let state = match (is_copy, self.temporary) {
            _ if self.slot_type != "logical" => return None,
            (false, true) => return None,
            _ if self.wal_status.as_deref() == Some("lost") || self.invalidation_reason.is_some() => SlotState::Invalid,
            (true, true) => SlotState::PendingCopy,
            (true, false) => SlotState::UsableCopy,
            _ if self.failover == Some(true) && !in_recovery => SlotState::Failover,
            _ => SlotState::Local,
        };
        Some((self.slot_name.clone(), state))
    }
}
