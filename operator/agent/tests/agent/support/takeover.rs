//! The steps that tests of several instances share: a cluster that runs, and the operator's part of a failover.

use std::time::Duration;

use pgherd_agent::{postgres::sql::Session, process::run::wait_for_phase, steps::seal::seal};
use pgherd_core::{
    agent_api::{InstanceStatus, Phase, SealReport, SealRequest},
    cluster::register::{Holder, Register, Term, Voter, VoterSet},
    postgres::lsn::Lsn,
};
pub use pgherd_test_kit::TIMEOUT;
use pgherd_test_kit::{Polled, wait_found, wait_while};
use tokio::time::{Instant, sleep};

use super::{Cluster, Instance};

/// The register of a new cluster, held by `c-0`.
pub fn first_register() -> Register {
    Register {
        term: Term(1),
        seal_term: Term(1),
        holder: Some(holder("c-0", "uid-0")),
        quorum: VoterSet { voters: Vec::new(), acks: 1 },
        ..Register::default()
    }
}

/// The register that the operator makes from volumes of the first term, of which `c-0` is the furthest.
pub fn rebuilt_register(system_id: Option<String>, voters: Vec<Voter>) -> Register {
    Register {
        term: Term(1),
        seal_term: Term(2),
        holder: Some(holder("c-0", "")),
        released: true,
        is_doubted: true,
        system_id,
        quorum: VoterSet { voters, acks: 1 },
        ..Register::default()
    }
}

pub fn holder(pod: &str, uid: &str) -> Holder {
    Holder { pod: pod.into(), pod_uid: uid.into(), boot_nonce: String::new(), address: None, member: None }
}

/// Waits until the instance's status is as wanted.
pub async fn wait_for(instance: &Instance, what: &str, check: impl Fn(&InstanceStatus) -> bool) -> InstanceStatus {
    wait_found(&format!("not {what}"), async || {
        let status = instance.agent.board.status();
        if check(&status) { Polled::Done(status) } else { Polled::NotYet(format!("{status:?}")) }
    })
    .await
}

pub fn streams(status: &InstanceStatus) -> bool {
    status.phase == Phase::Replica && status.receiver.as_ref().is_some_and(|receiver| receiver.streaming)
}

/// A data directory that was moved aside is there.
pub fn has_aside(instance: &Instance) -> bool {
    let mut entries = std::fs::read_dir(&instance.agent.layout.volume).unwrap().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with("pgdata.aside-"))
}

/// Waits until none is.
pub async fn wait_without_aside(instance: &Instance) {
    wait_while("what was moved aside is still there", async || has_aside(instance)).await;
}

pub async fn session(instance: &Instance, database: &str) -> Session {
    let layout = &instance.agent.layout;
    Session::connect(&layout.socket_dir, layout.postgres_port, database, Duration::from_secs(10)).await.unwrap()
}

/// How far a primary has written. Its status is that of a moment ago.
pub async fn written(instance: &Instance) -> Lsn {
    let position = "SELECT pg_current_wal_flush_lsn()::text";
    session(instance, "postgres").await.query(position, &[]).await.unwrap()[0].get::<_, String>(0).parse().unwrap()
}

fn voter_set(statuses: &[InstanceStatus]) -> VoterSet {
    let voter = |status: &InstanceStatus| Voter { member: status.member.clone().unwrap(), pod: status.pod.clone() };
    VoterSet { voters: statuses.iter().map(voter).collect(), acks: 1 }
}

