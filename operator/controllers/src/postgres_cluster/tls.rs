//! The cluster's private CA and the certificates that it signs: which of them are kept and which are made anew. Pure but
//! for random keys; the Secrets are read and written by [`super::secrets`].
//!
//! A CA that can't be read is never replaced: every pod trusts it.

pub mod choice;
pub mod expiry;
pub mod given;
pub mod replacement;

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use jiff::Timestamp;
use pgherd_core::agent_api::{
    OPERATOR_CN, POOLER_ROLE, REPLICATION_ROLE,
    paths::{SERVER_CA, WITHDRAWN_CA},
};
use pgherd_crds::names;
use pgherd_protocol::trust::trust_intermediates;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use crate::kubernetes::agent_client::OperatorIdentity;

pub type SecretData = BTreeMap<String, Vec<u8>>;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const CA_LIFE: Duration = Duration::from_secs(3650 * DAY.as_secs());
const LEAF_LIFE: Duration = Duration::from_secs(90 * DAY.as_secs());
/// Clocks of nodes differ.
const SKEW: Duration = Duration::from_secs(5 * 60);

pub const CA_CRT: &str = "ca.crt";
const CA_KEY: &str = "ca.key";
const OPERATOR: [&str; 2] = ["operator.crt", "operator.key"];
pub const SERVER: [&str; 2] = ["tls.crt", "tls.key"];
pub const REPLICATION: [&str; 2] = ["replication.crt", "replication.key"];
pub const POOLER: [&str; 2] = ["pooler.crt", "pooler.key"];

/// Certificates can't be made or read.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The CA Secret is there, but not usable.
    #[error(
        "its key {key} is not usable ({detail}); restore the Secret, or delete it together with the -tls Secret so that a new CA is made"
    )]
    UnusableCa {
        /// The key of the Secret.
        key: &'static str,
        /// Why.
        detail: String,
    },
    /// A certificate could not be made.
    #[error("failed to make a certificate")]
    Generate(#[source] rcgen::Error),
}

/// Data of the two Secrets as they should be. What was valid is byte-equal to what was there.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificates {
    /// The data of the Secret `<cluster>-ca`.
    pub ca: SecretData,
    /// The data of the Secret `<cluster>-tls`.
    pub tls: SecretData,
}

/// The operator's identity towards the cluster's agents, as it is in `<cluster>-ca`.
#[must_use]
pub fn read_identity(ca: &SecretData) -> OperatorIdentity {
    let text = |key: &str| {
        ca.get(key).map(|value| String::from_utf8_lossy(value).into_owned()).filter(|text| !text.is_empty())
    };
    OperatorIdentity {
        // Until a cluster's Secrets were looked at by this version, its own CA is the only one.
        ca_pem: text(SERVER_CA).or_else(|| text(CA_CRT)).unwrap_or_default(),
        certificate_pem: text(OPERATOR[0]).unwrap_or_default(),
        key_pem: text(OPERATOR[1]).unwrap_or_default(),
    }
}

/// The server's certificate.
#[derive(Clone, PartialEq, Eq)]
pub enum ServerCertificate {
    /// pgherd makes it, good for these names.
    Made(Vec<String>),
    /// A user's, with its key and its CA.
    Given(SecretData),
    /// The user's previous certificate goes on.
    Kept,
}

/// What a cluster needs.
pub struct WantedCertificates<'a> {
    pub cluster: &'a str,
    pub namespace: &'a str,
    pub server: ServerCertificate,
    /// Poolers have one of their own.
    pub has_pooler: bool,
}

