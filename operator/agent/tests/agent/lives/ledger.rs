//! What the database held at which time, kept apart from it.

use std::time::Duration;

use jiff::Timestamp;
use pgherd_agent::{causes::describe_chain, postgres::sql::Session};

use super::script::Change;
use crate::support::{Instance, takeover::PATIENCE};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    rows: Vec<i32>,
    has_table: bool,
    has_database: bool,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// When each transaction was about to begin, and what it left.
    entries: Vec<(Timestamp, Content)>,
    /// No row has the number of one that a restore has undone.
    last_row: i32,
}

pub(super) async fn connect(instance: &Instance, database: &str) -> Session {
    let layout = &instance.agent.layout;
    let session = Session::connect(&layout.socket_dir, layout.postgres_port, database, PATIENCE).await;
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
        self.entries.push((Timestamp::now(), content));
        connect(primary, "postgres").await.execute(&statement).await.unwrap();
    }

    /// For a time between transactions, or that of a commit.
    pub(super) fn at(&self, time: Timestamp) -> Content {
        self.entries.iter().rfind(|(began, _)| *began <= time).map(|(_, content)| content.clone()).unwrap_or_default()
    }

    /// A moment right before one of the transactions between these times; without one, the middle.
    pub(super) fn pick_moment(&self, from: Timestamp, to: Timestamp, pick: usize) -> Timestamp {
        let moments = self.entries.iter().map(|(began, _)| *began - Duration::from_micros(1));
        let moments: Vec<_> = moments.filter(|moment| (from..=to).contains(moment)).collect();
        pick.checked_rem(moments.len()).map_or(from + to.duration_since(from) / 2, |index| moments[index])
    }

    pub(super) fn go_back(&mut self, time: Timestamp) {
        self.entries.retain(|(began, _)| *began <= time);
    }
}

impl Content {
    /// Opens the table and the database too: the catalog may name what has lost its files.
    pub(super) async fn read(instance: &Instance) -> Self {
        let session = connect(instance, "postgres").await;
        let query = "SELECT ARRAY(SELECT id FROM public.ledger ORDER BY id), to_regclass('public.extra') IS NOT NULL, \
                     EXISTS (SELECT FROM pg_database WHERE datname = 'extra')";
        let row = session.query(query, &[]).await.unwrap().remove(0);
        let content = Self { rows: row.get(0), has_table: row.get(1), has_database: row.get(2) };
        if content.has_table {
            assert_eq!(session.query("SELECT FROM public.extra WHERE x = 7", &[]).await.unwrap().len(), 1);
        }
        if content.has_database {
            connect(instance, "extra").await.execute("SELECT count(*) FROM pg_class").await.unwrap();
        }
        content
    }
}
