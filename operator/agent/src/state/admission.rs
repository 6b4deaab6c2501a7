//! Whether clients are let in, for each start of the server. Once they are, it stays so until the server is started anew.

use tokio::sync::watch;

use crate::base::clock::Boottime;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdmissionStage {
    Closed,
    /// Enough voters have everything; the configuration is to be written.
    Passed,
    Open,
}

/// Of one start of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) generation: u64,
    stage: AdmissionStage,
    pub(crate) since: Boottime,
    waits_for: String,
}

impl Entry {
    pub(crate) fn is_closed(&self) -> bool {
        self.stage == AdmissionStage::Closed
    }
}

/// What is decided, and what of it is in force.
#[derive(Debug)]
pub struct Admission {
    pub(crate) entry: watch::Sender<Option<Entry>>,
}

impl Default for Admission {
    fn default() -> Self {
        Self { entry: watch::Sender::new(None) }
    }
}

impl Admission {
    /// Begins for this start of the server: open where nothing is to be waited for. Changes nothing when it has begun already.
    pub fn begin(&self, generation: u64, opens_at_once: impl FnOnce() -> bool) {
        let waits_for = "clients are let in once PostgreSQL has ended its recovery".to_owned();
        self.entry.send_if_modified(|entry| {
            let new = entry.as_ref().is_none_or(|entry| entry.generation != generation);
            if new {
                let stage = if opens_at_once() { AdmissionStage::Open } else { AdmissionStage::Closed };
                *entry = Some(Entry { generation, stage, since: Boottime::now(), waits_for });
            }
            new
        });
    }

    pub(crate) fn stage(&self, generation: u64) -> AdmissionStage {
        let entry = self.entry.borrow();
        entry
            .as_ref()
            .filter(|entry| entry.generation == generation)
            .map_or(AdmissionStage::Closed, |entry| entry.stage)
    }

    /// Clients may be let in: pg_hba.conf is to be written in full.
    #[must_use]
    pub fn admits(&self, generation: u64) -> bool {
        self.stage(generation) != AdmissionStage::Closed
    }

    /// Clients are let in.
    #[must_use]
    pub fn is_open(&self, generation: u64) -> bool {
        self.stage(generation) == AdmissionStage::Open
    }

    /// Returns once clients may be let in, or no server is started.
    pub async fn await_passed(&self) {
        let passed = |entry: &Option<Entry>| entry.as_ref().is_none_or(|entry| !entry.is_closed());
        // The sender is this one's.
        let _ = self.entry.subscribe().wait_for(passed).await;
    }

    /// What the admission waits for, as a message.
    #[must_use]
    pub fn waits_for(&self) -> String {
        self.entry.borrow().as_ref().map(|entry| entry.waits_for.clone()).unwrap_or_default()
    }

    /// The configuration that lets clients in is in force; true when it was not before.
    pub fn note_open(&self, generation: u64) -> bool {
        self.advance(generation, AdmissionStage::Passed, AdmissionStage::Open)
    }

    pub(crate) fn advance(&self, generation: u64, from: AdmissionStage, to: AdmissionStage) -> bool {
        self.entry.send_if_modified(|entry| match entry {
            Some(entry) if entry.generation == generation && entry.stage == from => {
                entry.stage = to;
                true
            }
            _ => false,
        })
    }

    /// That start of the server is over: whoever starts the next one begins anew.
    pub(crate) fn forget(&self, generation: u64) {
        self.entry.send_if_modified(|entry| {
            let outdated = entry.as_ref().is_some_and(|entry| entry.generation == generation && entry.is_closed());
            if outdated {
                *entry = None;
            }
            outdated
        });
    }

    pub(crate) fn note_waiting(&self, generation: u64, why: String) {
        self.entry.send_if_modified(|entry| {
            if let Some(entry) = entry.as_mut().filter(|entry| entry.generation == generation) {
                entry.waits_for = why;
            }
            // Nobody waits for a text.
            false
        });
    }
}
