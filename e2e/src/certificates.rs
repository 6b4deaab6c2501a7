//! Certificates of a CA that nobody knows yet, as Secrets in the keys that cert-manager writes.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose, date_time_ymd};

use crate::Result;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Makes the Secret `name` with a server certificate that is good for these names: `tls.crt`, `tls.key` and `ca.crt`.
///
/// # Errors
/// The API server refused it.
pub async fn put_certificate(client: &Client, namespace: &str, name: &str, hosts: &[String]) -> Result<()> {
    put_certificate_until(client, namespace, name, hosts, Timestamp::now() + YEAR).await
}

/// The same with a certificate that expires at `end`.
///
/// # Errors
/// The API server refused it.
pub async fn put_certificate_until(
    client: &Client,
    namespace: &str,
    name: &str,
    hosts: &[String],
    end: Timestamp,
) -> Result<()> {
    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, format!("CA of {name}"));
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let issuer = Issuer::new(ca.clone(), KeyPair::generate()?);
    // An intermediate CA without its root, as cert-manager writes it for many companies.
    let mut root = ca.clone();
    root.distinguished_name.push(DnType::CommonName, format!("root of {name}"));
    let root = Issuer::new(root, KeyPair::generate()?);
    let (ca, key) = (ca.signed_by(issuer.key(), &root)?.pem(), KeyPair::generate()?);
    let mut leaf = CertificateParams::new(hosts.to_vec())?;
    leaf.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(end.as_second().unsigned_abs());
    let certificate = leaf.signed_by(&key, &issuer)?.pem();
    let texts = [("ca.crt", ca), ("tls.crt", certificate), ("tls.key", key.serialize_pem())];
    let data: BTreeMap<String, ByteString> =
        texts.into_iter().map(|(key, value)| (key.to_owned(), ByteString(value.into_bytes()))).collect();
    let metadata = kube::core::ObjectMeta { name: Some(name.into()), ..Default::default() };
    let secret = Secret { metadata, data: Some(data), ..Default::default() };
    let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
    secrets.patch(name, &PatchParams::apply("e2e").force(), &Patch::Apply(secret)).await?;
    Ok(())
}
