//! The clients that a promotion would lock out are found while the source serves.

use std::fs;

use pgherd_agent::steps::standby::source_server::clients::observe_clients;
use pgherd_core::agent_api::{ClientsQuestion, ClientsReport, PlainClients};
use pgherd_test_kit::wait::{Polled, wait_found};
use tokio_postgres::NoTls;

use super::{
    LOGIN,
    debian::{ADMITS_MOVER, Debian},
};
use crate::{
    standby::site::follower,
    support::{Instance, takeover::wait_for},
};

const OPEN: &str = "host all all all scram-sha-256";

async fn ask(instance: &Instance, passwords: &[(&str, &str)]) -> ClientsReport {
    let passwords = passwords.iter().map(|(role, password)| ((*role).to_owned(), (*password).to_owned())).collect();
    observe_clients(&instance.agent, ClientsQuestion { passwords }).await.unwrap()
}

async fn wait_plain(instance: &Instance, expected: PlainClients) {
    wait_found("other clients without TLS", async || {
        let found = ask(instance, &[]).await.plain_clients;
        Polled::done_if(found.as_ref() == Some(&expected), || format!("{found:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_role_is_named_only_if_it_would_lose_a_password_that_works() {
    let old = Debian::start();
    old.sql(
        "CREATE ROLE same LOGIN PASSWORD 'Größe'; CREATE ROLE stale LOGIN PASSWORD 'new'; CREATE ROLE bare LOGIN; CREATE ROLE team PASSWORD 'x'; \
         SET password_encryption = 'md5'; CREATE ROLE same_md5 LOGIN PASSWORD 'one'; CREATE ROLE stale_md5 LOGIN PASSWORD 'new'",
    );
    let site = old.standby(1).await;
    let one = site.start(0);
    old.wait_level(&one).await;
    let mut passwords = vec![("same", "Größe"), ("same_md5", "one")];
    passwords.extend(["stale", "stale_md5", "bare", "team", "absent"].map(|role| (role, "old")));
    let expected = ClientsReport {
        other_passwords: vec!["stale".to_owned(), "stale_md5".to_owned()],
        // Debian's pg_hba.conf lies outside the data directory, and admits the login only as a replica.
        plain_clients: Some(PlainClients::Unknown),
    };
    assert_eq!(ask(&one, &passwords).await, expected);
    old.sql("ALTER ROLE stale PASSWORD 'old'");
    old.wait_level(&one).await;
    assert_eq!(ask(&one, &passwords).await.other_passwords, ["stale_md5"]);
    let log = fs::read_to_string(old.root.path().join("log")).unwrap();
    assert_eq!(log.matches("no pg_hba.conf entry").count(), 1, "a refused login rests: {log}");
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn clients_without_tls_are_named_by_the_rules_until_their_sessions_can_be_seen() {
    let old = Debian::start();
    old.sql("CREATE ROLE plain LOGIN PASSWORD 'x'; CREATE ROLE careful LOGIN PASSWORD 'x'");
    old.set_hba(&format!("{ADMITS_MOVER}\n{OPEN}"));
    fs::copy(old.etc().join("pg_hba.conf"), old.data().join("pg_hba.conf")).unwrap();
    let mut site = old.standby(1).await;
    let one = site.start(0);
    old.wait_level(&one).await;
    wait_plain(&one, PlainClients::Admitted(vec![OPEN.to_owned()])).await;
    let status = wait_for(&one, "checked", |status| follower(status).readiness.is_some()).await;
    let mut named = follower(&status).readiness.unwrap().differences;
    named.retain(|difference| difference.contains(OPEN));
    assert!(named.len() == 1 && named[0].contains("spec.tls.mode: Optional"), "{named:?}");

    old.sql("GRANT pg_read_all_stats TO mover");
    let address = format!("host=localhost port={} dbname=postgres password=x", old.port);
    let mut careful = old.client("psql");
    careful.args(["-X", &format!("{address} user=careful sslmode=require")]).stdin(std::process::Stdio::piped());
    let mut careful = careful.spawn().unwrap();
    old.wait("EXISTS (SELECT FROM pg_stat_activity WHERE usename = 'careful')").await;
    wait_plain(&one, PlainClients::Seen { roles: [].into(), offers_tls: true }).await;
    let session = tokio_postgres::connect(&format!("{address} user=plain sslmode=disable"), NoTls).await.unwrap();
    let seen = PlainClients::Seen { roles: [("plain".into(), vec!["postgres".into()])].into(), offers_tls: true };
    wait_plain(&one, seen.clone()).await;
    drop(session);
    old.wait("NOT EXISTS (SELECT FROM pg_stat_activity WHERE usename = 'plain')").await;
    assert_eq!(ask(&one, &[]).await.plain_clients, Some(seen), "a short session is remembered");
    drop(careful.stdin.take());
    careful.wait().unwrap();

    site.cluster.config.plain_clients = true;
    site.deliver(&[&one]);
    assert_eq!(ask(&one, &[]).await.plain_clients, None);
    let is_quiet = |differences: Vec<String>| differences.iter().all(|difference| !difference.contains(OPEN));
    wait_for(&one, "quiet", |status| follower(status).readiness.is_some_and(|it| is_quiet(it.differences))).await;
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_sessions_are_read_by_channel_binding_in_the_database_of_the_uri() {
    let old = Debian::start();
    old.sql("CREATE DATABASE shop");
    old.sql("GRANT pg_monitor TO mover");
    old.set_hba(&format!("{ADMITS_MOVER}\nhostssl shop mover all scram-sha-256"));
    let site = old.standby(1).await;
    site.set_key("uri", &format!("postgresql://{LOGIN}@localhost:{}/shop?sslmode=require", old.port));
    let one = site.start(0);
    old.wait_level(&one).await;
    wait_plain(&one, PlainClients::Seen { roles: [].into(), offers_tls: true }).await;
    one.terminate().await;
}
