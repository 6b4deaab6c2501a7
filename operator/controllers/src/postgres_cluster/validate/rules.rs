//! The rules of the schema, once more: an API server without the current schema must not let through what would hurt.

use std::net::Ipv6Addr;

use pgherd_core::postgres::version::SUPPORTED;
use pgherd_crds::{
    PostgresClusterSpec,
    names::MAX_CLUSTER_LENGTH,
    v1alpha1::shared::{CredentialsReference, ObjectStore},
};
use pgherd_encryption::keys::parse_recipient;

use super::Problems;

const LOWER: &str = "abcdefghijklmnopqrstuvwxyz";
const DIGITS: &str = "0123456789";

pub(super) fn check_names(name: &str, spec: &PostgresClusterSpec, problems: &mut Problems) {
    let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let well_formed =
        name.starts_with(|c: char| c.is_ascii_lowercase()) && !name.ends_with('-') && name.chars().all(inner);
    if !well_formed || name.len() > MAX_CLUSTER_LENGTH {
        problems.add("metadata.name", "must be 1 to 40 characters of a-z, 0-9 and '-', beginning with a letter");
    }
    if spec.instances > 100 {
        problems.add("spec.instances", format!("is {}, but must be between 0 and 100", spec.instances));
    }
    if let Some(version) = spec.version
        && !SUPPORTED.contains(&version)
    {
        problems.add(
            "spec.version",
            format!("is {version}, but must be between {} and {}", SUPPORTED.start(), SUPPORTED.end()),
        );
    }
    if let Some(image) = &spec.image {
        let allowed = |c: char| c.is_ascii_alphanumeric() || "._/:@-".contains(c);
        if !image.starts_with(|c: char| c.is_ascii_alphanumeric()) || !image.chars().all(allowed) || image.len() > 500 {
            problems.add("spec.image", "must be an image reference without spaces, of at most 500 characters");
        }
    }
}

pub(super) fn check_store(store: &ObjectStore, field: &str, problems: &mut Problems) {
    check_endpoint(store, &format!("{field}.endpoint"), problems);
    let bucket = &store.bucket;
    let edge = |c: Option<char>| c.is_some_and(|c| LOWER.contains(c) || DIGITS.contains(c));
    let signs = if store.google.is_some() { ".-_" } else { ".-" };
    let inner = |c: char| LOWER.contains(c) || DIGITS.contains(c) || signs.contains(c);
    if bucket.contains('/') {
        let message = "is a name alone: for s3://backups/team/db, write bucket: backups and prefix: team/db";
        problems.add(format!("{field}.bucket"), message);
    } else if !(3..=63).contains(&bucket.len())
        || !bucket.chars().all(inner)
        || !edge(bucket.chars().next())
        || !edge(bucket.chars().last())
    {
        let message = "must have 3 to 63 characters of a-z, 0-9, '.' and '-', and with google also '_'";
        problems.add(format!("{field}.bucket"), message);
    }
    if let Some(prefix) = &store.prefix {
        let allowed = |c: char| c.is_ascii_alphanumeric() || "_.=-".contains(c);
        let part = |part: &str| !part.is_empty() && part != "." && part != ".." && part.chars().all(allowed);
        if prefix.len() > 300 || !prefix.split_terminator('/').all(part) || prefix.is_empty() {
            let message = "must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'";
            problems.add(format!("{field}.prefix"), message);
        }
    }
    if let Some(reference) = &store.credentials_secret_ref {
        check_credentials(reference, &format!("{field}.credentialsSecretRef"), problems);
    }
    if store.ca_secret_ref.as_ref().is_some_and(|reference| reference.name.is_empty()) {
        problems.add(format!("{field}.caSecretRef.name"), "must name a Secret with ca.crt");
    }
}

/// The keys are names of files.
fn check_credentials(reference: &CredentialsReference, field: &str, problems: &mut Problems) {
    if reference.name.is_empty() {
        let message = "must name a Secret with accessKeyId and secretAccessKey; leave out credentialsSecretRef where pods have an identity";
        problems.add(format!("{field}.name"), message);
    }
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    for (name, key) in [
        ("accessKeyIdKey", &reference.access_key_id_key),
        ("secretAccessKeyKey", &reference.secret_access_key_key),
        ("sessionTokenKey", &reference.session_token_key),
    ] {
        let Some(key) = key else { continue };
        if key.is_empty() || key == "." || key.starts_with("..") || !key.chars().all(allowed) {
            problems.add(format!("{field}.{name}"), "must be a key of the Secret: letters, digits, '-', '_' and '.'");
        }
    }
}

/// The checksum of each as well, which the schema can't check: what is encrypted for a mistyped key, nobody can open.
pub(super) fn check_recipients(recipients: &[String], field: &str, problems: &mut Problems) {
    if !(1..=8).contains(&recipients.len()) {
        problems.add(field, format!("has {} entries, but must have 1 to 8", recipients.len()));
    }
    for (index, recipient) in recipients.iter().enumerate() {
        problems.keep(&format!("{field}[{index}]"), parse_recipient(recipient));
    }
}

/// `http://` sends credentials' signatures and data readable for everybody, therefore only inside the cluster, or where a user says so.
fn check_endpoint(store: &ObjectStore, field: &str, problems: &mut Problems) {
    let endpoint = store.endpoint.as_str();
    let (secure, rest) = match (endpoint.strip_prefix("https://"), endpoint.strip_prefix("http://")) {
        (Some(rest), _) => (true, rest),
        (None, Some(rest)) => (false, rest),
        (None, None) => {
            problems.add(
                field,
                "must begin with https:// (or http:// inside the Kubernetes cluster, or with allowHttp: true)",
            );
            return;
        }
    };
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let (host, port) = match rest.rsplit_once(':') {
        // The colons of an IPv6 address are inside of its brackets.
        Some((host, port)) if !port.contains(']') => (host, Some(port)),
        _ => (rest, None),
    };
    let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || c == '.' || c == '-');
    let host_ok = is_name || parse_ipv6(host).is_some();
    if !host_ok || port.is_some_and(|port| port.parse::<u16>().is_err()) || endpoint.len() > 300 {
        problems.add(field, "must look like https://host:port, without user, path or query");
    } else if !secure && !is_internal(host) && store.allow_http != Some(true) {
        let message = "http:// to a host outside the Kubernetes cluster is not encrypted: use https://, or set allowHttp: true beside it";
        problems.add(field, message);
    }
}

fn parse_ipv6(host: &str) -> Option<Ipv6Addr> {
    host.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
}

fn is_internal(host: &str) -> bool {
    if let Some(address) = parse_ipv6(host) {
        return address.is_loopback();
    }
    let loopback = host == "localhost" || host.starts_with("127.");
    loopback
        || !host.contains('.')
        || host.ends_with(".svc")
        || host.contains(".svc.")
        || host.ends_with(".cluster.local")
}