/// The certificates of a cluster: what is there and valid is kept, what is missing or two thirds through its life is made.
pub fn plan_certificates(
    wanted: &WantedCertificates<'_>,
    ca: Option<&SecretData>,
    tls: Option<&SecretData>,
    now: Timestamp,
) -> Result<Certificates, TlsError> {
    let mut ca = match ca {
        Some(data) => {
            check_ca(data)?;
            data.clone()
        }
        None => make_ca(&format!("pgherd CA of {}/{}", wanted.namespace, wanted.cluster), now)?,
    };
    let issuer = issuer(&ca)?;
    let ca_pem = ca.get(CA_CRT).cloned().unwrap_or_default();
    if !is_fresh(&ca, OPERATOR, &[], &ca_pem, now) {
        insert_leaf(&mut ca, OPERATOR, &issuer, Leaf::client(OPERATOR_CN), now)?;
    }
    // A certificate that was signed by another CA is worth nothing, whatever its dates say.
    let knows_ca = |data: &&SecretData| {
        data.get(CA_CRT).is_some_and(|known| known.starts_with(&ca_pem) || known.ends_with(&ca_pem))
    };
    let (mut tls, trusted) = (tls.filter(knows_ca).cloned().unwrap_or_default(), replacement::join_trusted(&ca));
    tls.insert(CA_CRT.to_owned(), trusted.clone());
    tls.extend(ca.get(WITHDRAWN_CA).map(|withdrawn| (WITHDRAWN_CA.to_owned(), withdrawn.clone())));
    let given = match &wanted.server {
        ServerCertificate::Given(given) => {
            let of_server = given.iter().filter(|(key, _)| SERVER.contains(&key.as_str()));
            tls.extend(of_server.map(|(key, value)| (key.clone(), value.clone())));
            given.get(CA_CRT)
        }
        ServerCertificate::Made(hosts) if !is_fresh(&tls, SERVER, hosts, &ca_pem, now) => {
            insert_leaf(&mut tls, SERVER, &issuer, Leaf::server(wanted.cluster, hosts), now)?;
            None
        }
        ServerCertificate::Made(_) | ServerCertificate::Kept => None,
    };
    let authorities = join_authorities([Some(&trusted), given, tls.get(SERVER_CA)].into_iter().flatten(), now);
    let authorities = authorities.replace(&join_authorities(ca.get(WITHDRAWN_CA).into_iter(), now), "");
    // The operator asks servers as well, and reads this Secret alone.
    ca.insert(SERVER_CA.to_owned(), authorities.clone().into_bytes());
    tls.insert(SERVER_CA.to_owned(), trust_intermediates(&authorities).into_bytes());
    let pooler = wanted.has_pooler.then_some((POOLER, POOLER_ROLE));
    for (keys, role) in [(REPLICATION, REPLICATION_ROLE)].into_iter().chain(pooler) {
        if !is_fresh(&tls, keys, &[], &ca_pem, now) {
            insert_leaf(&mut tls, keys, &issuer, Leaf::client(role), now)?;
        }
    }
    Ok(Certificates { ca, tls })
}

/// A server's certificate by the CA of another cluster, whose clients come here; the one there is, where that is good.
pub fn sign_by_other(
    ca: &SecretData,
    tls: Option<&SecretData>,
    cluster: &str,
    hosts: &[String],
    now: Timestamp,
) -> Result<SecretData, TlsError> {
    let ca_pem = ca.get(CA_CRT).cloned().unwrap_or_default();
    let known = tls.into_iter().flatten().filter(|(key, _)| SERVER.contains(&key.as_str()));
    let mut signed: SecretData = known.map(|(key, value)| (key.clone(), value.clone())).collect();
    if !is_fresh(&signed, SERVER, hosts, &ca_pem, now) {
        insert_leaf(&mut signed, SERVER, &issuer(ca)?, Leaf::server(cluster, hosts), now)?;
    }
    signed.insert(CA_CRT.to_owned(), replacement::join_trusted(ca));
    Ok(signed)
}

/// The CAs by which servers are verified, in PEM: pgherd's own first. That of an earlier certificate stays until it expires, since a changed Secret reaches one pod
/// after the other.
fn join_authorities<'a>(parts: impl Iterator<Item = &'a Vec<u8>>, now: Timestamp) -> String {
    const END: &str = "-----END CERTIFICATE-----";
    let mut joined: Vec<String> = Vec::new();
    for part in parts {
        let text = String::from_utf8_lossy(part);
        let blocks =
            text.split_inclusive(END).filter_map(|block| block.get(block.find("-----BEGIN CERTIFICATE-----")?..));
        for block in blocks.map(|block| format!("{block}\n")) {
            if !joined.contains(&block) && (joined.is_empty() || is_in_time(&block, now)) {
                joined.push(block);
            }
        }
    }
    joined.concat()
}

