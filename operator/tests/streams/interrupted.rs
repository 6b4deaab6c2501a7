//! A restore that is interrupted continues: it fetches little again, and its result equals that of a restore in one go.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::SystemTime,
};

use pgherd_backup::{
    create::{BackupOptions, BackupProgress, run_backup},
    restore::{
        INCOMPLETE_MARKER, JOURNAL_NAME, LastStep, RestoreError, RestoreProgress, RestoreSettings, is_restored,
        restore_backup_until, restore_backup_with,
    },
    store::ObjectStore,
};
use pgherd_core::backup::{
    record::{BackupLocation, BackupRecord, ClusterLocation},
    windows::TransferBudget,
};
use proptest::{
    prelude::*,
    sample::Index,
    test_runner::{Config, TestRunner},
};
use tempfile::TempDir;
use tokio::{runtime::Runtime, sync::watch};
use tokio_util::sync::CancellationToken;

use crate::{
    commands::Ended,
    encryption::{Pair, with_keys},
    fake_server::{Content, FakeServer, SYSTEM_ID},
    postgres::{Postgres, workspace},
    process::connect,
    proxy::{Fault, Proxy},
    server::Server,
};

/// Counts the bytes of backups' data that are asked for through the proxy.
pub(crate) fn count_data(proxy: &Proxy) -> Arc<AtomicU64> {
    let asked = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&asked);
    proxy.inject(Fault::Refuse, usize::MAX, 1, move |head| {
        let range = head.lines().find_map(|line| line.to_lowercase().strip_prefix("range: bytes=").map(str::to_owned));
        if let Some((first, last)) =
            range.as_ref().filter(|_| head.contains(".tar.zst.")).and_then(|it| it.split_once('-'))
        {
            counter.fetch_add(last.parse::<u64>().unwrap() + 1 - first.parse::<u64>().unwrap(), Ordering::SeqCst);
        }
        false
    });
    asked
}

/// Restores with the widest window, and cancels once the restore is at `percent`. False if it got to its end first.
pub(crate) async fn restore_until(
    location: &BackupLocation,
    target: &Path,
    combine: Option<PathBuf>,
    percent: u64,
) -> bool {
    let store = ObjectStore::connect(&location.cluster.store).await.unwrap();
    let transfer_budget = TransferBudget { memory: Some(4 << 30), parallelism: None };
    let settings = RestoreSettings { combine, continues: true, transfer_budget, ..RestoreSettings::default() };
    let ((sender, mut progress), cancel) = (watch::channel(RestoreProgress::default()), CancellationToken::new());
    let interrupt = async {
        let is_there = |now: &RestoreProgress| now.bytes_total.is_some_and(|all| now.bytes_done * 100 >= all * percent);
        if progress.wait_for(is_there).await.is_ok() {
            cancel.cancel();
        }
    };
    let restoring = Box::pin(restore_backup_with(&store, location, target, &settings, sender, cancel.clone()));
    match tokio::join!(restoring, interrupt).0 {
        Err(RestoreError::Cancelled) => true,
        outcome => outcome.map(|_| false).unwrap(),
    }
}

/// More than all of it.
pub(crate) const NEVER: u64 = 101;

/// A backup behind a proxy, and its restore in one go.
struct RestoreSetup {
    dir: TempDir,
    _minio: Server,
    record: BackupRecord,
    location: BackupLocation,
    asked: Arc<AtomicU64>,
    expected: BTreeMap<PathBuf, Option<Vec<u8>>>,
}

