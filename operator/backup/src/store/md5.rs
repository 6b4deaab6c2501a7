//! The checksum that every kind of store compares with what it receives.

use ::md5::{Digest, Md5};
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;

/// The MD5 as `Content-MD5` has it.
pub(super) fn sum_up_now(body: &[u8]) -> String {
    BASE64_STANDARD.encode(Md5::digest(body))
}

/// The same of what may be large: a segment of 1 GiB takes seconds, in which a Lease has to be renewed.
pub(super) async fn sum_up(body: &Bytes) -> String {
    const SMALL: usize = 1 << 16;
    if body.len() <= SMALL {
        return sum_up_now(body);
    }
    let shared = body.clone();
    // It fails only when the runtime ends.
    tokio::task::spawn_blocking(move || sum_up_now(&shared)).await.unwrap_or_else(|_| sum_up_now(body))
}
