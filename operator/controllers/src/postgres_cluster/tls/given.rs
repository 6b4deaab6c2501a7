//! Certificates that a user gives (`spec.tls`, `spec.pooler.tlsSecretRef`), in the keys that cert-manager writes. Pure.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use jiff::Timestamp;
use pgherd_core::agent_api::paths::SERVER_CA;
use pgherd_crds::names;
use pgherd_protocol::trust::trust_for_clients;
use rustls::{
    CertificateError, Error, InconsistentKeys, RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier},
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    sign::CertifiedKey,
};

use super::{CA_CRT, SERVER, SecretData, expiry::Validity};

/// Names that it must be good for: replicas verify those of pods, and applications those in their Secrets.
#[must_use]
pub fn needed_hosts(cluster: &str, namespace: &str) -> Vec<String> {
    let services = [names::rw_service(cluster), names::ro_service(cluster)];
    let services = services.map(|service| format!("{service}.{namespace}.svc"));
    [format!("*.{}.{namespace}.svc", names::pods_service(cluster))].into_iter().chain(services).collect()
}

/// The certificate, its key and its CA, if servers can use them.
///
/// # Errors
/// What is wrong with them.
pub fn check_given(given: &SecretData, hosts: &[String], now: Timestamp) -> Result<SecretData, String> {
    let [certificate, key] = SERVER;
    let (leaf_and_more, provider) = (read_chain(given, certificate)?, Arc::new(ring::default_provider()));
    CertifiedKey::from_der(leaf_and_more.clone(), read_key(given, key)?, &provider)
        .map_err(|error| format!("its {certificate} and {key} don't go together: {error}"))?;
    let mut roots = RootCertStore::empty();
    // OpenSSL refuses a CA that has expired, whereas rustls does not look at its dates.
    let has_expired = |authority: &CertificateDer<'_>| Validity::of(authority).is_some_and(|valid| valid.until < now);
    for authority in read_chain(given, CA_CRT)?.into_iter().filter(|authority| !has_expired(authority)) {
        roots.add(authority).map_err(|error| format!("its {CA_CRT} can't be used: {error}"))?;
    }
    if roots.is_empty() {
        return Err(format!("its {CA_CRT} has expired"));
    }
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    let verifier = verifier.map_err(|error| format!("its {CA_CRT} can't be used: {error}"))?;
    let at = UnixTime::since_unix_epoch(Duration::from_secs(u64::try_from(now.as_second()).unwrap_or(0)));
    let [leaf, more @ ..] = leaf_and_more.as_slice() else { return Err(format!("its {certificate} is empty")) };
    let mut missing = Vec::new();
    for host in hosts {
        let name = ServerName::try_from(host.replacen('*', "any", 1)).map_err(|error| error.to_string())?;
        match verifier.verify_server_cert(leaf, more, &name, &[], at) {
            Ok(_) => {}
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => missing.push(host.as_str()),
            Err(error) => return Err(format!("its {certificate} can't be used: {error}")),
        }
    }
    if !missing.is_empty() {
        return Err(format!("its {certificate} is not good for {}: add that to its names", missing.join(", ")));
    }
    Ok(given.iter().filter(|(name, _)| [certificate, key, CA_CRT].contains(&name.as_str())).map(clone).collect())
}

/// The validity of the certificate whose expiry ends the use of `given`: the server's own, an intermediate one or the CA. None if `given`
/// can't be used at any time. The Secret may also hold certificates that are no part of the chain, so each date is tried.
#[must_use]
pub fn find_validity(given: &SecretData, hosts: &[String]) -> Option<Validity> {
    let mut all: Vec<Validity> = Validity::list(given, SERVER[0]).collect();
    let leaf = *all.first()?;
    all.extend(Validity::list(given, CA_CRT));
    all.retain(|validity| (leaf.from..=leaf.until).contains(&validity.until));
    all.sort_by_key(|validity| Reverse(validity.until));
    all.into_iter().find(|validity| check_given(given, hosts, validity.until).is_ok())
}

