//! What the archive has delivered to a recovery. PostgreSQL admits no session while it recovers to a target, so this is how the agent
//! knows how far the replay is, and whether the object store has ended it.

use std::sync::Mutex;

use super::{Refusal, lock, request::Answer};
use crate::volume::wal_dir::is_segment_name;

#[derive(Debug, Default)]
pub struct Deliveries(Mutex<Delivered>);

/// What has happened since the server's start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivered {
    /// The name of the last segment.
    pub segment: Option<String>,
    /// The last request has failed, and the object store was the cause.
    pub has_store_failed: bool,
}

impl Deliveries {
    /// Another server starts.
    pub fn reset(&self) {
        *lock(&self.0) = Delivered::default();
    }

    /// Notes how the request for the file `name` has ended.
    pub fn note(&self, name: &str, outcome: &Result<Answer, Refusal>) {
        let mut delivered = lock(&self.0);
        delivered.has_store_failed = outcome.as_ref().is_err_and(|refusal| refusal.fault.is_some());
        if matches!(outcome, Ok(Answer::Done)) && is_segment_name(name) {
            delivered.segment = Some(name.to_owned());
        }
    }

    #[must_use]
    pub fn observe(&self) -> Delivered {
        lock(&self.0).clone()
    }
}
