//! One archive belongs to one history: clusters that are made from the same backup never write into the same place, and nothing keeps the one
//! that has it from its own archive.

use std::{fs, sync::Arc};

use pgherd_agent::{
    archive::{store_access::own_location, upload::owner::claim_own},
    lease::store::MemoryRegister,
    state::archive::request::Answer,
};
use pgherd_backup::wal::{OWNER_NAME, find_origin, is_archived};
use pgherd_core::{
    agent_api::{Bootstrap, InstanceConfig, InstanceStatus, Phase, RecoveryTarget, WalJudge},
    backup::record::{BackupLocation, ClusterLocation},
    cluster::register::{Register, Term, VoterSet},
};
use pgherd_test_kit::{
    proxy::{Fault, Proxy},
    server::Server,
};

use crate::{
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::{CLIENT, archive, ask},
        takeover::{bring_up, first_register, session, wait_for, wait_write},
    },
};

/// A cluster that archives below `prefix`; with a source it is made from that one's newest backup.
fn cluster(minio: &Server, prefix: &str, source: Option<&ClusterLocation>) -> Cluster {
    // Nobody else is there: a commit waits for nobody.
    let register = Register { quorum: VoterSet::default(), ..first_register() };
    let mut cluster = Cluster::new(MemoryRegister::new(register), 1);
    cluster.fake_program(CLIENT);
    cluster.config = archiving_to(&cluster.config, minio, prefix);
    if let Some(source) = source {
        let from = BackupLocation { cluster: source.clone(), backup_id: String::new() };
        cluster.config.bootstrap =
            Bootstrap::Recovery { from, target: RecoveryTarget::Immediate, timeline: None, judge: WalJudge::default() };
    }
    cluster
}

fn archiving_to(config: &InstanceConfig, minio: &Server, prefix: &str) -> InstanceConfig {
    let mut store = minio.config.clone();
    store.prefix = prefix.to_owned();
    InstanceConfig { store: Some(store), ..config.clone() }
}

async fn switch_wal(instance: &Instance) -> String {
    wait_write(instance, "SELECT pg_logical_emit_message(true, 'test', 'x')").await;
    let sql = "SELECT pg_walfile_name(pg_switch_wal())";
    session(instance, "postgres").await.query(sql, &[]).await.unwrap()[0].get(0)
}

/// Writes a segment and waits until the archive has it.
pub(crate) async fn write_and_archive(instance: &Instance) {
    let segment = switch_wal(instance).await;
    let done = |status: &InstanceStatus| status.archive.last_archived.as_ref().is_some_and(|last| *last >= segment);
    let status = wait_for(instance, "archived", done).await;
    assert_eq!((status.archive.last_error, status.archive.refused), (None, false));
}

/// Runs a cluster until it has archived WAL and made a backup, and returns the place of both.
async fn leave_backup(minio: &Server) -> ClusterLocation {
    let live = cluster(minio, "live", None);
    let source = bring_up(&live, 1).await.pop().unwrap();
    write_and_archive(&source).await;
    back_up(&source).await;
    let location = own_location(&source.agent).unwrap();
    source.terminate().await;
    location
}

