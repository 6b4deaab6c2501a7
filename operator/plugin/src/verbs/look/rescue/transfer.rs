//! Moves rows from the copy into temporary tables of the running cluster. The plugin holds only one buffer of them at a time.

use std::time::{Duration, Instant};

use super::{Progress, Rescue, tables::Table, transaction::Transaction};
use crate::{error::Result, exec::Server, screens::layout::size};

const BUFFER_BYTES: usize = 64 << 10;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The line that ends the rows of `COPY`. No row looks like it, because a backslash in a value is doubled.
const END_OF_ROWS: &[u8] = b"\n\\.\n";

/// One transaction on each server. Those in the copies are never committed.
pub(crate) struct Transfer<'a> {
    pub from: Transaction,
    pub later: Option<Transaction>,
    pub into: Transaction,
    pub progress: Progress<'a>,
}

impl<'a> Transfer<'a> {
    pub(crate) async fn begin(
        rescue: &Rescue<'a, impl Server>,
        from_database: &str,
        into_database: &str,
    ) -> Result<Self> {
        let (source, target) = (rescue.name_connection(from_database), rescue.name_connection(into_database));
        let (from, into) =
            tokio::try_join!(Transaction::begin(rescue.from, &source), Transaction::begin(rescue.into, &target))?;
        let later = match rescue.later {
            Some(server) => Some(Transaction::begin(server, &source).await?),
            None => None,
        };
        Ok(Self { from, later, into, progress: rescue.progress })
    }

    /// Copies all rows of the copy's table `origin` into a stage for `table`. That locks none of the users' tables.
    pub(crate) async fn stage(&mut self, origin: &str, table: &Table) -> Result<()> {
        let stage: String = self.into.call("create_stage", table).await?;
        copy_rows((&mut self.from, origin), (&mut self.into, &stage), &table.name, self.progress).await
    }

    /// From here on the transaction takes locks.
    pub(crate) async fn end_staging(&mut self) -> Result<()> {
        self.into.limit_idle_time().await
    }
}

/// Copies all rows from a table of one transaction into a table of another. The progress names the `subject`.
pub(crate) async fn copy_rows(
    (from, origin): (&mut Transaction, &str),
    (into, destination): (&mut Transaction, &str),
    subject: &str,
    progress: Progress<'_>,
) -> Result<()> {
    let step = format!("copying the rows for {subject}");
    progress(&step)?;
    into.send(format!("COPY {destination} FROM STDIN;\n").as_bytes()).await?;
    from.send(format!("COPY {origin} TO STDOUT; SELECT '\\.';\n").as_bytes()).await?;
    let (mut buffer, mut tail, mut bytes, mut shown) = (vec![0; BUFFER_BYTES], vec![b'\n'], 0, Instant::now());
    while tail != END_OF_ROWS {
        let received = from.receive(&mut buffer).await?;
        into.send(received).await?;
        tail.extend(&received[received.len().saturating_sub(END_OF_ROWS.len())..]);
        tail.drain(..tail.len().saturating_sub(END_OF_ROWS.len()));
        bytes += received.len() as i64;
        if shown.elapsed() >= PROGRESS_INTERVAL {
            progress(&format!("{step}: {}", size(bytes)))?;
            shown = Instant::now();
        }
    }
    Ok(())
}
