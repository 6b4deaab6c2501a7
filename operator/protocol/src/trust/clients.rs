//! The user's CAs for clients. PostgreSQL has one CA file and can't ask who signed a certificate, so such a CA could vouch for pgherd's own
//! roles. It is therefore trusted with a name constraint (RFC 5280, 4.2.1.10) that excludes their subjects; pg_hba.conf takes no other subjects.
//!
//! The constraint is added to a copy of the CA's certificate. That breaks the copy's signature, which OpenSSL does not check on a trust anchor.
//! The DER is edited in place, because names, serial number and other limits must stay byte for byte.

use pgherd_core::postgres::hba::CERTIFIED_ROLES;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use x509_parser::{
    asn1_rs::Any,
    prelude::{FromDer, X509Certificate},
};

use super::render_pem;

/// What `openssl x509 -addtrust clientAuth` appends to a certificate.
const TRUSTED_FOR_CLIENTS: &[u8] = b"\x30\x0c\x30\x0a\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02";
const COMMON_NAME: &[u8] = b"\x06\x03\x55\x04\x03";
const NAME_CONSTRAINTS: &[u8] = b"\x06\x03\x55\x1d\x1e";

const OCTET_STRING: u8 = 0x04;
const UTF8_STRING: u8 = 0x0c;
const NUMERIC_STRING: u8 = 0x12;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const EXCLUDED_SUBTREES: u8 = 0xa1;
const EXTENSIONS: u8 = 0xa3;
const DIRECTORY_NAME: u8 = 0xa4;

/// PostgreSQL's `ssl_ca_file`: the cluster's `own` CAs, and the `given` ones with the constraint. All are PEM.
///
/// # Errors
/// What is wrong with `given`.
pub fn trust_for_clients(own: &[u8], given: &[u8]) -> Result<Vec<u8>, String> {
    let unreadable = || "holds no certificate, or a damaged one".to_owned();
    let given: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(given).collect();
    let given = given.ok().filter(|given| !given.is_empty()).ok_or_else(unreadable)?;
    let read_subject = |der: CertificateDer<'_>| Some(X509Certificate::from_der(&der).ok()?.1.subject().to_string());
    let own_subjects: Vec<String> = CertificateDer::pem_slice_iter(own).flatten().filter_map(read_subject).collect();
    let mut text = String::new();
    for der in &given {
        let (_, parsed) = X509Certificate::from_der(der).map_err(|_| unreadable())?;
        if !parsed.is_ca() {
            return Err(format!(
                "holds \"{}\", which is no CA: put the certificate of its issuer there",
                parsed.subject()
            ));
        }
        // A constrained copy of the cluster's own CA would lock the replicas out.
        if own_subjects.contains(&parsed.subject().to_string()) {
            continue;
        }
        let constrained = constrain(der).ok_or_else(unreadable)?;
        text.push_str(&render_pem("TRUSTED CERTIFICATE", &[&constrained, TRUSTED_FOR_CLIENTS].concat()));
        // Only plain ones are named to clients, which choose their certificate by that.
        text.push_str(&render_pem("CERTIFICATE", &constrained));
    }
    Ok([text.as_bytes(), own].concat())
}

fn constrain(certificate: &[u8]) -> Option<Vec<u8>> {
    let parts = split(certificate)?;
    let (signed, signature) = parts.split_first()?;
    let mut fields = split(signed)?;
    let list = content(fields.pop_if(|last| last.first() == Some(&EXTENSIONS))?)?;
    let is_constraint = |extension: &&[u8]| content(extension).is_some_and(|inner| inner.starts_with(NAME_CONSTRAINTS));
    let (present, others): (Vec<_>, Vec<_>) = split(list)?.into_iter().partition(is_constraint);
    // The CA's own constraints stay.
    let mut subtrees = match present.first() {
        Some(extension) => split(content(split(extension)?.pop()?)?)?,
        None => Vec::new(),
    };
    let excluded = subtrees.pop_if(|last| last.first() == Some(&EXCLUDED_SUBTREES)).and_then(content);
    let excluded = wrap(&[EXCLUDED_SUBTREES], &[excluded.unwrap_or_default(), &render_own_subjects()]);
    let value = wrap(&[OCTET_STRING, SEQUENCE], &[&subtrees.concat(), &excluded]);
    let extensions =
        wrap(&[EXTENSIONS, SEQUENCE], &[&others.concat(), &wrap(&[SEQUENCE], &[NAME_CONSTRAINTS, &value])]);
    Some(wrap(&[SEQUENCE], &[&wrap(&[SEQUENCE], &[&fields.concat(), &extensions]), &signature.concat()]))
}

/// OpenSSL compares all kinds of strings as UTF-8, except numeric ones, and does not check that those are digits.
fn render_own_subjects() -> Vec<u8> {
    let names = CERTIFIED_ROLES.map(|role| [UTF8_STRING, NUMERIC_STRING].map(|kind| wrap(&[kind], &[role.as_bytes()])));
    let subtree = [SEQUENCE, DIRECTORY_NAME, SEQUENCE, SET, SEQUENCE];
    names.iter().flatten().flat_map(|name| wrap(&subtree, &[COMMON_NAME, name])).collect()
}

/// An element without its tag and length.
fn content(element: &[u8]) -> Option<&[u8]> {
    Any::from_der(element).ok().map(|(_, any)| any.data)
}

/// The elements within one.
fn split(element: &[u8]) -> Option<Vec<&[u8]>> {
    let (mut rest, mut elements) = (content(element)?, Vec::new());
    while !rest.is_empty() {
        let (after, _) = Any::from_der(rest).ok()?;
        elements.push(rest.strip_suffix(after)?);
        rest = after;
    }
    Some(elements)
}

/// The parts within nested elements, the outermost tag first.
fn wrap(tags: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    tags.iter().rev().fold(parts.concat(), |inner, tag| {
        let mut length: Vec<u8> = inner.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
        match inner.len() {
            0 => length.push(0),
            1..0x80 => {}
            _ => length.insert(0, 0x80 | length.len() as u8),
        }
        [vec![*tag], length, inner].concat()
    })
}
