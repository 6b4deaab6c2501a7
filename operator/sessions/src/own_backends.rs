//! The processes of PostgreSQL that serve this agent's own sessions. Their titles are the same as that of a superuser who runs psql in the pod.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio_postgres::{Client, NoTls};

static PIDS: Mutex<Vec<i32>> = Mutex::new(Vec::new());

/// The process counts as the agent's own until this is dropped.
pub(super) struct OwnBackend(i32);

impl OwnBackend {
    /// The client library does not tell the process ID, and a query for it would cost each new session a round trip. So it is read from a
    /// cancel request that is written into memory: its length, its code, and then the ID.
    pub(super) async fn register(client: &Client) -> Option<Self> {
        let mut request = std::io::Cursor::new(Vec::new());
        client.cancel_token().cancel_query_raw(&mut request, NoTls).await.ok()?;
        let pid = i32::from_be_bytes(request.get_ref().get(8..12)?.try_into().ok()?);
        lock().push(pid);
        Some(Self(pid))
    }
}

impl Drop for OwnBackend {
    fn drop(&mut self) {
        let mut pids = lock();
        if let Some(index) = pids.iter().position(|pid| *pid == self.0) {
            pids.swap_remove(index);
        }
    }
}

/// Whether this process serves a session of the agent.
#[must_use]
pub fn is_own_backend(pid: i32) -> bool {
    lock().contains(&pid)
}

fn lock() -> MutexGuard<'static, Vec<i32>> {
    PIDS.lock().unwrap_or_else(PoisonError::into_inner)
}
