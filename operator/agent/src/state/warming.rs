//! What the task that warms the cache shares with the API.

use bytes::Bytes;
use pgherd_core::postgres::buffered_pages::Listing;
use tokio::{
    sync::{Mutex, Notify},
    time::Instant,
};

#[derive(Default)]
pub struct WarmingState {
    pub(crate) list: Mutex<PageList>,
    /// The operator asks this instance to warm its cache for a switchover.
    pub(crate) asked: Notify,
    pub(crate) finished: Notify,
}

/// The newest list of a primary's buffers that this instance has.
#[derive(Default)]
pub(crate) struct PageList {
    /// Empty if there is no list.
    pub(crate) bytes: Bytes,
    pub(crate) checksum: u32,
    /// When and how this instance has listed its own buffers.
    pub(crate) own: Option<(Instant, Listing)>,
}

impl PageList {
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { checksum: crc32c::crc32c(&bytes), bytes, own: None }
    }
}
