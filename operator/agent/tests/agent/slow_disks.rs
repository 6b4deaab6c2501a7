//! Work that advances is not given up. A disk that delays PostgreSQL's writes stands in for a large or busy database.

use std::time::Duration;

use pgherd_agent::{lease::store::MemoryRegister, steps::seal::seal};
use pgherd_core::{
    agent_api::{DataSource, InstanceStatus, Phase, Work, WorkKind},
    cluster::{
        demotion::register_demoting,
        register::{Handover, Term},
    },
};
use pgherd_test_kit::wait_while;

use crate::support::{
    Cluster, Instance,
    slow_disk::{Writer, ran_with_slow_disk},
    takeover::{
        TIMEOUT, bring_up, claim, first_register, seal_all, session, streams, wait_for, wait_released, wake, written,
    },
};

/// Fills about 450 pages, which take a minute and a half to write at [`SLOW`].
const FILL: &str = "CREATE TABLE public.rows AS SELECT generate_series(1, 100000) AS n";
const SLOW: Duration = Duration::from_millis(200);
const STUCK: Duration = Duration::from_secs(3_600);
/// The agent's deadlines in these tests.
const SHORT: Duration = Duration::from_secs(2);
/// Advances are counted twice a second at most, so this many take longer than [`SHORT`].
const MANY_ADVANCES: u64 = 7;

fn new_cluster(instances: u32) -> Cluster {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), instances);
    cluster.register.edit(|register| register.quorum.acks = u32::from(instances > 1));
    cluster
}

async fn fill(primary: &Instance, more: &str) {
    let open = session(primary, "app").await;
    open.execute(FILL).await.unwrap();
    open.execute(more).await.unwrap();
}

async fn wait_replayed(primary: &Instance, replica: &Instance) {
    let end = written(primary).await;
    wait_for(replica, "up to date", |status| status.replayed_lsn >= end).await;
}

/// Waits until a process of the server waits for this event.
async fn wait_event(instance: &Instance, backend_type: &str, event: &str) {
    let open = session(instance, "postgres").await;
    let question = "SELECT FROM pg_stat_activity WHERE backend_type = $1 AND wait_event = $2";
    wait_while(&format!("no {backend_type} waits for {event}"), async || {
        open.query(question, &[&backend_type, &event]).await.unwrap().is_empty()
    })
    .await;
}

/// Waits until the work has advanced for longer than [`SHORT`]. It fails as soon as the work ends.
async fn wait_long_work(instance: &Instance, kind: WorkKind) -> Work {
    let find = |status: &InstanceStatus| status.work.filter(|work| work.kind == kind);
    let begun = find(&wait_for(instance, "at work", |status| find(status).is_some()).await).unwrap();
    let is_over =
        |status: &InstanceStatus| find(status).is_none_or(|work| work.advances >= begun.advances + MANY_ADVANCES);
    let status = wait_for(instance, "further", is_over).await;
    find(&status).unwrap_or_else(|| panic!("the work was given up: {status:?}"))
}

