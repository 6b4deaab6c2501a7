//! Nothing deletes or overwrites the last copy of a commit (I22).

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use pgherd_agent::{
    archive::store_access::own_location, lease::store::MemoryRegister, steps::rebuild::rebuild,
    volume::folders::list_names,
};
use pgherd_backup::wal::{is_archived, missing_segments};
use pgherd_core::{
    agent_api::{DivergentTail, InstanceStatus},
    cluster::{
        mark::WalMark,
        register::{Register, Term},
        transitions::register_claimed,
    },
    postgres::timeline::{TimelineHistory, TimelineId},
};

use crate::support::{
    Cluster, Instance,
    takeover::{
        bring_up, claim, first_register, has_aside, session, streams, wait_for, wait_report, wait_seal, wait_write,
        wake, written,
    },
};

const SEGMENT: u64 = 16 << 20;
const DROP_SLOTS: &str = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active";
const ROW: &str = "SET synchronous_commit = local; INSERT INTO public.t VALUES (1)";

/// Its primary recycles WAL early.
fn build_cluster() -> Cluster {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let sizes = [("min_wal_size", "32MB"), ("max_wal_size", "32MB"), ("wal_keep_size", "0")];
    cluster.config.parameters.extend(sizes.map(|(name, value)| (name.to_owned(), value.to_owned())));
    cluster
}

async fn bring_up_pair(cluster: &Cluster) -> [Instance; 2] {
    let pair: [Instance; 2] = bring_up(cluster, 2).await.try_into().ok().unwrap();
    wait_write(&pair[0], "CREATE TABLE public.t (id int)").await;
    pair
}

/// Commits rows that `replica` does not get, until the primary has recycled the segment with the first of them.
async fn outrun(primary: &Instance, replica: &Instance) {
    wait_report(replica, Term(2).into()).await;
    let writer = session(primary, "app").await;
    let first: String = writer.query("SELECT pg_walfile_name(pg_current_wal_lsn())", &[]).await.unwrap()[0].get(0);
    for _ in 0..60 {
        for statement in [ROW, DROP_SLOTS, "SELECT pg_switch_wal()", "CHECKPOINT"] {
            writer.execute(statement).await.unwrap();
        }
        if !primary.agent.layout.pgdata.join("pg_wal").join(&first).exists() {
            return writer.execute(ROW).await.unwrap();
        }
    }
    panic!("{first} is never recycled");
}

/// `winner`, which is sealed already, takes the place of `former` in `term`.
async fn fail_over(cluster: &Cluster, former: &Instance, winner: &Instance, term: u64) {
    cluster.register.edit(|register| register.seal_term = Term(term));
    wake(&[former, winner]).await;
    wait_for(former, "stopped as primary", |status| !status.is_primary).await;
    claim(cluster, winner, &[], term, 0).await;
    wait_for(winner, "primary", |status| status.is_primary).await;
}

async fn wait_following(instance: &Instance, term: u64) -> InstanceStatus {
    wait_for(instance, "following", |status| streams(status) && status.term == Term(term) && !has_aside(instance)).await
}

fn list_folders(instance: &Instance, prefix: &str) -> Vec<PathBuf> {
    let volume: &Path = &instance.agent.layout.volume;
    list_names(volume).unwrap().iter().filter(|name| name.starts_with(prefix)).map(|name| volume.join(name)).collect()
}

