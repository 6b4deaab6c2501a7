//! Faults that clients notice although PostgreSQL runs are found and reported, and pgherd repairs what is its own.

mod archiver;
mod cleanup;
mod damage;
mod own_database;
mod own_roles;
mod wal_volume;

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::agent_api::{InstanceStatus, Phase};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    process::Command,
};

use crate::support::{
    Cluster, Instance,
    takeover::{bring_up, first_register, session, wait_for},
};

/// A cluster whose commits wait for no replica.
fn build_cluster(instances: u32) -> Cluster {
    let mut register = first_register();
    register.quorum.acks = 0;
    Cluster::new(MemoryRegister::new(register), instances)
}

/// What the kubelet is told.
async fn is_ready(instance: &Instance) -> bool {
    let mut stream = TcpStream::connect(("127.0.0.1", instance.agent.layout.probe_port)).await.unwrap();
    stream.write_all(b"GET /readyz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer.starts_with("HTTP/1.1 200")
}

async fn ask_pid(session: &pgherd_agent::postgres::sql::Session) -> i32 {
    session.query("SELECT pg_backend_pid()", &[]).await.unwrap()[0].get(0)
}

fn is_current(status: &InstanceStatus) -> bool {
    status.health.lag.is_some_and(|lag| lag.ms == 0 && !lag.is_withdrawn) && status.health.replay_blocker.is_none()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_whose_replay_is_blocked_names_the_cause_and_takes_no_clients() {
    let mut cluster = build_cluster(2);
    cluster.config.parameters.insert("max_standby_streaming_delay".into(), "-1".into());
    cluster.config.max_replica_lag_ms = Some(3_000);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    let writer = session(&primary, "app").await;
    writer.execute("SET synchronous_commit = remote_apply; CREATE TABLE public.big (id int)").await.unwrap();
    writer.execute("SET synchronous_commit = local").await.unwrap();
    wait_for(&replica, "current", is_current).await;
    assert!(is_ready(&replica).await);

    let (bystander, report) = (session(&replica, "app").await, session(&replica, "app").await);
    bystander.execute("BEGIN; SELECT 1").await.unwrap();
    let pid = ask_pid(&report).await;
    report.execute("BEGIN; SELECT count(*) FROM public.big").await.unwrap();
    writer.execute("ALTER TABLE public.big ADD x int").await.unwrap();
    let health = wait_for(&replica, "blocked", |status| status.health.replay_blocker.is_some()).await.health;
    let (lag, blocker) = (health.lag.unwrap(), health.replay_blocker.unwrap());
    assert_eq!(blocker.blocking_pid, Some(pid), "{blocker:?}");
    assert!(blocker.cause.starts_with(&format!("it waits for a lock that process {pid} (user \"postgres\"")));
    assert!(lag.is_behind && lag.is_withdrawn && !is_ready(&replica).await, "{lag:?}");
    assert_eq!(primary.agent.board.status().health.lag, None);

    report.execute("COMMIT").await.unwrap();
    wait_for(&replica, "current again", is_current).await;
    assert!(is_ready(&replica).await);

    report.execute("SELECT pg_wal_replay_pause()").await.unwrap();
    writer.execute("INSERT INTO public.big VALUES (1); INSERT INTO public.big VALUES (2)").await.unwrap();
    let health = wait_for(&replica, "paused", |status| status.health.replay_blocker.is_some()).await.health;
    assert!(
        health.replay_blocker.is_some_and(|it| it.cause.contains("pg_wal_replay_resume") && it.blocking_pid.is_none())
    );
    replica.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_was_killed_is_reported_after_the_restart() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let victim = session(&primary, "app").await;
    let (pid, generation) = (ask_pid(&victim).await, primary.agent.server.postgres.generation());
    kill(Pid::from_raw(pid), Signal::SIGKILL).unwrap();
    let has_restarted = |status: &InstanceStatus| {
        status.phase == Phase::Primary && primary.agent.server.sample().is_some_and(|it| it.generation != generation)
    };
    let what = wait_for(&primary, "restarted", has_restarted).await.health.last_kill.unwrap().what;
    assert!(what.contains(&format!("(PID {pid}) was killed")) && what.contains("memory"), "{what}");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_password_is_not_taken_for_a_client_without_tls() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let port = primary.agent.layout.postgres_port;
    for (settings, error) in
        [("user=app", "password authentication failed"), ("user=plain sslmode=disable", "no encryption")]
    {
        let target = format!("host=127.0.0.1 port={port} dbname=app password=wrong {settings}");
        let output = Command::new("psql").args(["-X", "-c", "SELECT 1", &target]).output().await.unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(error) && said.contains("no encryption"), "{said}");
    }
    let status =
        wait_for(&primary, "told of the plain client", |status| status.plain_refusals.last.contains("plain")).await;
    assert_eq!(status.plain_refusals.count, 1);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_error_that_repeats_for_a_minute_is_reported_while_the_primary_serves() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    // The agent writes this file whenever it differs, and a file can't replace a folder.
    let blocker = primary.agent.layout.pgdata.join("pg_ident.conf");
    std::fs::remove_file(&blocker).unwrap();
    std::fs::create_dir(&blocker).unwrap();
    let status = wait_for(&primary, "failing", |status| status.health.repeated_error.is_some()).await;
    assert!(status.health.repeated_error.unwrap().contains("pg_ident.conf"));
    assert!(status.phase == Phase::Primary && is_ready(&primary).await);
    std::fs::remove_dir(&blocker).unwrap();
    primary.config.send_modify(|_| {});
    wait_for(&primary, "well again", |status| status.health.repeated_error.is_none()).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_without_a_password_is_reported_while_the_primary_serves() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let (password, away) = (cluster.root.path().join("app/password"), cluster.root.path().join("password"));
    std::fs::rename(&password, &away).unwrap();
    let status = wait_for(&primary, "failing", |status| status.health.housekeeping_error.is_some()).await;
    assert!(status.health.housekeeping_error.unwrap().contains("no password"));
    assert!(status.phase == Phase::Primary && is_ready(&primary).await);
    std::fs::rename(&away, &password).unwrap();
    wait_for(&primary, "well again", |status| status.health.housekeeping_error.is_none()).await;
    primary.terminate().await;
}
