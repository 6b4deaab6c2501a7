//! Copies the rows of tables with `COPY`. Only a buffer of them is in memory at a time, and each row leaves its trace in a digest.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hasher},
    pin::{Pin, pin},
};

use bytes::{Bytes, BytesMut};
use futures::{SinkExt, StreamExt, TryStreamExt, stream::Fuse};
use pgherd_core::postgres::quote::quote_literal;
use serde_json::{Value, json};
use tokio_postgres::{CopyOutStream, error::SqlState};

use super::{
    load::{Load, Side},
    sessions::Session,
    tables::{DatabaseInventory, Table},
};
use crate::LoadError;

const BUFFER_BYTES: usize = 64 << 10;
/// A table with code is staged in pieces of this size, so that the stage needs little room.
const STAGE_BYTES: usize = 32 << 20;
/// Small tables share a pair of sessions until they have this size together.
const BATCH_BYTES: u64 = 32 << 20;
/// From this size on, a table is written frozen. Otherwise the first reader would write all of its pages again.
const FREEZE_BYTES: u64 = 1 << 20;
/// The binary format has a header before its first row, and two bytes after its last one.
const HEADER_BYTES: usize = 19;
const TRAILER: &[u8] = &[0xff, 0xff];

/// Stands for a set of rows, in any order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Digest {
    pub rows: i64,
    sum: u64,
}

/// By the table into which the rows go.
pub(super) type Digests = BTreeMap<String, Digest>;

/// The rows of one table as a server sends them.
struct Rows<'a> {
    session: &'a Session,
    stream: Pin<Box<Fuse<CopyOutStream>>>,
    is_binary: bool,
    /// So many bytes of the next message are no part of a row.
    header: usize,
    digest: Digest,
}

impl<'a> Rows<'a> {
    async fn open(session: &'a Session, table: &Table) -> Result<Self, LoadError> {
        let source = match table.condition.as_deref().filter(|condition| !condition.is_empty()) {
            Some(condition) => format!("(SELECT {} FROM ONLY {} {condition})", table.list_columns(), table.origin),
            None => name_with_columns(&table.origin, table),
        };
        let stream = session.copy_out(&format!("COPY {source} TO STDOUT ({})", name_format(table))).await?;
        let is_binary = table.is_binary();
        let header = if is_binary { HEADER_BYTES } else { 0 };
        Ok(Self { session, stream: Box::pin(stream.fuse()), is_binary, header, digest: Digest::default() })
    }

    /// Returns whole rows, and nothing at the end. PostgreSQL sends each row in a message of its own.
    async fn read(&mut self) -> Result<Bytes, LoadError> {
        let mut buffer = BytesMut::new();
        while buffer.len() < BUFFER_BYTES
            && let Some(message) = self.stream.try_next().await.map_err(|error| self.session.name_error(error))?
        {
            let row = message.get(std::mem::take(&mut self.header)..).unwrap_or_default();
            if !(self.is_binary && row == TRAILER) {
                let mut hasher = DefaultHasher::new();
                hasher.write(row);
                self.digest = self.digest.add(Digest { rows: 1, sum: hasher.finish() });
            }
            buffer.extend_from_slice(&message);
        }
        Ok(buffer.freeze())
    }
}

impl Digest {
    fn add(self, other: Self) -> Self {
        Self { rows: self.rows + other.rows, sum: self.sum.wrapping_add(other.sum) }
    }
}

/// Returns the digests, and a sentence for each table whose rows can't be written.
pub(super) async fn copy_all(load: &Load<'_>, tables: &[Table]) -> Result<(Digests, Vec<String>), LoadError> {
    load.begin_step("copying the rows", tables.iter().map(|table| table.bytes).sum());
    let (with_code, plain): (Vec<&Table>, Vec<&Table>) = tables.iter().partition(|table| table.has_code);
    let mut outcomes = load.share_out(split_batches(load, &plain), async |batch| copy_batch(load, batch).await).await?;
    // A check can read another table. So these come last, one at a time, and those that fail are tried again after the others.
    let mut due = with_code;
    while !due.is_empty() {
        let mut round = Vec::new();
        for batch in split_batches(load, &due) {
            round.extend(copy_batch(load, batch).await?);
        }
        let is_stuck = round.iter().all(|(_, outcome)| outcome.is_err());
        due = round.extract_if(.., |(_, outcome)| outcome.is_err() && !is_stuck).map(|(table, _)| table).collect();
        outcomes.extend(round);
    }
    let mut failures = Vec::new();
    let copied = outcomes.into_iter().filter_map(|(table, outcome)| {
        let note = |why| failures.push(format!("pgherd can't write the rows of {}: {why}.", table.origin));
        Some((table, outcome.map_err(note).ok()?))
    });
    Ok((sum_up(copied), failures))
}