/// Whether `tls`, the data of `<cluster>-tls`, has a valid certificate of another CA than the cluster's own.
#[must_use]
pub fn serves_given(tls: &SecretData, hosts: &[String], now: Timestamp) -> bool {
    let mut with_any_ca = tls.clone();
    with_any_ca.insert(CA_CRT.to_owned(), tls.get(SERVER_CA).cloned().unwrap_or_default());
    check_given(&with_any_ca, hosts, now).is_ok() && check_given(tls, hosts, now).is_err()
}

/// PostgreSQL's CA file with the given CAs for clients, and the cluster's own from `tls`.
///
/// # Errors
/// What is wrong with the given ones.
pub fn check_client_ca(given: &SecretData, tls: &SecretData) -> Result<Vec<u8>, String> {
    trust_for_clients(read_bytes(tls, CA_CRT)?, read_bytes(given, CA_CRT)?).map_err(|why| format!("its {CA_CRT} {why}"))
}

/// Whether PgBouncer can start with this certificate. Only clients verify it, so its CA and its names are not checked.
///
/// # Errors
/// What is wrong with it.
pub fn check_for_pooler(given: &SecretData) -> Result<(), String> {
    let [certificate, key] = SERVER;
    match CertifiedKey::from_der(read_chain(given, certificate)?, read_key(given, key)?, &ring::default_provider()) {
        Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Err(format!("its {certificate} and {key} don't go together"))
        }
        // OpenSSL knows more kinds of keys than rustls.
        _ => Ok(()),
    }
}

fn read_bytes<'a>(given: &'a SecretData, name: &str) -> Result<&'a Vec<u8>, String> {
    given.get(name).filter(|value| !value.is_empty()).ok_or_else(|| format!("it lacks the key {name}"))
}

fn read_chain(given: &SecretData, name: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(read_bytes(given, name)?).collect();
    chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(|| format!("its {name} holds no certificate"))
}

fn read_key(given: &SecretData, name: &str) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(read_bytes(given, name)?).map_err(|error| format!("its {name} holds no key: {error}"))
}

