//! How the operator and the agents name the text of a script.

use sha2::{Digest, Sha256};

/// The checksum by which a record knows a script's text.
#[must_use]
pub fn hash_text(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}
