//! Tells a cluster at rest that something of it has changed, and when its Lease was renewed.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use pgherd_protocol::lease::StoredRegister;
use tokio::sync::watch;

/// What watches have shown of one cluster.
#[derive(Clone, Debug, Default)]
pub struct Shown {
    /// How often anything but its Lease has changed.
    pub changes: u64,
    /// None where the Lease is missing or unreadable.
    pub renewal: Option<Arc<Renewal>>,
}

/// The last version of a Lease.
#[derive(Debug)]
pub struct Renewal {
    pub stored: StoredRegister,
    /// When it came, in milliseconds of the monotonic clock.
    pub at_ms: u64,
}

/// A channel for each cluster, by namespace and name.
type ByCluster = BTreeMap<(String, String), watch::Sender<Shown>>;

/// Of all clusters; clones share it.
#[derive(Clone, Default)]
pub struct Changes(Arc<Mutex<ByCluster>>);

impl Changes {
    #[must_use]
    pub fn subscribe(&self, namespace: String, cluster: String) -> watch::Receiver<Shown> {
        self.lock().entry((namespace, cluster)).or_default().subscribe()
    }

    /// Comes after the change can be read.
    pub fn tell(&self, namespace: String, cluster: String) {
        if let Some(sender) = self.lock().get(&(namespace, cluster)) {
            sender.send_modify(|shown| shown.changes += 1);
        }
    }

    pub(super) fn tell_all(&self) {
        self.lock().values().for_each(|sender| sender.send_modify(|shown| shown.changes += 1));
    }

    /// A version that comes again, with a new list, is no renewal.
    pub fn tell_lease(&self, namespace: String, cluster: String, renewal: Option<Renewal>) {
        self.lock().entry((namespace, cluster)).or_default().send_modify(|shown| {
            let both = shown.renewal.as_ref().zip(renewal.as_ref());
            if both.is_none_or(|(known, new)| known.stored.view.version != new.stored.view.version) {
                shown.renewal = renewal.map(Arc::new);
            }
        });
    }

    /// Whether the Leases of at least `count` clusters pass the test.
    pub fn has_leases(&self, count: usize, test: impl Fn(&Renewal) -> bool) -> bool {
        let passes = |sender: &&watch::Sender<Shown>| sender.borrow().renewal.as_deref().is_some_and(&test);
        self.lock().values().filter(passes).take(count).count() == count
    }

    /// Forgets the clusters that don't exist any more.
    pub fn retain(&self, exists: impl Fn(&str, &str) -> bool) {
        self.lock().retain(|(namespace, cluster), _| exists(namespace, cluster));
    }

    fn lock(&self) -> MutexGuard<'_, ByCluster> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
