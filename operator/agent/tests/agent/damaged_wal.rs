//! A storage outage has destroyed the newest WAL of a primary.

use std::{ffi::OsStr, fs::File, path::PathBuf};

use pgherd_agent::{
    archive::store_access::own_location, lease::store::MemoryRegister, postgres::binaries::Binaries,
    volume::folders::list_names,
};
use pgherd_backup::wal::is_archived;
use pgherd_core::{
    agent_api::{DivergentTail, InstanceStatus},
    cluster::{
        register::{Term, VoterSet},
        removal::commits::TailStorage,
    },
};
use pgherd_test_kit::wait_until;

use crate::support::{
    Cluster, Instance,
    electing::wait_primary,
    takeover::{
        bring_up, claim, first_register, has_aside, session, streams, wait_for, wait_report, wait_write, written,
    },
};

const ROW: &str = "SET synchronous_commit = local; INSERT INTO public.rows VALUES (2)";

async fn find_open_segment(primary: &Instance) -> PathBuf {
    let rows = session(primary, "app").await.query("SELECT pg_walfile_name(pg_current_wal_lsn())", &[]).await;
    primary.agent.layout.pgdata.join("pg_wal").join(rows.unwrap()[0].get::<_, &str>(0))
}

/// The primary runs these statements without its replica. It then loses its power, and its open segment keeps only what it had before the
/// last statement, or nothing. Returns what it reports once it follows again, and the data directories that it keeps.
async fn rejoin_with_damage(cluster: &Cluster, statements: &[&str], keeps_part: bool) -> (DivergentTail, usize) {
    let [first, second]: [Instance; 2] = bring_up(cluster, 2).await.try_into().ok().unwrap();
    wait_write(&first, "CREATE TABLE public.rows AS SELECT 1 AS id").await;
    wait_write(&first, "CHECKPOINT").await;
    let mut end = written(&first).await;
    wait_for(&second, "up to date", |status| status.replayed_lsn >= end).await;
    wait_report(&second, Term(2).into()).await;
    for statement in statements {
        end = written(&first).await;
        session(&first, "app").await.execute(statement).await.unwrap();
    }
    let segment = find_open_segment(&first).await;
    first.lose_power().await;
    let length = if keeps_part { end.0 % (16 << 20) } else { 0 };
    File::options().write(true).open(segment).unwrap().set_len(length).unwrap();
    claim(cluster, &second, &[], 2, 0).await;
    wait_write(&second, ROW).await;

    let first = cluster.start("c-0", "uid-0");
    let is_back = |status: &InstanceStatus| streams(status) && status.term == Term(2) && !has_aside(&first);
    let tail = wait_for(&first, "following", is_back).await.divergent.expect("a report");
    let kept =
        list_names(&first.agent.layout.volume).unwrap().iter().filter(|name| name.starts_with("pgdata.")).count();
    if let Some(location) = own_location(&first.agent).filter(|_| tail.is_archived) {
        let store = pgherd_backup::store::ObjectStore::connect(&location.store).await.unwrap();
        let name = pgherd_backup::wal::segment_name(tail.timeline, tail.from_lsn, 16 << 20);
        assert!(is_archived(&store, &location, &name).await.unwrap());
    }
    first.terminate().await;
    second.terminate().await;
    (tail, kept)
}

