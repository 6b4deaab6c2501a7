//! A standby can have consistent data, replay WAL, and still admit no session; [`Lockout`] has the causes. After a crash of the primary
//! only a promotion ends that state, so no step of a recovery may need SQL. The same holds if it refuses only the agent.
//!
//! The steps do not have to know of this. Their session ([`session`]) uses SQL while it can. Otherwise it observes the server from
//! outside ([`sample`]), and promotes it by a signal. This file finds out which of the two applies.

mod sample;
pub(crate) mod session;
pub(crate) mod wal;

use std::{
    error::Error,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pgherd_core::agent_api::Lockout;

use self::wal::WalReader;
use super::{
    commit_wait::CommitWait,
    log::LogWatch,
    session::OwnSession,
    sql::{SUPERUSER, SqlError, is_starting},
    stray,
};
use crate::base::{clock::Boottime, layout::Layout};

/// An ordinary standby admits sessions within this time after its data has become consistent.
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);

/// What all sessions know of one start of the server.
pub(super) struct LockoutWatch {
    layout: Layout,
    log: Arc<LogWatch>,
    /// The server has admitted a session.
    has_opened: AtomicBool,
    /// A session has had a timeout, whose cause may still be there.
    has_timed_out: AtomicBool,
    wal: WalReader,
    /// The agent's sessions in its own database.
    sessions: Mutex<Vec<Weak<OwnSession>>>,
    pub(super) commit_wait: Arc<CommitWait>,
}

impl LockoutWatch {
    pub(super) fn new(layout: &Layout, log: &Arc<LogWatch>) -> Arc<Self> {
        Arc::new(Self {
            layout: layout.clone(),
            log: Arc::clone(log),
            has_opened: AtomicBool::new(false),
            has_timed_out: AtomicBool::new(false),
            wal: WalReader::default(),
            sessions: Mutex::default(),
            commit_wait: Arc::default(),
        })
    }

    /// Why the server admits no session now. For a server that answers, this reads no file.
    fn observe(&self) -> Option<Lockout> {
        let is_overdue = Boottime::now().since(self.log.recovery().consistent_at?) >= OPEN_TIMEOUT;
        if is_overdue && !self.has_opened.load(Ordering::SeqCst) && is_starting(&self.layout.pgdata) {
            return Some(Lockout::Subtransactions);
        }
        if !self.has_timed_out.load(Ordering::SeqCst) {
            return None;
        }
        let is_blocked = self.waits_for_replayed_lock();
        self.has_timed_out.store(is_blocked, Ordering::SeqCst);
        is_blocked.then_some(Lockout::CatalogLock)
    }

    fn note<T>(&self, answer: Result<T, SqlError>) -> Result<T, SqlError> {
        match &answer {
            Ok(_) => self.has_opened.store(true, Ordering::SeqCst),
            Err(SqlError::Timeout) => self.has_timed_out.store(true, Ordering::SeqCst),
            Err(_) => {}
        }
        answer
    }

    /// The process of a session that has timed out goes on waiting for its lock, and says so in its title. During a recovery only the
    /// replay holds locks that can block it.
    fn waits_for_replayed_lock(&self) -> bool {
        let pgdata = &self.layout.pgdata;
        let mut titles =
            stray::of_kind(pgdata, &format!("{SUPERUSER} postgres [local]")).into_iter().map(stray::read_title);
        titles.any(|title| title.trim_end_matches(['\0', ' ']).ends_with(" waiting")) && self.is_recovering()
    }

    fn is_recovering(&self) -> bool {
        !stray::of_kind(&self.layout.pgdata, "startup ").is_empty()
    }

    fn note_session(&self, session: &Arc<OwnSession>) {
        let mut sessions = self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.retain(|known| known.strong_count() > 0);
        sessions.push(Arc::downgrade(session));
    }

    /// An open session that takes samples. Those run only short statements and no transaction, so a step can share one.
    fn find_shared_session(&self) -> Option<Arc<OwnSession>> {
        let sessions = self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.iter().filter_map(Weak::upgrade).find(|open| open.sampler.has_sampled() && !open.session.is_closed())
    }
}

fn failed_to<E: Error + Send + Sync + 'static>(action: &'static str) -> impl FnOnce(E) -> SqlError {
    move |error| SqlError::WithoutSession { action, source: Box::new(error) }
}
