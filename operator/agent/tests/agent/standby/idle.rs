//! What a standby asks of the store while its source is idle. The tests of `feed_state` count how often it asks.

use pgherd_core::agent_api::Bootstrap;
use pgherd_test_kit::proxy::Proxy;

use super::site::{Site, catch_up};
use crate::support::takeover::wait_for;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_poll_takes_three_reads_and_no_listing() {
    let (south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let (mut north, proxy) = (Site::standby_of(&primary, 1).await, Proxy::start(&south.minio.config.endpoint));
    let Bootstrap::Recovery { from, .. } = &mut north.cluster.config.bootstrap else { panic!("it is no standby") };
    from.cluster.store.endpoint.clone_from(&proxy.endpoint);
    let one = north.start(0);
    catch_up(&one, &primary).await;

    let count_polls = || proxy.requests_with("00000002.history").len();
    let settled = count_polls() + 2;
    wait_for(&one, "idle", |_| count_polls() >= settled).await;
    let (begin, end) = (proxy.requests_with("").len(), count_polls() + 3);
    wait_for(&one, "polling", |_| count_polls() >= end).await;
    let requests = proxy.requests_with("").split_off(begin);
    // The count may begin and end within a poll.
    assert!(requests.len() <= 3 * 3 + 2, "{requests:#?}");
    assert!(requests.iter().all(|line| line.starts_with("GET") && !line.contains("list-type")), "{requests:#?}");
    one.terminate().await;
    primary.terminate().await;
}
