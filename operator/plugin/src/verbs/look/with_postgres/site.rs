//! A running server with the database `shop`, and copies of its past.

use std::{
    cell::Cell,
    fs,
    path::Path,
    process::{Command, Stdio},
};

use jiff::Timestamp;
use pgherd_backup::losses::{self, LossSearch, Wanted};
use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};
use pgherd_loader::{
    accident::{Accident, evidence::Surroundings, loss::Loss, names::add_names},
    entry_id::EntrySpan,
};
use pgherd_test_kit::wait_until;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;

use super::postgres::{Postgres, major_version, run, workspace};
pub(super) use super::scene::{Flags, Scene};
use crate::{
    exec::{Psql, Server},
    verbs::look::open::roll_back_prepared,
};

pub(super) const SEGMENT_BYTES: u64 = 1 << 20;
pub(super) const SETTINGS: &str = "-c wal_keep_size=2GB -c max_prepared_transactions=2";

/// A server with the database `shop`.
pub(super) trait Shop {
    /// Runs a script that begins in `shop`, and returns what it prints.
    async fn run(&self, script: &str) -> String;
    async fn await_answer(&self, query: &str, expected: &str);
    fn dump(&self) -> Dump;
}

impl Shop for Postgres {
    async fn run(&self, script: &str) -> String {
        let program = ["psql", "-qAtX", "--set=ON_ERROR_STOP=1", "shop"];
        let mut psql = Server::start(self, &program, Some(Stdio::piped())).unwrap();
        psql.stdin.take().unwrap().write_all(script.as_bytes()).await.unwrap();
        let output = psql.wait_with_output().await.unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    async fn await_answer(&self, query: &str, expected: &str) {
        wait_until(&format!("{query} answers {expected}"), async || self.sql(query) == expected).await;
    }

    fn dump(&self) -> Dump {
        let text = String::from_utf8(
            run(self.client("pg_dump").args(["--create", "--exclude-schema=pgherd_saved_*", "shop"])).stdout,
        )
        .unwrap();
        let (mut dump, mut heading) = (Dump::default(), "");
        for line in text.lines().filter(|line| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict")) {
            if let Some(call) = line.strip_prefix("SELECT pg_catalog.setval(") {
                let value: i64 = call.rsplit(", ").nth(1).unwrap().parse().unwrap();
                dump.next_values.push(value + i64::from(call.ends_with("true);")));
            } else if line.starts_with("-- ") {
                heading = line;
            } else {
                dump.lines.push(format!("{heading}: {line}"));
            }
        }
        dump.lines.sort();
        dump
    }
}

#[derive(Default)]
pub(super) struct Dump {
    /// Each line with the heading of its object. They are sorted, because the rows of a table have no order.
    lines: Vec<String>,
    /// What each sequence gives next.
    next_values: Vec<i64>,
}

impl Dump {
    /// A sequence may be up to 32 further, because PostgreSQL writes that many values to the WAL in advance.
    pub(super) fn assert_same(&self, before: &Self, case: &str) {
        let subtract = |one: &Self, other: &Self| -> Vec<String> {
            one.lines.iter().filter(|line| other.lines.binary_search(line).is_err()).take(10).cloned().collect()
        };
        assert!(
            self.lines == before.lines,
            "{case}: lost {:#?}, gained {:#?}",
            subtract(before, self),
            subtract(self, before)
        );
        let mut pairs = self.next_values.iter().zip(&before.next_values);
        assert!(
            pairs.all(|(now, then)| (0..=32).contains(&(now - then))),
            "{case}: the sequences were {:?}, and are {:?}",
            before.next_values,
            self.next_values
        );
    }
}

pub(super) struct Site {
    pub live: Postgres,
    /// Where the WAL stood when the backup was made.
    pub start: Cell<Lsn>,
    /// The lists begin at this time.
    since: Cell<Timestamp>,
    dir: TempDir,
}

impl Site {
    pub(super) async fn new() -> Self {
        Self::with(include_str!("shop.sql")).await
    }

    /// The script fills the database `shop`.
    pub(super) async fn with(script: &str) -> Self {
        let dir = workspace();
        let mut live = Postgres::create(dir.path(), "live", 1);
        live.sql("CREATE ROLE app; CREATE ROLE clerk; CREATE ROLE reader");
        live.sql("CREATE DATABASE shop OWNER app ENCODING UTF8 TEMPLATE template0");
        live.run(script).await;
        live.sql("SELECT pg_switch_wal()");
        live.stop("fast");
        run(Command::new("cp").arg("-a").arg(&live.data).arg(dir.path().join("backup")));
        Postgres::start(&mut live, SETTINGS);
        let start = live.sql("SELECT redo_lsn FROM pg_control_checkpoint()").parse().unwrap();
        Self { live, start: Cell::new(start), since: Cell::new(Timestamp::UNIX_EPOCH), dir }
    }

