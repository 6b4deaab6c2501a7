//! What was found out about a bucket by using it. It is kept for the process: it is the same for the next connection.

use std::{
    collections::HashMap,
    sync::{
        Arc, LazyLock, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio::sync::OnceCell;

use super::{ObjectStore, create_only::CreateOnly};

/// By endpoint and bucket.
type Known = HashMap<(String, String), Arc<Habits>>;

static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(Mutex::default);

/// What a user is told of [`ObjectStore::keeps_versions`].
pub const OLD_VERSIONS: &str = "the bucket keeps deleted objects as old versions: no space is freed until a lifecycle rule for noncurrent versions removes them";

/// Of one bucket.
#[derive(Debug, Default)]
pub(super) struct Habits {
    /// What becomes of a write that must not replace anything.
    pub(super) create_only: OnceCell<CreateOnly>,
    /// A deletion only hid an object.
    pub(super) keeps_versions: AtomicBool,
    /// A listing has named an object in an archive class.
    pub(super) has_cold_objects: AtomicBool,
}

impl Habits {
    pub(super) fn of(endpoint: &str, bucket: &str) -> Arc<Self> {
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(known.entry((endpoint.to_owned(), bucket.to_owned())).or_default())
    }
}

impl ObjectStore {
    /// What this store makes of writes that must not replace anything; None until there was one.
    #[must_use]
    pub fn create_only(&self) -> Option<CreateOnly> {
        self.habits.create_only.get().copied()
    }

    /// The bucket has answered a deletion by hiding the object, whose bytes stay.
    #[must_use]
    pub fn keeps_versions(&self) -> bool {
        self.habits.keeps_versions.load(Ordering::Relaxed)
    }
}
