//! Where the register is kept: a trait with the three things that an agent does to it, and an in-memory register for
//! tests. The one in a Lease is in [`crate::lease::kubernetes`]. Decides nothing.

use std::{
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use pgherd_core::{
    cluster::register::{LeaseView, Position, Register},
    postgres::lsn::Lsn,
};
use pgherd_protocol::lease::RegisterError;
use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

use crate::base::clock::Boottime;

/// The register is read this often while no watch shows renewals.
pub const POLL_EVERY: Duration = Duration::from_secs(2);

/// The register, changed by compare-and-swap.
pub trait RegisterStore: Send + Sync + 'static {
    /// Reads with a quorum read.
    fn read(&self) -> BoxFuture<'_, Result<LeaseView, RegisterError>>;
    /// Replaces the register that was read as `version`, renews, and writes the primary's position when given.
    /// Answers with what is then there.
    fn replace(
        &self,
        version: String,
        register: Register,
        position: Option<Position>,
    ) -> BoxFuture<'_, Result<LeaseView, RegisterError>>;
    /// Returns when the register may have changed; only a hint, reading decides. A renewal is no change.
    fn changed(&self) -> BoxFuture<'_, ()>;
    /// The version that a watch showed last, and when it came.
    fn watched(&self) -> Option<(String, Boottime)> {
        None
    }
    /// What the primary had flushed at the last renewal that a watch showed.
    fn watched_position(&self) -> Option<Lsn> {
        None
    }
}

#[derive(Debug, Default)]
pub struct MemoryRegister {
    state: Mutex<(Register, u64, Position)>,
    cut_off: AtomicBool,
    hanging: watch::Sender<bool>,
    notify: Notify,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MemoryRegister {
    /// Starts with this register.
    #[must_use]
    pub fn new(register: Register) -> Self {
        Self { state: Mutex::new((register, 1, Position::default())), ..Self::default() }
    }

    /// Changes the register as the operator would, whatever its version is.
    pub fn edit(&self, change: impl FnOnce(&mut Register)) {
        let mut state = lock(&self.state);
        change(&mut state.0);
        state.1 += 1;
        drop(state);
        self.notify.notify_waiters();
    }

    /// What is there now.
    #[must_use]
    pub fn view(&self) -> LeaseView {
        let state = lock(&self.state);
        LeaseView { register: state.0.clone(), version: state.1.to_string(), position: state.2 }
    }

    /// Lets every access fail, or no longer.
    pub fn set_reachable(&self, reachable: bool) {
        self.cut_off.store(!reachable, Ordering::SeqCst);
    }

    /// Lets every access wait for ever, or no longer.
    pub fn set_hanging(&self, hanging: bool) {
        self.hanging.send_replace(hanging);
    }

    async fn wait_while_hanging(&self) {
        let _ = self.hanging.subscribe().wait_for(|hanging| !hanging).await;
    }

    fn check_reachable(&self) -> Result<(), RegisterError> {
        if self.cut_off.load(Ordering::SeqCst) { Err(RegisterError::Unreachable("cut off".into())) } else { Ok(()) }
    }

    fn swap(&self, version: &str, register: Register, position: Option<Position>) -> Result<LeaseView, RegisterError> {
        self.check_reachable()?;
        let mut state = lock(&self.state);
        if state.1.to_string() != version {
            return Err(RegisterError::Conflict);
        }
        *state = (register, state.1 + 1, position.unwrap_or(state.2));
        drop(state);
        self.notify.notify_waiters();
        Ok(self.view())
    }
}

impl RegisterStore for std::sync::Arc<MemoryRegister> {
    fn read(&self) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        Box::pin(async move {
            self.wait_while_hanging().await;
            self.check_reachable().map(|()| self.view())
        })
    }

    fn replace(
        &self,
        version: String,
        register: Register,
        position: Option<Position>,
    ) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        Box::pin(async move {
            self.wait_while_hanging().await;
            self.swap(&version, register, position)
        })
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(timeout(POLL_EVERY, self.notify.notified()).map(drop))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use pgherd_core::{cluster::register::Term, postgres::lsn::Lsn};

    use super::*;

    #[tokio::test]
    async fn of_two_writers_with_the_same_version_one_wins() {
        let store = Arc::new(MemoryRegister::new(Register::default()));
        let read = store.read().await.unwrap();
        let mut first = read.register.clone();
        first.term = Term(1);
        let written = store.replace(read.version.clone(), first, Some(Position::end(Lsn(9)))).await.unwrap();
        assert_eq!((written.register.term, written.position.flushed), (Term(1), Lsn(9)));
        assert!(matches!(store.replace(read.version, Register::default(), None).await, Err(RegisterError::Conflict)));
    }
}
