//! A user's certificate expires. The connections are real, with the TLS settings of the agent, of the operator and of OpenSSL.

use std::{fs, net::Ipv4Addr, process::Command, sync::Arc, time::Duration};

use bytes::Bytes;
use http::Response;
use http_body_util::Empty;
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use pgherd_agent::network::tls::{build_client_config, build_server_config};
use pgherd_protocol::client::Connection;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::{
    kubernetes::agent_client::{AgentAddress, AgentClient},
    postgres_cluster::tls::{
        Certificates, WantedCertificates, given::needed_hosts, plan_certificates, read_identity, server_hosts,
    },
};

/// TLS libraries read the real clock, so these times count from the present.
fn days(count: i64) -> Timestamp {
    Timestamp::from_second(Timestamp::now().as_second() + count * 86_400).unwrap()
}

fn minutes_before(time: Timestamp, count: i64) -> Timestamp {
    time - SignedDuration::from_mins(count)
}

/// The Secret of a user whose certificate and CA expire at these times.
fn issue(leaf_end: Timestamp, ca_end: Timestamp) -> SecretData {
    let convert = |end: Timestamp| date_time_ymd(1970, 1, 1) + Duration::from_secs(end.as_second().unsigned_abs());
    let (mut ca, ca_key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    ca.distinguished_name.push(DnType::CommonName, format!("company {leaf_end}"));
    (ca.is_ca, ca.not_after) = (IsCa::Ca(BasicConstraints::Unconstrained), convert(ca_end));
    let ca_pem = ca.self_signed(&ca_key).unwrap().pem();
    let mut leaf = CertificateParams::new(needed_hosts("shop", "web")).unwrap();
    leaf.not_after = convert(leaf_end);
    let key = KeyPair::generate().unwrap();
    let leaf = leaf.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap().pem();
    [("ca.crt", ca_pem), ("tls.crt", leaf), ("tls.key", key.serialize_pem())]
        .map(|(name, text)| (name.to_owned(), text.into_bytes()))
        .into()
}

/// One look of the operator at the Secrets.
fn look(given: &SecretData, before: Option<&Certificates>, now: Timestamp) -> (Certificates, CertificateVerdict) {
    let (ca, tls) = (before.map(|before| &before.ca), before.map(|before| &before.tls));
    let own_hosts = server_hosts("shop", "web", "cluster.local", &[]);
    let Choice { server, verdict, .. } =
        choose_certificate(Ok(given), tls, &needed_hosts("shop", "web"), own_hosts, now);
    let wanted = WantedCertificates { cluster: "shop", namespace: "web", server, has_pooler: false };
    (plan_certificates(&wanted, ca, tls, now).unwrap(), verdict)
}

fn mount(certificates: &Certificates) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in &certificates.tls {
        fs::write(folder.path().join(name), content).unwrap();
    }
    folder
}

/// Whether an instance with the files `server` is reached by the operator, by a peer or a backup, and by libpq. They have the files `client`.
async fn connect(client: &Certificates, server: &Certificates) -> [bool; 3] {
    let (of_client, of_server) = (mount(client), mount(server));
    let acceptor = TlsAcceptor::from(build_server_config(of_server.path()).unwrap());
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let _server = AbortOnDropHandle::new(tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(stream) = acceptor.accept(stream).await else { continue };
            let answer = service_fn(|_| async { Response::builder().body(Empty::<Bytes>::new()) });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), answer));
        }
    }));
    let agent = AgentAddress { port, ..AgentAddress::new("shop", "web", "shop-0", Ipv4Addr::LOCALHOST.into()) };
    let operator = AgentClient::new(&read_identity(&client.ca)).unwrap().wake(&agent).await;
    let of_peer = Arc::new(build_client_config(of_client.path()).unwrap());
    let peer = Connection::open(of_peer, &agent.host, (agent.ip, port)).await;
    let mut openssl = Command::new("openssl");
    openssl.args(["verify", "-purpose", "sslserver", "-verify_hostname", &agent.host, "-CAfile"]);
    openssl.arg(of_client.path().join("server-ca.crt")).arg(of_server.path().join("tls.crt"));
    [operator.is_ok(), peer.is_ok(), openssl.output().unwrap().status.success()]
}

#[tokio::test]
async fn all_parts_reach_an_instance_after_the_users_certificate_or_its_ca_has_expired() {
    for given in [issue(days(-1), days(900)), issue(days(900), days(-1))] {
        let (before, verdict) = look(&given, None, days(-10));
        assert_eq!((verdict, &before.tls["tls.crt"]), (CertificateVerdict::Presented, &given["tls.crt"]));
        let (after, verdict) = look(&given, Some(&before), days(0));
        assert_eq!(connect(&after, &after).await, [true; 3]);
        assert_eq!(connect(&before, &after).await, [true; 3], "the changed Secret has not reached this client yet");
        assert_eq!(verdict, CertificateVerdict::Expired);
        assert!(look(&given, Some(&after), days(0)).0 == after, "the next look writes nothing");
    }
}

#[tokio::test]
async fn no_part_accepts_an_expired_certificate() {
    let (expired, _) = look(&issue(days(-1), days(900)), None, days(-10));
    assert_eq!(connect(&expired, &expired).await, [false; 3]);
}

#[test]
fn the_own_certificate_stands_in_from_five_minutes_before_the_end_until_the_renewal() {
    let (end, renewed) = (days(10), issue(days(100), days(900)));
    let given = issue(end, days(900));
    let (before, verdict) = look(&given, None, minutes_before(end, 6));
    assert_eq!(verdict, CertificateVerdict::Presented);
    let (during, verdict) = look(&given, Some(&before), minutes_before(end, 4));
    assert!(verdict == CertificateVerdict::Expired && during.tls["tls.crt"] != given["tls.crt"]);
    let (after, verdict) = look(&renewed, Some(&during), days(11));
    assert_eq!((verdict, &after.tls["tls.crt"]), (CertificateVerdict::Presented, &renewed["tls.crt"]));
}

#[test]
fn the_previous_certificate_bridges_a_bad_renewal_only_while_it_is_valid() {
    let (given, broken) = (issue(days(10), days(900)), SecretData::new());
    let (before, _) = look(&given, None, days(0));
    for renewal in [&broken, &issue(days(-1), days(900))] {
        let (kept, verdict) = look(renewal, Some(&before), days(9));
        assert!(matches!(verdict, CertificateVerdict::BadRenewal(_)) && kept == before, "{verdict:?}");
    }
    let (own, verdict) = look(&broken, Some(&before), days(11));
    assert!(
        matches!(verdict, CertificateVerdict::Unusable(_)) && own.tls["tls.crt"] != given["tls.crt"],
        "{verdict:?}"
    );
    let (later, _) = look(&broken, Some(&own), days(80));
    assert_ne!(later.tls["tls.crt"], own.tls["tls.crt"], "the certificate that stands in is renewed too");
}

#[test]
fn only_the_certificates_of_the_chain_decide_when_it_expires() {
    let end = days(10);
    let mut given = issue(days(90), end);
    for other_end in [days(-5), days(900)] {
        given.get_mut("ca.crt").unwrap().extend(&issue(other_end, other_end)["ca.crt"]);
    }
    assert_eq!(find_validity(&given, &needed_hosts("shop", "web")).unwrap().until, end);
}
