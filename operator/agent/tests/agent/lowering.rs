//! What a standby must have as high as its primary is lowered by changing the primary on purpose, and is shown until it is.

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::{
    agent_api::{InstanceStatus, Phase},
    cluster::register::{FailoverKind, FailoverNote, Handover, Term},
};

use crate::support::{
    Cluster, Instance,
    takeover::{
        bring_up, claim, first_register, seal_all, session, streams, wait_for, wait_released, wait_write, wake,
    },
};

async fn max_connections(instance: &Instance) -> String {
    session(instance, "postgres").await.query("SHOW max_connections", &[]).await.unwrap()[0].get(0)
}

fn is_raised(status: &InstanceStatus) -> bool {
    status.raised_parameters == ["max_connections"]
}

#[tokio::test(flavor = "multi_thread")]
async fn the_new_primary_starts_with_what_is_configured_and_its_standbys_follow() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.parameters.insert("max_connections".to_owned(), "150".to_owned());
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    wait_write(&first, "CREATE TABLE public.t AS SELECT 1 AS n").await;
    cluster.config.parameters.insert("max_connections".to_owned(), "90".to_owned());
    for instance in [&first, &second] {
        instance.config.send_replace(std::sync::Arc::new(cluster.config.clone()));
        wait_for(instance, "shown as raised", is_raised).await;
    }

    cluster.register.edit(|register| {
        register.handover =
            Some(Handover { target: Some("c-1".into()), reason: "switchover requested".into(), demotion: None });
    });
    wake(&[&first]).await;
    wait_released(&cluster).await;
    seal_all(&cluster, &[&second], 2).await;
    cluster.register.edit(|register| {
        register.failover = Some(FailoverNote {
            from: "c-0".into(),
            reason: "switchover requested".into(),
            detect_ms: 0,
            began_at_ms: 0,
            claimed_at_ms: None,
            kind: FailoverKind::Switchover,
            candidates: Vec::new(),
            possible_loss_bytes: None,
            again: false,
            is_restarting: false,
        });
    });
    claim(&cluster, &second, &[&first], 2, 1).await;
    wait_write(&second, "INSERT INTO public.t VALUES (2)").await;
    assert_eq!(max_connections(&second).await, "90");
    wait_for(&second, "current", |status| status.phase == Phase::Primary && status.raised_parameters.is_empty()).await;

    // The old primary was started before it knew; once it has replayed the new one's beginning it may have as little.
    wait_for(&first, "following", |status| streams(status) && status.term == Term(2)).await;
    first.terminate().await;
    let first = cluster.start("c-0", "uid-0");
    wait_for(&first, "streaming", streams).await;
    assert_eq!(max_connections(&first).await, "90");
    wait_for(&first, "current", |status| streams(status) && status.raised_parameters.is_empty()).await;
    first.terminate().await;
    second.terminate().await;
}
