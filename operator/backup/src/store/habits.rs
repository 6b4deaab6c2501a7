//! What was found out about a bucket by using it. It is kept for the process: it is the same for the next connection.

use std::{
    collections::HashMap,
    sync::{
        Arc, LazyLock, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio::sync::OnceCell;

use super::ObjectStore;

/// By endpoint and bucket.
type Known = HashMap<(String, String), Arc<Habits>>;

static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(Mutex::default);

/// What a user is told of [`ObjectStore::keeps_versions`].
pub const OLD_VERSIONS: &str = "the bucket keeps deleted objects as old versions: no space is freed until a lifecycle rule for noncurrent versions removes them";

/// What a store makes of a write with `If-None-Match: *` where there is an object of the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateOnly {
    /// It refuses the write, as it should.
    Enforced,
    /// It takes no notice, and replaces the object.
    Ignored,
    /// It does not know the header, and refuses any write that has it.
    Refused,
}

impl CreateOnly {
    /// What a user should know of the archive in such a store; None where all is well.
    #[must_use]
    pub fn describe_risk(self) -> Option<&'static str> {
        match self {
            Self::Enforced => None,
            Self::Ignored | Self::Refused => Some(
                "the object store has no create-only writes (If-None-Match): pgherd checks before and after each write, but two \
                 primaries that archive a file of the same name at the same moment could overwrite each other's",
            ),
        }
    }
}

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
        self.bucket.habits.create_only.get().copied()
    }

    /// The bucket has answered a deletion by hiding the object, whose bytes stay.
    #[must_use]
    pub fn keeps_versions(&self) -> bool {
        self.bucket.habits.keeps_versions.load(Ordering::Relaxed)
    }
}