impl RestoreSetup {
    async fn start(dir: TempDir, options: impl FnOnce(ClusterLocation) -> BackupOptions) -> Self {
        let minio = Server::start_for_proxy(dir.path()).await;
        let progress = watch::Sender::new(BackupProgress::default());
        let options = options(minio.location());
        let store = options.location.store.clone();
        let outcome = run_backup(options, progress, CancellationToken::new()).await.unwrap();
        let proxy = Proxy::start(&store.endpoint);
        let mut location = BackupLocation { cluster: outcome.location, backup_id: outcome.record.id.clone() };
        let whole = dir.path().join("whole");
        assert!(!restore_until(&location, &whole, None, NEVER).await);
        location.cluster.store.endpoint.clone_from(&proxy.endpoint);
        let expected = read_tree(&whole);
        Self { dir, _minio: minio, record: outcome.record, location, asked: count_data(&proxy), expected }
    }

    async fn with_noise(megabytes: usize, is_encrypted: bool) -> Self {
        let dir = workspace();
        let server = FakeServer::start(dir.path(), Content::Noise, megabytes);
        let pair = is_encrypted.then(|| Pair::make(dir.path(), "identity"));
        let options = |place| {
            let place = ClusterLocation { system_id: SYSTEM_ID.to_owned(), ..place };
            let place = pair.map_or(place.clone(), |pair| with_keys(&place, &[&pair], Some(&pair.file)));
            BackupOptions::new(connect(server.sockets.display().to_string(), server.port), place)
        };
        Self::start(dir, options).await
    }

    #[track_caller]
    fn assert_same(&self, target: &Path) {
        let found = read_tree(target);
        assert_eq!(Vec::from_iter(found.keys()), Vec::from_iter(self.expected.keys()));
        for (path, content) in &found {
            assert!(*content == self.expected[path], "{} has other bytes", path.display());
        }
    }

    /// What was asked for since the last call, in percent of the backup.
    fn take_asked(&self) -> u64 {
        self.asked.swap(0, Ordering::SeqCst) * 100 / self.record.stored_bytes
    }
}

/// Every folder and file, with the file's content.
fn read_tree(root: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let read =
        |path: PathBuf| (path.strip_prefix(root).unwrap().to_owned(), path.is_file().then(|| fs::read(&path).unwrap()));
    list_tree(root).into_iter().map(read).collect()
}

