//! What was found out about a bucket by using it. It is kept for the process: it is the same for the next connection.

use std::{
    collections::HashMap,
    sync::{
        Arc, LazyLock, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio::time::{Duration, Instant};

use super::ObjectStore;

/// The capabilities, by endpoint and bucket.
type Known = HashMap<(String, String), Arc<Capabilities>>;

static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(Mutex::default);

/// A bucket can stop enforcing create-only writes, as Ceph's do once they keep versions. So a passed trial is trusted only for this time.
pub(super) const TRIAL_LIFETIME: Duration = Duration::from_secs(3_600);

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

/// What is known about one bucket.
#[derive(Debug, Default)]
pub(super) struct Capabilities {
    /// What becomes of a write that must not replace anything, and when that was tried.
    last_trial: Mutex<Option<(CreateOnly, Instant)>>,
    /// Held during a trial, so that concurrent writes share one.
    pub(super) trial_lock: tokio::sync::Mutex<()>,
    /// The store has begun an upload without confirming the checksum that was asked for.
    pub(super) leaves_checksums_unconfirmed: AtomicBool,
    /// A deletion only hid an object.
    pub(super) keeps_versions: AtomicBool,
    /// A listing has named an object in an archive class.
    pub(super) has_cold_objects: AtomicBool,
}

impl Capabilities {
    pub(super) fn of(endpoint: &str, bucket: &str) -> Arc<Self> {
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(known.entry((endpoint.to_owned(), bucket.to_owned())).or_default())
    }

    /// The result of the last trial, or None if a trial is due. The workaround is right for any store, so only `Enforced` expires.
    pub(super) fn trusted_create_only(&self) -> Option<CreateOnly> {
        let (found, at) = self.last_trial()?;
        (found != CreateOnly::Enforced || at.elapsed() < TRIAL_LIFETIME).then_some(found)
    }

    pub(super) fn record_trial(&self, found: CreateOnly) {
        *self.last_trial.lock().unwrap_or_else(PoisonError::into_inner) = Some((found, Instant::now()));
    }

    fn last_trial(&self) -> Option<(CreateOnly, Instant)> {
        *self.last_trial.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ObjectStore {
    /// What this store makes of writes that must not replace anything; None until there was one.
    #[must_use]
    pub fn create_only(&self) -> Option<CreateOnly> {
        self.bucket.capabilities.last_trial().map(|(found, _)| found)
    }

    /// The bucket has answered a deletion by hiding the object, whose bytes stay.
    #[must_use]
    pub fn keeps_versions(&self) -> bool {
        self.bucket.capabilities.keeps_versions.load(Ordering::Relaxed)
    }
}
