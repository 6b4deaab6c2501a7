//! A hash that fits into the name of an object.

use sha2::{Digest, Sha256};

/// The first eight hexadecimal digits of a text's SHA-256.
#[must_use]
pub fn hex8(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..4])
}