fn list_tree(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut all: Vec<_> = paths
        .flat_map(|path| if path.is_dir() { [list_tree(&path), vec![path]].concat() } else { vec![path] })
        .collect();
    all.sort();
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn after_an_interruption_at_nine_tenths_at_most_a_quarter_is_fetched_again() {
    let stage = RestoreSetup::with_noise(100, true).await;
    let target = stage.dir.path().join("pgdata");
    assert!(restore_until(&stage.location, &target, None, 90).await);
    assert!(stage.take_asked() >= 90 && !target.join("global/pg_control").exists());
    assert!(!restore_until(&stage.location, &target, None, NEVER).await);
    let again = stage.take_asked();
    assert!(again <= 25, "{again}% were fetched again");
    stage.assert_same(&target);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_command_continues_after_sigkill_and_refuses_the_folder_for_another_backup() {
    let stage = RestoreSetup::with_noise(100, false).await;
    let (target, file) = (stage.dir.path().join("pgdata"), stage.dir.path().join("location.json"));
    // Every answer breaks off in its middle, and no request is answered once most frames are written.
    let slow = Proxy::start(&stage.location.cluster.store.endpoint);
    let journal = target.join(JOURNAL_NAME);
    let count_frames = move || fs::read_to_string(&journal).unwrap_or_default().matches("frame").count();
    let is_far = count_frames.clone();
    slow.inject(Fault::Stall, usize::MAX, 1, move |head| head.contains(".tar.zst.") && is_far() >= 80);
    slow.inject(Fault::TruncateAt(50), usize::MAX, 1, |head| head.contains(".tar.zst."));
    let command = |endpoint: &str| {
        let mut location = stage.location.clone();
        endpoint.clone_into(&mut location.cluster.store.endpoint);
        fs::write(&file, serde_json::to_vec(&location).unwrap()).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_pgherd"));
        command.arg("restore").arg("--location").arg(&file).arg("--target").arg(&target);
        command
    };
    let direct = &stage.location.cluster.store.endpoint;
    let mut first = command(&slow.endpoint).stderr(Stdio::null()).spawn().unwrap();
    crate::wait_until("most frames are written", async || count_frames() >= 80).await;
    let second = Ended::from(command(direct).output().unwrap());
    first.kill().unwrap();
    first.wait().unwrap();
    assert!(second.errors.contains("another restore is writing into"), "{second:?}");

    let marker = fs::read_to_string(target.join(INCOMPLETE_MARKER)).unwrap();
    fs::write(target.join(INCOMPLETE_MARKER), marker.replace(&stage.record.id, "older")).unwrap();
    let refused = Ended::from(command(direct).output().unwrap());
    assert!(!refused.succeeded && refused.errors.contains("give --backup-id older"), "{refused:?}");
    fs::write(target.join(INCOMPLETE_MARKER), marker).unwrap();

    stage.take_asked();
    assert_eq!(Ended::from(command(direct).output().unwrap()).result()["id"], stage.record.id);
    let again = stage.take_asked();
    assert!(again <= 25, "{again}% were fetched again");
    stage.assert_same(&target);
}

/// It ends a restore just before that is complete.
pub(crate) struct Interruption;

#[async_trait::async_trait]
impl LastStep for Interruption {
    async fn take(&self, _data: &Path) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        Err("interrupted".into())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_ends_in_its_last_step_is_continued_and_no_change_hides_behind_a_touched_journal() {
    let stage = RestoreSetup::with_noise(22, false).await;
    let (target, store) = (stage.dir.path().join("pgdata"), ObjectStore::connect(&stage.location.cluster.store).await);
    let settings = RestoreSettings { continues: true, ..RestoreSettings::default() };
    let interrupt = async || {
        let (progress, cancel) = (watch::Sender::new(RestoreProgress::default()), CancellationToken::new());
        let how = (&settings, Some(&Interruption as &dyn LastStep));
        let outcome =
            restore_backup_until(store.as_ref().unwrap(), &stage.location, &target, how, progress, cancel).await;
        assert!(matches!(outcome, Err(RestoreError::LastStep(_))) && !is_restored(&target), "{outcome:?}");
    };
    interrupt().await;
    // This attempt flushes all frames, so the next one could trust them.
    interrupt().await;
    let largest = list_tree(&target).into_iter().max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap();
    File::options().write(true).open(largest).unwrap().write_all_at(b"somebody's change", 0).unwrap();
    let later = SystemTime::now() + std::time::Duration::from_secs(60);
    File::options().write(true).open(target.join(JOURNAL_NAME)).unwrap().set_modified(later).unwrap();
    stage.take_asked();
    assert!(!restore_until(&stage.location, &target, None, NEVER).await);
    assert!(stage.take_asked() <= 25);
    stage.assert_same(&target);
}

/// What hits the target after an interruption.
#[derive(Clone, Debug)]
enum Mishap {
    Nothing,
    /// The journal ends somewhere.
    TornJournal(Index),
    /// One byte of the journal is another.
    GarbledJournal(Index),
    /// The journal has reached the disk, but a block of each of these files has not. Only what was flushed is safe.
    PowerCut(Vec<(Index, Index)>),
    /// Somebody deletes a file, cuts it, or writes somewhere into it or behind it.
    Deleted(Index),
    Cut(Index, Index),
    Changed(Index, Index),
}

fn draw_mishap() -> impl Strategy<Value = Mishap> {
    let place = any::<(Index, Index)>;
    prop_oneof![
        1 => Just(Mishap::Nothing),
        1 => any::<Index>().prop_map(Mishap::TornJournal),
        1 => any::<Index>().prop_map(Mishap::GarbledJournal),
        3 => prop::collection::vec(place(), 1..5).prop_map(Mishap::PowerCut),
        1 => any::<Index>().prop_map(Mishap::Deleted),
        1 => place().prop_map(|(file, at)| Mishap::Cut(file, at)),
        1 => place().prop_map(|(file, at)| Mishap::Changed(file, at)),
    ]
}

impl Mishap {
    fn inject(&self, target: &Path) {
        let journal = target.join(JOURNAL_NAME);
        let mut files = list_tree(target);
        files.retain(|path| path.is_file() && *path != journal && !path.ends_with(INCOMPLETE_MARKER));
        let (Ok(mut text), false) = (fs::read(&journal), files.is_empty()) else { return };
        let open = |path: &Path| File::options().write(true).open(path).unwrap();
        let within =
            |file: &File, at: &Index| at.index(usize::try_from(file.metadata().unwrap().len()).unwrap() + 1) as u64;
        match self {
            Self::Nothing => {}
            Self::TornJournal(at) => fs::write(&journal, &text[..at.index(text.len() + 1)]).unwrap(),
            Self::GarbledJournal(at) => {
                let at = at.index(text.len() + 1);
                text.get_mut(at).into_iter().for_each(|byte| *byte ^= 1);
                fs::write(&journal, text).unwrap();
            }
            Self::PowerCut(losses) => {
                // No flush had ended, so any block may be lost. The files' times don't show that.
                let text = String::from_utf8(text).unwrap();
                fs::write(
                    &journal,
                    String::from_iter(text.split_inclusive('\n').filter(|line| !line.contains("synced"))),
                )
                .unwrap();
                for (file, at) in losses {
                    let file = open(&files[file.index(files.len())]);
                    file.write_all_at(&[0; 4096], within(&file, at) / 4096 * 4096).unwrap();
                    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
                }
            }
            Self::Deleted(file) => fs::remove_file(file.get(&files)).unwrap(),
            Self::Cut(file, at) => {
                let file = open(&files[file.index(files.len())]);
                file.set_len(within(&file, at)).unwrap();
                file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
            }
            Self::Changed(file, at) => {
                let file = open(&files[file.index(files.len())]);
                file.write_all_at(b"somebody's change", within(&file, at)).unwrap();
            }
        }
    }
}

fn interrupt_at_drawn_points(runtime: &Runtime, stage: &RestoreSetup, cases: u32) {
    let interruptions = prop::collection::vec((1u64..100, draw_mishap()), 1..4);
    let config = Config { cases, max_shrink_iters: 20, failure_persistence: None, ..Config::default() };
    let outcome = TestRunner::new(config).run(&interruptions, |interruptions| {
        let folder = tempfile::tempdir_in(stage.dir.path()).unwrap();
        let target = folder.path().join("pgdata");
        for (percent, mishap) in interruptions.into_iter().chain([(NEVER, Mishap::Nothing)]) {
            // A cancellation that comes in the last moment leaves a complete target.
            if !runtime.block_on(restore_until(&stage.location, &target, None, percent))
                || !target.join(INCOMPLETE_MARKER).exists()
            {
                break;
            }
            mishap.inject(&target);
        }
        stage.assert_same(&target);
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn a_restore_that_is_interrupted_at_drawn_points_gives_the_same_bytes() {
    let runtime = Runtime::new().unwrap();
    interrupt_at_drawn_points(&runtime, &runtime.block_on(RestoreSetup::with_noise(22, false)), 5);
}

#[test]
#[ignore = "slow"]
fn a_real_data_directory_that_is_interrupted_at_drawn_points_gives_the_same_bytes() {
    let (runtime, dir) = (Runtime::new().unwrap(), workspace());
    let (server, pair) = (Postgres::create(dir.path(), "primary", 1), Pair::make(dir.path(), "identity"));
    server.fill_with_noise(5_000);
    let options = |place| BackupOptions::new(server.connect(), with_keys(&place, &[&pair], Some(&pair.file)));
    let stage = runtime.block_on(RestoreSetup::start(dir, options));
    interrupt_at_drawn_points(&runtime, &stage, 24);
    // The server must stop before its folder is deleted.
    drop(server);
}
