//! Whom the HTTPS client of the object store trusts: a private CA bundle alone, or the public roots of the image, or those
//! compiled in. Everything is parsed here first, because the SDK panics on a certificate that it cannot read.

use std::{fs, io, path::Path};

use aws_smithy_http_client::tls::TrustStore;
use pem::Pem;
use pgherd_core::text_file;
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};

use super::{
    error::StoreError,
    mounts::{explain_no_folder, is_mounted, render_absolute},
};

/// Where images keep their public roots.
const SYSTEM_BUNDLES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// Builds the trust store.
///
/// # Errors
/// [`StoreError::Config`] for a CA file without a usable certificate.
pub(super) fn build_trust_store(ca_file: Option<&str>) -> Result<TrustStore, StoreError> {
    let certificates = match ca_file {
        Some(path) => read_private_bundle(path)?,
        None => read_public_roots(),
    };
    Ok(collect_trust(certificates))
}

/// The public roots, and the CA file besides.
pub(super) fn build_wide_trust_store(ca_file: Option<&str>) -> Result<TrustStore, StoreError> {
    let private = ca_file.map(read_private_bundle).transpose()?.unwrap_or_default();
    Ok(collect_trust([read_public_roots(), private].concat()))
}

fn collect_trust(certificates: Vec<CertificateDer<'static>>) -> TrustStore {
    let blocks: Vec<Pem> = certificates.into_iter().map(|der| Pem::new("CERTIFICATE", der.to_vec())).collect();
    TrustStore::empty().with_pem_certificate(pem::encode_many(&blocks))
}

fn read_private_bundle(path: &str) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let text = fs::read(path).map_err(|error| StoreError::Config(explain_unread(path, &error)))?;
    let text =
        text_file::decode_pem(&text).map_err(|error| StoreError::Config(format!("the CA file {path}: {error}")))?;
    let certificates = CertificateDer::pem_slice_iter(text)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| StoreError::Config(format!("the CA file {path} is not PEM: {error}")))?;
    if certificates.is_empty() {
        return Err(StoreError::Config(format!("the CA file {path} holds no certificate")));
    }
    let mut roots = RootCertStore::empty();
    for certificate in &certificates {
        roots.add(certificate.clone()).map_err(|error| {
            StoreError::Config(format!("the CA file {path} holds an unusable certificate: {error}"))
        })?;
    }
    Ok(certificates)
}

fn explain_unread(path: &str, error: &io::Error) -> String {
    if error.kind() != io::ErrorKind::NotFound {
        return format!("reading the CA file {path}: {error}");
    }
    let path = Path::new(path);
    explain_missing(path, path.parent().is_some_and(Path::exists))
}

fn explain_missing(path: &Path, has_folder: bool) -> String {
    let missing = format!("the CA file {} does not exist", render_absolute(path));
    match path.parent() {
        _ if !is_mounted(path) => missing,
        Some(folder) if !has_folder => format!("{missing}: {}", explain_no_folder(folder, "caSecretRef")),
        _ => format!("{missing}: the Secret that caSecretRef names is missing or has no key ca.crt"),
    }
}

fn read_public_roots() -> Vec<CertificateDer<'static>> {
    for path in SYSTEM_BUNDLES {
        let Ok(text) = fs::read(path) else { continue };
        let mut roots = RootCertStore::empty();
        let usable = |certificate: &CertificateDer<'static>| roots.add(certificate.clone()).is_ok();
        let certificates: Vec<_> = CertificateDer::pem_slice_iter(&text).flatten().filter(usable).collect();
        if !certificates.is_empty() {
            return certificates;
        }
    }
    webpki_root_certs::TLS_SERVER_ROOT_CERTS.to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_private_bundle_is_an_error_and_not_a_panic() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.crt");
        let text = path.to_str().unwrap();
        assert!(build_trust_store(Some(text)).is_err());
        for content in ["", "nonsense", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"] {
            fs::write(&path, content).unwrap();
            assert!(matches!(build_trust_store(Some(text)), Err(StoreError::Config(_))), "{content}");
        }
    }

    #[test]
    fn a_secret_that_lacks_the_ca_is_told_from_a_pod_that_lacks_the_secret() {
        let told = |has_folder| explain_missing(Path::new("/etc/pgherd/object-store-ca/ca.crt"), has_folder);
        assert!(told(true).contains("the Secret that caSecretRef names is missing or has no key ca.crt"));
        let older = told(false);
        assert!(older.contains("older than caSecretRef") && older.contains("pgherd.dev/restart=now"), "{older}");
    }

    #[test]
    fn the_roots_compiled_in_are_usable() {
        let mut roots = RootCertStore::empty();
        let (good, bad) = roots.add_parsable_certificates(webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned());
        assert!(good > 50 && bad == 0);
    }
}
