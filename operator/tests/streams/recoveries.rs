//! `pgherd restore` and a real PostgreSQL: where a recovery ends, and that the archive goes on afterwards.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use jiff::Timestamp;
use pgherd_backup::{
    prune::{PruneOptions, apply_prune, plan_prune},
    store::ObjectStore,
    wal::push,
};
use pgherd_core::{
    backup::{
        record::{BackupLocation, ClusterLocation},
        retention::RetentionPolicy,
    },
    postgres::lsn::Lsn,
};
use tempfile::TempDir;

use crate::{
    backups::back_up,
    postgres::{Postgres, hand_over, program, run, workspace},
    recovery_plans::NOW,
    server::Server,
    wait_until,
};

pub(crate) const MARKS: &str = "SELECT string_agg(name, ' ' ORDER BY name) FROM marks";

/// A store, and a folder to restore into.
pub(crate) struct Site {
    pub(crate) store: ObjectStore,
    pub(crate) location: ClusterLocation,
    pub(crate) minio: Server,
    pub(crate) dir: TempDir,
}

impl Site {
    pub(crate) async fn new() -> Self {
        let dir = workspace();
        let minio = Server::start_plain(dir.path()).await;
        // PostgreSQL's user runs it as restore_command, and may not get to where it was built.
        run(Command::new("cp").arg(env!("CARGO_BIN_EXE_pgherd")).arg(dir.path()));
        hand_over(Path::new(&minio.config.credentials_dir));
        Self { store: minio.store().await, location: minio.location(), minio, dir }
    }

    /// Returns the file for `--location`.
    pub(crate) fn write_location(&self, backup: &str) -> PathBuf {
        let file = self.dir.path().join("location.json");
        let location = BackupLocation { cluster: self.location.clone(), backup_id: backup.to_owned() };
        fs::write(&file, serde_json::to_vec(&location).unwrap()).unwrap();
        file
    }

    /// The data directory, or what the command says against it.
    pub(crate) fn restore(&self, name: &str, backup: &str, flags: &[&str]) -> Result<PathBuf, String> {
        let (file, data) = (self.write_location(backup), self.dir.path().join(name));
        let mut command = Command::new(self.dir.path().join("pgherd"));
        command.args(["restore", "--location"]).arg(file).arg("--target").arg(&data).args(flags);
        let output = command.arg("--pg-combinebackup").arg(program("pg_combinebackup").get_program()).output().unwrap();
        if output.status.success() { Ok(data) } else { Err(String::from_utf8(output.stderr).unwrap()) }
    }

    pub(crate) async fn start(&self, name: &str) -> Postgres {
        let server = Postgres::on(self.dir.path(), name);
        wait_until("recovery ends", async || server.sql("SELECT pg_is_in_recovery()") == "f").await;
        server
    }

    pub(crate) async fn recover(&self, name: &str, backup: &str, flags: &[&str]) -> Postgres {
        self.restore(name, backup, flags).unwrap();
        self.start(name).await
    }

    /// Its files wait for [`Self::archive`].
    pub(crate) fn create(&self) -> Postgres {
        let mut server = Postgres::create(self.dir.path(), "source", 1);
        server.stop("fast");
        configure(&server.data, "archive_mode = on\nmax_prepared_transactions = 2\nwal_keep_size = 64MB\n");
        server.start("");
        server.sql("CREATE TABLE marks AS SELECT 'a' AS name");
        server
    }

    pub(crate) async fn back_up(&mut self, server: &Postgres) -> String {
        let (outcome, _) = back_up(server, self.location.clone()).await;
        self.location = outcome.location;
        outcome.record.id
    }

    /// Ends the segment, and archives what PostgreSQL has marked as ready.
    pub(crate) async fn archive(&self, server: &Postgres) {
        server.sql("SELECT pg_switch_wal()");
        let ready = "SELECT left(name, -6) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready$' AND name !~ 'partial'";
        for name in server.sql(ready).lines() {
            push(&self.store, &self.location, &server.data.join("pg_wal").join(name), name).await.unwrap();
        }
    }

    fn add_replica(&self, primary: &Postgres) -> Postgres {
        let data = self.dir.path().join("replica");
        run(Command::new("mkdir").args(["-m", "700"]).arg(&data));
        hand_over(&data);
        run(primary.client("pg_basebackup").args(["-c", "fast", "-N", "-R", "-D"]).arg(data));
        Postgres::on(self.dir.path(), "replica")
    }
}

