//! Moves rows from the copy into temporary tables of the running cluster. The plugin holds only one buffer of them at a time.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::{Progress, Rescue, transaction::Transaction};
use crate::{error::Result, exec::Server, json::Fields, screens::layout::size};

const BUFFER_BYTES: usize = 64 << 10;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The line that ends the rows of `COPY`. No row looks like it, because a backslash in a value is doubled.
const END_OF_ROWS: &[u8] = b"\n\\.\n";

/// One transaction on each side. The one in the copy is never committed.
pub(crate) struct Transfer<'a> {
    pub from: Transaction,
    pub into: Transaction,
    pub progress: Progress<'a>,
}

impl<'a> Transfer<'a> {
    pub(crate) async fn begin(
        rescue: &Rescue<'a, impl Server>,
        from_database: &str,
        into_database: &str,
    ) -> Result<Self> {
        let (from, into) = (rescue.name_connection(from_database), rescue.name_connection(into_database));
        let (from, into) =
            tokio::try_join!(Transaction::begin(rescue.from, &from), Transaction::begin(rescue.into, &into))?;
        Ok(Self { from, into, progress: rescue.progress })
    }

    /// Copies all rows of the copy's table `origin` into a stage for `table`. That locks none of the users' tables.
    pub(crate) async fn stage(&mut self, origin: &str, table: &Value) -> Result<()> {
        let step = format!("copying the rows for {}", table.text("name"));
        (self.progress)(&step)?;
        let stage = self.into.call("create_stage", table).await?;
        self.into.send(format!("COPY {} FROM STDIN;\n", stage.as_str().unwrap_or_default()).as_bytes()).await?;
        self.from.send(format!("COPY {origin} TO STDOUT; SELECT '\\.';\n").as_bytes()).await?;
        let (mut buffer, mut tail, mut bytes, mut shown) = (vec![0; BUFFER_BYTES], vec![b'\n'], 0, Instant::now());
        while tail != END_OF_ROWS {
            let received = self.from.receive(&mut buffer).await?;
            self.into.send(received).await?;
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

    /// From here on the transaction takes locks, which must not outlive a plugin whose network has failed silently.
    pub(crate) async fn end_staging(&mut self) -> Result<()> {
        self.into.execute("SET idle_in_transaction_session_timeout = '30s'").await
    }
}
