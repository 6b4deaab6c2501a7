//! A backup and a new replica's copy take the WAL while they run, so they complete although their source writes far more WAL than a slot
//! may keep.

use std::{
    fs,
    net::{TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::SeqCst},
        mpsc,
    },
    thread,
    time::Duration,
};

use pgherd_backup::{
    create::{BackupError, BackupOptions, BackupOutcome, BackupProgress, run_backup},
    format::index::BackupIndex,
    replication::ConnectOptions,
    restore::{RestoreProgress, clone::clone_from_instance},
    wal::segment_names,
};
use pgherd_core::backup::record::ClusterLocation;
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    backups::restore_by_hand,
    faults::is_part,
    local::{back_up_with, local_options, make_standby, restore},
    postgres::{Postgres, verify, workspace},
    proxy::{Fault, Proxy},
    server::Server,
    wait_until, wire,
};

const SEGMENT: u64 = 1 << 20;
/// `max_slot_wal_keep_size`, in segments.
const LIMIT: u32 = 5;
const SEGMENTS_IN_A_ROUND: u32 = 4;
/// They write more than ten times the limit.
const ROUNDS: u32 = 13;

fn create_primary(dir: &Path) -> Postgres {
    let server = Postgres::create(dir, "primary", 1);
    server.fill_with_noise(20_000);
    server.sql("CREATE TABLE marks (n int)");
    server
}

fn limit_slots(server: &Postgres) {
    for (name, megabytes) in [("max_slot_wal_keep_size", LIMIT), ("max_wal_size", 2), ("min_wal_size", 2)] {
        server.sql(&format!("ALTER SYSTEM SET {name} = '{megabytes}MB'"));
    }
    server.sql("SELECT pg_reload_conf()");
}

/// Completes some segments, and waits until `source` has them. Returns their end.
async fn write_segments(primary: &Postgres, source: &Postgres, sql: &str) -> String {
    primary.sql(&format!("BEGIN; {sql}; COMMIT; SELECT pg_switch_wal();").repeat(SEGMENTS_IN_A_ROUND as usize));
    let end = primary.sql("SELECT pg_current_wal_lsn() - (pg_current_wal_lsn() - '0/0') % 1048576");
    let has_them = format!("SELECT NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= '{end}'");
    wait_until("the source has the WAL", async || source.sql(&has_them) == "t").await;
    end
}

/// Waits until the source's slot has let go of all WAL before `end`, or is lost.
async fn await_slot(source: &Postgres, end: &str) {
    let behind = format!("SELECT count(*) FROM pg_replication_slots WHERE temporary AND restart_lsn < '{end}'");
    wait_until("the slot advances", async || source.sql(&behind) == "0").await;
}

/// Writes ten times the limit, no faster than a slow machine takes it, with checkpoints that remove whatever no slot keeps.
async fn write_beyond_the_limit(primary: &Postgres, source: &Postgres) {
    for _ in 0..ROUNDS {
        let end = write_segments(primary, source, "INSERT INTO marks VALUES (1)").await;
        await_slot(source, &end).await;
        primary.sql("CHECKPOINT");
        source.sql("CHECKPOINT");
    }
    let kept: u32 = source.sql("SELECT count(*) FROM pg_ls_waldir()").parse().unwrap();
    assert!(kept < 4 * LIMIT, "{kept} files are in pg_wal");
}

/// It passes PostgreSQL's check, and opens from its own WAL with all that was written meanwhile.
fn assert_whole(dir: &Path, name: &str, marks: &str) {
    verify(&dir.join(name));
    fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o700)).unwrap();
    fs::write(dir.join(name).join("postgresql.auto.conf"), "").unwrap();
    let signal = dir.join(name).join("standby.signal");
    if signal.exists() {
        fs::remove_file(signal).unwrap();
    }
    assert_eq!(Postgres::on(dir, name).sql("SELECT count(*) FROM marks"), marks, "{name}");
}