fn configure(data: &Path, settings: &str) {
    let path = data.join("postgresql.auto.conf");
    fs::write(&path, fs::read_to_string(&path).unwrap() + settings).unwrap();
}

/// Returns a time right after the commit.
pub(crate) fn mark(server: &Postgres, name: &str) -> String {
    server.sql(&format!("INSERT INTO marks VALUES ('{name}')"));
    server.sql(NOW)
}

/// A checkpoint has its time in whole seconds. After this wait, a new one is certainly later than `time`.
async fn await_second_after(server: &Postgres, time: &str) {
    let next_second = format!("SELECT date_trunc('second', now() - interval '50 ms') > '{time}'");
    wait_until("the next second", async || server.sql(&next_second) == "t").await;
}

/// Begins a timeline in the middle of a segment, as a failover does.
pub(crate) fn fail_over(server: &mut Postgres) {
    server.stop("immediate");
    fs::write(server.data.join("standby.signal"), "").unwrap();
    server.start("");
    server.sql("SELECT pg_promote()");
}

/// The switch points as the file has them.
fn switches(server: &Postgres, timeline: u32) -> Vec<Lsn> {
    let text = fs::read_to_string(server.data.join(format!("pg_wal/{timeline:08X}.history"))).unwrap();
    text.lines().filter_map(|line| line.split('\t').nth(1)?.parse().ok()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_ends_behind_the_last_commit_or_is_refused_with_the_last_time_that_works() {
    let mut site = Site::new().await;
    let source = site.create();
    source.sql("CREATE DATABASE app");
    site.back_up(&source).await;
    let before_any_commit = source.sql(NOW);
    source.sql("CREATE TABLE several_segments AS SELECT generate_series(1, 50000)");
    mark(&source, "b");
    source.sql("BEGIN; INSERT INTO marks VALUES ('p'); PREPARE TRANSACTION 'open'");
    let before_the_drop = source.sql(NOW);
    source.sql("DROP DATABASE app");
    let quiet = mark(&source, "c");
    site.archive(&source).await;

    let restored = site.recover("undropped", "", &["--target-time", &before_the_drop]).await;
    run(restored.client("psql").args(["-d", "app", "-c", "SELECT"]));
    assert_eq!([MARKS, "SELECT gid FROM pg_prepared_xacts"].map(|sql| restored.sql(sql)), ["a b", "open"]);
    assert_eq!(site.recover("early", "", &["--target-time", &before_any_commit]).await.sql(MARKS), "a");

    let refused = site.restore("last", "", &["--target-time", &quiet]).unwrap_err();
    let (last, _) = refused.split_once("the last time that works is ").expect(&refused).1.split_once(". ").unwrap();
    assert_eq!(site.recover("last", "", &["--target-time", last]).await.sql(MARKS), "a b c");
    assert!(site.restore("none", "", &["--target-name", "x"]).unwrap_err().contains("no restore point \"x\""));

    await_second_after(&source, &quiet).await;
    source.sql("CHECKPOINT");
    site.archive(&source).await;
    assert_eq!(site.recover("quiet", "", &["--target-time", &quiet]).await.sql(MARKS), "a b c");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_follows_the_timeline_of_its_target_and_begins_one_above_all() {
    let mut site = Site::new().await;
    let mut source = site.create();
    site.back_up(&source).await;
    let on_first = mark(&source, "b");
    mark(&source, "c");
    fail_over(&mut source);
    source.sql("SELECT pg_create_restore_point('on second')");
    mark(&source, "d");
    fail_over(&mut source);
    site.archive(&source).await;
    site.store.delete(&site.location.wal_key("00000002.history")).await.unwrap();

    let named = site.recover("named", "", &["--target-name", "on second"]).await;
    assert_eq!((named.sql(MARKS).as_str(), switches(&named, 4).len()), ("a b c", 2));
    let restored = site.recover("restored", "", &["--target-time", &on_first]).await;
    assert_eq!((restored.sql(MARKS).as_str(), switches(&restored, 4).len()), ("a b", 1));
    mark(&restored, "e");
    site.archive(&restored).await;
    assert_eq!(site.recover("again", "", &["--target-latest"]).await.sql(MARKS), "a b e");

    // A backup brings the history of its own timeline.
    site.back_up(&restored).await;
    mark(&restored, "f");
    site.archive(&restored).await;
    site.store.delete(&site.location.wal_key("00000004.history")).await.unwrap();
    assert_eq!(site.recover("without", "", &["--target-latest"]).await.sql(MARKS), "a b e f");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_on_an_abandoned_branch_gives_its_data_until_retention_deletes_it_and_is_then_refused() {
    let mut site = Site::new().await;
    let mut source = site.create();
    site.back_up(&source).await;
    let too_far_back = mark(&source, "b");
    mark(&source, "c");
    site.archive(&source).await;
    site.back_up(&source).await;
    let on_first = mark(&source, "d");
    await_second_after(&source, &mark(&source, "e")).await;
    site.archive(&source).await;
    source.stop("fast");

    let mut branch = site.recover("branch", "", &["--target-time", &too_far_back]).await;
    let on_branch = mark(&branch, "x");
    await_second_after(&branch, &mark(&branch, "y")).await;
    site.archive(&branch).await;
    branch.stop("fast");
    let undone = site.recover("undone", "", &["--target-latest", "--target-timeline", "1"]).await;
    assert_eq!(undone.sql(MARKS), "a b c d e");
    mark(&undone, "z");
    site.archive(&undone).await;
    assert_eq!(site.recover("of-branch", "", &["--target-time", &on_branch]).await.sql(MARKS), "a b x");

    let policy = RetentionPolicy { keep_last: Some(1), keep_for: None };
    let options = PruneOptions { policy, now: Timestamp::now(), ..PruneOptions::default() };
    let plan = plan_prune(&site.store, &site.location, &options).await.unwrap();
    apply_prune(&site.store, &site.location, &options, &plan).await.unwrap();
    let refused = site.restore("pruned", "", &["--target-time", &on_branch]).unwrap_err();
    assert!(refused.contains("timeline 2, of which the archive has no WAL"), "{refused}");
    assert_eq!(site.recover("of-first", "", &["--target-time", &on_first]).await.sql(MARKS), "a b c d");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_whose_history_goes_back_is_archived_restored_and_rewound() {
    let mut site = Site::new().await;
    let mut source = site.create();
    let old = site.back_up(&source).await;
    let target = mark(&source, "b");
    mark(&source, "mistake");
    site.archive(&source).await;
    mark(&source, "later");
    fail_over(&mut source);
    site.archive(&source).await;
    // Earlier versions gave PostgreSQL the time and the newest timeline.
    let data = site.restore("stuck", "", &["--target-latest"]).unwrap();
    configure(&data, &format!("recovery_target_time = '{}'\n", target.replace('Z', "+00")));
    let mut stuck = site.start("stuck").await;
    assert!(!switches(&stuck, 3).is_sorted());
    stuck.sql("ALTER SYSTEM RESET recovery_target_time");
    stuck.sql("ALTER SYSTEM RESET recovery_target_timeline");
    stuck.sql("ALTER SYSTEM RESET restore_command");
    let after = mark(&stuck, "c");
    mark(&stuck, "d");
    let new = site.back_up(&stuck).await;

    let replica = site.add_replica(&stuck);
    site.archive(&stuck).await;
    mark(&stuck, "e");
    wait_until("the replica follows", async || replica.sql(MARKS) == "a b c d e").await;
    replica.sql("SELECT pg_promote()");
    replica.sql("CHECKPOINT");
    mark(&stuck, "lost");
    mark(&replica, "f");
    stuck.stop("fast");
    run(replica.client("pg_rewind").args(["-N", "-R", "--source-server=dbname=postgres", "-D"]).arg(&stuck.data));
    stuck.start("");
    wait_until("the former primary follows", async || stuck.sql(MARKS) == "a b c d e f").await;

    site.archive(&replica).await;
    assert_eq!(site.recover("across", &old, &["--target-time", &after]).await.sql(MARKS), "a b c");
    assert_eq!(site.recover("end", &new, &["--target-latest"]).await.sql(MARKS), "a b c d e f");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_a_quiet_replica_restores_to_its_end_with_or_without_the_archive() {
    let mut site = Site::new().await;
    let source = site.create();
    let replica = site.add_replica(&source);
    mark(&source, "b");
    source.sql("CHECKPOINT");
    let replayed = format!("SELECT pg_last_wal_replay_lsn() >= '{}'", source.sql("SELECT pg_current_wal_lsn()"));
    wait_until("the replica has it all", async || replica.sql(&replayed) == "t").await;
    site.back_up(&replica).await;
    assert_eq!(site.recover("alone", "", &["--target-immediate"]).await.sql(MARKS), "a b");
    mark(&source, "c");
    site.archive(&source).await;
    assert_eq!(site.recover("beside", "", &["--target-immediate"]).await.sql(MARKS), "a b");
}
