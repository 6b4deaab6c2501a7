//! WAL that a volume owes the object store gets there in the end, and never into an archive that has another history (I11, I21).

use std::{collections::BTreeSet, fs, time::Duration};

use pgherd_agent::{
    archive::{restorability::recovery_window::check_backups, store_access::own_location, upload::retained_wal},
    lease::store::MemoryRegister,
    state::archive::request::Answer,
};
use pgherd_backup::wal::{is_archived, push};
use pgherd_core::{agent_api::InstanceStatus, cluster::register::Term};

use crate::{
    origins::write_and_archive,
    support::{
        Cluster, Instance,
        archive::{archive, ask},
        takeover::{bring_up, claim, first_register, session, streams, wait_for, wait_report, wait_seal, wait_write},
    },
};

const ROW: &str = "SET synchronous_commit = local; INSERT INTO public.rows VALUES (1)";

async fn bring_up_pair(cluster: &Cluster) -> [Instance; 2] {
    let pair: [Instance; 2] = bring_up(cluster, 2).await.try_into().ok().unwrap();
    wait_write(&pair[0], "CREATE TABLE public.rows (id int)").await;
    pair
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_commits_reach_the_archive_although_the_history_of_the_new_primary_comes_late() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let minio = cluster.archive_to_minio().await;
    let [first, second] = bring_up_pair(&cluster).await;
    wait_report(&second, Term(2).into()).await;
    session(&first, "app").await.execute(ROW).await.unwrap();
    first.lose_power().await;
    claim(&cluster, &second, &[], 2, 0).await;
    wait_write(&second, ROW).await;
    write_and_archive(&second).await;
    let look = async |round: &str| check_backups(&second.agent, BTreeSet::from([round.to_owned()])).await.unwrap();
    look("before").await;
    let (store, location) = (minio.store().await, own_location(&second.agent).unwrap());
    store.delete(&location.wal_key("00000002.history")).await.unwrap();

    let first = cluster.start("c-0", "uid-0");
    wait_for(&first, "a replica", |status| streams(status) && status.divergent.is_some()).await;
    // This look puts the history back.
    look("after").await;
    let is_saved = |status: &InstanceStatus| status.divergent.as_ref().is_some_and(|tail| tail.is_archived);
    wait_for(&first, "archived", is_saved).await;
    wait_for(&first, "rid of the copy", |_| !first.agent.layout.volume.join("divergent-wal").exists()).await;
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_instance_that_does_not_stream_adds_nothing_to_an_archive_with_another_history() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.initdb.wal_segment_size = Some(1);
    let minio = cluster.archive_to_minio().await;
    let [first, second] = bring_up_pair(&cluster).await;
    write_and_archive(&first).await;
    let (store, location) = (minio.store().await, own_location(&first.agent).unwrap());
    let client = session(&first, "app").await;
    let write = async || -> String {
        client.execute("INSERT INTO public.rows VALUES (1)").await.unwrap();
        client.query("SELECT pg_walfile_name(pg_current_wal_lsn())", &[]).await.unwrap()[0].get(0)
    };
    // The archive gets the open segment as another history would have ended it.
    let contested = write().await;
    push(&store, &location, &first.agent.layout.pgdata.join("pg_wal").join(&contested), &contested).await.unwrap();
    let mut written = Vec::new();
    for _ in 0..4 {
        written.push(write().await);
        client.execute("SELECT pg_switch_wal()").await.unwrap();
        wait_for(&first, "refused", |status| status.archive.refused).await;
    }
    first.terminate().await;
    wait_seal(&cluster, &second, 2).await;
    claim(&cluster, &second, &[], 2, 0).await;
    let first = cluster.start("c-0", "uid-0b");
    wait_for(&first, "a replica", |status| streams(status) && status.term == Term(2)).await;

    let paused = second.agent.acting.lock().await;
    second.agent.server.postgres.kill();
    // A span to watch. An instance uploads by itself once it has not streamed for 15 seconds.
    tokio::time::sleep(Duration::from_secs(25)).await;
    for name in written.iter().filter(|name| **name != contested) {
        assert!(!is_archived(&store, &location, name).await.unwrap(), "{name} continues another history");
        assert!(retained_wal::find(&first.agent.layout, name).is_some(), "{name} is not kept");
    }
    drop(paused);
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_no_recovery_reads_never_stops_the_archive() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| register.quorum.acks = 0);
    let _minio = cluster.archive_to_minio().await;
    let only = bring_up(&cluster, 1).await.remove(0);
    let (label, partial) = ("000000010000000000000001.00000028.backup", "000000010000000000000001.partial");
    // A power cut can empty a file that the archive has already, and bring its mark back.
    for (name, content) in [(label, "START WAL LOCATION: 0/1000028"), (label, ""), (partial, "")] {
        fs::write(only.agent.layout.pgdata.join("pg_wal").join(name), content).unwrap();
        let answer = ask(&only, &archive(name)).await.unwrap();
        assert!(matches!(answer, Answer::Done), "{name}: {answer:?}");
    }
    only.terminate().await;
}
