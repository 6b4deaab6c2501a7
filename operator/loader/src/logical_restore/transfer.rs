//! Moves rows from the copy into temporary tables of the running cluster. It holds one buffer of them at a time.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use futures::{SinkExt, TryStreamExt};
use pgherd_core::quantity::render_bytes;

use super::{tables::Table, transaction::Transaction};
use crate::{error::Result, runner::run::Run};

const BUFFER_BYTES: usize = 64 << 10;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// With this encoding, neither server converts a text.
const AS_IT_IS: &str = "(ENCODING 'SQL_ASCII')";

/// One transaction on each server. Those in the copies are never committed.
pub(crate) struct Transfer<'a> {
    pub from: Transaction,
    pub later: Option<Transaction>,
    pub into: Transaction,
    pub run: &'a Run<'a>,
}

impl Transfer<'_> {
    /// Copies all rows of the copy's table `origin` into a stage for `table`. That locks none of the users' tables.
    pub(crate) async fn stage(&mut self, origin: &str, table: &Table) -> Result<()> {
        let stage: String = self.into.call("create_stage", table).await?;
        copy_rows(self.run, (&self.from, origin), (&self.into, &stage), &table.name).await
    }

    /// From here on the transaction takes locks.
    pub(crate) async fn end_staging(&mut self) -> Result<()> {
        self.into.limit_idle_time().await
    }
}

/// Copies all rows from a table of one transaction into a table of another. The progress names the `subject`.
pub(crate) async fn copy_rows(
    run: &Run<'_>,
    (from, origin): (&Transaction, &str),
    (into, destination): (&Transaction, &str),
    subject: &str,
) -> Result<()> {
    let (from, into, step) = (&from.session, &into.session, format!("copying the rows for {subject}"));
    run.report(&step)?;
    let mut rows = pin!(from.copy_out(&format!("COPY {origin} TO STDOUT {AS_IT_IS}")).await?);
    let mut sink = pin!(into.copy_in(&format!("COPY {destination} FROM STDIN {AS_IT_IS}")).await?);
    let (mut buffer, mut bytes, mut shown) = (BytesMut::new(), 0, Instant::now());
    while let Some(row) = rows.try_next().await.map_err(|error| from.name_error(error))? {
        buffer.extend_from_slice(&row);
        if buffer.len() >= BUFFER_BYTES {
            bytes += buffer.len() as u64;
            sink.feed(buffer.split().freeze()).await.map_err(|error| into.name_error(error))?;
            if shown.elapsed() >= PROGRESS_INTERVAL {
                run.report(&format!("{step}: {}", render_bytes(bytes)))?;
                shown = Instant::now();
            }
        }
    }
    sink.feed(buffer.freeze()).await.map_err(|error| into.name_error(error))?;
    sink.finish().await.map_err(|error| into.name_error(error))?;
    Ok(())
}
