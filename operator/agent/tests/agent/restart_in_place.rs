//! A primary reports what a switchover would empty, and keeps it through a restart in place although it has a replica.

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::{
    agent_api::{InstanceStatus, Phase, UnloggedReport},
    cluster::{
        register::Term,
        restart::register_restarting,
        transitions::{register_continued, register_observed},
    },
};

use crate::support::{
    Cluster, Instance,
    takeover::{bring_up, first_register, session, streams, wait_for, wait_released, wait_write, wake, written},
};

const STARTED: &str = "SELECT pg_postmaster_start_time()";

async fn wait_report(instance: &Instance, relations: &[&str], used: &[&str]) {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let report = Some(UnloggedReport::Found { relations: names(relations), used: names(used) });
    wait_for(instance, &format!("{report:?}"), |status| status.health.unlogged == report).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_report_follows_the_unlogged_tables_and_waits_for_no_lock() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    let (cache, numbers) = ("app.public.cache", "\"Other one\".public.numbers");
    wait_write(&primary, "CREATE TABLE public.logged AS SELECT 1").await;
    wait_report(&primary, &[], &[]).await;

    wait_write(&primary, "CREATE UNLOGGED TABLE public.cache (id serial PRIMARY KEY, body text)").await;
    wait_report(&primary, &[cache], &[]).await;
    let locker = session(&primary, "app").await;
    locker.execute("INSERT INTO public.cache DEFAULT VALUES").await.unwrap();
    locker.execute("BEGIN; LOCK public.cache").await.unwrap();
    // The new table has the database asked while the lock is held.
    wait_write(&primary, "CREATE UNLOGGED TABLE public.empty ()").await;
    wait_report(&primary, &[cache, "app.public.empty"], &[cache]).await;
    locker.execute("TRUNCATE public.cache; DROP TABLE public.empty; COMMIT").await.unwrap();
    wait_report(&primary, &[cache], &[]).await;
    wait_report(&replica, &[cache], &[]).await;

    primary.psql("postgres", "CREATE DATABASE \"Other one\"").await;
    session(&primary, "Other one").await.execute("CREATE UNLOGGED SEQUENCE public.numbers").await.unwrap();
    wait_report(&primary, &[numbers, cache], &[numbers]).await;
    primary.psql("postgres", "DROP DATABASE \"Other one\" WITH (FORCE)").await;
    wait_write(&primary, "ALTER TABLE public.cache SET LOGGED").await;
    wait_report(&primary, &[], &[]).await;
    primary.terminate().await;
    replica.terminate().await;
}

/// The operator's steps, once the primary is asked to stop or has stopped. Its replica then follows it without a restart.
async fn go_on(cluster: &Cluster, primary: &Instance, replica: &Instance) {
    let started = replica.psql("postgres", STARTED).await;
    wait_released(cluster).await;
    let stays_down = |it: &InstanceStatus| it.phase == Phase::Waiting && it.message.contains("the primary role again");
    wait_for(primary, "staying down", stays_down).await;
    let uid = &primary.agent.identity.pod_uid;
    cluster.register.edit(|register| *register = register_continued(register, "c-0", uid));
    wake(&[primary, replica]).await;
    // This commit needs the replica.
    wait_write(primary, "INSERT INTO public.logged VALUES (1)").await;
    let (term, end) = (cluster.register.view().register.term, written(primary).await);
    let status = wait_for(replica, "following", |it| streams(it) && it.term == term && it.replayed_lsn >= end).await;
    assert_eq!(status.history.map(|history| history.timeline.0), Some(1));
    assert_eq!(replica.psql("postgres", STARTED).await, started);
    assert_eq!(primary.psql("app", "SELECT count(*) FROM public.cache").await, "100");
    assert_eq!(
        primary.psql("app", "SELECT slot_name FROM pg_replication_slots WHERE plugin IS NOT NULL").await,
        "feed"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_with_a_replica_keeps_its_unlogged_rows_and_its_slot_in_the_same_pod_and_in_a_new_one() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.parameters.insert("wal_level".into(), "logical".into());
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    let status = wait_for(&primary, "on a timeline", |status| status.history.is_some()).await;
    cluster.register.edit(|register| *register = register_observed(register, &status).unwrap());
    let tables =
        "CREATE TABLE public.logged (n int); CREATE UNLOGGED TABLE public.cache AS SELECT generate_series(1, 100)";
    wait_write(&primary, tables).await;
    primary.psql("app", "SELECT FROM pg_create_logical_replication_slot('feed', 'pgoutput')").await;
    let ask = || cluster.register.edit(|register| *register = register_restarting(register).unwrap());

    ask();
    wake(&[&primary]).await;
    go_on(&cluster, &primary, &replica).await;

    // In this order, the operator restarts a primary whose agent is of 0.12.0.
    primary.terminate().await;
    ask();
    let primary = cluster.start("c-0", "uid-new");
    go_on(&cluster, &primary, &replica).await;
    assert_eq!(primary.agent.board.status().term, Term(3));
    primary.terminate().await;
    replica.terminate().await;
}