fn clone((name, value): (&String, &Vec<u8>)) -> (String, Vec<u8>) {
    (name.clone(), value.clone())
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    use super::*;
    use crate::postgres_cluster::tls::{ServerCertificate, WantedCertificates, plan_certificates};

    /// As another cluster's CA makes it.
    fn made(hosts: Vec<String>) -> SecretData {
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let wanted = WantedCertificates {
            cluster: "other",
            namespace: "web",
            server: ServerCertificate::Made(hosts),
            has_pooler: false,
        };
        plan_certificates(&wanted, None, None, now).unwrap().tls
    }

    fn check(given: &SecretData, days: i64) -> Result<SecretData, String> {
        let now = Timestamp::from_second(1_800_000_000 + days * 86_400).unwrap();
        check_given(given, &needed_hosts("shop", "web"), now)
    }

    #[test]
    fn what_is_wrong_with_a_users_certificate_is_said() {
        let given = made(needed_hosts("shop", "web"));
        assert_eq!(check(&given, 1).unwrap().into_keys().collect::<Vec<_>>(), ["ca.crt", "tls.crt", "tls.key"]);
        assert!(check(&given, 200).unwrap_err().contains("expired"));
        let fewer = made(vec!["shop-rw.web.svc".to_owned()]);
        let why = check(&fewer, 1).unwrap_err();
        assert!(why.contains("*.shop-pods.web.svc, shop-ro.web.svc"), "{why}");
        for (key, said) in [("tls.key", "lacks the key tls.key"), ("ca.crt", "lacks the key ca.crt")] {
            let mut without = given.clone();
            without.remove(key);
            assert!(check(&without, 1).unwrap_err().contains(said));
        }
        let mut mixed = given.clone();
        mixed.insert("tls.key".to_owned(), fewer["tls.key"].clone());
        assert!(check(&mixed, 1).unwrap_err().contains("don't go together"));
        assert!(check_for_pooler(&mixed).unwrap_err().contains("don't go together"));
        assert_eq!(check_for_pooler(&fewer), Ok(()));
        mixed.insert("tls.crt".to_owned(), b"nonsense".to_vec());
        assert!(check(&mixed, 1).unwrap_err().contains("holds no certificate"));
    }

    #[test]
    fn only_a_valid_certificate_of_the_users_bridges_a_bad_renewal() {
        let (hosts, day) =
            (needed_hosts("shop", "web"), |days: i64| Timestamp::from_second(1_800_000_000 + days * 86_400).unwrap());
        let server = ServerCertificate::Given(made(hosts.clone()));
        let wanted = WantedCertificates { cluster: "shop", namespace: "web", server, has_pooler: false };
        let tls = plan_certificates(&wanted, None, None, day(0)).unwrap().tls;
        assert!(serves_given(&tls, &hosts, day(1)));
        assert!(!serves_given(&tls, &hosts, day(200)));
        assert!(!serves_given(&made(hosts.clone()), &hosts, day(1)));
    }

    #[test]
    fn what_is_no_ca_for_clients_is_named() {
        let tls = made(Vec::new());
        let check = |key: &str, pem: &[u8]| check_client_ca(&[(key.to_owned(), pem.to_vec())].into(), &tls);
        assert_eq!(check("ca.pem", &tls[CA_CRT]).unwrap_err(), "it lacks the key ca.crt");
        assert!(check(CA_CRT, &tls["tls.key"]).unwrap_err().contains("holds no certificate"));
        assert!(check(CA_CRT, &tls["tls.crt"]).unwrap_err().contains("\"CN=other\", which is no CA"));
        assert_eq!(check(CA_CRT, &tls[CA_CRT]).unwrap(), tls[CA_CRT]);
    }

    fn made_by_intermediate() -> SecretData {
        let [(root, root_key), (ca, ca_key)] = ["root", "intermediate"].map(|name| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            (params, KeyPair::generate().unwrap())
        });
        let ca_pem = ca.signed_by(&ca_key, &Issuer::new(root, root_key)).unwrap().pem();
        let (leaf, key) = (CertificateParams::new(needed_hosts("shop", "web")).unwrap(), KeyPair::generate().unwrap());
        let leaf = leaf.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap().pem();
        [("ca.crt", ca_pem), ("tls.crt", leaf), ("tls.key", key.serialize_pem())]
            .map(|(name, text)| (name.to_owned(), text.into_bytes()))
            .into()
    }

    /// As libpq and PgBouncer do.
    fn openssl_verifies(authorities: &[u8], server: &SecretData) -> bool {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("ca"), authorities).unwrap();
        fs::write(folder.path().join("leaf"), &server["tls.crt"]).unwrap();
        let arguments = ["verify", "-purpose", "sslserver", "-CAfile", "ca", "leaf"];
        Command::new("openssl").args(arguments).current_dir(folder.path()).output().unwrap().status.success()
    }

    #[test]
    fn an_intermediate_ca_serves_without_its_root_also_where_it_was_taken_before() {
        let given = check(&made_by_intermediate(), 1).unwrap();
        let plan = |server, ca: Option<&SecretData>, tls: Option<&SecretData>| {
            let wanted = WantedCertificates { cluster: "shop", namespace: "web", server, has_pooler: true };
            plan_certificates(&wanted, ca, tls, Timestamp::from_second(1_800_000_000).unwrap()).unwrap()
        };
        let new = plan(ServerCertificate::Given(given.clone()), None, None);
        assert!(openssl_verifies(&new.tls[SERVER_CA], &given));
        assert!(!openssl_verifies(&new.tls[SERVER_CA], &made_by_intermediate()));
        assert_eq!(read_chain(&new.tls, SERVER_CA).unwrap(), read_chain(&new.ca, SERVER_CA).unwrap());

        let plain = [new.ca[CA_CRT].clone(), given[CA_CRT].clone()].concat();
        assert_eq!(new.ca[SERVER_CA], plain, "applications get ordinary PEM");
        assert!(!openssl_verifies(&plain, &given));
        let mut stored = new.tls.clone();
        stored.insert(SERVER_CA.to_owned(), plain);
        for tls in [&stored, &new.tls] {
            for server in [ServerCertificate::Given(given.clone()), ServerCertificate::Kept] {
                assert!(plan(server, Some(&new.ca), Some(tls)) == new);
            }
        }
    }
}
