//! A running server with the database `shop`, and copies of its past.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use jiff::Timestamp;
use pgherd_backup::losses::{self, LossSearch, Wanted};
use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};
use serde_json::json;
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt, sync::OnceCell};

use super::postgres::{Postgres, major_version, run, workspace};
use crate::{
    entry_id::EntrySpan,
    error::Result,
    exec::Server,
    verbs::look::{
        accident::Accident,
        list::names::add_names,
        loss::Loss,
        open::roll_back_prepared,
        rescue::Rescue,
        undo::{
            PREFIX,
            plan::{Outcome, Undo},
            repair::needs_later_copy,
        },
    },
};

const SEGMENT_BYTES: u64 = 1 << 20;
const SETTINGS: &str = "-c wal_keep_size=2GB -c max_prepared_transactions=2";

impl Server for Postgres {
    fn name(&self) -> &str {
        self.data.to_str().unwrap()
    }

    /// As with kubectl, the program runs on when its launcher is killed.
    fn build_launcher(&self, _has_input: bool) -> Command {
        let (client, mut launcher) = (self.client("psql"), Command::new("/bin/sh"));
        launcher.env_clear().envs(client.get_envs().map(|(name, value)| (name, value.unwrap())));
        launcher.env("PATH", Path::new(client.get_program()).parent().unwrap()).args([
            "-c",
            r#""$@"; exit"#,
            "launcher",
        ]);
        launcher
    }
}

impl Postgres {
    /// Runs a script that begins in `shop`, and returns what it prints.
    pub(super) async fn run(&self, script: &str) -> String {
        let program = ["psql", "-qAtX", "--set=ON_ERROR_STOP=1", "shop"];
        let mut psql = Server::start(self, &program, Some(Stdio::piped())).unwrap();
        psql.stdin.take().unwrap().write_all(script.as_bytes()).await.unwrap();
        let output = psql.wait_with_output().await.unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    pub(super) async fn await_answer(&self, query: &str, expected: &str) {
        let deadline = Instant::now() + Duration::from_secs(120);
        while self.sql(query) != expected {
            assert!(Instant::now() < deadline, "{query} does not answer {expected}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub(super) fn dump(&self) -> Dump {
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
    start: Lsn,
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
        Self { live, start, dir }
    }

    /// The list as the plugin gets it when it looks for this id.
    pub(super) async fn list(&self, min_rows: u64, id: Option<EntrySpan>) -> Vec<Loss> {
        let end: Lsn = self.live.sql("SELECT pg_switch_wal() FROM pg_create_restore_point('test')").parse().unwrap();
        let [include, include_until] = [id.map(|id| id.first), id.and_then(|id| id.last)]
            .map(|id| id.map(|id| id.position.to_string().parse().unwrap()));
        let wanted = Wanted {
            reachable_from: self.start,
            since: Timestamp::UNIX_EPOCH,
            min_rows,
            include,
            include_until,
            with_spans: true,
        };
        let mut search = LossSearch::new(VersionLayout::of(major_version()).unwrap(), wanted);
        for number in self.start.0 / SEGMENT_BYTES..end.0.div_ceil(SEGMENT_BYTES) {
            let segment = fs::read(self.live.data.join(format!("pg_wal/00000001{number:016X}"))).unwrap();
            search = search.read(&segment, Lsn(number * SEGMENT_BYTES)..Lsn((number + 1) * SEGMENT_BYTES));
        }
        assert_eq!(search.flaw(), None);
        let add_ids = |loss: &losses::Loss| {
            let mut entry = json!(loss);
            entry["id"] = json!(format!(
                "1:{}{}",
                loss.lsn,
                loss.run.map(|run| format!("..1:{}", run.last_lsn)).unwrap_or_default()
            ));
            entry["afterId"] = json!(format!("1:{}", loss.commit_lsn));
            entry["burstId"] = json!(loss.burst_lsn.map(|lsn| format!("1:{lsn}")));
            serde_json::from_value(entry).unwrap()
        };
        let mut list = search.finish().losses.iter().map(add_ids).collect();
        add_names(&self.live, &mut list).await.unwrap();
        list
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
        Scene {
            site: self,
            id,
            min_rows,
            look: self.open_look(&id.first.position.to_string()).await,
            later: OnceCell::new(),
        }
    }

    /// The copy before it must have been dropped.
    pub(super) async fn open_look(&self, lsn: &str) -> Postgres {
        self.open_copy("look", lsn).await
    }

    async fn open_copy(&self, name: &str, lsn: &str) -> Postgres {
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

/// An accident with its temporary copies.
pub(super) struct Scene<'a> {
    site: &'a Site,
    pub id: EntrySpan,
    min_rows: u64,
    look: Postgres,
    later: OnceCell<Postgres>,
}

impl Scene<'_> {
    /// As the list shows it now.
    pub(super) async fn find_accident(&self) -> Accident {
        Accident::find(&self.site.list(self.min_rows, Some(self.id)).await, self.id, self.min_rows).unwrap()
    }

    pub(super) async fn undo(&self) -> Result<(Undo, Outcome)> {
        self.run(Flags::default()).await
    }

    pub(super) async fn merge(&self) -> Result<(Undo, Outcome)> {
        self.run(Flags { merge: true, ..Flags::default() }).await
    }

    /// Also checks that a dry run predicts the result or the refusal.
    pub(super) async fn undo_as_predicted(&self, merge: bool) -> Result<Outcome> {
        let foreseen = self.run(Flags { merge, dry_run: true }).await.map(|(_, outcome)| outcome);
        let outcome = self.run(Flags { merge, dry_run: false }).await.map(|(_, outcome)| outcome);
        assert_eq!(
            foreseen.as_ref().map_err(ToString::to_string),
            outcome.as_ref().map_err(ToString::to_string),
            "the dry run"
        );
        outcome
    }

    pub(super) async fn run(&self, Flags { merge, dry_run }: Flags) -> Result<(Undo, Outcome)> {
        let accident = self.find_accident().await;
        let mut rescue = Rescue::new(PREFIX, &self.look, &self.site.live, &|_| Ok(()));
        if needs_later_copy(&accident, merge) {
            let end = accident.find_end().unwrap().position.to_string();
            rescue.later = Some(self.later.get_or_init(|| self.site.open_copy("later", &end)).await);
        }
        let mut undo = Undo::prepare(&rescue, &accident, merge).await?;
        let outcome = if dry_run { undo.rehearse(&rescue).await } else { undo.apply(&rescue).await }?;
        Ok((undo, outcome))
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct Flags {
    pub merge: bool,
    pub dry_run: bool,
}
