//! What the database held at which wall-clock time, kept apart from it. A restore is an entry like a transaction, and erases none.

use std::time::Duration;

use jiff::Timestamp;
use pgherd_agent::{base::causes::describe_chain, postgres::sql::Session};

use super::script::Change;
use crate::support::{Instance, rough::allow_hints, takeover::TIMEOUT};

/// The rows of a long transaction. They fill some pages that nothing else changes.
const BATCH_ROWS: i64 = 1000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    rows: Vec<i32>,
    batch_rows: i64,
    has_table: bool,
    has_database: bool,
}

#[derive(Default)]
pub(super) struct Ledger {
    entries: Vec<Entry>,
    /// No row has the number of one that a restore has undone.
    last_row: i32,
}

/// A transaction or a restore.
struct Entry {
    /// When it was about to begin.
    began: Timestamp,
    /// What it left.
    content: Content,
    moment: Moment,
}

/// Whether the moment right before an entry may be drawn as a target.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    /// It is on the present history.
    Present,
    /// A restore has left it behind.
    Abandoned,
    /// The database was down then, or its abandoned WAL may be gone.
    Unknown,
}

pub(super) async fn connect(instance: &Instance, database: &str) -> Session {
    let layout = &instance.agent.layout;
    let session = Session::connect(&layout.socket_dir, layout.postgres_port, database, TIMEOUT).await;
    session.unwrap_or_else(|error| panic!("{}", describe_chain(&error)))
}

impl Ledger {
    pub(super) async fn change(&mut self, primary: &Instance, change: Change) {
        let mut content = self.at(Timestamp::MAX);
        let turn = |exists: &mut bool, create: &str, drop: &str| {
            *exists = !*exists;
            if *exists { create } else { drop }.to_owned()
        };
        let statement = match change {
            Change::Row | Change::LargeRow => {
                self.last_row += 1;
                content.rows.push(self.last_row);
                let bytes = if matches!(change, Change::Row) { 1 } else { 1_200_000 };
                format!(
                    "INSERT INTO public.ledger SELECT {} FROM pg_logical_emit_message(true, 'x', repeat('x', {bytes}))",
                    self.last_row
                )
            }
            Change::Table => {
                turn(&mut content.has_table, "CREATE TABLE public.extra AS SELECT 7 AS x", "DROP TABLE public.extra")
            }
            Change::Database => turn(
                &mut content.has_database,
                "CREATE DATABASE extra TEMPLATE template0 STRATEGY file_copy",
                "DROP DATABASE extra WITH (FORCE)",
            ),
        };
        // Before the connection, so that a moment just before it is well apart from the commit.
        self.entries.push(Entry { began: Timestamp::now(), content, moment: Moment::Present });
        connect(primary, "postgres").await.execute(&statement).await.unwrap();
    }

    /// Opens a long transaction. A checkpoint and another commit follow it, so that a restore can end between those and its commit.
    pub(super) async fn begin_batch(&mut self, primary: &Instance) -> Session {
        let batch = connect(primary, "postgres").await;
        let begin = format!("BEGIN; INSERT INTO public.batches SELECT generate_series(1, {BATCH_ROWS}); CHECKPOINT");
        batch.execute(&begin).await.unwrap();
        self.change(primary, Change::Row).await;
        batch
    }

    /// Returns the moment right before the commit.
    pub(super) async fn commit_batch(&mut self, batch: Session) -> Timestamp {
        let (mut content, began) = (self.at(Timestamp::MAX), Timestamp::now());
        content.batch_rows += BATCH_ROWS;
        self.entries.push(Entry { began, content, moment: Moment::Present });
        allow_hints(&batch).await;
        batch.execute("COMMIT").await.unwrap();
        began - Duration::from_micros(1)
    }

    /// For a time between transactions, or that of a commit.
    pub(super) fn at(&self, time: Timestamp) -> Content {
        self.entries.iter().rfind(|entry| entry.began <= time).map(|entry| entry.content.clone()).unwrap_or_default()
    }

    /// A moment right before one of the transactions between these times; without one, a time when it served. Where some were abandoned, every
    /// other pick is one of those.
    pub(super) fn pick_moment(&self, from: Timestamp, to: Timestamp, pick: usize) -> Timestamp {
        let list = |kind: Moment| -> Vec<Timestamp> {
            let entries = self.entries.iter().filter(|entry| entry.moment == kind);
            entries
                .map(|entry| entry.began - Duration::from_micros(1))
                .filter(|moment| (from..=to).contains(moment))
                .collect()
        };
        let (abandoned, present) = (list(Moment::Abandoned), list(Moment::Present));
        if !abandoned.is_empty() && (pick.is_multiple_of(2) || present.is_empty()) {
            return abandoned[pick / 2 % abandoned.len()];
        }
        // A restore is entered when it ends, which may be after `to`. Its outage then still lies between the two times.
        let was_down = self.entries.iter().any(|entry| entry.moment == Moment::Unknown && entry.began >= from);
        let otherwise = if was_down { from } else { from + to.duration_since(from) / 2 };
        pick.checked_rem(present.len()).map_or(otherwise, |index| present[index])
    }

    /// Notes a restore to `time` that has just ended.
    pub(super) fn go_back(&mut self, time: Timestamp) {
        // A restore to an abandoned moment takes that branch up again, and abandons the present one.
        let is_abandoned = |entry: &Entry| entry.moment != Moment::Present && entry.began > time;
        let rejoins = self.entries.iter().find(|entry| entry.began > time).is_some_and(is_abandoned);
        for entry in
            self.entries.iter_mut().filter(|entry| entry.moment == Moment::Present && (rejoins || entry.began > time))
        {
            entry.moment = Moment::Abandoned;
        }
        self.entries.push(Entry { began: Timestamp::now(), content: self.at(time), moment: Moment::Unknown });
    }

    /// Objects were deleted from the store. The status promises nothing for abandoned branches then.
    pub(super) fn forget_abandoned(&mut self) {
        for entry in self.entries.iter_mut().filter(|entry| entry.moment == Moment::Abandoned) {
            entry.moment = Moment::Unknown;
        }
    }
}

impl Content {
    /// Opens the table and the database too: the catalog may name what has lost its files.
    pub(super) async fn read(instance: &Instance) -> Self {
        let session = connect(instance, "postgres").await;
        let query = "SELECT ARRAY(SELECT id FROM public.ledger ORDER BY id), to_regclass('public.extra') IS NOT NULL, \
                     EXISTS (SELECT FROM pg_database WHERE datname = 'extra'), (SELECT count(*) FROM public.batches)";
        let row = session.query(query, &[]).await.unwrap().remove(0);
        let content =
            Self { rows: row.get(0), has_table: row.get(1), has_database: row.get(2), batch_rows: row.get(3) };
        if content.has_table {
            assert_eq!(session.query("SELECT FROM public.extra WHERE x = 7", &[]).await.unwrap().len(), 1);
        }
        if content.has_database {
            connect(instance, "extra").await.execute("SELECT count(*) FROM pg_class").await.unwrap();
        }
        content
    }
}
