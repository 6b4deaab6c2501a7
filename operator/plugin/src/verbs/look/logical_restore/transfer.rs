//! Moves rows from the copy into temporary tables of the running cluster.
//!
//! All psql processes run in the primary's pod, and hand the rows to each other through a pipe there. Only if that pod can't log in to
//! the copy do the rows pass through the plugin, which then holds one buffer of them at a time.

use std::time::{Duration, Instant};

use pgherd_loader::protocol::CopyLogin;

use super::{
    LogicalRestore, Progress,
    host::Host,
    link::{Pipe, open_login},
    tables::Table,
    transaction::Transaction,
};
use crate::{
    error::{Error, Result},
    screens::layout::size,
    terminal,
};

const BUFFER_BYTES: usize = 64 << 10;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The line that ends the rows of `COPY`. No row looks like it, because a backslash in a value is doubled.
const END_OF_ROWS: &[u8] = b"\n\\.\n";
/// With this encoding, neither server converts a text.
const AS_IT_IS: &str = "(ENCODING 'SQL_ASCII')";

/// One transaction on each server. Those in the copies are never committed.
pub(crate) struct Transfer<'a> {
    pub from: Transaction,
    pub later: Option<Transaction>,
    pub into: Transaction,
    pub route: Route<'a>,
    pub progress: Progress<'a>,
}

/// The way of the rows.
pub(crate) struct Route<'a> {
    pipe: Option<Pipe>,
    progress: Progress<'a>,
}

impl<'a> Transfer<'a> {
    pub(crate) async fn begin(
        restore: &LogicalRestore<'a, impl Host>,
        from_database: &str,
        into_database: &str,
    ) -> Result<Self> {
        let (source, target) = (restore.name_connection(from_database), restore.name_connection(into_database));
        let copies = Vec::from_iter([restore.from].into_iter().chain(restore.later));
        let logins = open_logins(restore.into, &copies).await?;
        let pipe =
            if logins.is_empty() { None } else { Some(Pipe::open(restore.into, &Vec::from_iter(&logins)).await?) };
        let begin = async |number: usize| match pipe.as_ref().zip(logins.get(number)) {
            Some((pipe, login)) => {
                let connection = format!("{source} {}", pipe.render_login(login));
                Ok(Transaction::begin(restore.into, &connection).await?.named(copies[number].name()))
            }
            None => Transaction::begin(copies[number], &source).await,
        };
        let (from, into) = tokio::try_join!(begin(0), Transaction::begin(restore.into, &target))?;
        let later = if restore.later.is_some() { Some(begin(1).await?) } else { None };
        Ok(Self { from, later, into, route: Route { pipe, progress: restore.progress }, progress: restore.progress })
    }

    /// Copies all rows of the copy's table `origin` into a stage for `table`. That locks none of the users' tables.
    pub(crate) async fn stage(&mut self, origin: &str, table: &Table) -> Result<()> {
        let stage: String = self.into.call("create_stage", table).await?;
        self.route.copy_rows((&mut self.from, origin), (&mut self.into, &stage), &table.name).await
    }

    /// From here on the transaction takes locks.
    pub(crate) async fn end_staging(&mut self) -> Result<()> {
        self.into.limit_idle_time().await
    }
}

/// A login for each copy, or none at all.
async fn open_logins<S: Host>(primary: &S, copies: &[&S]) -> Result<Vec<CopyLogin>> {
    let mut logins = Vec::new();
    for copy in copies {
        match open_login(primary, *copy).await {
            Ok(Some(login)) => logins.push(login),
            Ok(None) => return Ok(Vec::new()),
            Err(Error::Refused(why)) => {
                terminal::warn(&format!("The rows pass through this computer, because {why}"));
                return Ok(Vec::new());
            }
            Err(error) => return Err(error),
        }
    }
    Ok(logins)
}

impl Route<'_> {
    /// Copies all rows from a table of one transaction into a table of another. The progress names the `subject`.
    pub(crate) async fn copy_rows(
        &self,
        (from, origin): (&mut Transaction, &str),
        (into, destination): (&mut Transaction, &str),
        subject: &str,
    ) -> Result<()> {
        let step = format!("copying the rows for {subject}");
        (self.progress)(&step)?;
        let out = format!("COPY {origin} TO STDOUT {AS_IT_IS};");
        if let Some(path) = self.pipe.as_ref().map(Pipe::quote_path) {
            let (write, read) =
                (format!("\\o {path}\n{out}\n\\o\n"), format!("\\copy {destination} FROM {path} {AS_IT_IS}\n"));
            return tokio::try_join!(from.execute(&write), into.execute(&read)).map(drop);
        }
        into.send(format!("COPY {destination} FROM STDIN {AS_IT_IS};\n").as_bytes()).await?;
        from.send(format!("{out} SELECT '\\.';\n").as_bytes()).await?;
        let (mut buffer, mut tail, mut bytes, mut shown) = (vec![0; BUFFER_BYTES], vec![b'\n'], 0, Instant::now());
        while tail != END_OF_ROWS {
            let received = from.receive(&mut buffer).await?;
            into.send(received).await?;
            tail.extend(&received[received.len().saturating_sub(END_OF_ROWS.len())..]);
            tail.drain(..tail.len().saturating_sub(END_OF_ROWS.len()));
            bytes += received.len() as i64;
            if shown.elapsed() >= PROGRESS_INTERVAL {
                (self.progress)(&format!("{step}: {}", size(bytes)))?;
                shown = Instant::now();
            }
        }
        Ok(())
    }
}
