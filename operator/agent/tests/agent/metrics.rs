//! An agent serves metrics from the moment on in which its configuration asks for them, and not a moment longer; the user's queries get in by
//! the configuration that pgherd writes for every server.

use std::{sync::Arc, time::Duration};

use pgherd_agent::{lease::store::MemoryRegister, observe::metrics};
use pgherd_core::agent_api::{InstanceConfig, MonitoringConfig, QueriesText};
use pgherd_protocol::queries::{Entry, QuerySet, UserQuery};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep},
};

use crate::support::{
    Cluster, free_port,
    takeover::{bring_up, first_register, session},
};

/// None while the port is closed.
async fn scrape(port: u16) -> Option<String> {
    let mut stream = TcpStream::connect(("localhost", port)).await.ok()?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n").await.ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.ok()?;
    Some(answer)
}

pub(crate) async fn wait(port: u16, what: &str, check: impl Fn(Option<&str>) -> bool) -> Option<String> {
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        let answer = scrape(port).await;
        if check(answer.as_deref()) {
            return answer;
        }
        assert!(Instant::now() < end, "not {what}: {answer:?}");
        sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_are_served_as_long_as_they_are_asked_for() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let port = free_port();
    let server = tokio::spawn(metrics::serve(Arc::clone(&primary.agent), port));
    sleep(Duration::from_millis(300)).await;
    assert_eq!(scrape(port).await, None, "nobody asked for them");

    let query = UserQuery { query: "SELECT current_user = 'pgherd_metrics' AS n".into(), ..UserQuery::default() };
    let queries: QuerySet = [("who".to_owned(), Entry::Query(query))].into();
    let text = serde_json::to_string(&queries).unwrap();
    let monitoring = MonitoringConfig { queries: vec![QueriesText { source: "q".into(), text }] };
    let asked = InstanceConfig { monitoring: Some(monitoring), ..cluster.config.clone() };
    primary.config.send_replace(Arc::new(asked));
    let answer = wait(port, "served", |answer| answer.is_some_and(|text| text.contains("\nwho_n 1\n"))).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.contains("\npg_up 1\n"), "{answer}");
    let (one, other) = tokio::join!(scrape(port), scrape(port));
    let body = |answer: Option<String>| answer.unwrap().split_once("\r\n\r\n").unwrap().1.to_owned();
    assert_eq!(body(one), body(other), "two at once get one answer");

    primary.config.send_replace(Arc::new(cluster.config.clone()));
    wait(port, "closed", |answer| answer.is_none()).await;
    server.abort();
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_for_all_databases_leaves_out_those_that_its_role_may_not_enter() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let admin = session(&primary, "postgres").await;
    for statement in
        ["SET synchronous_commit = local", "CREATE DATABASE wiki", "REVOKE CONNECT ON DATABASE wiki FROM PUBLIC"]
    {
        admin.execute(statement).await.unwrap();
    }
    let query = UserQuery { query: "SELECT 1 AS n".into(), target_databases: vec!["*".into()], ..UserQuery::default() };
    let text = serde_json::to_string(&QuerySet::from([("each".to_owned(), Entry::Query(query))])).unwrap();
    let monitoring = MonitoringConfig { queries: vec![QueriesText { source: "q".into(), text }] };
    primary.config.send_replace(Arc::new(InstanceConfig { monitoring: Some(monitoring), ..cluster.config.clone() }));
    let port = free_port();
    let server = tokio::spawn(metrics::serve(Arc::clone(&primary.agent), port));
    wait(port, "a series for app and postgres", |answer| {
        answer.is_some_and(|text| text.matches("\neach_n{").count() == 2)
    })
    .await;
    server.abort();
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_sessions_of_a_database_after_the_hundredth_are_counted() {
    let mut cluster = Cluster::alone();
    cluster.config.monitoring = Some(MonitoringConfig::default());
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let create = r"SELECT format('CREATE DATABASE d%s STRATEGY file_copy', n) FROM generate_series(1, 101) n \gexec";
    primary.psql("postgres", create).await;
    let client = session(&primary, "d101").await;
    client.execute("BEGIN").await.unwrap();
    let port = free_port();
    let server = tokio::spawn(metrics::serve(Arc::clone(&primary.agent), port));
    let text = wait(port, "served", |answer| answer.is_some_and(|text| text.contains("numbackends{"))).await.unwrap();
    for name in ["pg_stat_database_numbackends", "pg_stat_activity_max_tx_duration"] {
        assert!(
            text.lines().any(|line| line.starts_with(name) && line.contains("d101") && !line.ends_with(" 0")),
            "{name}"
        );
    }
    server.abort();
    primary.terminate().await;
}
