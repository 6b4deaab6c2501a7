//! A hash that fits into the name of an object.

use sha2::{Digest, Sha256};

/// The first eight hexadecimal digits of a text's SHA-256.
#[must_use]
pub fn hex8(text: &str) -> String {
    Sha256::digest(text.as_bytes()).iter().take(4).map(|byte| format!("{byte:02x}")).collect()
}