/// The digests of the rows that the new database has stored.
pub(super) async fn read_all(load: &Load<'_>, tables: &[Table]) -> Result<Digests, LoadError> {
    let tables: Vec<&Table> = tables.iter().collect();
    let digests = load.share_out(split_batches(load, &tables), async |batch| {
        let (session, mut digests) = (load.open_reader(Side::Loaded).await?, Vec::new());
        for table in batch {
            let mut rows = Rows::open(&session, table).await?;
            let mut meter = Meter::new(load, table);
            while meter.count(&rows.read().await?) {}
            digests.push((table, rows.digest));
        }
        Ok(digests)
    });
    Ok(sum_up(digests.await?))
}

/// Each table of the user with the number of its rows.
pub(super) fn count_rows(tables: &[Table], digests: &Digests) -> Vec<(String, i64)> {
    let of_user: BTreeMap<i64, &String> =
        tables.iter().filter(|it| it.condition.is_none()).map(|it| (it.oid, &it.name)).collect();
    let mut uncounted = digests.clone();
    of_user.into_values().filter_map(|name| Some((name.clone(), uncounted.remove(name)?.rows))).collect()
}

/// Gathers the planner's statistics. Returns a sentence for each table for which that fails.
pub(super) async fn analyze(load: &Load<'_>, inventory: &DatabaseInventory) -> Result<Vec<String>, LoadError> {
    let share = load.shares().locks / load.shares().workers as u64;
    let due =
        inventory.relations.iter().filter(|relation| relation.analyzed_tables.is_some_and(|tables| tables <= share));
    let due: Vec<&str> = due.map(|relation| relation.name.as_str()).collect();
    load.begin_step("gathering statistics", due.len() as u64);
    let size = load.shares().count_batch(0).min(due.len() / 8 + 1);
    let failures = load.share_out(due.chunks(size), async |names| {
        let (session, mut failures) = (load.open_writer().await?, Vec::new());
        for name in names {
            let why = session.attempt(&format!("ANALYZE {name}")).await?;
            failures.extend(why.map(|why| format!("The planner has no statistics for {name} yet: {why}.")));
            load.advance(1);
        }
        Ok(failures)
    });
    failures.await
}

fn sum_up<'a>(digests: impl IntoIterator<Item = (&'a Table, Digest)>) -> Digests {
    let mut sums = Digests::new();
    for (table, digest) in digests {
        let sum = sums.entry(table.name.clone()).or_default();
        *sum = sum.add(digest);
    }
    sums
}

fn split_batches<'a>(load: &Load<'_>, tables: &[&'a Table]) -> Vec<Vec<&'a Table>> {
    let (mut batches, mut bytes) = (Vec::<Vec<&Table>>::new(), 0);
    for table in tables {
        match batches.last_mut().filter(|batch| bytes < BATCH_BYTES && batch.len() < load.shares().count_batch(0)) {
            Some(batch) => batch.push(table),
            None => {
                batches.push(vec![table]);
                bytes = 0;
            }
        }
        bytes += table.bytes;
    }
    batches
}

/// Each table with its digest, or with PostgreSQL's words if its rows can't be written.
async fn copy_batch<'a>(
    load: &Load<'_>,
    batch: Vec<&'a Table>,
) -> Result<Vec<(&'a Table, Result<Digest, String>)>, LoadError> {
    let connect = async || tokio::try_join!(load.open_reader(Side::Copy), load.open_writer());
    let (mut sessions, mut outcomes) = (connect().await?, Vec::new());
    for table in batch {
        let mut outcome = copy_table(load, &sessions, table, Value::Null).await;
        if table.has_code && outcome.as_ref().is_err_and(|error| error.has_code(&SqlState::INSUFFICIENT_PRIVILEGE)) {
            sessions = connect().await?;
            outcome = copy_table(load, &sessions, table, list_readable(&sessions.0, table).await?).await;
        }
        if outcome.is_err() {
            // The old sessions are in the middle of a transfer.
            sessions = connect().await?;
        }
        outcomes.push((table, outcome.map(Ok).or_else(|error| error.blame_object().map(Err))?));
    }
    Ok(outcomes)
}