    pub(super) fn forget_the_past(&self) {
        self.since.set(Timestamp::now());
    }

    /// Later searches don't read the WAL that exists now, which takes long without the optimiser.
    pub(super) fn skip_the_past(&self) {
        let end: Lsn = self.live.sql("SELECT pg_switch_wal() FROM pg_create_restore_point('test')").parse().unwrap();
        self.start.set(Lsn(end.0.next_multiple_of(SEGMENT_BYTES)));
    }

    /// The list without the small transactions around an accident.
    pub(super) async fn list(&self, min_rows: u64, id: Option<EntrySpan>) -> Vec<Loss> {
        self.search(min_rows, id, false).await.0
    }

    pub(super) async fn search(
        &self,
        min_rows: u64,
        id: Option<EntrySpan>,
        with_neighbours: bool,
    ) -> (Vec<Loss>, Option<Surroundings>) {
        let end: Lsn = self.live.sql("SELECT pg_switch_wal() FROM pg_create_restore_point('test')").parse().unwrap();
        let [include, include_until] = [id.map(|id| id.first), id.and_then(|id| id.last)]
            .map(|id| id.map(|id| id.position.to_string().parse().unwrap()));
        let wanted = Wanted {
            reachable_from: self.start.get(),
            since: self.since.get(),
            min_rows,
            include,
            include_until,
            with_spans: true,
            with_neighbours,
        };
        let (list, surroundings) = search_wal(&self.live.data, end, wanted);
        let mut list = serde_json::from_value(Value::Array(list)).unwrap();
        add_names(&Psql(&self.live), &mut list).await.unwrap();
        (list, serde_json::from_value(surroundings).unwrap())
    }

    /// Runs the script, and restores the moment before the last accident.
    pub(super) async fn stage(&self, script: &str) -> Scene<'_> {
        self.stage_with(script, 1).await
    }

    pub(super) async fn stage_with(&self, script: &str, min_rows: u64) -> Scene<'_> {
        // The mark of an undo ends the burst or the run of the case before.
        self.live.run("SELECT pg_logical_emit_message(true, 'pgherd.undo', '0/0')").await;
        self.live.run(script).await;
        self.open_scene(Accident::find_last_id(&self.list(min_rows, None).await, min_rows).unwrap(), min_rows).await
    }

    pub(super) async fn open_scene(&self, id: EntrySpan, min_rows: u64) -> Scene<'_> {
        Scene::open(self, id, min_rows).await
    }

    /// The copy before it must have been dropped.
    pub(super) async fn open_look(&self, lsn: &str) -> Postgres {
        self.open_copy("look", lsn).await
    }

    pub(super) async fn open_copy(&self, name: &str, lsn: &str) -> Postgres {
        let data = self.dir.path().join(name);
        run(Command::new("rm").arg("-rf").arg(&data));
        run(Command::new("cp").arg("-a").arg(self.dir.path().join("backup")).arg(&data));
        let settings = format!(
            "restore_command = 'cp {}/pg_wal/%f %p'\nrecovery_target_lsn = '{lsn}'\nrecovery_target_action = promote\n\
             max_prepared_transactions = 2\ndefault_transaction_read_only = on\n",
            self.live.data.display()
        );
        fs::write(data.join("postgresql.auto.conf"), settings).unwrap();
        fs::write(data.join("recovery.signal"), "").unwrap();
        let look = Postgres::on(self.dir.path(), name);
        look.await_answer("SELECT pg_is_in_recovery()", "f").await;
        roll_back_prepared(&look).await.unwrap();
        look
    }
}

/// The lines that `pgherd list-losses` would print for the WAL in this data directory, and the surroundings.
pub(super) fn search_wal(data: &Path, end: Lsn, wanted: Wanted) -> (Vec<Value>, Value) {
    let start = wanted.reachable_from;
    let mut search = LossSearch::new(VersionLayout::of(major_version()).unwrap(), wanted);
    for number in start.0 / SEGMENT_BYTES..end.0.div_ceil(SEGMENT_BYTES) {
        let segment = fs::read(data.join(format!("pg_wal/00000001{number:016X}"))).unwrap();
        search = search.read(&segment, Lsn(number * SEGMENT_BYTES)..Lsn((number + 1) * SEGMENT_BYTES));
    }
    assert_eq!(search.flaw(), None);
    let add_ids = |loss: &losses::Loss| {
        let mut entry = json!(loss);
        entry["id"] =
            json!(format!("1:{}{}", loss.lsn, loss.run.map(|run| format!("..1:{}", run.last_lsn)).unwrap_or_default()));
        entry["afterId"] = json!(format!("1:{}", loss.commit_lsn));
        entry["burstId"] = json!(loss.burst_lsn.map(|lsn| format!("1:{lsn}")));
        entry
    };
    let findings = search.finish();
    (findings.losses.iter().map(add_ids).collect(), json!(findings.surroundings))
}