/// Brings up `c-0` as primary and the others as its voters, of which one must flush a commit.
pub async fn bring_up(cluster: &Cluster, instances: usize) -> Vec<Instance> {
    let all: Vec<Instance> =
        (0..instances).map(|ordinal| cluster.start(&format!("c-{ordinal}"), &format!("uid-{ordinal}"))).collect();
    wait_for_phase(&all[0].agent, Phase::Primary, TIMEOUT).await.unwrap();
    let status = wait_for(&all[0], "up", |status| status.is_primary && status.system_id.is_some()).await;
    cluster.register.edit(|register| {
        register.system_id = status.system_id.clone();
        register.holder.as_mut().unwrap().member = status.member.clone();
    });
    if instances == 1 {
        return all;
    }
    let mut replicas = Vec::new();
    for replica in &all[1..] {
        replicas.push(wait_for(replica, "streaming", streams).await);
    }
    let set = voter_set(&replicas);
    cluster.register.edit(|register| register.pending = Some(set));
    wait_for(&all[0], "past the barrier", |status| {
        let applied = status.applied_quorum.as_ref();
        applied.is_some_and(|applied| applied.barrier_passed && applied.voters.len() == replicas.len())
    })
    .await;
    cluster.register.edit(|register| register.quorum = register.pending.take().unwrap());
    for replica in &all[1..] {
        wait_for(replica, "in term 1", |status| status.term == Term(1)).await;
    }
    all
}

/// What the operator does beside a write: every agent reads the register anew, at once.
pub async fn wake(instances: &[&Instance]) {
    for instance in instances {
        instance.agent.lease.refresh().await.unwrap();
        instance.agent.wake.notify_one();
    }
}

/// Seals these instances at once in `term`.
pub async fn seal_all(cluster: &Cluster, instances: &[&Instance], term: u64) {
    cluster.register.edit(|register| register.seal_term = Term(term));
    wake(instances).await;
    let seals = instances.iter().map(|instance| seal(&instance.agent, Term(term)));
    for report in futures::future::join_all(seals).await {
        report.unwrap();
    }
}

/// Asks for the seal until the instance reports its position, as the operator does.
pub async fn wait_seal(cluster: &Cluster, instance: &Instance, term: u64) -> SealReport {
    cluster.register.edit(|register| register.seal_term = Term(term));
    wait_report(instance, Term(term).into()).await
}

/// The same in a register that is sealed already.
pub async fn wait_report(instance: &Instance, request: SealRequest) -> SealReport {
    wake(&[instance]).await;
    wait_for(instance, "a member", |status| status.member.is_some()).await;
    let end = Instant::now() + TIMEOUT;
    loop {
        match seal(&instance.agent, request.clone()).await {
            Ok(report) => return report,
            Err(error) => assert!(Instant::now() < end, "not sealed: {error}"),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// Makes `winner` the holder of `term`, with the others as voters, `acks` of which must flush a commit.
pub async fn claim(cluster: &Cluster, winner: &Instance, others: &[&Instance], term: u64, acks: u32) {
    let statuses: Vec<InstanceStatus> = others.iter().map(|other| other.agent.board.status()).collect();
    let member = winner.agent.board.status().member;
    let identity = &winner.agent.identity;
    cluster.register.edit(|register| {
        register.term = Term(term);
        register.seal_term = Term(term);
        register.released = false;
        register.handover = None;
        register.timeline = None;
        register.holder = Some(Holder { member, ..holder(&identity.pod, &identity.pod_uid) });
        register.quorum = VoterSet { acks, ..voter_set(&statuses) };
    });
    let mut all = vec![winner];
    all.extend(others);
    wake(&all).await;
}

/// Waits until the register says that its holder is down.
pub async fn wait_released(cluster: &Cluster) {
    wait_register(cluster, "released", |register| register.released.then_some(())).await;
}

/// Waits until `find` finds something in the register, and returns that.
pub async fn wait_register<T>(cluster: &Cluster, what: &str, find: impl Fn(&Register) -> Option<T>) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        let view = cluster.register.view();
        if let Some(found) = find(&view.register) {
            return found;
        }
        assert!(Instant::now() < end, "not {what}: {view:?}");
        sleep(Duration::from_millis(2)).await;
    }
}

/// Writes one row as soon as the instance takes it, acknowledged by its voters.
pub async fn wait_write(instance: &Instance, statement: &str) {
    let layout = &instance.agent.layout;
    wait_found("no write", async || {
        let opened = Session::connect(&layout.socket_dir, layout.postgres_port, "app", Duration::from_secs(20)).await;
        let is_written = if let Ok(open) = opened { open.execute(statement).await.is_ok() } else { false };
        Polled::done_if(is_written, || format!("{:?}", instance.agent.board.status()))
    })
    .await;
}