/// The grants come last, so an owner lacks them while its checks run. This lends it the tables that it could read in the old database.
async fn list_readable(copy: &Session, table: &Table) -> Result<Value, LoadError> {
    let query = format!(
        "SELECT json_agg(json_build_object('kind', 'SELECT', 'name', oid::regclass)) FROM pg_class \
         WHERE oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'f') AND has_table_privilege({}::oid, oid, 'SELECT')",
        table.owner
    );
    copy.ask_for_names(&format!("SELECT coalesce(({query}), '[]')")).await
}

async fn copy_table(
    load: &Load<'_>,
    (from, into): &(Session, Session),
    table: &Table,
    loans: Value,
) -> Result<Digest, LoadError> {
    let (name, mut meter) = (&table.name, Meter::new(load, table));
    let mut rows = Rows::open(from, table).await?;
    // The script of an extension has written rows, which the user may have changed or deleted.
    let clearing = table.condition.as_ref().map(|condition| format!("DELETE FROM ONLY {} {condition};", table.origin));
    if table.has_code {
        let (sandbox, mut source) = (load.name_sandbox(), json!(table));
        source["loans"] = if loans.is_null() { json!([]) } else { loans };
        let call =
            |function: &str| format!("SELECT {}.{function}({});", sandbox.name(), quote_literal(&source.to_string()));
        let (opening, stage) = (sandbox.render_opening(), format!("pg_temp.stage_{}", table.oid));
        into.execute(&format!("BEGIN; {opening} {} {}", clearing.unwrap_or_default(), call("create_stage"))).await?;
        let statement = format!("COPY {stage} FROM STDIN ({})", name_format(table));
        let mut has_more = true;
        while has_more {
            has_more = pass(&mut rows, (into, &statement), STAGE_BYTES, &mut meter).await?;
            into.execute(&format!("{} TRUNCATE {stage}", call("fill"))).await?;
        }
        into.execute(&format!("{} COMMIT", sandbox.render_closing())).await?;
    } else {
        let is_frozen = clearing.is_none() && table.bytes >= FREEZE_BYTES;
        let clearing = clearing.or_else(|| is_frozen.then(|| format!("TRUNCATE ONLY {name}")));
        if let Some(clearing) = &clearing {
            into.execute(&format!("BEGIN; {clearing}")).await?;
        }
        let statement =
            format!("COPY {} FROM STDIN ({}, FREEZE {is_frozen})", name_with_columns(name, table), name_format(table));
        pass(&mut rows, (into, &statement), usize::MAX, &mut meter).await?;
        if clearing.is_some() {
            into.execute("COMMIT").await?;
        }
    }
    Ok(rows.digest)
}

/// Runs one `COPY … FROM STDIN` with about `limit` bytes of the rows. True if there may be more.
async fn pass(
    rows: &mut Rows<'_>,
    (into, statement): (&Session, &str),
    limit: usize,
    meter: &mut Meter<'_>,
) -> Result<bool, LoadError> {
    let (mut sink, mut sent) = (pin!(into.copy_in(statement).await?), 0);
    while sent < limit {
        meter.load.await_turn().await;
        let buffer = rows.read().await?;
        if !meter.count(&buffer) {
            break;
        }
        sent += buffer.len();
        sink.feed(buffer).await.map_err(|error| into.name_error(error))?;
    }
    sink.as_mut().finish().await.map_err(|error| into.name_error(error))?;
    Ok(sent >= limit)
}

fn name_with_columns(name: &str, table: &Table) -> String {
    let columns = table.list_columns();
    if columns.is_empty() { name.to_owned() } else { format!("{name} ({columns})") }
}

/// With this encoding, neither server converts a text.
fn name_format(table: &Table) -> &'static str {
    if table.is_binary() { "FORMAT binary" } else { "ENCODING 'SQL_ASCII'" }
}

/// Advances the progress by a table's size in all, although its rows take more or fewer bytes on their way.
struct Meter<'a> {
    load: &'a Load<'a>,
    left: u64,
}

impl<'a> Meter<'a> {
    fn new(load: &'a Load<'a>, table: &Table) -> Self {
        Self { load, left: table.bytes }
    }

    /// False for the empty buffer at the end.
    fn count(&mut self, buffer: &[u8]) -> bool {
        let amount = if buffer.is_empty() { self.left } else { self.left.min(buffer.len() as u64) };
        self.left -= amount;
        self.load.advance(amount);
        !buffer.is_empty()
    }
}