/// Makes a backup whose parts the store does not take until `meanwhile` has ended.
async fn back_up_during(
    mut options: BackupOptions,
    minio: &Server,
    meanwhile: impl Future<Output = ()>,
) -> BackupOutcome {
    let (proxy, (hold, held)) = (Proxy::start(&minio.config.endpoint), mpsc::channel::<()>());
    proxy.inject(Fault::Slow, 1, 1, move |head| is_part(head) && held.recv().is_ok());
    options.location.store.endpoint.clone_from(&proxy.endpoint);
    options.held_wal_bytes = 4 << 20;
    let (sender, mut progress) = watch::channel(BackupProgress::default());
    let running = tokio::spawn(run_backup(options, sender, CancellationToken::new()));
    progress.wait_for(|progress| progress.stored_bytes > 0).await.unwrap();
    meanwhile.await;
    drop(hold);
    running.await.unwrap().unwrap()
}

async fn assert_comes_back(dir: &Path, minio: &Server, outcome: &BackupOutcome, marks: &str) {
    let (store, record) = (minio.store().await, &outcome.record);
    let prefix = outcome.location.backup_prefix(&record.id);
    let index = BackupIndex::decode(&store.get(&format!("{prefix}index.json.zst")).await.unwrap().unwrap()).unwrap();
    let paths: Vec<&str> = index.archives[0].entries.iter().map(|entry| entry.path.as_str()).collect();
    let segments: Vec<&str> =
        paths.iter().filter_map(|path| path.strip_prefix("pg_wal/")).filter(|name| name.len() == 24).collect();
    let needed: Vec<String> = segment_names(record.timeline, record.start_lsn, record.stop_lsn, SEGMENT).collect();
    assert_eq!(segments, needed);
    assert!(needed.len() > 10 * LIMIT as usize);
    let place = |end: &str| paths.iter().position(|path| path.ends_with(end)).unwrap();
    assert!(place(&needed[0]) < place("global/pg_control"), "the WAL lies between the data files");
    assert!(needed.iter().all(|name| place(&format!("{name}.done")) > 0));

    restore(&store, outcome, &dir.join("restored")).await;
    assert_whole(dir, "restored", marks);
    restore_by_hand(&store, &prefix, &dir.join("by_hand")).await;
    assert_whole(dir, "by_hand", marks);
}

fn stream_options(server: &Postgres, location: ClusterLocation) -> BackupOptions {
    BackupOptions::new(server.connect(), location)
}

type Method = fn(&Postgres, ClusterLocation) -> BackupOptions;

async fn back_up_a_busy_primary(method: Method) {
    let dir = workspace();
    let (primary, minio) = (create_primary(dir.path()), Server::start_for_proxy(dir.path()).await);
    limit_slots(&primary);
    let writes = write_beyond_the_limit(&primary, &primary);
    let outcome = back_up_during(method(&primary, minio.location()), &minio, writes).await;
    assert_comes_back(dir.path(), &minio, &outcome, &primary.sql("SELECT count(*) FROM marks")).await;
}