fn is_in_time(certificate: &str, now: Timestamp) -> bool {
    let Ok((_, pem)) = x509_parser::pem::parse_x509_pem(certificate.as_bytes()) else { return false };
    let parsed = X509Certificate::from_der(&pem.contents);
    parsed.is_ok_and(|(_, parsed)| parsed.validity().not_after.timestamp() > now.as_second())
}

/// Every name by which clients and agents within the Kubernetes cluster reach it. `proxies` are the Services of its poolers and its relay.
#[must_use]
pub fn server_hosts(cluster: &str, namespace: &str, domain: &str, proxies: &[String]) -> Vec<String> {
    let pods = names::pods_service(cluster);
    let mut hosts = vec![format!("*.{pods}.{namespace}.svc"), format!("*.{pods}.{namespace}.svc.{domain}")];
    let services = [names::rw_service(cluster), names::ro_service(cluster), names::r_service(cluster)];
    for service in services.into_iter().chain(proxies.iter().cloned()) {
        for suffix in
            [String::new(), format!(".{namespace}"), format!(".{namespace}.svc"), format!(".{namespace}.svc.{domain}")]
        {
            hosts.push(format!("{service}{suffix}"));
        }
    }
    hosts.push("localhost".to_owned());
    hosts
}

fn pem_text<'a>(data: &'a SecretData, key: &'static str) -> Result<&'a str, TlsError> {
    let bytes = data.get(key).ok_or_else(|| TlsError::UnusableCa { key, detail: "it is missing".to_owned() })?;
    std::str::from_utf8(bytes).map_err(|_| TlsError::UnusableCa { key, detail: "it is not text".to_owned() })
}

fn check_ca(data: &SecretData) -> Result<(), TlsError> {
    pem_text(data, CA_CRT)?;
    issuer(data).map(|_| ())
}

fn issuer(data: &SecretData) -> Result<Issuer<'static, KeyPair>, TlsError> {
    let unusable = |key| move |error: rcgen::Error| TlsError::UnusableCa { key, detail: error.to_string() };
    let key = KeyPair::from_pem(pem_text(data, CA_KEY)?).map_err(unusable(CA_KEY))?;
    Issuer::from_ca_cert_pem(pem_text(data, CA_CRT)?, key).map_err(unusable(CA_CRT))
}

fn make_ca(name: &str, now: Timestamp) -> Result<SecretData, TlsError> {
    let key = KeyPair::generate().map_err(TlsError::Generate)?;
    let mut params = CertificateParams::default();
    set_validity(&mut params, now, CA_LIFE);
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
    let certificate = params.self_signed(&key).map_err(TlsError::Generate)?;
    Ok([(CA_CRT.to_owned(), certificate.pem().into_bytes()), (CA_KEY.to_owned(), key.serialize_pem().into_bytes())]
        .into())
}

struct Leaf {
    common_name: String,
    hosts: Vec<String>,
    usage: Vec<ExtendedKeyUsagePurpose>,
}

impl Leaf {
    fn client(common_name: &str) -> Self {
        Self {
            common_name: common_name.to_owned(),
            hosts: Vec::new(),
            usage: vec![ExtendedKeyUsagePurpose::ClientAuth],
        }
    }

    fn server(cluster: &str, hosts: &[String]) -> Self {
        Self {
            common_name: cluster.to_owned(),
            hosts: hosts.to_vec(),
            usage: vec![ExtendedKeyUsagePurpose::ServerAuth],
        }
    }
}

fn insert_leaf(
    data: &mut SecretData,
    [certificate_key, private_key]: [&str; 2],
    issuer: &Issuer<'static, KeyPair>,
    leaf: Leaf,
    now: Timestamp,
) -> Result<(), TlsError> {
    let key = KeyPair::generate().map_err(TlsError::Generate)?;
    let mut params = CertificateParams::new(leaf.hosts).map_err(TlsError::Generate)?;
    set_validity(&mut params, now, LEAF_LIFE);
    params.distinguished_name.push(DnType::CommonName, leaf.common_name);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = leaf.usage;
    params.use_authority_key_identifier_extension = true;
    let certificate = params.signed_by(&key, issuer).map_err(TlsError::Generate)?;
    data.insert(certificate_key.to_owned(), certificate.pem().into_bytes());
    data.insert(private_key.to_owned(), key.serialize_pem().into_bytes());
    Ok(())
}