fn dismiss(instance: &Instance, tail: &DivergentTail) {
    let time = tail.lost.as_ref().unwrap().found_at.to_string();
    instance.config.send_modify(|config| Arc::make_mut(config).dismissal = Some(time));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_whose_commits_were_saved_nowhere_stays_until_they_are_given_up() {
    let cluster = build_cluster();
    let [first, second] = bring_up_pair(&cluster).await;
    outrun(&first, &second).await;
    fail_over(&cluster, &first, &second, 2).await;
    let tail = wait_following(&first, 2).await.divergent.unwrap();
    let kept = list_folders(&first, "pgdata.former-");
    assert!(kept.len() == 1 && kept[0].join("global/pg_control").exists(), "{kept:?} {tail:?}");

    first.terminate().await;
    let first = cluster.start("c-0", "uid-0b");
    let status = wait_for(&first, "reporting", |status| streams(status) && status.kept_folder.is_some()).await;
    assert_eq!((status.divergent.as_ref(), list_folders(&first, "pgdata.former-")), (Some(&tail), kept));
    dismiss(&first, &tail);
    wait_for(&first, "rid of it", |_| list_folders(&first, "pgdata.").is_empty()).await;
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_data_directory_goes_once_a_repaired_store_has_its_commits() {
    let mut cluster = build_cluster();
    let mut minio = cluster.archive_to_minio().await;
    let [first, second] = bring_up_pair(&cluster).await;
    outrun(&first, &second).await;
    let end = written(&first).await;
    minio.stop();
    fail_over(&cluster, &first, &second, 2).await;
    let tail = wait_following(&first, 2).await.divergent.unwrap();
    assert_eq!(list_folders(&first, "pgdata.former-").len(), 1, "{tail:?}");

    minio.start_again().await;
    let is_saved = |status: &InstanceStatus| status.divergent.as_ref().is_some_and(|tail| tail.is_archived);
    wait_for(&first, "saved", is_saved).await;
    wait_for(&first, "rid of it", |_| list_folders(&first, "pgdata.").is_empty()).await;
    let (store, location) = (minio.store().await, own_location(&first.agent).unwrap());
    let history = TimelineHistory::root(TimelineId(1));
    let missing = missing_segments(&store, &location, &history, tail.from_lsn, end, SEGMENT).await;
    assert_eq!(missing.unwrap(), Vec::<String>::new());
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_later_failover_leaves_the_copy_of_earlier_lost_commits_alone() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let [first, second] = bring_up_pair(&cluster).await;
    let (mut copies, mut tails) = (Vec::new(), Vec::new());
    for term in [2, 4] {
        wait_report(&second, Term(term).into()).await;
        session(&first, "app").await.execute(ROW).await.unwrap();
        fail_over(&cluster, &first, &second, term).await;
        tails.push(wait_following(&first, term).await.divergent.unwrap());
        copies.push(list_names(&first.agent.layout.volume.join("divergent-wal")).unwrap());
        wait_report(&first, Term(term + 1).into()).await;
        fail_over(&cluster, &second, &first, term + 1).await;
        wait_following(&second, term + 1).await;
    }
    assert!(!copies[0].is_empty() && copies[0] == copies[1], "{copies:?}");
    assert_eq!(list_folders(&first, "divergent-wal").len(), 2);
    dismiss(&first, &tails[1]);
    wait_for(&first, "rid of both", |_| list_folders(&first, "divergent-wal").is_empty()).await;
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_rebuild_of_a_former_primary_saves_the_commits_that_the_primary_lacks() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let [first, second] = bring_up_pair(&cluster).await;
    wait_report(&second, Term(2).into()).await;
    session(&first, "app").await.execute(ROW).await.unwrap();
    first.terminate().await;
    claim(&cluster, &second, &[], 2, 0).await;
    wait_for(&second, "primary", |status| status.is_primary).await;
    // It can't rejoin while the primary is away, so the request comes first.
    second.agent.server.postgres.kill();
    let paused = second.agent.acting.lock().await;
    let first = cluster.start("c-0", "uid-0b");
    wait_for(&first, "a waiting standby", |status| status.postgres_up).await;
    rebuild(&first.agent).await.unwrap();
    drop(paused);
    wait_seal(&cluster, &second, 3).await;
    claim(&cluster, &second, &[], 3, 0).await;

    let tail = wait_following(&first, 3).await.divergent.expect("a report of the commit");
    assert!(tail.lost.is_some_and(|lost| lost.last_commit.is_some()));
    assert!(!list_names(&first.agent.layout.volume.join("divergent-wal")).unwrap().is_empty());
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_promotion_skips_a_timeline_that_only_the_register_knows_so_that_its_commits_can_be_archived() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut minio = cluster.archive_to_minio().await;
    let [first, second] = bring_up_pair(&cluster).await;
    minio.stop();
    first.terminate().await;
    wait_seal(&cluster, &second, 2).await;
    claim(&cluster, &second, &[], 2, 0).await;
    wait_write(&second, ROW).await;
    cluster.register.edit(|register| register.timeline = Some(TimelineId(2)));
    second.terminate().await;
    minio.start_again().await;

    let first = cluster.start("c-0", "uid-0b");
    let member = wait_seal(&cluster, &first, 3).await.member;
    // As a forced failover does, this gives up what the winner lacks.
    let mark = Some(WalMark::of_new_data(Term(3)));
    cluster.register.edit(|it| *it = Register { mark, ..register_claimed(it, "c-0", "uid-0b", &member) });
    wake(&[&first]).await;
    let status = wait_for(&first, "primary", |status| status.is_primary && status.admits_clients).await;
    assert_eq!(status.history.unwrap().timeline, TimelineId(3));

    let second = cluster.start("c-1", "uid-1b");
    let tail = wait_following(&second, 3).await.divergent.unwrap();
    assert!(tail.timeline == TimelineId(2) && tail.is_archived, "{tail:?}");
    let location = own_location(&first.agent).unwrap();
    assert!(is_archived(&minio.store().await, &location, "00000002.history").await.unwrap());
    first.terminate().await;
    second.terminate().await;
}
