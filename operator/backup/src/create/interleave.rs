//! Puts a backup's WAL into the tar archive of the data directory: complete segments between two files, and the rest before the archive's
//! end mark. The result is one plain tar archive, in which only the order of the files is unusual.

use std::{collections::HashSet, time::Instant};

use pgherd_core::postgres::lsn::Lsn;

use super::{BackupError, archives::Archives};
use crate::{
    format::{
        frames::Frame,
        tar::{END_MARK, TarError, TarScanner, padding, render_header},
    },
    replication::wal_stream::WalFiles,
};

/// After a turn of the WAL, the data gets at least this part of the time that the turn took. So a backup ends even if the server writes
/// WAL faster than the store takes it.
const DATA_TIME_PART: u32 = 4;

/// Stands between a source and the [`Archives`].
pub(super) struct Weaver {
    wal: WalFiles,
    next_turn: Instant,
    /// The source's end mark, which is checked and held back.
    end_mark: Option<TarScanner>,
}

impl Weaver {
    pub(super) fn new(wal: WalFiles) -> Self {
        Self { wal, next_turn: Instant::now(), end_mark: None }
    }

    /// Passes on the next bytes of an archive.
    pub(super) async fn write(&mut self, to: &mut Archives<'_>, mut data: &[u8]) -> Result<(), BackupError> {
        while let Some(first) = data.first() {
            if let Some(end_mark) = &mut self.end_mark {
                return end_mark.next(&mut data)?.map_or(Ok(()), |_| Err(TarError::BehindEnd.into()));
            }
            let Some(base) = to.base() else { return to.write(data).await };
            let (is_between_files, to_border) = (base.is_between_entries(), base.bytes_to_border());
            // A header begins with a name.
            if is_between_files && *first == 0 {
                self.end_mark = Some(TarScanner::new());
                continue;
            }
            if is_between_files && self.is_due() {
                self.take_turn(to).await?;
            }
            let (now, later) = data.split_at(usize::try_from(to_border).unwrap_or(usize::MAX).min(data.len()));
            to.write(now).await?;
            data = later;
        }
        Ok(())
    }

    /// Passes on bytes that the source has compressed already. They are compressed again if WAL is to come between them.
    pub(super) async fn write_frame(&mut self, to: &mut Archives<'_>, frame: Frame) -> Result<(), BackupError> {
        let has_border = to.base().is_some_and(|base| base.bytes_to_border() <= frame.input().len() as u64);
        if has_border && self.is_due() { self.write(to, frame.input()).await } else { to.write_frame(frame).await }
    }

    fn is_due(&self) -> bool {
        self.wal.has_before(self.wal.complete()) && Instant::now() >= self.next_turn
    }

    /// Writes the segments that are complete now.
    async fn take_turn(&mut self, to: &mut Archives<'_>) -> Result<(), BackupError> {
        let (began, end) = (Instant::now(), self.wal.complete());
        while self.wal.has_before(end) && self.write_next_file(to).await? {}
        self.next_turn = Instant::now() + began.elapsed() / DATA_TIME_PART;
        Ok(())
    }

    /// False if no file is left.
    async fn write_next_file(&mut self, to: &mut Archives<'_>) -> Result<bool, BackupError> {
        let Some(file) = self.wal.next_file().await? else { return Ok(false) };
        let [path, mark] = file.paths();
        write_header(to, &path, file.size).await?;
        while let Some(bytes) = self.wal.next_bytes().await? {
            to.write(&bytes).await?;
        }
        to.write(&vec![0; usize::try_from(padding(file.size)).unwrap_or_default()]).await?;
        write_header(to, &mark, 0).await?;
        Ok(true)
    }

    /// Ends an archive that is not the last one.
    pub(super) async fn end_archive(&mut self, to: &mut Archives<'_>) -> Result<(), BackupError> {
        if self.take_end_mark()? {
            to.write(&END_MARK).await?;
        }
        to.end(HashSet::new()).await
    }

    /// Adds the WAL up to the backup's `stop`, and ends the last archive, which is the one of the data directory.
    pub(super) async fn finish(mut self, to: &mut Archives<'_>, stop: Lsn) -> Result<(), BackupError> {
        if self.take_end_mark()? {
            self.wal.stopper()(stop);
            while self.write_next_file(to).await? {}
            to.write(&END_MARK).await?;
        }
        to.end(self.wal.list_surplus(stop)).await
    }

    /// Whether an end mark was held back.
    fn take_end_mark(&mut self) -> Result<bool, TarError> {
        self.end_mark.take().map_or(Ok(false), |end_mark| end_mark.finish().map(|()| true))
    }
}

async fn write_header(to: &mut Archives<'_>, path: &str, size: u64) -> Result<(), BackupError> {
    let header = render_header(path, &to.describe_file(size)).ok_or_else(|| TarError::UnsafePath(path.to_owned()))?;
    to.write(&header).await
}
