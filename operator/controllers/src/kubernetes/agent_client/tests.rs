//! The client against a real TLS server with certificates of a throw-away CA.

use std::net::Ipv4Addr;

use pgherd_core::{
    agent_api::ArchiveFinding,
    cluster::register::{MemberId, Term},
};
use pgherd_test_kit::agent::Pki;

use super::*;

pub(crate) fn issue_identity(pki: &Pki) -> OperatorIdentity {
    let (certificate_pem, key_pem) = pki.issue("pgherd-operator");
    OperatorIdentity { ca_pem: pki.ca.clone(), certificate_pem, key_pem }
}

fn connect(pki: &Pki) -> AgentClient {
    AgentClient::new(&issue_identity(pki)).unwrap()
}

/// An agent that gives `answer` to every request.
async fn serve(pki: &Pki, name: &str, status: u16, answer: String) -> AgentAddress {
    let port = pki.serve_on(name, (Ipv4Addr::LOCALHOST, 0), move |_| (status, answer.clone())).await;
    AgentAddress { port, ..AgentAddress::new("shop", "ns", "shop-1", Ipv4Addr::LOCALHOST.into()) }
}

fn report(pod: &str) -> String {
    let history =
        pgherd_core::postgres::timeline::TimelineHistory::root(pgherd_core::postgres::timeline::TimelineId(1));
    let lsn = pgherd_core::postgres::lsn::Lsn(16);
    let report = SealReport {
        member: MemberId("m".into()),
        pod: pod.into(),
        sealed_term: Term(2),
        term: Term(1),
        history,
        received_lsn: lsn,
        replayed_lsn: lsn,
        archive: ArchiveFinding::NotAsked,
        origin: None,
        is_damaged: false,
    };
    serde_json::to_string(&report).unwrap()
}

const SEAL: SealRequest = SealRequest { term: Term(2), replays_archive: false };

#[tokio::test]
async fn a_sealed_agent_reports_also_when_its_idle_connection_was_closed() {
    let pki = Pki::default();
    let agent = serve(&pki, "shop-1.shop-pods.ns.svc", 200, report("shop-1")).await;
    let client = connect(&pki);
    for _ in 0..3 {
        assert_eq!(client.seal(&agent, &SEAL).await.unwrap().sealed_term, Term(2));
    }
}

#[tokio::test]
async fn an_agents_no_is_not_silence() {
    let pki = Pki::default();
    let agent = serve(&pki, "shop-1.shop-pods.ns.svc", 409, r#"{"error":"sealed at 3"}"#.into()).await;
    let error = connect(&pki).seal(&agent, &SEAL).await.unwrap_err();
    assert_eq!(error, AgentCallError::Refused { pod: "shop-1".into(), status: 409, message: "sealed at 3".into() });
}

#[tokio::test]
async fn another_pod_at_the_address_is_not_believed() {
    let pki = Pki::default();
    let agent = serve(&pki, "shop-1.shop-pods.ns.svc", 200, report("shop-2")).await;
    assert!(matches!(connect(&pki).seal(&agent, &SEAL).await, Err(AgentCallError::Unreachable { .. })));
}

#[tokio::test]
async fn a_server_of_another_name_or_another_ca_is_not_talked_to() {
    let pki = Pki::default();
    let agent = serve(&pki, "shop-1.shop-pods.other.svc", 200, report("shop-1")).await;
    assert!(matches!(connect(&pki).seal(&agent, &SEAL).await, Err(AgentCallError::Unreachable { .. })));
    let agent = serve(&pki, "shop-1.shop-pods.ns.svc", 200, report("shop-1")).await;
    assert!(matches!(connect(&Pki::default()).seal(&agent, &SEAL).await, Err(AgentCallError::Unreachable { .. })));
}

#[tokio::test]
async fn nobody_listening_is_unreachable_within_the_time() {
    let address = AgentAddress { port: 1, ..AgentAddress::new("shop", "ns", "shop-1", Ipv4Addr::LOCALHOST.into()) };
    let started = std::time::Instant::now();
    assert!(matches!(connect(&Pki::default()).wake(&address).await, Err(AgentCallError::Unreachable { .. })));
    assert!(started.elapsed() < Duration::from_secs(1));
}
