//! `archive_timeout` bounds how long a commit of a quiet server stays out of the archive.

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::agent_api::Phase;
use pgherd_test_kit::wait_while;

use crate::support::{
    Cluster,
    takeover::{bring_up, first_register, session, wait_for},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_single_instance_ends_its_segment_after_a_clean_start() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| register.quorum.acks = 0);
    let parameters = [("archive_timeout", "1s"), ("checkpoint_timeout", "1h")];
    cluster.config.parameters.extend(parameters.map(|(name, value)| (name.to_owned(), value.to_owned())));
    bring_up(&cluster, 1).await.remove(0).terminate().await;
    cluster.register.edit(|register| register.released = false);
    let only = cluster.start("c-0", "uid-0");
    wait_for(&only, "primary again", |status| status.is_primary && status.phase == Phase::Primary).await;

    let open = session(&only, "app").await;
    let find_segment = async || -> String {
        open.query("SELECT pg_walfile_name(pg_current_wal_insert_lsn())", &[]).await.unwrap()[0].get(0)
    };
    let segment = find_segment().await;
    open.execute("CREATE TABLE public.t (id int)").await.unwrap();
    wait_while(&format!("the segment {segment} with the commit was not ended"), async || {
        find_segment().await == segment
    })
    .await;
    only.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_store_no_segment_is_ended_by_time() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let only = bring_up(&cluster, 1).await.remove(0);
    let shown = session(&only, "postgres").await.query("SHOW archive_timeout", &[]).await.unwrap();
    assert_eq!(shown[0].get::<_, &str>(0), "0");
    only.terminate().await;
}
