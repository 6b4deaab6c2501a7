//! Says when the register has to be read: when the watch shows another one, or no renewal. What a watch shows can be old, so nothing is
//! decided on it.

use std::{
    pin::pin,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, ResourceExt,
    runtime::{WatchStreamExt, watcher, watcher::Event},
};
use pgherd_core::{
    cluster::register::{LSN_ANNOTATION, REGISTER_ANNOTATION},
    postgres::lsn::Lsn,
};
use tokio::{
    sync::Notify,
    time::{Instant, timeout, timeout_at},
};

use super::store::POLL_EVERY;
use crate::base::clock::Boottime;

/// The next renewal shows within this time.
const RENEWED_WITHIN: Duration = Duration::from_secs(3);
/// A watch that shows nothing for this long may have died without a word.
const DEAD_AFTER: Duration = Duration::from_secs(25);

#[derive(Default)]
pub(super) struct LeaseWatch {
    shown: Mutex<Shown>,
    hint: Notify,
}

#[derive(Default)]
struct Shown {
    register: Option<String>,
    version: Option<(String, Boottime)>,
    position: Option<Lsn>,
    /// Each renewal puts the next read off.
    read_at: Option<Instant>,
}

impl LeaseWatch {
    /// Never ends. It backs off by itself when it fails.
    pub(super) async fn run(&self, api: &Api<Lease>, name: &str) {
        let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
        loop {
            let mut events = pin!(watcher(api.clone(), config.clone()).default_backoff());
            while let Ok(Some(event)) = timeout(DEAD_AFTER, events.next()).await {
                match event {
                    Ok(Event::Apply(lease) | Event::InitApply(lease)) => self.note(&lease),
                    Ok(Event::Delete(_)) => self.note(&Lease::default()),
                    Ok(Event::Init | Event::InitDone) => {}
                    Err(error) => {
                        tracing::debug!(error = %error, "the watch on the Lease failed; it is polled meanwhile")
                    }
                }
            }
        }
    }

    fn note(&self, lease: &Lease) {
        let mut shown = self.shown();
        let (version, register) = (lease.resource_version(), lease.annotations().get(REGISTER_ANNOTATION));
        if shown.version.as_ref().map(|(known, _)| known) != version.as_ref() {
            shown.version = version.map(|version| (version, Boottime::now()));
            shown.read_at = Some(Instant::now() + RENEWED_WITHIN);
        }
        shown.position = lease.annotations().get(LSN_ANNOTATION).and_then(|text| text.parse().ok());
        if shown.register.as_ref() != register {
            shown.register = register.cloned();
            self.hint.notify_one();
        }
    }

    /// A caller that gives up waiting misses nothing.
    pub(super) async fn changed(&self) {
        loop {
            let read_at = *self.shown().read_at.get_or_insert_with(|| Instant::now() + POLL_EVERY);
            let is_hinted = timeout_at(read_at, self.hint.notified()).await.is_ok();
            if is_hinted || self.shown().read_at.take_if(|at| *at == read_at).is_some() {
                return;
            }
        }
    }

    pub(super) fn last_version(&self) -> Option<(String, Boottime)> {
        self.shown().version.clone()
    }

    pub(super) fn last_position(&self) -> Option<Lsn> {
        self.shown().position
    }

    fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_register_is_read_when_it_differs_or_renewals_end() {
        let watch = LeaseWatch::default();
        let show = |version: u32, register: &str| {
            let metadata =
                json!({"resourceVersion": version.to_string(), "annotations": {REGISTER_ANNOTATION: register}});
            watch.note(&serde_json::from_value(json!({"metadata": metadata})).unwrap());
        };
        let waited = async || {
            let began = Instant::now();
            watch.changed().await;
            began.elapsed()
        };
        show(1, "a");
        assert_eq!(waited().await, Duration::ZERO);
        for version in 2..10 {
            show(version, "a");
            assert!(timeout(POLL_EVERY, watch.changed()).await.is_err());
        }
        show(10, "b");
        assert_eq!([waited().await, waited().await, waited().await], [Duration::ZERO, RENEWED_WITHIN, POLL_EVERY]);
    }
}
