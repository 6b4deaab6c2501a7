//! This agent's hold on the register: what was last read of it, the term that it leads, and the fencer's deadline. Who is primary is never
//! decided here.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use pgherd_core::{
    agent_api::InstanceConfig,
    cluster::register::{LeaseView, Position, Register, Term},
    postgres::lsn::Lsn,
};
use tokio::sync::watch;

use super::store::{RegisterError, RegisterStore};
use crate::{
    clock::Boottime,
    failsafe::{book::PromiseBook, peers::PeerTransport},
    fencer::{Fencer, Heartbeat},
    identity::Identity,
};

/// Tries of a write that somebody else's write got in the way of.
const ATTEMPTS: usize = 4;

/// The register as it was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub lease: LeaseView,
    /// Just before it was asked for.
    pub asked_at: Boottime,
    /// The same for the first time that this version was seen.
    pub unchanged_since: Boottime,
}

/// The term that this agent leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenure {
    pub term: Term,
    /// Until then PostgreSQL need not answer: it starts or stops. The disk must work all the same.
    pub excused_until: Boottime,
}

/// Why a renewal or a release did not happen.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// The register names somebody else, another term, or a failover has begun.
    #[error("the register no longer names this pod as primary of term {0}")]
    Lost(Term),
    /// The volume takes no writes: a server could not run on it, and each try to start one would keep others from being chosen.
    #[error("the volume did not take a write for several seconds: the Lease is not renewed")]
    Disk,
    /// The register could not be read or written.
    #[error(transparent)]
    Register(#[from] RegisterError),
    /// The fencer could not be told: without it nothing may run as primary.
    #[error("pgherd's supervisor process (PID 1) can't be reached")]
    Fencer(#[source] io::Error),
}

/// See the module.
pub struct Lease {
    pub store: Box<dyn RegisterStore>,
    /// As last seen.
    pub register: watch::Sender<Option<Seen>>,
    /// Renewals go on while there is one.
    pub tenure: watch::Sender<Option<Tenure>>,
    /// What this instance has promised to a primary.
    pub promises: PromiseBook,
    /// The way to whoever may confirm this primary.
    pub peers: Arc<dyn PeerTransport>,
    identity: Identity,
    config: watch::Receiver<Arc<InstanceConfig>>,
    fencer: Fencer,
    /// Held while the fencer is told, so that an end of the tenure is the last that it hears.
    arming: Mutex<()>,
    read_error: Mutex<Option<String>>,
    going_on: Mutex<Option<String>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Lease {
    #[must_use]
    pub fn new(
        identity: &Identity,
        config: &watch::Receiver<Arc<InstanceConfig>>,
        store: Box<dyn RegisterStore>,
        promises: PromiseBook,
        peers: Arc<dyn PeerTransport>,
        fencer: Fencer,
    ) -> Self {
        Self {
            store,
            register: watch::Sender::new(None),
            tenure: watch::Sender::new(None),
            promises,
            peers,
            identity: identity.clone(),
            config: config.clone(),
            fencer,
            arming: Mutex::default(),
            read_error: Mutex::default(),
            going_on: Mutex::default(),
        }
    }

    /// Reads the register and publishes what is there. After an error what was seen before stays published.
    pub async fn refresh(&self) -> Result<Seen, RegisterError> {
        let asked_at = Boottime::now();
        let lease = self.store.read().await?;
        Ok(self.publish(lease, asked_at))
    }

    /// An answer to an older question never replaces one to a newer.
    fn publish(&self, lease: LeaseView, asked_at: Boottime) -> Seen {
        let mut seen = Seen { lease, asked_at, unchanged_since: asked_at };
        self.register.send_if_modified(|current| {
            if let Some(known) = current.as_ref().filter(|known| known.lease.version == seen.lease.version) {
                seen.unchanged_since = known.unchanged_since;
            }
            let newer = current.as_ref().is_none_or(|known| known.asked_at <= seen.asked_at);
            let changed = newer && current.as_ref().is_none_or(|known| known.lease.register != seen.lease.register);
            if newer {
                *current = Some(seen.clone());
            }
            changed
        });
        seen
    }

    /// Somebody leads, as far as can be seen from here: the Lease is renewed.
    #[must_use]
    pub fn is_renewed(&self) -> bool {
        let fence_ms = self.config.borrow().timings.fence_ms;
        self.register.borrow().as_ref().is_some_and(|seen| {
            let register = &seen.lease.register;
            let is_led = !register.released && !register.is_sealing();
            let renewed_at = match self.store.watched() {
                Some((version, at)) if version == seen.lease.version => at.min(seen.unchanged_since),
                Some((_, at)) => at.max(seen.unchanged_since),
                None => seen.unchanged_since,
            };
            is_led && Boottime::now() < renewed_at.plus_millis(fence_ms)
        })
    }

    /// The register as last seen.
    #[must_use]
    pub fn known(&self) -> Option<Register> {
        self.register.borrow().as_ref().map(|seen| seen.lease.register.clone())
    }

    /// True while the register says that this pod leads `term` and may go on.
    #[must_use]
    pub fn still_holds(&self, register: &Register, term: Term) -> bool {
        let is_mine = register
            .holder
            .as_ref()
            .is_some_and(|holder| holder.pod == self.identity.pod && holder.pod_uid == self.identity.pod_uid);
        is_mine && register.term == term && !register.is_sealing() && !register.released
    }

    /// From now on this agent leads `term`, and renews.
    pub fn lead(&self, term: Term, excused_until: Boottime) {
        self.tenure.send_replace(Some(Tenure { term, excused_until }));
    }

    #[must_use]
    pub fn led_term(&self) -> Option<Term> {
        self.tenure.borrow().map(|tenure| tenure.term)
    }

    /// A compare-and-swap that also writes this agent's boot nonce and address; returns the time before it was sent.
    async fn write_renewal(&self, term: Term, position: impl Fn() -> Option<Position>) -> Result<Boottime, LeaseError> {
        let known = self.register.borrow().clone();
        let mut seen = match known {
            Some(seen) => seen,
            None => self.refresh().await?,
        };
        for _ in 0..ATTEMPTS {
            if !self.still_holds(&seen.lease.register, term) {
                return Err(LeaseError::Lost(term));
            }
            let mut register = seen.lease.register.clone();
            if let Some(holder) = register.holder.as_mut() {
                holder.boot_nonce.clone_from(&self.identity.boot_nonce);
                holder.address = self.identity.address.or(holder.address);
            }
            let asked_at = Boottime::now();
            match self.store.replace(seen.lease.version.clone(), register, position()).await {
                Ok(lease) => {
                    self.publish(lease, asked_at);
                    return Ok(asked_at);
                }
                Err(RegisterError::Conflict) => seen = self.refresh().await?,
                Err(error) => return Err(error.into()),
            }
        }
        Err(RegisterError::Conflict.into())
    }

    fn deadline(&self, from: Boottime) -> Boottime {
        from.plus_millis(self.config.borrow().timings.fence_ms)
    }

    /// One renewal before a server is started or promoted, then the new deadline to the fencer, counted from before the request was sent.
    pub(super) async fn renew_to_begin(
        &self,
        term: Term,
        position: impl Fn() -> Option<Position>,
    ) -> Result<(), LeaseError> {
        let from = self.write_renewal(term, position).await?;
        self.fencer.send(Heartbeat::Arm(self.deadline(from))).map_err(LeaseError::Fencer)
    }

    /// One renewal of a term that is led.
    pub(super) async fn renew_while_led(
        &self,
        term: Term,
        position: impl Fn() -> Option<Position>,
    ) -> Result<(), LeaseError> {
        let from = self.write_renewal(term, position).await?;
        self.arm_while_led(term, from)
    }

    /// Tells the fencer of a new deadline if the term is still led: an answer that comes after the end of a tenure must not have the
    /// fencer kill what runs in its place.
    pub(super) fn arm_while_led(&self, term: Term, from: Boottime) -> Result<(), LeaseError> {
        let deadline = self.deadline(from);
        let _order = lock(&self.arming);
        match self.led_term() {
            Some(led) if led == term => self.fencer.send(Heartbeat::Arm(deadline)).map_err(LeaseError::Fencer),
            _ => Ok(()),
        }
    }

    /// Ends the tenure: there is nothing left to fence.
    pub fn disarm(&self) -> io::Result<()> {
        let _order = lock(&self.arming);
        self.tenure.send_replace(None);
        self.fencer.send(Heartbeat::Disarm)
    }

    /// Writes `released`, with the position of the shutdown checkpoint after a clean stop, if the register still names this pod in this term.
    /// PostgreSQL must be down. After an error the Lease runs out by itself.
    pub async fn release(&self, term: Term, end: Option<Lsn>) -> Result<(), LeaseError> {
        // What the last renewal left is current as a rule: the first try needs no read.
        let mut known = self.register.borrow().clone().filter(|seen| self.still_holds(&seen.lease.register, term));
        for _ in 0..=ATTEMPTS {
            let seen = match known.take() {
                Some(seen) => seen,
                None => self.refresh().await?,
            };
            if !self.still_holds(&seen.lease.register, term) {
                return Ok(());
            }
            let register = Register { released: true, shutdown_lsn: end, ..seen.lease.register };
            let asked_at = Boottime::now();
            match self.store.replace(seen.lease.version, register, end.map(Position::end)).await {
                Ok(lease) => {
                    self.publish(lease, asked_at);
                    return Ok(());
                }
                Err(RegisterError::Conflict) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(RegisterError::Conflict.into())
    }

    /// Why the register can't be read at present.
    #[must_use]
    pub fn read_error(&self) -> Option<String> {
        lock(&self.read_error).clone()
    }

    pub(super) fn set_read_error(&self, error: Option<String>) {
        *lock(&self.read_error) = error;
    }

    /// By whose word this primary goes on although its Lease can't be renewed, for people.
    #[must_use]
    pub fn going_on(&self) -> Option<String> {
        lock(&self.going_on).clone()
    }

    pub(super) fn set_going_on(&self, by: Option<String>) {
        *lock(&self.going_on) = by;
    }
}
