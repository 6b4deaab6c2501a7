//! The credentials and certificates of the stores in tests.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use crate::{Tls, azurite, google};

/// Garage takes keys only in this form.
pub const USER: &str = "GK0123456789abcdef01234567";
pub const PASSWORD: &str = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e70123";
/// What [`write_credentials`] makes of both for Azure and Google.
pub const CLOUD_SECRET: &str =
    "GK0123456789abcdef01234567:5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e70123";

/// The files that [`write_certificates`] has written for this folder.
pub fn list_tls_files(folder: &Path) -> Tls {
    Tls { certificate: folder.join("public.crt"), key: folder.join("private.key"), ca: folder.with_extension("ca") }
}

/// Writes the files of a credentials Secret, for every kind of store.
pub fn write_credentials(folder: &Path, user: &str, password: &str) -> String {
    fs::create_dir_all(folder).unwrap();
    fs::write(folder.join("accessKeyId"), user).unwrap();
    fs::write(folder.join("secretAccessKey"), format!("{password}\n")).unwrap();
    let secret = format!("{user}:{password}");
    fs::write(folder.join("accountKey"), azurite::render_key(&secret)).unwrap();
    fs::write(folder.join("serviceAccountKey"), google::render_key_file(&secret)).unwrap();
    folder.to_str().unwrap().to_owned()
}

/// A certificate for a host and its key under the names that MinIO knows, and beside the folder the CA that signed it.
pub(super) fn write_certificates(folder: &Path, host: &str) -> PathBuf {
    fs::create_dir_all(folder).unwrap();
    let ca_key = KeyPair::generate().unwrap();
    let mut ca = CertificateParams::new(vec![]).unwrap();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "CA of the store");
    fs::write(folder.with_extension("ca"), ca.self_signed(&ca_key).unwrap().pem()).unwrap();
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec![host.to_owned()]).unwrap();
    let certificate = params.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap();
    fs::write(folder.join("public.crt"), certificate.pem()).unwrap();
    fs::write(folder.join("private.key"), key.serialize_pem()).unwrap();
    folder.to_owned()
}
