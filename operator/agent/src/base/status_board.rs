//! What the agent shows: one status that its parts write and the server copies out. Answers at once, asks nobody.

use std::sync::{Arc, Mutex, PoisonError};

use pgherd_core::{
    agent_api::{ArchiveStatus, InstanceStatus, Phase, ResumeStatus, VolumeContent},
    cluster::register::Term,
    postgres::lsn::Lsn,
};
use tokio::sync::Notify;

use crate::base::{clock::Boottime, identity::Identity, tasks::Restarts};

/// The status board; clones share it.
#[derive(Clone, Debug)]
pub struct Board {
    status: Arc<Mutex<InstanceStatus>>,
    /// See [`Board::remark`].
    remark: Arc<Mutex<Option<String>>>,
    /// See [`Board::note_clean_stop`].
    stopped_at: Arc<Mutex<Option<Boottime>>>,
    updated: Arc<Notify>,
    /// They are shown in the metrics.
    pub restarts: Restarts,
}

/// Words beside the message of the phase. They go when this is dropped.
#[derive(Debug)]
pub(crate) struct Remark<'a> {
    board: &'a Board,
    is_said: bool,
}

impl Remark<'_> {
    pub(crate) fn say(&mut self, text: String) {
        self.is_said = true;
        self.board.set_remark(Some(text));
    }
}

impl Drop for Remark<'_> {
    fn drop(&mut self) {
        if self.is_said {
            self.board.set_remark(None);
        }
    }
}

impl Board {
    /// A board that says `Waiting`.
    #[must_use]
    pub fn new(identity: &Identity) -> Self {
        let status = InstanceStatus {
            pod: identity.pod.clone(),
            pod_uid: identity.pod_uid.clone(),
            boot_nonce: identity.boot_nonce.clone(),
            member: None,
            has_no_data: false,
            content: Some(VolumeContent::Unknown),
            kept_folder: None,
            used_restores: None,
            config: None,
            phase: Phase::Waiting,
            message: String::new(),
            system_id: None,
            server_version: None,
            postgres_up: false,
            slowness: None,
            refuses_clients: false,
            is_ending: false,
            is_primary: false,
            term: Term(0),
            sealed_term: Term(0),
            history: None,
            received_lsn: Lsn::ZERO,
            replayed_lsn: Lsn::ZERO,
            receiver: None,
            standbys: Vec::new(),
            applied_quorum: None,
            source: None,
            progress: None,
            work: None,
            archive: ArchiveStatus::default(),
            health: Default::default(),
            failsafe_ack: None,
            admits_clients: false,
            cancelled_waits: 0,
            pending_restart: Vec::new(),
            raised_parameters: Vec::new(),
            refused_parameters: Vec::new(),
            stale_collations: None,
            sort_orders: Default::default(),
            upgraded: None,
            weak_commits: None,
            closed_databases: None,
            closed_roles: None,
            altered_parameters: Vec::new(),
            volume_nearly_full: false,
            volume: None,
            wal_volume: None,
            logical_slots: Vec::new(),
            plain_refusals: Default::default(),
            secrets_changed_at_ms: None,
            silence: None,
            divergent: None,
            earlier_divergent: Vec::new(),
            follower: None,
            agent_version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            resume: Some(ResumeStatus::default()),
            first_timeline: None,
            token_state: None,
            awaits_masking: false,
            digest: None,
        };
        let status = Arc::new(Mutex::new(status));
        Self {
            status,
            remark: Arc::default(),
            stopped_at: Arc::default(),
            updated: Arc::default(),
            restarts: Restarts::default(),
        }
    }

    /// A copy of the status.
    #[must_use]
    pub fn status(&self) -> InstanceStatus {
        let mut status = self.status.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(remark) = &*self.remark.lock().unwrap_or_else(PoisonError::into_inner) {
            let separator = if status.message.is_empty() { "" } else { "; " };
            status.message = format!("{}{separator}{remark}", status.message);
        }
        let stopped_at = *self.stopped_at.lock().unwrap_or_else(PoisonError::into_inner);
        status.health.stopped_ms = stopped_at.map(|at| Boottime::now().millis_since(at));
        status
    }

    /// The clients have been served until now. The status tells how long ago that was, until the instance serves again.
    pub(crate) fn note_clean_stop(&self) {
        *self.stopped_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Boottime::now());
    }

    /// For a part of the agent that holds up the present step, and that must not overwrite what the step says.
    pub(crate) fn remark(&self) -> Remark<'_> {
        Remark { board: self, is_said: false }
    }

    fn set_remark(&self, text: Option<String>) {
        *self.remark.lock().unwrap_or_else(PoisonError::into_inner) = text;
        self.updated.notify_waiters();
    }

    /// Changes the status.
    pub fn update<T>(&self, change: impl FnOnce(&mut InstanceStatus) -> T) -> T {
        let mut status = self.status.lock().unwrap_or_else(PoisonError::into_inner);
        let before = status.clone();
        let outcome = change(&mut status);
        // Most updates repeat what is known, and a comparison costs less than the digest of a waiter.
        if *status != before {
            drop(status);
            self.updated.notify_waiters();
        }
        outcome
    }

    /// The status's digest, once it is another than `known`.
    pub async fn await_change(&self, known: u64) -> u64 {
        loop {
            let updated = self.updated.notified();
            match self.status().digest() {
                digest if digest == known => updated.await,
                digest => return digest,
            }
        }
    }

    /// Changes what is shown about `spec.backup.restoreOnCreate`.
    pub fn update_resume<T>(&self, change: impl FnOnce(&mut ResumeStatus) -> T) -> T {
        self.update(|status| change(status.resume.get_or_insert_default()))
    }

    /// Says what the agent is doing.
    pub fn set_phase(&self, phase: Phase, message: impl Into<String>) {
        let message = message.into();
        if matches!(phase, Phase::Primary | Phase::Replica) {
            *self.stopped_at.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
        self.update(|status| {
            if status.phase != phase || status.message != message {
                tracing::info!(phase = ?phase, detail = %message, "phase");
            }
            status.phase = phase;
            status.message = message;
        });
    }
}
