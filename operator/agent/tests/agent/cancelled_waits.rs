//! Commits that were acknowledged although nobody else has them are counted.

use std::time::Duration;

use crate::support::{
    Cluster,
    takeover::{bring_up, first_register, session, wait_for},
};
use pgherd_agent::{lease::store::MemoryRegister, postgres::sql::Session};
use pgherd_test_kit::wait_while;

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_whose_wait_for_replicas_was_cancelled_is_counted() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    session(&first, "app").await.execute("CREATE TABLE public.t (id int)").await.unwrap();
    assert_eq!(first.agent.board.status().cancelled_waits, 0);
    second.terminate().await;
    let layout = first.agent.layout.clone();
    let waiting = tokio::spawn(async move {
        let time_limit = Duration::from_secs(60);
        let open = Session::connect(&layout.socket_dir, layout.postgres_port, "app", time_limit).await.unwrap();
        open.execute("INSERT INTO public.t VALUES (1)").await
    });
    let other = session(&first, "postgres").await;
    let cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    wait_while("the commit does not wait", async || other.query(cancel, &[]).await.unwrap().is_empty()).await;
    waiting.await.unwrap().unwrap();
    wait_for(&first, "counted", |status| status.cancelled_waits == 1).await;
    first.terminate().await;
}