/// Lets the replica fall behind with a restartpoint. One that was asked for never sleeps, like one that is behind its schedule.
async fn begin_late_restartpoint(
    cluster: &Cluster,
    primary: &Instance,
    replica: &Instance,
) -> impl Future<Output = ()> + use<> {
    fill(primary, "CHECKPOINT").await;
    wait_replayed(primary, replica).await;
    cluster.delay_writes(&replica.agent.identity.pod, Writer::Checkpointer, SLOW);
    let open = session(replica, "postgres").await;
    let restartpoint = tokio::spawn(async move { open.execute_within("CHECKPOINT", TIMEOUT).await });
    wait_event(replica, "checkpointer", "DataFileWrite").await;
    async { restartpoint.await.unwrap().unwrap() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_a_late_restartpoint_is_promoted_and_its_commits_wait() {
    if ran_with_slow_disk() {
        return;
    }
    let cluster = new_cluster(2);
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    let restartpoint = begin_late_restartpoint(&cluster, &first, &second).await;
    first.lose_power().await;
    seal_all(&cluster, &[&second], 2).await;
    claim(&cluster, &second, &[], 2, 1).await;
    tokio::select! {
        _ = wait_for(&second, "primary with its voters", |status| status.is_primary && status.applied_quorum.is_some()) => {}
        () = restartpoint => panic!("the promotion has waited for the restartpoint: {:?}", second.agent.board.status()),
    }

    let writer = session(&second, "app").await;
    writer.execute("SET synchronous_commit = on").await.unwrap();
    tokio::select! {
        () = wait_event(&second, "client backend", "SyncRep") => {}
        answer = writer.execute_within("INSERT INTO public.rows VALUES (0)", TIMEOUT) => panic!("no replica has this commit: {answer:?}"),
    }
    second.lose_power().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_former_primary_is_rewound_although_the_first_checkpoint_of_its_successor_is_slow() {
    if ran_with_slow_disk() {
        return;
    }
    let cluster = new_cluster(2);
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    let restartpoint = begin_late_restartpoint(&cluster, &first, &second).await;
    seal(&second.agent, Term(2)).await.unwrap();
    session(&first, "app")
        .await
        .execute("SET synchronous_commit = local; DELETE FROM public.rows WHERE n < 10")
        .await
        .unwrap();
    first.lose_power().await;
    claim(&cluster, &second, &[], 2, 1).await;
    wait_for(&second, "primary", |status| status.is_primary).await;

    let first = cluster.start("c-0", "uid-0");
    let has_met_checkpoint =
        |status: &InstanceStatus| status.message.contains("its first checkpoint") || status.source.is_some();
    wait_for(&first, "at its rewind", has_met_checkpoint).await;
    cluster.delay_writes("c-1", Writer::Checkpointer, Duration::ZERO);
    restartpoint.await;
    let back = wait_for(&first, "following", |status| streams(status) && status.term == Term(2)).await;
    assert_eq!(back.source.unwrap().source, DataSource::Rewind);
    assert_eq!(first.count_rows().await, 100_000);
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replica_that_takes_long_to_open_is_not_rebuilt() {
    if ran_with_slow_disk() {
        return;
    }
    let mut cluster = new_cluster(2);
    // The startup process has to write all the time, and the data is consistent only near the end of the WAL.
    for (name, value) in [("shared_buffers", "1MB"), ("bgwriter_lru_maxpages", "0")] {
        cluster.config.parameters.insert(name.into(), value.into());
    }
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    fill(&first, "INSERT INTO public.rows VALUES (0)").await;
    wait_replayed(&first, &second).await;
    let member = second.agent.board.status().member;
    second.lose_power().await;

    cluster.timeouts.missing_wal = SHORT;
    cluster.delay_writes("c-1", Writer::Startup, SLOW);
    let second = cluster.start("c-1", "uid-1");
    assert!(wait_long_work(&second, WorkKind::Recovery).await.replayed_lsn.is_some());
    cluster.delay_writes("c-1", Writer::Startup, Duration::ZERO);
    let back = wait_for(&second, "streaming", streams).await;
    assert_eq!((back.member, back.source), (member, None));
    second.terminate().await;
    first.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_single_instance_stops_cleanly_although_that_takes_long() {
    if ran_with_slow_disk() {
        return;
    }
    let mut cluster = new_cluster(1);
    cluster.timeouts.stop = SHORT;
    let only = bring_up(&cluster, 1).await.remove(0);
    fill(&only, "CREATE UNLOGGED TABLE public.cache AS SELECT 1 AS n").await;
    cluster.delay_writes("c-0", Writer::Checkpointer, SLOW);
    only.agent.shutdown.cancel();
    tokio::select! {
        work = wait_long_work(&only, WorkKind::Stop) => assert!(work.written_bytes > Some(0)),
        () = wait_released(&cluster) => panic!("the stop was cut short"),
    }
    cluster.delay_writes("c-0", Writer::Checkpointer, Duration::ZERO);
    only.terminate().await;
    assert!(cluster.register.view().register.shutdown_lsn.is_some(), "the stop was not clean");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stop_is_cut_short_if_it_stands_still_or_the_pod_must_end_or_replicas_can_take_over() {
    if ran_with_slow_disk() {
        return;
    }
    for (instances, delay, pod_end) in [(1, STUCK, STUCK), (1, SLOW, SHORT * 2), (3, SLOW, STUCK)] {
        let mut cluster = new_cluster(instances);
        (cluster.timeouts.stop, cluster.timeouts.pod_end) = (SHORT, pod_end);
        let all = bring_up(&cluster, instances as usize).await;
        fill(&all[0], "SELECT").await;
        cluster.delay_writes("c-0", Writer::Checkpointer, delay);
        all[0].agent.shutdown.cancel();
        wait_released(&cluster).await;
        assert_eq!(cluster.register.view().register.shutdown_lsn, None, "{instances} instances, {delay:?}");
        for instance in all {
            instance.terminate().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_switchover_waits_for_its_checkpoint_and_the_primary_serves_meanwhile() {
    if ran_with_slow_disk() {
        return;
    }
    let mut cluster = new_cluster(2);
    cluster.timeouts.checkpoint = SHORT;
    let all = bring_up(&cluster, 2).await;
    let first = &all[0];
    fill(first, "SELECT").await;
    cluster.delay_writes("c-0", Writer::Checkpointer, SLOW);
    let handover = Handover { target: None, reason: "asked".into(), demotion: None };
    cluster.register.edit(|register| register.handover = Some(handover));
    wake(&[first]).await;
    wait_long_work(first, WorkKind::Checkpoint).await;
    assert_eq!(first.agent.board.status().message, "", "a checkpoint that advances was given up");

    cluster.delay_writes("c-0", Writer::Checkpointer, STUCK);
    let status = wait_for(first, "past its checkpoint", |status| !status.message.is_empty()).await;
    assert!(status.phase == Phase::Primary && status.message.contains("does not advance"), "{status:?}");
    assert_eq!(first.count_rows().await, 100_000);

    cluster.delay_writes("c-0", Writer::Checkpointer, Duration::ZERO);
    wait_released(&cluster).await;
    assert!(cluster.register.view().register.shutdown_lsn.is_some(), "the stop was not clean");
    for instance in all {
        instance.terminate().await;
    }
}

/// A demotion, an upgrade and a wake-up all rely on the last record that the register names.
#[tokio::test(flavor = "multi_thread")]
async fn a_clean_stop_is_recorded_although_the_control_file_is_slow_to_read() {
    if ran_with_slow_disk() {
        return;
    }
    for is_demoted in [true, false] {
        let cluster = new_cluster(1);
        let primary = bring_up(&cluster, 1).await.remove(0);
        cluster.delay_control_file("c-0", SHORT);
        if is_demoted {
            cluster.register.edit(|register| *register = register_demoting(register).unwrap());
            wake(&[&primary]).await;
            wait_released(&cluster).await;
        }
        primary.terminate().await;
        let register = cluster.register.view().register;
        assert!(register.released && register.shutdown_lsn.is_some(), "the clean stop is not recorded: {register:?}");
    }
}
