//! With `synchronous_commit = off` and steady writes, PostgreSQL flushes only whole pages, which end within a record.

use std::time::Duration;

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::cluster::register::{Register, VoterSet};
use pgherd_test_kit::wait_until;

use crate::support::{
    Cluster,
    electing::wait_primary,
    takeover::{bring_up, first_register, session, wait_write, written},
};

const ROW: &str = "INSERT INTO public.rows SELECT 1 FROM pg_logical_emit_message(true, 'x', repeat('x', 30000))";

#[tokio::test(flavor = "multi_thread")]
async fn the_mark_follows_asynchronous_commits_and_never_names_wal_that_a_crash_takes_away() {
    let mut cluster =
        Cluster::new(MemoryRegister::new(Register { quorum: VoterSet::default(), ..first_register() }), 1);
    for name in ["synchronous_commit", "autovacuum"] {
        cluster.config.parameters.insert(name.into(), "off".into());
    }
    let primary = bring_up(&cluster, 1).await.remove(0);
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_write(&primary, "CREATE TABLE public.rows (id int)").await;
    let client = session(&primary, "app").await;
    client.execute("SET synchronous_commit = off").await.unwrap();
    let writer = tokio::spawn(async move {
        let mut pace = tokio::time::interval(Duration::from_millis(20));
        while client.execute(ROW).await.is_ok() {
            pace.tick().await;
        }
    });
    wait_until("the writer is under way", async || primary.count_rows().await > 100).await;
    let flushed = written(&primary).await;
    wait_until("the mark has passed the commits so far", async || {
        let mark = cluster.register.view().position.mark.unwrap_or_default();
        [mark.flushed, mark.committed, mark.streamed].iter().all(|point| point.is_some_and(|it| it.lsn > flushed))
    })
    .await;
    assert!(!writer.is_finished());
    primary.lose_power().await;
    writer.await.unwrap();

    let primary = cluster.start("c-0", "uid-0");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert!(primary.count_rows().await > 100);
    primary.terminate().await;
}
