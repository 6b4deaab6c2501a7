//! A real PostgreSQL that hangs, and a former primary that must not be read from.

use std::sync::Arc;

use nix::sys::signal::{Signal, kill};
use pgherd_agent::{
    base::{clock::Boottime, status_board::Board},
    leadership::keep::{keep_renewing, renew},
    lease::store::MemoryRegister,
    postgres::{sql::Session, stray},
    process::run::assemble,
};
use pgherd_core::{
    agent_api::{Phase, SlowPart},
    cluster::register::{Handover, Term},
    postgres::timeline::TimelineId,
};
use pgherd_test_kit::wait_until;
use tokio::sync::watch;

use crate::support::{
    Cluster, Instance,
    takeover::{
        TIMEOUT, bring_up, claim, first_register, seal_all, session, streams, wait_for, wait_released, wait_write, wake,
    },
    watched,
};

pub(crate) fn signal_postgres(instance: &Instance, signal: Signal) {
    for pid in stray::processes(&instance.agent.layout.pgdata) {
        // A session may have ended since it was listed.
        let _ = kill(pid, signal);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_hung_primary_keeps_its_lease_and_is_killed_only_when_the_operator_confirms_the_stall() {
    let cluster = Cluster::new(MemoryRegister::new(watched::new_register(1)), 2);
    let (first, second, deadline) = watched::bring_up(&cluster).await;
    let stall = || cluster.register.view().register.stall;
    let unlogged = "CREATE UNLOGGED TABLE public.cache AS SELECT 1 AS n";
    session(&first, "app").await.execute(unlogged).await.unwrap();

    signal_postgres(&first, Signal::SIGSTOP);
    wait_until("the stall outlasted the fence", async || stall().is_some_and(|stall| stall.ms > 14_000)).await;
    assert_eq!(stall().map(|stall| stall.part), Some(SlowPart::Postgres));
    assert!(deadline.get() > Boottime::now(), "the fence would have killed it");
    signal_postgres(&first, Signal::SIGCONT);
    wait_until("the stall was taken back", async || stall().is_none()).await;
    assert_eq!(session(&first, "app").await.query("TABLE public.cache", &[]).await.unwrap().len(), 1);

    let postmaster = stray::postmaster(&first.agent.layout.pgdata).unwrap();
    signal_postgres(&first, Signal::SIGSTOP);
    wait_until("a stall was reported", async || stall().is_some()).await;
    cluster.register.edit(|register| register.stall.as_mut().unwrap().is_confirmed = true);
    wait_released(&cluster).await;
    wait_until("the hung server was gone", async || {
        !stray::processes(&first.agent.layout.pgdata).contains(&postmaster)
    })
    .await;
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_postmaster_that_accepts_no_connection_is_a_stall_and_too_many_clients_are_none() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| register.quorum.acks = 0);
    let primary = bring_up(&cluster, 1).await.remove(0);
    let (layout, vitals) = (&primary.agent.layout, &primary.agent.server.vitals);
    let stall = || cluster.register.view().register.stall;
    let writer = session(&primary, "app").await;
    writer.execute("CREATE TABLE public.t (n int)").await.unwrap();

    let mut crowd = Vec::new();
    let refusal = loop {
        match Session::connect_own(layout, "app", TIMEOUT).await {
            Ok(client) => crowd.push(client),
            Err(error) => break error.to_string(),
        }
    };
    assert!(refusal.contains("too many clients"), "{refusal}");
    let full_at = Boottime::now();
    let has_answered = || vitals.connection_begun.at() > full_at && vitals.connection_waits_since().is_none();
    wait_until("the full server answered a new connection", async || has_answered()).await;
    assert_eq!(stall(), None);
    drop(crowd);

    let postmaster = stray::postmaster(&layout.pgdata).unwrap();
    kill(postmaster, Signal::SIGSTOP).unwrap();
    let writing = async {
        loop {
            writer.execute("INSERT INTO public.t VALUES (1)").await.unwrap();
        }
    };
    tokio::select! {
        () = wait_until("a stall was reported", async || stall().is_some()) => {}
        () = writing => {}
    }
    assert_eq!(stall().map(|stall| stall.part), Some(SlowPart::Postgres));
    kill(postmaster, Signal::SIGCONT).unwrap();
    wait_until("the stall was taken back", async || stall().is_none()).await;
    primary.terminate().await;
}

/// Why a client is refused, if it is.
async fn find_refusal(instance: &Instance) -> Option<String> {
    watched::connect_as_app(instance).await.err()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_refuses_clients_until_nodes_have_had_time_to_learn_of_its_successor() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let all = bring_up(&cluster, 2).await;
    let (first, second) = (&all[0], &all[1]);
    assert_eq!(find_refusal(second).await, None, "a replica that was never the primary admits clients");

    seal_all(&cluster, &[first, second], 2).await;
    let refusal = find_refusal(first).await.unwrap();
    assert!(refusal.contains("pg_hba.conf rejects"), "its WAL has not been compared with a successor's yet");
    claim(&cluster, second, &[], 2, 0).await;
    wait_write(second, "CREATE TABLE public.t ()").await;
    wait_for(first, "following", |status| streams(status) && status.term == Term(2) && status.refuses_clients).await;
    assert!(find_refusal(first).await.is_some(), "the operator has not routed clients to the successor yet");

    cluster.register.edit(|register| register.timeline = Some(TimelineId(2)));
    wait_for(first, "open", |status| streams(status) && !status.refuses_clients).await;
    assert_eq!(find_refusal(first).await, None);
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switchover_does_not_stop_the_primary_once_the_api_server_is_gone() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let all = bring_up(&cluster, 2).await;
    let first = &all[0];
    let postmaster = stray::postmaster(&first.agent.layout.pgdata);
    cluster
        .register
        .edit(|register| register.handover = Some(Handover { target: None, reason: "asked".into(), demotion: None }));
    wake(&[first]).await;
    wait_for(first, "about to stop", |status| status.phase == Phase::HandingOver).await;
    cluster.register.set_reachable(false);
    let status = wait_for(first, "past its last check", |status| status.phase != Phase::HandingOver).await;
    assert_eq!((status.phase, stray::postmaster(&first.agent.layout.pgdata)), (Phase::Primary, postmaster));
    session(first, "app").await.execute("CREATE TABLE public.t ()").await.unwrap();

    cluster.register.set_reachable(true);
    wait_released(&cluster).await;
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fence_is_not_armed_while_the_data_directory_is_made_until_the_role_is_lost() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let (fencer, deadline) = watched::listen(&cluster, "c-0");
    let (identity, (_config, config)) =
        (cluster.identity("c-0", "uid-0"), watch::channel(Arc::new(cluster.config.clone())));
    let (store, board) = (Box::new(Arc::clone(&cluster.register)), Board::new(&identity));
    let agent = Arc::new(assemble(identity, cluster.layout("c-0"), config, store, fencer, board));
    let is_armed = || deadline.get() != Boottime(u64::MAX);
    agent.server.vitals.disk.note();
    renew(&agent, Term(1)).await.unwrap();
    wait_until("the first renewal armed the fence", async || is_armed()).await;

    agent.lease.prepare(Term(1)).unwrap();
    let renewing = tokio::spawn(keep_renewing(Arc::clone(&agent)));
    for _ in 0..2 {
        let version = cluster.register.view().version;
        wait_until("the Lease was renewed", async || cluster.register.view().version != version).await;
    }
    assert!(!is_armed(), "an outage of the API server would end the recovery");

    cluster.register.edit(|register| register.seal_term = Term(2));
    wait_until("the fence was armed", async || is_armed()).await;
    renewing.abort();
}
