//! The cluster's certificates: copied from the mounted Secret to files that PostgreSQL and libpq accept (owned by this
//! user, mode 0600), and loaded for the agent's own server. Makes no certificate.

use std::{
    fs, io,
    io::Write,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use pgherd_backup::replication::tls::{PostgresTls, ServerCheck};
use pgherd_core::agent_api::paths::{CLIENT_CA, SERVER_CA, WITHDRAWN_CA};
use pgherd_protocol::trust::fingerprint;
use rustls::{ClientConfig, RootCertStore, ServerConfig, crypto::ring, server::WebPkiClientVerifier};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use x509_parser::objects::{oid_registry, oid2abbrev};

use crate::base::{causes::describe_chain, file_work::remove_stale};

/// The files of the Secret that instances use.
pub const FILES: [&str; 6] = ["ca.crt", SERVER_CA, "tls.crt", "tls.key", "replication.crt", "replication.key"];

/// Why the certificates can't be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read or written.
    #[error("failed to {action} {path}")]
    Io {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A file is not PEM of the right kind.
    #[error("failed to parse {path}")]
    Pem {
        path: PathBuf,
        #[source]
        source: rustls_pki_types::pem::Error,
    },
    /// The certificate, its key or the CA can't be used together.
    #[error("the certificates can't be used: {0}")]
    Unusable(String),
}

/// Copies the certificates if any of them differs; true when something changed. Certificate and key are read before
/// either is written, so that a half-changed pair is unlikely, and the next call mends it.
///
/// # Errors
/// [`TlsError`] when one is missing or can't be copied.
pub fn apply_certificates(source: &Path, target: &Path) -> Result<bool, TlsError> {
    let read = |name: &str| {
        let path = source.join(name);
        fs::read(&path).map(|content| (name.to_owned(), content)).map_err(|source| TlsError::Io {
            action: "read",
            path,
            source,
        })
    };
    let mut files = FILES.iter().map(|name| read(name)).collect::<Result<Vec<_>, _>>()?;
    // The configuration may name this file before the Secret has it, and PostgreSQL would not start.
    let (_, of_clients) = read(if source.join(CLIENT_CA).try_exists().unwrap_or(true) { CLIENT_CA } else { "ca.crt" })?;
    files.push((CLIENT_CA.to_owned(), of_clients));
    files.push(match read(WITHDRAWN_CA) {
        Err(TlsError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
            (WITHDRAWN_CA.to_owned(), Vec::new())
        }
        withdrawn => withdrawn?,
    });
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(target);
    made.map_err(|source| TlsError::Io { action: "create", path: target.to_owned(), source })?;
    let mut changed = false;
    for (name, content) in files {
        let path = target.join(&name);
        if fs::read(&path).is_ok_and(|present| present == content) {
            continue;
        }
        write_private(&path, &content).map_err(|source| TlsError::Io { action: "write", path, source })?;
        changed = true;
    }
    Ok(changed)
}

/// Puts it there at once and whole, for this user alone.
pub(crate) fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    remove_stale(&temporary)?;
    let mut file = fs::File::options().write(true).create_new(true).mode(0o600).open(&temporary)?;
    file.write_all(content)?;
    fs::rename(temporary, path)
}

fn read_chain(path: PathBuf) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(&path).and_then(Iterator::collect);
    read.map_err(|source| TlsError::Pem { path, source })
}

fn read_key(path: PathBuf) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_file(&path).map_err(|source| TlsError::Pem { path, source })
}

fn read_roots(file: PathBuf) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in read_chain(file)? {
        roots.add(certificate).map_err(|error| TlsError::Unusable(error.to_string()))?;
    }
    Ok(roots)
}

fn unusable(error: impl std::fmt::Display) -> TlsError {
    TlsError::Unusable(error.to_string())
}

/// The agent's server side: a client must show a certificate of the cluster's CA.
pub fn build_server_config(folder: &Path) -> Result<Arc<ServerConfig>, TlsError> {
    let provider = Arc::new(ring::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(
        Arc::new(read_roots(folder.join("ca.crt"))?),
        Arc::clone(&provider),
    );
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(unusable)?
        .with_client_cert_verifier(verifier.build().map_err(unusable)?)
        .with_single_cert(read_chain(folder.join("tls.crt"))?, read_key(folder.join("tls.key"))?)
        .map_err(unusable)?;
    Ok(Arc::new(config))
}

/// The fingerprint of the CAs in this folder and of the client certificate with this name.
pub(crate) fn read_fingerprint(folder: &Path, certificate: &str) -> io::Result<String> {
    Ok(fingerprint(&fs::read(folder.join(SERVER_CA))?, &fs::read(folder.join(certificate))?))
}

/// The name of the CA that was replaced last, if there is one. It has signed itself.
pub(crate) fn read_withdrawn_issuer(folder: &Path) -> Result<Option<String>, TlsError> {
    Ok(read_chain(folder.join(WITHDRAWN_CA))?.first().and_then(parse_issuer))
}

/// The issuer of a certificate as `pg_stat_ssl` writes it, such as `/CN=name`.
pub(crate) fn parse_issuer(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let parts = parsed.issuer().iter_attributes();
    parts
        .map(|part| Some(format!("/{}={}", oid2abbrev(part.attr_type(), oid_registry()).ok()?, part.as_str().ok()?)))
        .collect()
}

/// By which this instance knows others, and they know it.
#[must_use]
pub fn client_files(folder: &Path) -> PostgresTls {
    PostgresTls {
        ca_file: folder.join(SERVER_CA),
        cert_file: Some(folder.join("replication.crt")),
        key_file: Some(folder.join("replication.key")),
        check: ServerCheck::Name,
    }
}

/// The client side for other instances, with the replication certificate.
pub fn build_client_config(folder: &Path) -> Result<ClientConfig, TlsError> {
    let config = client_files(folder).client_config();
    config.map(Arc::unwrap_or_clone).map_err(|error| TlsError::Unusable(describe_chain(&error)))
}

/// The common name of a certificate's subject; None when it has none or can't be parsed.
#[must_use]
pub fn parse_common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let name = parsed.subject().iter_common_name().next()?;
    name.as_str().ok().map(str::to_owned)
}
