//! Follows the end of the WAL in pg_wal. A promotion replays all of that WAL first, so its end is the position that an election counts.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

use pgherd_backup::wal::{PAGE_BYTES, WalEnd, segment_name};
use pgherd_core::postgres::lsn::Lsn;
use tokio::sync::Mutex;

use crate::{
    base::file_work,
    postgres::{
        binaries::Binaries,
        control::{ControlData, observe_control},
        error::PostgresError,
    },
    volume::wal_dir::timeline_at,
};

/// Remembers how far it has read, so that each record is read once.
#[derive(Default)]
pub(crate) struct WalReader(Mutex<Option<(ControlData, WalEnd)>>);

impl WalReader {
    /// Returns the present end, and the control data from which the search began. The data directory must be consistent.
    pub(crate) async fn observe_end(&self, pgdata: &Path) -> Result<(ControlData, WalEnd), PostgresError> {
        let mut known = self.0.lock().await;
        // A restartpoint may have deleted the segment since the last search.
        let still_there =
            known.clone().filter(|(control, end)| timeline_at(pgdata, end.lsn, control.segment_bytes).is_some());
        let (control, from) = match still_there {
            Some(known) => known,
            None => {
                let control = observe_control(&Binaries::observe()?, pgdata).await?;
                let from = WalEnd::at(control.lsn, control.segment_bytes);
                (control, from)
            }
        };
        let (folder, segment_bytes) = (pgdata.to_owned(), control.segment_bytes.max(1));
        let end =
            file_work::run(move || read_on(&folder, from, segment_bytes)).await.map_err(io::Error::other).flatten();
        let (end, _) =
            end.map_err(|source| PostgresError::Files { action: "read", path: pgdata.join("pg_wal"), source })?;
        Ok(known.insert((control, end)).clone())
    }
}

/// How far pg_wal reaches with the beginning of a record that starts at `from` and was never completed, as after a crash during a
/// large write. The result is `from` if there is no such record.
pub(crate) async fn observe_unfinished_end(pgdata: &Path, from: Lsn, segment_bytes: u64) -> io::Result<Lsn> {
    let (folder, segment_bytes) = (pgdata.to_owned(), segment_bytes.max(1));
    let read = file_work::run(move || read_on(&folder, WalEnd::at(from, segment_bytes), segment_bytes));
    let (end, last_page) = read.await.map_err(io::Error::other).flatten()?;
    Ok(if end.lsn == from { last_page.max(from) } else { from })
}

/// Returns the end, and the position of the page on which the valid WAL has ended.
pub(crate) fn read_on(pgdata: &Path, mut end: WalEnd, segment_bytes: u64) -> io::Result<(WalEnd, Lsn)> {
    let (mut segment, mut last_page) = (None, end.lsn);
    end.advance(|position| {
        last_page = position;
        let offset = position.0 % segment_bytes;
        if offset == 0 || segment.is_none() {
            segment = open_segment(pgdata, position, segment_bytes)?;
        }
        let mut page = [0; PAGE_BYTES];
        segment.as_ref().map(|file| file.read_exact_at(&mut page, offset).map(|()| page)).transpose()
    })?;
    Ok((end, last_page))
}

/// Like PostgreSQL, this prefers the file of the newest timeline.
fn open_segment(pgdata: &Path, position: Lsn, segment_bytes: u64) -> io::Result<Option<File>> {
    let timeline = timeline_at(pgdata, Lsn(position.0 + 1), segment_bytes);
    timeline
        .map(|timeline| File::open(pgdata.join("pg_wal").join(segment_name(timeline, position, segment_bytes))))
        .transpose()
}
