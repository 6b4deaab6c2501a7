//! The Job of retention: what it deletes, what it refuses, and what it says.

use jiff::Timestamp;
use pgherd::commands::prune::{PruneJobError, prune};
use pgherd_backup::{
    catalog::list_backups,
    create::{BackupOptions, run_backup},
};
use pgherd_controllers::job_api::prune::{
    config::{PolicyConfig, PruneJobConfig, ScheduleConfig},
    outcome::PruneSummary,
};
use pgherd_core::backup::{
    maker::Maker,
    record::{BackupLocation, ClusterLocation},
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpSocket, TcpStream},
    sync::watch,
};
use tokio_util::sync::CancellationToken;

use crate::{
    archive,
    postgres::{Postgres, workspace},
    server::Server,
    take,
};

fn config(location: &ClusterLocation, keep_last: Option<u32>) -> PruneJobConfig {
    PruneJobConfig {
        location: location.clone(),
        origin: None,
        policy: keep_last.map(|count| PolicyConfig { keep_last: Some(count), keep_for_seconds: None }),
        pinned: vec![],
        doomed: vec![],
        damaged: vec![],
        known: vec![],
        schedule: None,
        ran_for: String::new(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_deletes_by_its_policy_and_says_what_goes_next() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let (mut location, mut ids, mut wal) = (minio.location(), Vec::new(), Vec::new());
    for _ in 0..5 {
        let (backup, archived) = take(&server, &store, location).await;
        location = backup.cluster;
        ids.push(backup.backup_id);
        wal.push(archived.last().unwrap().clone());
        // An id has seconds.
        tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
    }
    let present = async || -> Vec<String> {
        list_backups(&store, &location).await.unwrap().into_iter().map(|record| record.id).collect()
    };

    // A store that lacks what Kubernetes knows is not the right one.
    let mut stranger = config(&location, Some(1));
    stranger.known = vec![ids[0].clone(), "20991122T020000Z-00000001-0-3000028".to_owned()];
    let refused = prune(&stranger, Timestamp::now()).await.unwrap_err();
    assert!(matches!(refused, PruneJobError::NewestIsMissing(id) if id.starts_with("2099")));
    assert_eq!(present().await, ids);

    // The first was made by hand; two good ones of the schedule's stay, and the damaged fourth, as a good one of its age would.
    let mut asked = config(&location, Some(2));
    (asked.pinned, asked.damaged, asked.known) = (vec![ids[0].clone()], vec![ids[3].clone()], ids.clone());
    let done = prune(&asked, Timestamp::now()).await.unwrap();
    let expected = vec![ids[1].clone()];
    assert_eq!((done.kept, &done.deleted, &done.gone), (4, &expected, &expected));
    assert_eq!(done.next, [ids[2].clone(), ids[3].clone()]);
    assert!(done.bytes_freed > 0 && done.next_at.is_none());

    // Without the pin it goes, and the WAL before the oldest that stays.
    asked.pinned.clear();
    let done = prune(&asked, Timestamp::now()).await.unwrap();
    assert_eq!((done.deleted, present().await), (vec![ids[0].clone()], ids[2..].to_vec()));
    assert!(done.deleted_wal >= 2 && done.gone.len() == 2, "{} WAL files", done.deleted_wal);
    assert!(store.head(&location.wal_key(&wal[1])).await.unwrap().is_none());
    assert!(store.head(&location.wal_key(&wal[2])).await.unwrap().is_some());

    // One backup by its id: the newest stays, with the reason; the older one goes.
    let mut one = config(&location, None);
    one.doomed = vec![ids[4].clone()];
    let kept = prune(&one, Timestamp::now()).await.unwrap();
    assert!(kept.refused.unwrap().contains("newest") && kept.deleted.is_empty());
    one.doomed = vec![ids[2].clone()];
    let gone = prune(&one, Timestamp::now()).await.unwrap();
    assert_eq!((gone.refused, gone.deleted), (None, vec![ids[2].clone()]));
    assert_eq!(present().await, ids[3..]);
    let again = prune(&one, Timestamp::now()).await.unwrap();
    assert_eq!((again.refused, again.deleted_count), (None, 0));
}

fn schedule(name: &str) -> Maker {
    Maker::Schedule { name: name.to_owned() }
}

/// Runs the retention of `nightly` with `keepLast: 1`. `objects` are the backups that have a Backup object.
async fn run_nightly(
    location: &ClusterLocation,
    cluster_created_at: Timestamp,
    objects: &[(Maker, &String)],
) -> PruneSummary {
    let schedule = ScheduleConfig {
        name: "nightly".to_owned(),
        cluster_created_at: cluster_created_at.as_second(),
        makers: objects.iter().map(|(maker, id)| (maker.clone(), vec![(*id).clone()])).collect(),
        is_heir: true,
        ..ScheduleConfig::default()
    };
    prune(&PruneJobConfig { schedule: Some(schedule), ..config(location, Some(1)) }, Timestamp::now()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn without_backup_objects_retention_deletes_only_what_the_store_proves_to_be_its_own() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let make = async |made_by| {
        let options = BackupOptions { made_by, ..BackupOptions::new(server.connect(), minio.location()) };
        let made = run_backup(options, watch::Sender::default(), CancellationToken::new()).await.unwrap();
        archive(&server, &store, &made.location).await;
        BackupLocation { cluster: made.location, backup_id: made.record.id }
    };
    let BackupLocation { cluster: location, backup_id: doubtful } = make(Maker::Unknown).await;
    // Version 0.5.0 noted every backup without an object as the schedule's own.
    let old_note = serde_json::json!({"own": [doubtful]}).to_string();
    store.put(&format!("{}/retention/nightly.json", location.root()), old_note.into()).await.unwrap();
    let monthly = make(schedule("monthly")).await.backup_id;
    let labelled = make(Maker::Unknown).await.backup_id;
    let done = run_nightly(&location, Timestamp::UNIX_EPOCH, &[(schedule("nightly"), &labelled)]).await;
    assert_eq!((done.deleted, done.in_doubt), (vec![], 1));
    assert_eq!(done.of_other_schedules, [("monthly".to_owned(), 1)]);

    let manual = make(Maker::User).await.backup_id;
    let recorded = make(schedule("nightly")).await.backup_id;
    let newest = make(schedule("nightly")).await.backup_id;
    let objects = [(schedule("nightly"), &newest)];
    let done = run_nightly(&location, Timestamp::now(), &objects).await;
    assert_eq!((done.deleted, done.in_doubt), (vec![labelled, recorded], 2), "the namespace was created again");
    let done = run_nightly(&location, Timestamp::UNIX_EPOCH, &objects).await;
    assert_eq!(done.deleted, [manual], "its object was deleted while the cluster stayed");
    let left: Vec<String> =
        list_backups(&store, &location).await.unwrap().into_iter().map(|record| record.id).collect();
    assert_eq!(left, [doubtful, monthly, newest]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_automatic_schedule_deletes_only_pgherds_own_backups_and_wal_and_its_successor_inherits_them() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let make = async |made_by| {
        let options = BackupOptions { made_by, ..BackupOptions::new(server.connect(), minio.location()) };
        let made = run_backup(options, watch::Sender::default(), CancellationToken::new()).await.unwrap();
        let wal = archive(&server, &store, &made.location).await.pop().unwrap();
        (made.record.id, made.location.wal_key(&wal), made.location)
    };
    let has = async |key: &str| store.head(key).await.unwrap().is_some();
    // This WAL is from before the schedule, and no backup in the store needs it.
    let (elsewhere, old_wal, location) = make(Maker::Unknown).await;
    let objects = store.list(&location.backup_prefix(&elsewhere)).await.unwrap();
    store.delete_all(&Vec::from_iter(objects.into_iter().map(|(key, _)| key))).await.unwrap();
    let name = "c-automatic".to_owned();
    let automatic = || Maker::Automatic { name: name.clone() };
    let own = ScheduleConfig { name: name.clone(), is_automatic: true, ..ScheduleConfig::default() };
    let run = PruneJobConfig { schedule: Some(own), ..config(&location, Some(1)) };

    let (first, first_wal, _) = make(automatic()).await;
    let (second, second_wal, _) = make(automatic()).await;
    assert_eq!(prune(&run, Timestamp::now()).await.unwrap().deleted, [first]);
    assert_eq!([has(&old_wal).await, has(&first_wal).await, has(&second_wal).await], [true, false, true]);
    // The next run no longer sees the first backup, and still knows that the WAL after it is the schedule's own.
    store.put(&first_wal, "left by a run that was killed".into()).await.unwrap();
    prune(&run, Timestamp::now()).await.unwrap();
    assert_eq!([has(&old_wal).await, has(&first_wal).await], [true, false]);

    let (manual, extra) = (make(Maker::User).await.0, make(Maker::Operator).await.0);
    let third = make(automatic()).await.0;
    assert_eq!(prune(&run, Timestamp::now()).await.unwrap().deleted, [second, extra]);

    let nightly = make(schedule("nightly")).await.0;
    let objects = [(Maker::User, &manual), (schedule("nightly"), &nightly)];
    assert_eq!(run_nightly(&location, Timestamp::UNIX_EPOCH, &objects).await.deleted, [third]);
    assert!(!has(&old_wal).await, "a schedule of the user's deletes all WAL that no backup needs");
}

#[tokio::test(flavor = "multi_thread")]
async fn under_the_automatic_schedule_a_backup_by_hand_stays_and_holds_later_wal_only_if_that_was_promised() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let name = "c-automatic".to_owned();
    // A record with `keeps_all_wal` is also what each earlier release has written.
    for (case, keeps_all_wal, is_asked_later, holds) in
        [("new", false, false, false), ("promised", true, false, true), ("patched", false, true, true)]
    {
        let make = async |made_by| {
            let place = ClusterLocation { cluster: case.to_owned(), ..minio.location() };
            let options = BackupOptions { made_by, keeps_all_wal, ..BackupOptions::new(server.connect(), place) };
            let made = run_backup(options, watch::Sender::default(), CancellationToken::new()).await.unwrap();
            let wal = archive(&server, &store, &made.location).await.pop().unwrap();
            (made.record.id, made.location.wal_key(&wal), made.location)
        };
        // An upgraded cluster has a first backup from before its automatic schedule.
        let (first, first_wal, location) = make(Maker::Operator).await;
        let manual = make(Maker::User).await.0;
        let (second, second_wal, _) = make(Maker::Automatic { name: name.clone() }).await;
        make(Maker::Automatic { name: name.clone() }).await;
        let all_wal = Vec::from_iter(is_asked_later.then(|| manual.clone()));
        let own = ScheduleConfig { name: name.clone(), is_automatic: true, all_wal, ..ScheduleConfig::default() };
        let done = prune(&PruneJobConfig { schedule: Some(own), ..config(&location, Some(1)) }, Timestamp::now())
            .await
            .unwrap();
        assert_eq!(
            (done.deleted, done.held_wal.map(|held| held.oldest)),
            (vec![first, second], holds.then_some(manual))
        );
        let has = async |key: &str| store.head(key).await.unwrap().is_some();
        assert_eq!([has(&first_wal).await, has(&second_wal).await], [false, holds], "{case}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_job_waits_for_a_store_that_refuses_its_first_connections() {
    let dir = workspace();
    let minio = Server::start_plain(dir.path()).await;
    let mut location = ClusterLocation { system_id: "1".to_owned(), ..minio.location() };
    let store = location.store.endpoint.parse::<http::Uri>().unwrap().authority().unwrap().to_string();
    // A socket refuses connections until it listens, as a node does until it knows the Job's pod.
    let gate = TcpSocket::new_v4().unwrap();
    gate.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    location.store.endpoint = location.store.endpoint.replace(&store, &gate.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        // The fault lasts longer than the store's client repeats a request by itself.
        tokio::time::sleep(std::time::Duration::from_secs(4)).await;
        let listener = gate.listen(16).unwrap();
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(&store).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    assert_eq!(prune(&config(&location, Some(1)), Timestamp::now()).await.unwrap().kept, 0);
}