fn set_validity(params: &mut CertificateParams, now: Timestamp, life: Duration) {
    let since_epoch = Duration::from_secs(u64::try_from(now.as_second()).unwrap_or(0));
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + since_epoch.saturating_sub(SKEW);
    params.not_after = epoch + since_epoch + life;
    params.distinguished_name = rcgen::DistinguishedName::new();
}

/// True if certificate and key can be read, belong together, are of this CA, cover `hosts` and are not two thirds through their life.
fn is_fresh(data: &SecretData, [certificate, key]: [&str; 2], hosts: &[String], ca: &[u8], now: Timestamp) -> bool {
    let (Some(certificate), Some(key)) = (data.get(certificate), data.get(key)) else { return false };
    let Ok((_, pem)) = x509_parser::pem::parse_x509_pem(certificate) else { return false };
    let Ok((_, parsed)) = X509Certificate::from_der(&pem.contents) else { return false };
    let Some(key) = std::str::from_utf8(key).ok().and_then(|text| KeyPair::from_pem(text).ok()) else { return false };
    let Ok((_, ca)) = x509_parser::pem::parse_x509_pem(ca) else { return false };
    let is_of_ca = X509Certificate::from_der(&ca.contents).is_ok_and(|(_, ca)| ca.subject() == parsed.issuer());
    if !is_of_ca || parsed.public_key().subject_public_key.data.as_ref() != key.public_key_raw() {
        return false;
    }
    let (from, to) = (parsed.validity().not_before.timestamp(), parsed.validity().not_after.timestamp());
    let renew_at = from + (to - from) / 3 * 2;
    let extension = parsed.subject_alternative_name().ok().flatten();
    let covers = |host: &String| {
        let names = extension.iter().flat_map(|extension| &extension.value.general_names);
        let address = host.parse::<IpAddr>().map(octets).ok();
        names.into_iter().any(|name| match name {
            GeneralName::DNSName(known) => known == host,
            GeneralName::IPAddress(known) => address.as_deref() == Some(*known),
            _ => false,
        })
    };
    (from..renew_at).contains(&now.as_second()) && hosts.iter().all(covers)
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(days: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + days * 86_400).unwrap()
    }

    fn hosts() -> Vec<String> {
        server_hosts("shop", "web", "cluster.local", &[])
    }

    fn wanted(hosts: Vec<String>) -> WantedCertificates<'static> {
        WantedCertificates {
            cluster: "shop",
            namespace: "web",
            server: ServerCertificate::Made(hosts),
            has_pooler: false,
        }
    }

    fn fresh() -> Certificates {
        plan_certificates(&wanted(hosts()), None, None, at(0)).unwrap()
    }

    #[test]
    fn what_is_valid_is_kept_byte_for_byte() {
        let first = fresh();
        let second = plan_certificates(&wanted(hosts()), Some(&first.ca), Some(&first.tls), at(59)).unwrap();
        assert!(first == second);
    }

    #[test]
    fn leaves_are_renewed_at_two_thirds_of_their_life_under_the_same_ca() {
        let first = fresh();
        let second = plan_certificates(&wanted(hosts()), Some(&first.ca), Some(&first.tls), at(61)).unwrap();
        assert_eq!(first.ca[CA_CRT], second.ca[CA_CRT]);
        for (before, after, key) in [
            (&first.tls, &second.tls, "tls.crt"),
            (&first.tls, &second.tls, "tls.key"),
            (&first.tls, &second.tls, "replication.crt"),
            (&first.ca, &second.ca, "operator.crt"),
        ] {
            assert_ne!(before[key], after[key], "{key}");
        }
    }

    #[test]
    fn another_name_or_address_makes_the_servers_certificate_anew() {
        let first = fresh();
        let more =
            [hosts(), vec!["db.example.com".to_owned(), "203.0.113.7".to_owned(), "2001:db8::7".to_owned()]].concat();
        let plan =
            |tls: &SecretData| plan_certificates(&wanted(more.clone()), Some(&first.ca), Some(tls), at(1)).unwrap();
        let second = plan(&first.tls);
        assert_ne!(second.tls["tls.crt"], first.tls["tls.crt"]);
        assert_eq!(second.tls["replication.crt"], first.tls["replication.crt"]);
        assert!(plan(&second.tls) == second);
    }

    #[test]
    fn another_ca_makes_all_leaves_anew() {
        let first = fresh();
        let other = fresh();
        let mixed = plan_certificates(&wanted(hosts()), Some(&other.ca), Some(&first.tls), at(1)).unwrap();
        assert_eq!(mixed.tls[CA_CRT], other.ca[CA_CRT]);
        assert_ne!(mixed.tls["tls.crt"], first.tls["tls.crt"]);
    }

    #[test]
    fn a_ca_that_cannot_be_read_is_an_error_and_is_not_replaced() {
        let mut broken = fresh().ca;
        broken.insert(CA_KEY.into(), b"nonsense".to_vec());
        let error = plan_certificates(&wanted(hosts()), Some(&broken), None, at(1)).err().unwrap();
        assert!(error.to_string().contains("ca.key"), "{error}");
        broken.remove(CA_CRT);
        assert!(plan_certificates(&wanted(hosts()), Some(&broken), None, at(1)).is_err());
    }

    #[test]
    fn a_key_that_belongs_to_another_certificate_is_made_anew() {
        let first = fresh();
        let mut tls = first.tls.clone();
        tls.insert("tls.key".into(), fresh().tls["tls.key"].clone());
        let second = plan_certificates(&wanted(hosts()), Some(&first.ca), Some(&tls), at(1)).unwrap();
        assert_ne!(second.tls["tls.crt"], first.tls["tls.crt"]);
        assert_eq!(second.tls["replication.crt"], first.tls["replication.crt"]);
    }

    #[test]
    fn the_server_certificate_names_pods_and_services() {
        let hosts = server_hosts("shop", "web", "cluster.local", &[]);
        for host in ["*.shop-pods.web.svc", "shop-rw", "shop-ro.web.svc", "shop-r.web.svc.cluster.local", "localhost"] {
            assert!(hosts.iter().any(|known| known == host), "{host}");
        }
        let tls = fresh().tls;
        assert!(is_fresh(&tls, SERVER, &hosts, &tls[CA_CRT], at(0)));
        assert!(!is_fresh(&tls, SERVER, &["elsewhere".to_owned()], &tls[CA_CRT], at(0)));
        assert!(server_hosts("shop", "web", "corp.example", &[]).contains(&"shop-rw.web.svc.corp.example".to_owned()));
    }

    #[test]
    fn a_given_certificate_takes_the_servers_place_and_its_ca_is_trusted_for_servers_alone() {
        let elsewhere = WantedCertificates { cluster: "other", ..wanted(hosts()) };
        let (first, others) = (fresh(), plan_certificates(&elsewhere, None, None, at(0)).unwrap().tls);
        let plan = |server: ServerCertificate, before: &Certificates, day| {
            let wanted = WantedCertificates { server, ..wanted(Vec::new()) };
            plan_certificates(&wanted, Some(&before.ca), Some(&before.tls), at(day)).unwrap()
        };
        let given = plan(ServerCertificate::Given(others.clone()), &first, 1);
        assert_eq!((&given.tls["tls.crt"], &given.tls["tls.key"]), (&others["tls.crt"], &others["tls.key"]));
        assert_eq!(given.tls[CA_CRT], first.tls[CA_CRT]);
        assert_eq!(given.tls[SERVER_CA], [first.tls[CA_CRT].clone(), others[CA_CRT].clone()].concat());
        assert!(plan(ServerCertificate::Given(others.clone()), &given, 2) == given);
        assert!(plan(ServerCertificate::Kept, &given, 2) == given, "what can't be used replaces nothing");
        let back = plan(ServerCertificate::Made(hosts()), &given, 3);
        assert_ne!(back.tls["tls.crt"], others["tls.crt"]);
        assert_eq!(back.tls[SERVER_CA], given.tls[SERVER_CA], "some pods may still show the other one");
    }

    #[test]
    fn the_identity_does_not_print_its_key() {
        assert_eq!(format!("{:?}", read_identity(&fresh().ca)), "OperatorIdentity { .. }");
    }
}