async fn back_up_a_busy_standby(method: Method) {
    let dir = workspace();
    let (primary, minio) = (create_primary(dir.path()), Server::start_for_proxy(dir.path()).await);
    let standby = make_standby(&primary, dir.path()).await;
    limit_slots(&standby);
    let writes = async {
        write_beyond_the_limit(&primary, &standby).await;
        // The standby receives this WAL but does not replay it, so its backup ends before it.
        standby.sql("SELECT pg_wal_replay_pause()");
        wait_until("the replay pauses", async || standby.sql("SELECT pg_get_wal_replay_pause_state()") == "paused")
            .await;
        await_slot(&standby, &write_segments(&primary, &primary, "SELECT txid_current()").await).await;
    };
    let outcome = back_up_during(method(&standby, minio.location()), &minio, writes).await;
    assert_comes_back(dir.path(), &minio, &outcome, &primary.sql("SELECT count(*) FROM marks")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_streamed_backup_completes_while_ten_times_the_slot_s_limit_is_written() {
    back_up_a_busy_primary(stream_options).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_local_backup_completes_while_ten_times_the_slot_s_limit_is_written() {
    back_up_a_busy_primary(local_options).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_streamed_backup_of_a_standby_completes_while_ten_times_the_slot_s_limit_is_written() {
    back_up_a_busy_standby(stream_options).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_local_backup_of_a_standby_completes_while_ten_times_the_slot_s_limit_is_written() {
    back_up_a_busy_standby(local_options).await;
}

/// A way to the server on which a base backup stands still after its first megabyte, until the sender is dropped.
fn hold_base_backup(server: &Postgres) -> (ConnectOptions, mpsc::Sender<()>) {
    let (listener, upstream) = (TcpListener::bind("127.0.0.1:0").unwrap(), server.port);
    let (port, (hold, held)) = (listener.local_addr().unwrap().port(), mpsc::channel());
    let held = Arc::new(Mutex::new(held));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(("127.0.0.1", upstream)).unwrap();
            let is_backup = Arc::new(AtomicBool::new(false));
            let (was_asked, held, sent) = (Arc::clone(&is_backup), Arc::clone(&held), std::cell::Cell::new(0));
            wire::pass(&client, &server, move |bytes| {
                was_asked.fetch_or(bytes.windows(11).any(|word| word == b"BASE_BACKUP"), SeqCst);
            });
            wire::pass(&server, &client, move |bytes| {
                sent.set(sent.get() + bytes.len());
                if is_backup.load(SeqCst) && sent.get() > 1 << 20 {
                    held.lock().unwrap().recv().unwrap_err();
                }
            });
        }
    });
    (ConnectOptions { host: "127.0.0.1".to_owned(), port, ..server.connect() }, hold)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_copy_for_a_new_replica_completes_while_ten_times_the_slot_s_limit_is_written() {
    let dir = workspace();
    let primary = create_primary(dir.path());
    limit_slots(&primary);
    let ((connect, hold), target) = (hold_base_backup(&primary), dir.path().join("copy"));
    let (sender, mut progress) = watch::channel(RestoreProgress::default());
    let copying =
        tokio::spawn(async move { clone_from_instance(connect, &target, sender, CancellationToken::new()).await });
    progress.wait_for(|progress| progress.bytes_done > 0).await.unwrap();
    write_beyond_the_limit(&primary, &primary).await;
    drop(hold);
    let copy = copying.await.unwrap().unwrap();
    assert!(copy.stop_lsn.bytes_since(copy.start_lsn) > 10 * u64::from(LIMIT) * SEGMENT);
    assert_whole(dir.path(), "copy", &primary.sql("SELECT count(*) FROM marks"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_a_standby_ends_at_once_when_that_follows_a_new_primary() {
    let dir = workspace();
    let (primary, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let successor = make_standby(&primary, dir.path()).await;
    fs::create_dir(dir.path().join("other")).unwrap();
    let standby = make_standby(&successor, &dir.path().join("other")).await;
    // At this rate it would take more than ten minutes.
    let options = BackupOptions { max_rate: Some(32), ..stream_options(&standby, minio.location()) };
    let (sender, mut progress) = watch::channel(BackupProgress::default());
    let running = tokio::spawn(run_backup(options, sender, CancellationToken::new()));
    progress.wait_for(|progress| progress.backup_id.is_some()).await.unwrap();
    successor.sql("SELECT pg_promote()");
    let error = timeout(Duration::from_secs(60), running).await.expect("it runs on").unwrap().unwrap_err();
    assert!(matches!(error, BackupError::TimelineChanged { .. }), "{error:?}");
    let store = minio.store().await;
    assert_eq!(store.list("").await.unwrap(), []);

    let (outcome, _) = back_up_with(stream_options(&successor, minio.location())).await.unwrap();
    restore(&store, &outcome, &dir.path().join("restored")).await;
    let history = |data: &Path| fs::read(data.join("pg_wal/00000002.history")).unwrap();
    assert_eq!(history(&dir.path().join("restored")), history(&successor.data));
    verify(&dir.path().join("restored"));
}
