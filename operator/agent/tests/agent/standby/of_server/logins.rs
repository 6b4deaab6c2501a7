//! Each wrong login gets its remedy, and each TLS mode checks what it promises.

use std::{fs, process::Command};

use pgherd_core::agent_api::TroubleKind;
use pgherd_test_kit::postgres::run;

use super::{
    INSERT, LOGIN,
    debian::{ADMITS_MOVER, Debian},
    wait_trouble,
};
use crate::support::Instance;

async fn wait_remedy(instance: &Instance, words: &str) {
    wait_trouble(instance, TroubleKind::ServerUnusable, words).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_refused_login_is_explained() {
    let old = Debian::start();
    let site = old.standby(1).await;
    fs::remove_file(site.cluster.root.path().join("uri")).unwrap();
    old.set_hba("hostssl all all all scram-sha-256");
    old.sql("ALTER ROLE mover NOREPLICATION");
    let one = site.start(0);
    wait_remedy(&one, "lacks the key uri").await;
    site.set_key("uri", &format!("postgresql://mover:wrong-secret@localhost:{}", old.port));
    wait_remedy(&one, "hostssl replication mover ADDRESS scram-sha-256").await;
    old.set_hba(ADMITS_MOVER);
    wait_remedy(&one, "Correct the user or the password").await;
    site.set_ports(&[old.port]);
    wait_remedy(&one, "the right REPLICATION").await;
    old.sql("ALTER ROLE mover REPLICATION");
    old.wait_level(&one).await;

    let other = Debian::start();
    site.set_key("uri", &format!("postgresql://{LOGIN}@localhost:{}?sslmode=require", other.port));
    wait_remedy(&one, "system identifier").await;
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn each_tls_mode_refuses_and_admits_a_server() {
    let old = Debian::start();
    let site = old.standby(1).await;
    let one = site.start(0);
    old.wait_level(&one).await;
    let set_mode =
        |mode: &str| site.set_key("uri", &format!("postgresql://{LOGIN}@127.0.0.1:{}?sslmode={mode}", old.port));
    let streams_with = async |mode: &str| {
        set_mode(mode);
        let query =
            format!("SELECT conninfo LIKE '%sslmode={mode}%' FROM pg_stat_wal_receiver WHERE status = 'streaming'");
        pgherd_test_kit::wait_until(mode, async || one.psql("postgres", &query).await == "t").await;
        old.sql(INSERT);
        old.wait_level(&one).await;
    };
    set_mode("verify-full");
    wait_remedy(&one, "not valid for name").await;
    streams_with("verify-ca").await;

    // A certificate like that of Zalando's operator, and of PostgreSQL's manual.
    let arguments = "req -new -x509 -nodes -sha384 -subj /CN=dummy.example -keyout tls.key -out tls.crt";
    run(Command::new("openssl").args(arguments.split(' ')).current_dir(old.root.path()));
    old.control("restart");
    wait_remedy(&one, "Check ca.crt").await;
    site.set_key("ca.crt", &fs::read_to_string(old.root.path().join("tls.crt")).unwrap());
    streams_with("verify-ca").await;

    // A server that asks for no password proves nothing.
    old.set_hba("hostssl replication mover all trust");
    set_mode("require");
    wait_remedy(&one, "channel binding").await;
    old.set_hba(ADMITS_MOVER);
    streams_with("require").await;

    set_mode("disable");
    wait_remedy(&one, "\"host replication mover").await;
    old.set_hba(&ADMITS_MOVER.replace("hostssl", "host"));
    streams_with("disable").await;
    one.terminate().await;
}
