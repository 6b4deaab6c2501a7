//! A follower keeps up with its source without anybody's help, and says why when it can't.

use pgherd_agent::archive::store_access::own_location;
use pgherd_core::agent_api::{Phase, RecoveryTarget, TroubleKind};

use super::site::{Site, catch_up, count, follower, insert};
use crate::{
    restores::back_up,
    support::{
        restoring::{has_ended, operate, request},
        takeover::{claim, has_aside, seal_all, session, wait_for, wait_without_aside, wait_write, written},
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn rows_arrive_and_stay_without_the_store_and_nothing_is_archived() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    let before = jiff::Timestamp::now();
    insert(&primary, 100).await;
    let reached = catch_up(&one, &primary).await;
    assert!(reached.time > before, "{reached:?}");
    assert_eq!((count(&one).await, one.agent.board.status().member), (100, None));

    north.cluster.config.parameters.insert("work_mem".into(), "7MB".into());
    north.deliver(&[&one]);
    insert(&primary, 10).await;
    let reached = catch_up(&one, &primary).await;
    let work_mem: String = session(&one, "postgres").await.query("SHOW work_mem", &[]).await.unwrap()[0].get(0);
    assert_eq!(work_mem, "7MB");

    south.minio.stop();
    one.terminate().await;
    let again = north.start(0);
    let status = wait_for(&again, "back without the store", |status| {
        let is_told = follower(status).trouble.is_some_and(|trouble| trouble.kind == TroubleKind::ArchiveUnreadable);
        is_told && status.phase == Phase::Replica && status.replayed_lsn >= reached.lsn
    })
    .await;
    assert!(follower(&status).reached.unwrap().time >= reached.time);
    assert_eq!((count(&again).await, status.source), (110, None));

    south.minio.start_again().await;
    wait_for(&again, "well again", |status| follower(status).trouble.is_none()).await;
    assert_eq!(north.minio.store().await.list("").await.unwrap(), []);
    again.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn it_follows_a_failover_as_it_is_and_a_restore_in_place_by_a_new_copy() {
    let (south, mut source) = Site::source(2).await;
    let (second, first) = (source.pop().unwrap(), source.pop().unwrap());
    let north = Site::standby_of(&first, 1).await;
    let one = north.start(0);
    insert(&first, 100).await;
    catch_up(&one, &first).await;
    let reader = session(&one, "app").await;

    first.terminate().await;
    seal_all(&south.cluster, &[&second], 2).await;
    claim(&south.cluster, &second, &[], 2, 0).await;
    wait_for(&second, "promoted", |status| status.phase == Phase::Primary).await;
    operate(&south.cluster, &[&second], None, |register| register.timeline.is_some()).await.unwrap();
    insert(&second, 10).await;
    catch_up(&one, &second).await;
    let rows: i64 = reader.query("SELECT count(*) FROM public.rows", &[]).await.unwrap()[0].get(0);
    assert_eq!(rows, 110, "a session outlasts the source's failover");

    let target = written(&second).await;
    wait_write(&second, "SELECT pg_create_restore_point('here')").await;
    insert(&second, 1_000).await;
    catch_up(&one, &second).await;
    let restore = request("back", RecoveryTarget::Lsn(target));
    operate(&south.cluster, &[&second], Some(&restore), |register| has_ended(register, "back")).await.unwrap();
    south.cluster.register.edit(|register| register.quorum.acks = 0);
    insert(&second, 1).await;
    catch_up(&one, &second).await;
    assert_eq!(count(&one).await, 111);
    assert!(one.agent.board.status().source.unwrap().reason.contains("abandoned"));
    wait_without_aside(&one).await;
    one.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_follower_that_retention_has_passed_copies_the_newer_backup() {
    let (south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    catch_up(&one, &primary).await;
    assert!(!has_aside(&one));
    one.terminate().await;

    insert(&primary, 100).await;
    insert(&primary, 100).await;
    let (store, root) = (south.minio.store().await, own_location(&primary.agent).unwrap().root());
    let old = [store.list(&format!("{root}/base/")).await.unwrap(), store.list(&format!("{root}/wal/")).await.unwrap()];
    back_up(&primary).await;
    for (key, _) in old.concat() {
        store.delete(&key).await.unwrap();
    }
    let again = north.start(0);
    catch_up(&again, &primary).await;
    assert_eq!(count(&again).await, 200);
    assert!(again.agent.board.status().source.unwrap().reason.contains("no longer has the WAL segment"));
    wait_without_aside(&again).await;
    again.terminate().await;
    primary.terminate().await;
}
