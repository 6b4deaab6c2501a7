//! A former primary that wrote what nobody else has: its tail is kept and reported, and a rewind that is cut off leads to a
//! new copy.

mod hints;

use crate::support::{
    Cluster, Instance,
    programs::ran_with_rewind,
    takeover::{
        bring_up, claim, first_register, session, streams, wait_for, wait_without_aside, wait_write, wake, written,
    },
};
use pgherd_agent::{lease::store::MemoryRegister, steps::seal::seal};
use pgherd_core::{
    agent_api::{DataSource, InstanceStatus},
    cluster::register::Term,
};
use pgherd_test_kit::{Polled, wait_found};

/// The replica leads term 2, and the former primary has a row of its own.
async fn diverge(cluster: &Cluster, first: &Instance, second: &Instance) {
    session(first, "app").await.execute("CREATE TABLE public.t (id int)").await.unwrap();
    seal(&second.agent, Term(2)).await.unwrap();
    let lost = "SET synchronous_commit = local; INSERT INTO public.t SELECT generate_series(1, 1000)";
    session(first, "app").await.execute(lost).await.unwrap();
    cluster.register.edit(|register| register.seal_term = Term(2));
    wake(&[first, second]).await;
    wait_for(first, "stopped as primary", |status| !status.is_primary).await;
    claim(cluster, second, &[], 2, 0).await;
    wait_for(second, "primary", |status| status.is_primary).await;
}

async fn count(instance: &Instance) -> i64 {
    let rows = session(instance, "app").await.query("SELECT count(*) FROM public.t", &[]).await.unwrap();
    rows[0].get(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_divergent_tail_is_kept_in_the_store_and_still_shown_after_a_restart() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    // pg_rewind gets from it what the archive has yet to get.
    let minio = cluster.archive_to_minio().await;
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    let former = first.agent.board.status().member.unwrap();
    diverge(&cluster, &first, &second).await;
    let is_saved = |status: &InstanceStatus| status.divergent.as_ref().is_some_and(|tail| tail.is_archived);
    let back = wait_for(&first, "a replica", |status| streams(status) && is_saved(status)).await;
    assert_eq!(back.source.unwrap().source, DataSource::Rewind);
    assert_eq!(count(&first).await, 0, "a row that nobody else had is still there");

    let tail = back.divergent.unwrap();
    let (prefix, error) = (tail.kept_at.clone(), tail.error.clone());
    assert!(tail.to_lsn > tail.from_lsn && tail.timeline.0 == 1 && error.is_none(), "{tail:?}");
    let prefix = prefix.unwrap();
    assert!(prefix.ends_with(&format!("/divergent/1-{former}/")), "{prefix}");
    let switch = second.agent.board.status().history.unwrap().ancestors[0].switch_lsn;
    assert_eq!(tail.from_lsn, switch);
    let kept = minio.store().await.list(&prefix).await.unwrap();
    assert!(!kept.is_empty() && kept.iter().all(|(key, size)| key.ends_with(".zst") && *size > 0), "{kept:?}");

    first.terminate().await;
    let again = cluster.start("c-0", "uid-0");
    let shown = wait_for(&again, "a replica", streams).await;
    assert_eq!(shown.divergent, Some(tail));
    again.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_was_stopped_while_it_was_ahead_of_the_new_primary_rejoins() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 3);
    let mut all = bring_up(&cluster, 3).await;
    let (ahead, second, first) = (all.pop().unwrap(), all.pop().unwrap(), all.pop().unwrap());
    session(&first, "app").await.execute("CREATE TABLE public.t (id int)").await.unwrap();
    let created = written(&first).await;
    wait_for(&second, "level", |status| status.received_lsn >= created).await;
    seal(&second.agent, Term(2)).await.unwrap();
    // The control file of a stopped standby does not show WAL that has changed no page, so this replica seems to be behind.
    let changes_no_page = "SELECT pg_logical_emit_message(true, 'test', repeat('x', 10000))";
    session(&first, "postgres").await.execute(changes_no_page).await.unwrap();
    let end = written(&first).await;
    wait_for(&ahead, "ahead", |status| status.replayed_lsn >= end).await;
    ahead.terminate().await;
    first.terminate().await;
    claim(&cluster, &second, &[], 2, 0).await;
    wait_write(&second, "INSERT INTO public.t VALUES (1)").await;

    let again = cluster.start("c-2", "uid-2");
    let end = written(&second).await;
    let is_on_history = |status: &InstanceStatus| status.history == second.agent.board.status().history;
    wait_for(&again, "following", |status| streams(status) && is_on_history(status) && status.replayed_lsn >= end)
        .await;
    assert_eq!(count(&again).await, 1);
    again.terminate().await;
    second.terminate().await;
}

/// A pg_rewind that destroys its target and then hangs.
const CUT_OFF: &str = "#!/bin/sh\nfor a in \"$@\"; do case $a in --target-pgdata=*) d=${a#*=};; esac; done\n\
    rm -f \"$d/global/pg_control\"\ntouch \"$d/../rewinding\"\nexec sleep 600\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_rewind_that_was_cut_off_leads_to_a_new_copy_and_the_old_data_stays_until_that_streams() {
    if ran_with_rewind(CUT_OFF) {
        return;
    }
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    diverge(&cluster, &first, &second).await;
    let layout = cluster.layout("c-0");
    wait_found("pg_rewind is not run", async || {
        Polled::done_if(layout.volume.join("rewinding").exists(), || format!("{:?}", first.agent.board.status()))
    })
    .await;
    // The agent ends in the middle of it.
    first.terminate().await;
    assert!(layout.building_marker().exists() && !layout.pgdata.join("global/pg_control").exists());

    let again = cluster.start("c-0", "uid-0");
    let back = wait_for(&again, "a replica", streams).await;
    let source = back.source.unwrap();
    assert_eq!(source.source, DataSource::Instance);
    assert!(source.reason.starts_with("pg_rewind was interrupted"), "{}", source.reason);
    assert_eq!(count(&again).await, 0);
    wait_without_aside(&again).await;
    // There is no object store, so the volume has the only copy of the rows that were given up.
    let folder = layout.volume.join("divergent-wal");
    let error = back.divergent.unwrap().error.unwrap();
    assert!(error.ends_with(folder.to_str().unwrap()), "{error}");
    let sizes: Vec<u64> = folder.read_dir().unwrap().map(|file| file.unwrap().metadata().unwrap().len()).collect();
    assert_eq!(sizes, [16 << 20]);
    again.terminate().await;
    second.terminate().await;
}
