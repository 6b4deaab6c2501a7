//! CA files that mean the same to OpenSSL and to rustls. Not for applications: some of their libraries refuse OpenSSL's format.

mod clients;

use pem::{EncodeConfig, LineEnding, Pem};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, X509Certificate};

pub use self::clients::trust_for_clients;

/// What `openssl x509 -addtrust serverAuth` appends to a certificate, in DER.
const TRUSTED_FOR_SERVERS: &[u8] = b"\x30\x0c\x30\x0a\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x01";

/// The same PEM, in which libpq and PgBouncer accept an intermediate CA without its root.
///
/// rustls trusts every certificate of a CA file. OpenSSL wants a chain that ends at a self-signed one, or at one marked as trusted. The marked
/// copies come first, because OpenSSL keeps the first of two equal certificates; rustls skips them.
#[must_use]
pub fn trust_intermediates(authorities: &str) -> String {
    let mut marked = String::new();
    for der in CertificateDer::pem_slice_iter(authorities.as_bytes()).map_while(Result::ok) {
        if X509Certificate::from_der(&der).is_ok_and(|(_, parsed)| parsed.subject() != parsed.issuer()) {
            marked.push_str(&render_pem("TRUSTED CERTIFICATE", &[der.as_ref(), TRUSTED_FOR_SERVERS].concat()));
        }
    }
    marked + authorities
}

/// Instances and poolers answer a `GET` of this path with the [`fingerprint`] of what they use.
pub const CERTIFICATES_PATH: &str = "/v1/certificates";

/// Stands for the trusted CAs and a client certificate. Each stage of a CA's replacement changes one of the two.
#[must_use]
pub fn fingerprint(authorities: &[u8], certificate: &[u8]) -> String {
    hex::encode(Sha256::new().chain_update(authorities).chain_update(certificate).finalize())
}

fn render_pem(label: &str, der: &[u8]) -> String {
    pem::encode_config(&Pem::new(label, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}