fn build_pair() -> Cluster {
    Cluster::new(MemoryRegister::new(first_register()), 2)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_former_primary_whose_last_segment_is_destroyed_rejoins_and_reports_an_unknown_loss() {
    let (tail, kept) = rejoin_with_damage(&build_pair(), &[], false).await;
    assert_eq!((kept, tail.to_lsn), (0, tail.from_lsn), "{tail:?}");
    assert!(tail.lost.is_some_and(|lost| lost.last_commit.is_none()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_commits_in_a_truncated_segment_are_saved() {
    let mut cluster = build_pair();
    let _minio = cluster.archive_to_minio().await;
    let (tail, kept) = rejoin_with_damage(&cluster, &[ROW, ROW], true).await;
    assert_eq!((kept, tail.is_archived), (0, true), "{tail:?}");
    assert!(tail.lost.is_some_and(|lost| lost.last_commit.is_some()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_data_directory_stays_if_its_checkpoint_has_commits_whose_wal_is_destroyed() {
    for keeps_part in [false, true] {
        let (tail, kept) = rejoin_with_damage(&build_pair(), &[ROW, &format!("{ROW}; CHECKPOINT")], keeps_part).await;
        assert_eq!((kept, tail.stored_in), (1, Some(TailStorage::DataDirectory)), "{keeps_part}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_single_instance_starts_again_after_pg_resetwal() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| register.quorum.acks = 0);
    let only = bring_up(&cluster, 1).await.remove(0);
    wait_primary(&cluster, &[&only]).await.unwrap();
    wait_write(&only, "CREATE TABLE public.rows AS SELECT 1 AS id; CHECKPOINT").await;
    wait_write(&only, "CHECKPOINT").await;
    let segment = find_open_segment(&only).await;
    only.lose_power().await;
    File::create(segment).unwrap().set_len(16 << 20).unwrap();

    let only = cluster.start("c-0", "uid-0");
    wait_for(&only, "failed", |status| status.message.contains("could not locate a valid checkpoint record")).await;
    let pgdata = &only.agent.layout.pgdata;
    let paused = only.agent.acting.lock().await;
    wait_for(&only, "down", |_| !pgdata.join("postmaster.pid").exists()).await;
    Binaries::observe().unwrap().run("pg_resetwal", &[OsStr::new("-f"), pgdata.as_os_str()], &[]).await.unwrap();
    drop(paused);
    wait_primary(&cluster, &[&only]).await.unwrap();
    wait_write(&only, ROW).await;
    assert_eq!(only.count_rows().await, 2);
    only.terminate().await;
}

/// The primary deletes rows without its replica, and writes their page to the disk. Its open segment then becomes all zeros.
async fn rejoin_with_zeroed_segment(is_fork_in_segment: bool) {
    let mut cluster = build_pair();
    cluster.config.parameters.insert("shared_buffers".into(), "512kB".into());
    let [first, second]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    cluster.register.edit(|register| register.quorum = VoterSet::default());
    wait_primary(&cluster, &[&first, &second]).await.unwrap();
    wait_write(&first, "CREATE TABLE public.rows AS SELECT generate_series(1, 100) AS id").await;
    wait_write(&first, "CHECKPOINT; SELECT pg_switch_wal()").await;
    if is_fork_in_segment {
        wait_write(&first, "CREATE TABLE public.other ()").await;
    }
    let end = written(&first).await;
    wait_for(&second, "up to date", |status| status.replayed_lsn >= end).await;
    let sealed = wait_report(&second, Term(2).into()).await;
    wait_write(&first, "DELETE FROM public.rows WHERE id <= 40").await;
    assert_eq!(first.count_rows().await, 60);
    // These rows push every other page out of the small cache.
    wait_write(
        &first,
        "CREATE TABLE public.large (id int); INSERT INTO public.large SELECT generate_series(1, 100000)",
    )
    .await;
    let (segment, end) = (find_open_segment(&first).await, written(&first).await);
    let marked = || Some(cluster.register.view().position.mark?.flushed?.lsn);
    wait_until("the Lease knows that WAL", async || marked() >= Some(end)).await;
    first.lose_power().await;
    File::create(segment).unwrap().set_len(16 << 20).unwrap();
    let last = cluster.register.view().position.mark.filter(|_| !is_fork_in_segment).unwrap_or_default();
    cluster.register.edit(|register| register.mark = Some(last.after_claim(Term(2), &sealed.content())));
    claim(&cluster, &second, &[], 2, 0).await;
    wait_write(&second, "CREATE TABLE public.later ()").await;

    let first = cluster.start("c-0", "uid-0");
    let is_back = |status: &InstanceStatus| streams(status) && status.term == Term(2) && !has_aside(&first);
    let report = wait_for(&first, "following", is_back).await.divergent;
    assert_eq!((first.count_rows().await, second.count_rows().await), (100, 100));
    assert!(report.is_some_and(|tail| tail.lost.is_some()));
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_whose_wal_ends_before_the_fork_gets_a_new_copy() {
    rejoin_with_zeroed_segment(true).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_former_primary_whose_wal_ends_before_its_own_mark_gets_a_new_copy() {
    rejoin_with_zeroed_segment(false).await;
}
