//! The object store fails while a restore replays WAL.

use std::{fs, sync::Arc};

use pgherd_agent::{archive::store_access::own_location, lease::store::MemoryRegister};
use pgherd_core::{
    agent_api::{Bootstrap, InstanceSize, Phase, RecoveryTarget, WalJudge},
    backup::record::BackupLocation,
    cluster::register::{Register, VoterSet},
};
use pgherd_test_kit::{
    proxy::{Fault, Proxy},
    server::Server,
    wait_while,
};

use crate::{
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        takeover::{bring_up, first_register, session, wait_for, wait_write},
    },
};

fn build_cluster() -> Cluster {
    let register = Register { quorum: VoterSet::default(), ..first_register() };
    let mut cluster = Cluster::new(MemoryRegister::new(register), 1);
    cluster.fake_program(CLIENT);
    cluster.config.store = None;
    cluster.config.initdb.wal_segment_size = Some(1);
    cluster
}

/// A copy whose replay waits for a segment until the proxy is healed.
struct Outage {
    copy: Instance,
    proxy: Proxy,
    _servers: (Server, Cluster, Cluster),
}

async fn begin_outage(size: InstanceSize) -> Outage {
    let mut original = build_cluster();
    let minio = Server::start_minio(original.root.path()).await;
    original.config.store = Some(minio.config.clone());
    let source = bring_up(&original, 1).await.pop().unwrap();
    back_up(&source).await;
    write_and_archive(&source).await;
    wait_write(&source, "CREATE TABLE public.rows AS SELECT generate_series(1, 100)").await;
    write_and_archive(&source).await;
    let segment = source.agent.board.status().archive.last_archived.unwrap();
    write_and_archive(&source).await;
    let mut location = own_location(&source.agent).unwrap();
    source.terminate().await;

    let (proxy, failing) = (Proxy::start(&minio.config.endpoint), format!("{segment}.zst"));
    let outage = Fault::Answer("503 Service Unavailable", "ServiceUnavailable");
    proxy.inject(outage, usize::MAX, 1, move |head| head.contains(&failing));
    location.store.endpoint.clone_from(&proxy.endpoint);
    let (mut cluster, from) = (build_cluster(), BackupLocation { cluster: location, backup_id: String::new() });
    cluster.config.bootstrap =
        Bootstrap::Recovery { from, target: RecoveryTarget::Latest, timeline: None, judge: WalJudge::default() };
    cluster.config.size = size;
    let copy = cluster.start("c-0", "uid-0");
    let waiting = format!("waiting for the object store to deliver the WAL file {segment}: ");
    let told =
        wait_for(&copy, "waiting", |status| status.message.contains(&waiting) || status.phase == Phase::Failed).await;
    assert!(told.phase != Phase::Failed && told.message.contains("ServiceUnavailable"), "{}", told.message);
    Outage { copy, proxy, _servers: (minio, original, cluster) }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_replay_waits_for_a_store_that_answers_503_and_says_so() {
    let Outage { copy, proxy, _servers } = begin_outage(InstanceSize::default()).await;
    let downloads = proxy.requests_with("base.tar").len();
    proxy.heal();

    let status = wait_for(&copy, "restored", |status| status.phase == Phase::Primary).await;
    assert_eq!((status.message.as_str(), proxy.requests_with("base.tar").len()), ("", downloads));
    let rows = session(&copy, "app").await.query("SELECT count(*) FROM public.rows", &[]).await.unwrap();
    assert_eq!(rows[0].get::<_, i64>(0), 100);
    copy.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_replay_keeps_more_wal_and_it_adapts_while_it_runs() {
    let size = InstanceSize { volume: Some(1_000 << 20), ..InstanceSize::default() };
    let Outage { copy, proxy, _servers } = begin_outage(size).await;
    let path = copy.agent.layout.pgdata.join("postgresql.conf");
    let keeps_more = || fs::read_to_string(&path).unwrap().contains("max_wal_size = '500MB'");
    assert!(keeps_more());
    copy.config
        .send_modify(|config| drop(Arc::make_mut(config).parameters.insert("min_wal_size".into(), "9MB".into())));
    wait_while("the replay keeps more WAL", async || keeps_more()).await;
    copy.config.send_modify(|config| Arc::make_mut(config).parameters.clear());
    wait_while("the replay keeps the usual WAL", async || !keeps_more()).await;
    proxy.heal();

    wait_for(&copy, "restored", |status| status.phase == Phase::Primary).await;
    let question = "SELECT current_setting('max_wal_size') || ' ' || current_setting('wal_recycle')";
    assert_eq!(session(&copy, "app").await.query(question, &[]).await.unwrap()[0].get::<_, &str>(0), "100MB on");
    copy.terminate().await;
}
