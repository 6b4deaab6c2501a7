//! The signals by which a container is told to end. An image can name another one than SIGTERM: that of `postgres` names SIGINT.

use std::{io, time::Duration};

use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    time::{Instant, sleep},
};

const POLL: Duration = Duration::from_millis(100);

/// Process 1 of a container ends by no signal that it does not ask for.
pub struct EndSignals([Signal; 3]);

impl EndSignals {
    /// # Errors
    /// If the runtime can't listen.
    pub fn listen() -> io::Result<Self> {
        Ok(Self([signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?, signal(SignalKind::quit())?]))
    }

    /// Returns when one has come.
    pub async fn recv(&mut self) {
        let [terminate, interrupt, quit] = &mut self.0;
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            _ = quit.recv() => {}
        }
    }
}

/// Returns when a pod that ends has had no client for `idle`, or when it can't tell.
pub async fn await_no_clients<E, F: Future<Output = Result<bool, E>>>(
    idle: Duration,
    has_clients: impl Fn() -> F,
) -> Result<(), E> {
    let mut seen_at = Instant::now();
    while seen_at.elapsed() < idle {
        sleep(POLL).await;
        if has_clients().await? {
            seen_at = Instant::now();
        }
    }
    Ok(())
}
