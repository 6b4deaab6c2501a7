//! Agents behind real TLS are asked.

use std::{
    net::Ipv4Addr,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use pgherd_core::{agent_api::AGENT_PORT, postgres::lsn::Lsn};
use pgherd_test_kit::agent::Pki;
use tokio::net::TcpListener;

use super::{
    testing::{pod, replica},
    *,
};
use crate::{
    kubernetes::agent_client::tests::issue_identity,
    postgres_cluster::test_support::{MINIMAL, validated},
};

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
async fn after_the_wait_for_a_silent_agent_the_others_are_asked_again() {
    let address = |ordinal: u32| Ipv4Addr::new(127, 78, 0, ordinal as u8 + 1);
    let _silent = TcpListener::bind((address(0), AGENT_PORT)).await.unwrap();
    let (pki, asked) = (Pki::default(), Arc::new(AtomicU64::new(0)));
    let count = Arc::clone(&asked);
    let answer = move |_: &str| {
        let status = InstanceStatus { received_lsn: Lsn(count.fetch_add(1, Relaxed) + 1), ..replica(1) };
        (200, serde_json::to_string(&status).unwrap())
    };
    pki.serve_on("shop-1.shop-pods.web.svc", (address(1), AGENT_PORT), answer).await;
    let pods = [0, 1].map(|ordinal| ObservedPod { ip: Some(address(ordinal).into()), ..pod(ordinal, None, None) });
    let (client, cluster) = (AgentClient::new(&issue_identity(&pki)).unwrap(), validated(MINIMAL));
    // On a busy machine the second answer may be too late, and the first one stands.
    for _ in 0..20 {
        asked.store(0, Relaxed);
        let answers = ask_all(&client, &cluster, &pods).await;
        assert!(answers[0].is_err());
        if answers[1].as_ref().is_ok_and(|status| status.received_lsn == Lsn(2)) {
            return;
        }
    }
    panic!("the answer is from before the wait");
}