#[tokio::test(flavor = "multi_thread")]
async fn the_second_copy_of_a_backup_is_refused_where_the_first_one_archives() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let minio = Server::start_minio(root.path()).await;
    let location = leave_backup(&minio).await;

    let first = cluster(&minio, "copies", Some(&location));
    let one = bring_up(&first, 1).await.pop().unwrap();
    write_and_archive(&one).await;
    let (place, store) = (own_location(&one.agent).unwrap(), minio.store().await);
    assert!(store.head(&format!("{}/{OWNER_NAME}", place.root())).await.unwrap().is_some());
    let history = store.get(&place.wal_key("00000002.history")).await.unwrap().unwrap();
    assert!(find_origin(&String::from_utf8_lossy(&history)).is_some());

    // Refused before anything is restored, and made where the place is another one.
    let second = cluster(&minio, "copies", Some(&location));
    let two = second.start("c-0", "uid-0");
    let status = wait_for(&two, "refused", |status| status.phase == Phase::Failed).await;
    assert!(status.message.contains("set another spec.backup.objectStore.prefix"), "{}", status.message);
    assert!(status.message.contains("archive of another cluster with the same data, db/c since"), "{}", status.message);
    assert!(!two.agent.layout.pgdata.join("PG_VERSION").exists());
    // Nothing is claimed before the copy is complete: its origin comes last.
    let elsewhere = ClusterLocation { cluster: "elsewhere".to_owned(), ..place.clone() };
    let refusal = claim_own(&two.agent, &store, &elsewhere).await.unwrap_err();
    assert_eq!((refusal.text.as_str(), refusal.lasting), ("the data directory is still being made", false));
    two.config.send_replace(Arc::new(archiving_to(&second.config, &minio, "elsewhere")));
    wait_for(&two, "up", |status| status.phase == Phase::Primary).await;
    write_and_archive(&two).await;

    // One that runs is refused as well, and goes on where it was.
    two.config.send_replace(Arc::new(archiving_to(&second.config, &minio, "copies")));
    let segment = switch_wal(&two).await;
    let status = wait_for(&two, "refused", |status| status.archive.refused).await;
    let error = status.archive.last_error.unwrap();
    assert!(error.ends_with("set another spec.backup.objectStore.prefix"), "{error}");
    two.config.send_replace(Arc::new(archiving_to(&second.config, &minio, "elsewhere")));
    wait_for(&two, "archived", |status| status.archive.last_archived.as_ref() >= Some(&segment)).await;
    write_and_archive(&two).await;
    two.terminate().await;

    // The same volume under a new register, a term later: as after a failover, or where the cluster was deleted and applied again.
    one.terminate().await;
    first.register.edit(|register| {
        (register.term, register.seal_term, register.released, register.timeline) = (Term(2), Term(2), false, None);
    });
    let again = first.start("c-0", "uid-0");
    wait_for(&again, "up again", |status| status.phase == Phase::Primary && status.term == Term(2)).await;
    write_and_archive(&again).await;
    let timeline = again.agent.board.status().history.unwrap().timeline;
    assert!(is_archived(&store, &place, &format!("{timeline}.history")).await.unwrap());
    again.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_waits_to_see_its_own_archive_unless_that_is_in_another_store() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let minio = Server::start_minio(root.path()).await;
    let mut location = leave_backup(&minio).await;
    let proxy = Proxy::start(&minio.config.endpoint);
    proxy.inject(Fault::SlowDown, usize::MAX, 1, |head| head.contains("copies"));
    let through_proxy = |source: &ClusterLocation| {
        let mut copy = cluster(&minio, "copies", Some(source));
        copy.config.store.as_mut().unwrap().endpoint.clone_from(&proxy.endpoint);
        copy
    };

    // As a recovery from the mirror, while the first store is down.
    let from_elsewhere = through_proxy(&location);
    bring_up(&from_elsewhere, 1).await.pop().unwrap().terminate().await;

    location.store.endpoint.clone_from(&proxy.endpoint);
    let from_same_store = through_proxy(&location);
    let copy = from_same_store.start("c-0", "uid-0");
    let status = wait_for(&copy, "decided", |it| it.message.contains("newer data") || it.member.is_some()).await;
    assert_eq!(status.member, None);
    proxy.heal();
    wait_for(&copy, "up", |status| status.phase == Phase::Primary).await;
    copy.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_from_before_there_were_owners_goes_on() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let minio = Server::start_minio(root.path()).await;
    let live = cluster(&minio, "live", None);
    let one = bring_up(&live, 1).await.pop().unwrap();
    write_and_archive(&one).await;
    let (place, store) = (own_location(&one.agent).unwrap(), minio.store().await);
    one.terminate().await;
    store.delete(&format!("{}/{OWNER_NAME}", place.root())).await.unwrap();
    live.register.edit(|register| register.released = false);
    let again = live.start("c-0", "uid-0");
    wait_for(&again, "up again", |status| status.phase == Phase::Primary).await;
    write_and_archive(&again).await;
    assert!(store.head(&format!("{}/{OWNER_NAME}", place.root())).await.unwrap().is_some());
    // Of what the archive has already, only the same bytes are taken.
    let segment = switch_wal(&again).await;
    wait_for(&again, "archived", |status| status.archive.last_archived.as_ref() >= Some(&segment)).await;
    let file = again.agent.layout.pgdata.join("pg_wal").join(&segment);
    let mut bytes = fs::read(&file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&file, bytes).unwrap();
    let Answer::Failed(error) = ask(&again, &archive(&segment)).await.unwrap() else { panic!("taken") };
    assert!(
        error.contains("other content") && error.ends_with("set another spec.backup.objectStore.prefix"),
        "{error}"
    );
    assert!(again.agent.board.status().archive.refused);
    again.terminate().await;
}
