//! After the promotion, the primary tells a former server that takes writes from everything else that can answer at its address.

use pgherd_agent::steps::standby::source_server::{QuestionError, former::observe_former_server};
use pgherd_core::agent_api::{FormerServerQuestion, HostAnswer, ReplicaLogin, ServerAccess};

use super::{LOGIN, debian::Debian, failback::move_in_and_follow};
use crate::support::Instance;

fn build_question(instance: &Instance, ports: &[u16]) -> FormerServerQuestion {
    let hosts: Vec<String> = ports.iter().map(|port| format!("localhost:{port}")).collect();
    let access = ServerAccess { uri: format!("postgresql://{LOGIN}@{}?sslmode=require", hosts.join(",")), ca: None };
    FormerServerQuestion { access, system_id: instance.agent.board.status().system_id.unwrap() }
}

async fn ask(primary: &Instance, ports: &[u16]) -> Vec<HostAnswer> {
    let hosts = observe_former_server(&primary.agent, build_question(primary, ports)).await.unwrap();
    hosts.into_iter().map(|host| host.answer).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_source_that_starts_again_is_a_second_primary_and_the_own_instances_are_not() {
    let (old, other) = (Debian::start(), Debian::start());
    let mut site = old.standby(2).await;
    site.cluster.config.outside_replica = Some(ReplicaLogin { role: "mover".to_owned(), address: None });
    let (one, two) = (site.start(0), site.start(1));
    old.wait_level(&one).await;
    old.wait_level(&two).await;
    let primary = site.take_over(&[&one, &two], old.stop()).await;
    let replica = if std::ptr::eq(primary, &one) { &two } else { &one };
    let ports = [old.port, primary.agent.layout.postgres_port, replica.agent.layout.postgres_port, other.port];
    let others = [HostAnswer::Own, HostAnswer::Replica, HostAnswer::OtherDatabase];
    assert_eq!(ask(primary, &ports).await, [&[HostAnswer::Silent], others.as_slice()].concat());

    old.control("start");
    assert_eq!(ask(primary, &ports).await, [&[HostAnswer::Primary], others.as_slice()].concat());
    let by_replica = observe_former_server(&replica.agent, build_question(replica, &ports)).await;
    assert!(matches!(by_replica, Err(QuestionError::NotPrimary)), "{by_replica:?}");
    assert_eq!(old.sql("SELECT count(*) FROM pg_replication_slots"), "0");
    assert_eq!(primary.agent.board.status().health.foreign_voter, None);

    old.sql("ALTER ROLE mover NOREPLICATION");
    assert!(matches!(ask(primary, &[old.port]).await.as_slice(), [HostAnswer::Refused(_)]));
    one.terminate().await;
    two.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_source_that_follows_is_a_second_primary_only_once_it_is_promoted() {
    let (old, _site, one) = move_in_and_follow().await;
    assert_eq!(ask(&one, &[old.port]).await, [HostAnswer::Replica]);
    old.wait("pg_promote()").await;
    assert_eq!(ask(&one, &[old.port]).await, [HostAnswer::Primary]);
    one.terminate().await;
}
