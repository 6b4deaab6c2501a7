//! Whether this process leads, for everybody who asks, and the client that writes only while it does.

use std::{sync::Arc, time::Duration};

use http::{Method, Request};
use kube::{Client, client::Body};
use pgherd_core::cluster::slowdown::Slowdown;
use tokio::{sync::watch, time::Instant};

/// The [`Elector`](super::Elector) keeps it current.
#[derive(Clone, Debug)]
pub struct Leadership {
    started: Instant,
    state: Arc<watch::Sender<State>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct State {
    /// This process leads until so long after `started`.
    until: Duration,
    slowdown: Slowdown,
}

impl Default for Leadership {
    fn default() -> Self {
        Self { started: Instant::now(), state: Arc::new(watch::Sender::new(State::default())) }
    }
}

impl Leadership {
    /// True while this process leads.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.elapsed() < self.state.borrow().until
    }

    /// Returns at once while this process leads. If the Lease was not renewed in time, it waits for the next renewal, which succeeds
    /// only if nobody else has led.
    pub async fn await_lead(&self) {
        let mut states = self.state.subscribe();
        // An error would mean that the sender is gone, and `self` holds it.
        while !self.holds() && states.changed().await.is_ok() {}
    }

    /// How slowly the API server has lately answered the requests for the leader Lease.
    #[must_use]
    pub fn slowdown(&self) -> Slowdown {
        self.state.borrow().slowdown
    }

    /// A client whose writes wait while this process does not lead. Its reads and watches go on.
    #[must_use]
    pub fn guard_writes(&self, client: &Client) -> Client {
        let (leadership, inner) = (self.clone(), client.clone());
        let service = tower::service_fn(move |request: Request<Body>| {
            let (leadership, inner) = (leadership.clone(), inner.clone());
            async move {
                if request.method() != Method::GET {
                    leadership.await_lead().await;
                }
                inner.send(request).await
            }
        });
        Client::new(service, client.default_namespace())
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// For how long this process has not led.
    pub(super) fn paused_for(&self) -> Duration {
        self.elapsed().saturating_sub(self.state.borrow().until)
    }

    pub(super) fn lead_until(&self, until: Duration) {
        self.state.send_modify(|state| state.until = until);
    }

    pub(super) fn lead_at_most_until(&self, until: Duration) {
        self.state.send_modify(|state| state.until = state.until.min(until));
    }

    pub(super) fn set_slowdown(&self, slowdown: Slowdown) {
        self.state.send_modify(|state| state.slowdown = slowdown);
    }
}
