//! Whether a SCRAM-SHA-256 verifier, as PostgreSQL stores it, is of a password: the two parts of a login are played against each other
//! (RFC 5802). The password is prepared as PostgreSQL's clients do it.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use postgres_protocol::authentication::sasl::{ChannelBinding, ScramSha256};
use ring::hmac::{HMAC_SHA256, Key, sign};

/// The verifier to store for a password; none where the one that is there is of it: poolers and other servers may have a copy, and each new one
/// has another salt.
pub fn choose_verifier(known: Option<&str>, password: &str) -> Option<String> {
    let is_kept = known.is_some_and(|known| is_verifier_of(known, password.as_bytes()));
    (!is_kept).then(|| postgres_protocol::password::scram_sha_256(password.as_bytes()))
}

/// Whether the role logs in with this password, if PostgreSQL has `stored` for it. That may also be an MD5 hash.
pub fn is_stored_as(stored: &str, role: &str, password: &str) -> bool {
    is_verifier_of(stored, password.as_bytes()) || stored == postgres_protocol::password::md5(password.as_bytes(), role)
}

/// It has the form in which PostgreSQL stores a password.
pub fn is_hash(text: &str) -> bool {
    let is_digest = |rest: &str| rest.len() == 32 && rest.bytes().all(|byte| byte.is_ascii_hexdigit());
    text.starts_with("SCRAM-SHA-256$") || text.strip_prefix("md5").is_some_and(is_digest)
}

/// True when a client with this password accepts a server that has this verifier.
fn is_verifier_of(verifier: &str, password: &[u8]) -> bool {
    log_in(verifier, password).is_some()
}

/// A verifier is `SCRAM-SHA-256$<iterations>:<salt>$<stored key>:<server key>`.
fn log_in(verifier: &str, password: &[u8]) -> Option<()> {
    let (iterations, rest) = verifier.strip_prefix("SCRAM-SHA-256$")?.split_once(':')?;
    let (salt, keys) = rest.split_once('$')?;
    let server_key = BASE64.decode(keys.split_once(':')?.1).ok()?;
    let mut client = ScramSha256::new(password, ChannelBinding::unsupported());
    let first = std::str::from_utf8(client.message()).ok()?.strip_prefix("n,,")?.to_owned();
    let nonce = first.split_once("r=")?.1;
    let challenge = format!("r={nonce}+,s={salt},i={iterations}");
    client.update(challenge.as_bytes()).ok()?;
    let last = std::str::from_utf8(client.message()).ok()?.rsplit_once(",p=")?.0.to_owned();
    let signature = sign(&Key::new(HMAC_SHA256, &server_key), format!("{first},{challenge},{last}").as_bytes());
    client.finish(format!("v={}", BASE64.encode(signature)).as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use postgres_protocol::password::scram_sha_256;

    use super::*;

    #[test]
    fn a_verifier_is_of_its_password_alone() {
        for password in ["secret", "it's \\ secret", "Größe \u{ad}x", ""] {
            let verifier = scram_sha_256(password.as_bytes());
            assert!(is_verifier_of(&verifier, password.as_bytes()), "{password}");
            assert!(!is_verifier_of(&verifier, b"another"), "{password}");
        }
    }

    #[test]
    fn what_is_no_verifier_is_nobodys() {
        let md5 = "md5d41d8cd98f00b204e9800998ecf8427e";
        for broken in ["", md5, "SCRAM-SHA-256$x:y$z:w", "SCRAM-SHA-256$1:eA==$", "SCRAM-SHA-256$1:eA==$eA==:eA=="] {
            assert!(!is_verifier_of(broken, b"pencil"), "{broken}");
        }
    }
}
