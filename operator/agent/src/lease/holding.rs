//! This agent's hold on the register: what was last read of it, the term that it leads, and the fencer's deadline. Who is primary is never
//! decided here.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use pgherd_core::{
    agent_api::InstanceConfig,
    cluster::{
        gate::Pass,
        mark::WalMark,
        register::{LeaseView, Position, PrimaryStall, Register, Term},
    },
};
use pgherd_protocol::lease::RegisterError;
use tokio::sync::watch;

use super::store::RegisterStore;
use crate::{
    base::{clock::Boottime, identity::Identity},
    lease::{
        failsafe_acks::FailsafeAcks,
        fencer::{Fencer, Heartbeat},
        peers::PeerTransport,
    },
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
pub struct PrimaryLeadership {
    pub term: Term,
    pub duty: HolderActivity,
}

/// What the holder does in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HolderActivity {
    /// It makes or upgrades its data directory. No client is admitted, so there is no primary to fence, and the work goes on while the API
    /// server is unreachable.
    Prepare,
    /// It runs PostgreSQL as the primary, under the fence. Until `excused_until` PostgreSQL starts or stops, and need not answer.
    Serve { excused_until: Boottime },
}

/// When this agent last renewed the Lease, and when it first saw after that how another instance serves.
#[derive(Clone, Copy, Debug)]
pub struct Succession {
    pub renewed_at: Boottime,
    pub successor_seen_at: Option<Boottime>,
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

pub struct Lease {
    pub store: Box<dyn RegisterStore>,
    /// As last seen.
    pub register: watch::Sender<Option<Seen>>,
    /// Renewals go on while there is one.
    pub leadership: watch::Sender<Option<PrimaryLeadership>>,
    /// The failsafe acknowledgements that this instance has given to a primary.
    pub failsafe_acks: FailsafeAcks,
    /// The way to whoever may confirm this primary.
    pub peers: Arc<dyn PeerTransport>,
    identity: Identity,
    config: watch::Receiver<Arc<InstanceConfig>>,
    fencer: Fencer,
    /// Held while the fencer is told, so that an end of the leadership is the last that it hears.
    arming: Mutex<()>,
    read_error: Mutex<Option<String>>,
    going_on: Mutex<Option<String>>,
    succession: Mutex<Succession>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn known_mark(lease: &LeaseView) -> WalMark {
    lease.register.known_mark(lease.position.mark)
}

/// The position as it goes into this Lease. Its mark counts only if it is of the present term, and the Lease keeps its own otherwise.
fn advance_mark(lease: &LeaseView, position: Position) -> Position {
    let next = position.mark.filter(|mark| mark.term == lease.register.term);
    Position { mark: next.map(|next| known_mark(lease).followed_by(next)).or(lease.position.mark), ..position }
}

impl Lease {
    #[must_use]
    pub fn new(
        identity: &Identity,
        config: &watch::Receiver<Arc<InstanceConfig>>,
        store: Box<dyn RegisterStore>,
        failsafe_acks: FailsafeAcks,
        peers: Arc<dyn PeerTransport>,
        fencer: Fencer,
    ) -> Self {
        // If an earlier agent of this pod was the primary, the fence may have ended it just now.
        let renewed_at = Boottime::now().minus_millis(config.borrow().timings.fence_ms);
        Self {
            store,
            register: watch::Sender::new(None),
            leadership: watch::Sender::new(None),
            failsafe_acks,
            peers,
            identity: identity.clone(),
            config: config.clone(),
            fencer,
            arming: Mutex::default(),
            read_error: Mutex::default(),
            going_on: Mutex::default(),
            succession: Mutex::new(Succession { renewed_at, successor_seen_at: None }),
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
        // The operator writes the timeline down after it has routed clients to the holder.
        let register = &seen.lease.register;
        let is_another = register.holder.as_ref().is_some_and(|holder| holder.pod != self.identity.pod);
        let mut succession = lock(&self.succession);
        if is_another && register.timeline.is_some() && asked_at > succession.renewed_at {
            succession.successor_seen_at.get_or_insert_with(Boottime::now);
        }
        seen
    }

    #[must_use]
    pub fn succession(&self) -> Succession {
        *lock(&self.succession)
    }

    /// Somebody leads, as far as can be seen from here: the Lease is renewed.
    #[must_use]
    pub fn is_renewed(&self) -> bool {
        let fence_ms = self.config.borrow().timings.fence_ms;
        self.register.borrow().as_ref().is_some_and(|seen| {
            let register = &seen.lease.register;
            let is_led = !register.state().is_term_over();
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
        is_mine && register.term == term && !register.state().is_term_over()
    }

    /// What the Lease knows of the cluster's content, as last seen.
    #[must_use]
    pub fn known_mark(&self) -> WalMark {
        self.register.borrow().as_ref().map(|seen| known_mark(&seen.lease)).unwrap_or_default()
    }

    /// From now on this agent leads the pass's term, and renews. Nothing serves without that, so every primary has passed the gate.
    pub fn lead(&self, pass: &Pass, excused_until: Boottime) {
        self.leadership
            .send_replace(Some(PrimaryLeadership { term: pass.term(), duty: HolderActivity::Serve { excused_until } }));
    }

    /// From now on this agent renews `term` without the fence, while it makes the data directory. PostgreSQL must not run as a primary.
    pub fn prepare(&self, term: Term) -> Result<(), LeaseError> {
        let _order = lock(&self.arming);
        self.leadership.send_replace(Some(PrimaryLeadership { term, duty: HolderActivity::Prepare }));
        self.fencer.send(Heartbeat::Disarm).map_err(LeaseError::Fencer)
    }

    /// Moves the time until which a primary's PostgreSQL need not answer.
    pub fn excuse_until(&self, until: Boottime) {
        self.leadership.send_if_modified(|leadership| {
            if let Some(PrimaryLeadership { duty: HolderActivity::Serve { excused_until }, .. }) = leadership {
                *excused_until = until;
            }
            // It is no reason to renew at once.
            false
        });
    }

    /// Has the next renewal be sent now.
    pub fn renew_now(&self) {
        self.leadership.send_modify(|_| ());
    }

    #[must_use]
    pub fn led_term(&self) -> Option<Term> {
        self.leadership.borrow().map(|leadership| leadership.term)
    }

    /// A compare-and-swap that also writes this agent's boot nonce, address and stall; returns the time before it was sent.
    async fn write_renewal(
        &self,
        term: Term,
        position: impl Fn() -> Option<Position>,
        stall: Option<PrimaryStall>,
    ) -> Result<Boottime, LeaseError> {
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
            let is_confirmed = register.confirmed_stall().is_some();
            register.stall = stall.map(|stall| PrimaryStall { is_confirmed, ..stall });
            let (asked_at, position) = (Boottime::now(), position().map(|it| advance_mark(&seen.lease, it)));
            match self.store.replace(seen.lease.version.clone(), register, position).await {
                Ok(lease) => {
                    *lock(&self.succession) = Succession { renewed_at: Boottime::now(), successor_seen_at: None };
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
    pub(crate) async fn renew_to_begin(
        &self,
        term: Term,
        position: impl Fn() -> Option<Position>,
    ) -> Result<(), LeaseError> {
        let from = self.write_renewal(term, position, None).await?;
        self.fencer.send(Heartbeat::Arm(self.deadline(from))).map_err(LeaseError::Fencer)
    }

    /// One renewal of a term that is led.
    pub(crate) async fn renew_while_led(
        &self,
        term: Term,
        position: impl Fn() -> Option<Position>,
        stall: Option<PrimaryStall>,
    ) -> Result<(), LeaseError> {
        let from = self.write_renewal(term, position, stall).await?;
        self.arm_while_led(term, from)
    }

    /// Tells the fencer of a new deadline if the term is still led: an answer that comes after the end of a leadership must not have the
    /// fencer kill what runs in its place.
    pub(crate) fn arm_while_led(&self, term: Term, from: Boottime) -> Result<(), LeaseError> {
        let deadline = self.deadline(from);
        let _order = lock(&self.arming);
        let serves = self
            .leadership
            .borrow()
            .is_some_and(|leadership| leadership.term == term && leadership.duty != HolderActivity::Prepare);
        if serves { self.fencer.send(Heartbeat::Arm(deadline)).map_err(LeaseError::Fencer) } else { Ok(()) }
    }

    /// The register has taken the role from a holder that prepares its data. That work may last for hours and can't be interrupted from
    /// inside, so the fencer ends it, unless the control loop gives up the leadership before.
    pub(crate) fn fence_preparation(&self, term: Term) -> Result<(), LeaseError> {
        let deadline = self.deadline(self.succession().renewed_at);
        let _order = lock(&self.arming);
        let prepares = *self.leadership.borrow() == Some(PrimaryLeadership { term, duty: HolderActivity::Prepare });
        if prepares { self.fencer.send(Heartbeat::Arm(deadline)).map_err(LeaseError::Fencer) } else { Ok(()) }
    }

    /// Ends the leadership: there is nothing left to fence.
    pub fn disarm(&self) -> io::Result<()> {
        let _order = lock(&self.arming);
        self.leadership.send_replace(None);
        self.fencer.send(Heartbeat::Disarm)
    }

    /// Writes `released`, with the position of the shutdown checkpoint after a clean stop, if the register still names this pod in this term.
    /// PostgreSQL must be down. After an error the Lease runs out by itself.
    pub async fn release(&self, term: Term, end: Option<Position>) -> Result<(), LeaseError> {
        self.release_as(term, end, Some).await
    }

    /// The same after PostgreSQL was killed for a confirmed stall. A renewal that precedes another start removes the stall, so this can't
    /// release the Lease of a server that the control loop has started meanwhile.
    pub async fn release_stalled(&self, term: Term) -> Result<(), LeaseError> {
        self.release_as(term, None, |register| register.confirmed_stall().is_some().then_some(register)).await
    }

    /// The same for data that has not passed the gate. An election follows, even if there is no other instance.
    pub async fn release_doubted(&self, term: Term) -> Result<(), LeaseError> {
        self.release_as(term, None, |register| Some(Register { is_doubted: true, ..register })).await
    }

    /// `amend` gets the released register, and gives the one to write, if any.
    async fn release_as(
        &self,
        term: Term,
        end: Option<Position>,
        amend: fn(Register) -> Option<Register>,
    ) -> Result<(), LeaseError> {
        // What the last renewal left is current as a rule: the first try needs no read.
        let mut known = self.register.borrow().clone().filter(|seen| self.still_holds(&seen.lease.register, term));
        for _ in 0..=ATTEMPTS {
            let seen = match known.take() {
                Some(seen) => seen,
                None => self.refresh().await?,
            };
            let shutdown_lsn = end.map(|end| end.flushed);
            let released = amend(Register { released: true, shutdown_lsn, ..seen.lease.register.clone() });
            let Some(register) = released.filter(|_| self.still_holds(&seen.lease.register, term)) else {
                return Ok(());
            };
            let (asked_at, end) = (Boottime::now(), end.map(|end| advance_mark(&seen.lease, end)));
            match self.store.replace(seen.lease.version, register, end).await {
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

    pub(crate) fn set_read_error(&self, error: Option<String>) {
        *lock(&self.read_error) = error;
    }

    /// By whose word this primary goes on although its Lease can't be renewed, for people.
    #[must_use]
    pub fn going_on(&self) -> Option<String> {
        lock(&self.going_on).clone()
    }

    pub(crate) fn set_going_on(&self, by: Option<String>) {
        *lock(&self.going_on) = by;
    }
}
