//! A replica's data is of before an upgrade: it keeps its tables, and gets all else from the upgraded primary.

use std::{fmt::Display, fs, io::Write, path::Path};

use pgherd_core::{
    agent_api::{DataSource, Phase, SourceReport},
    postgres::lsn::Lsn,
};

use crate::{
    base::{
        causes::describe_chain,
        file_work::{self, remove_stale},
    },
    features::upgrade::replica_files::{ARCHIVE, assemble},
    postgres::{interface::UpstreamSession, upstream::UpstreamError},
    state::{agent::Agent, error::StepError},
    volume::{
        folders::Kind,
        pgdata::move_next_version_in,
        removal::{Proof, remove},
    },
};

/// Read at a time: it comes in hexadecimal digits, and no message may be longer than a mebibyte.
const PIECE: u64 = 256 << 10;

/// Why the upgraded data directory was not made.
#[derive(Debug)]
enum RelinkFailure {
    /// The primary's answer did not arrive. That says nothing about the replica's data, so the replica keeps its data and asks again.
    Interrupted(UpstreamError),
    /// The replica needs a whole copy.
    Unfit(String),
}

impl RelinkFailure {
    fn unfit(why: impl Display) -> Self {
        Self::Unfit(why.to_string())
    }
}

impl From<UpstreamError> for RelinkFailure {
    fn from(error: UpstreamError) -> Self {
        if error.is_interruption() { Self::Interrupted(error) } else { Self::Unfit(describe_chain(&error)) }
    }
}

/// Puts the upgraded data directory into the place of the former one, or says why that can't be. WAL is kept for this replica from `slot_lsn` on.
pub(super) async fn relink(
    agent: &Agent,
    session: &dyn UpstreamSession,
    slot_lsn: Lsn,
) -> Result<Result<SourceReport, String>, StepError> {
    agent.board.set_phase(Phase::Cloning, "upgrading its own data with what the primary kept for it");
    let (layout, next) = (&agent.layout, Kind::NextVersion.within(&agent.layout.volume));
    let archive = layout.volume.join(ARCHIVE);
    let made = make(session, &archive, &layout.pgdata, &next).await;
    remove_stale(&archive).map_err(|source| StepError::Files { action: "remove", path: archive, source })?;
    let bytes = match made {
        Ok((begin, bytes)) if slot_lsn <= begin => bytes,
        Ok((begin, _)) => {
            return Ok(Err(format!("it needs WAL from {begin} on, and the primary has none before {slot_lsn}")));
        }
        Err(RelinkFailure::Unfit(why)) => return Ok(Err(why)),
        Err(RelinkFailure::Interrupted(error)) => return Err(error.into()),
    };
    move_next_version_in(layout)?;
    Ok(Ok(SourceReport {
        source: DataSource::Upgrade,
        reason: "it kept its tables, and got the catalogs from the upgraded primary".to_owned(),
        copy_bytes: Some(bytes),
        ..SourceReport::default()
    }))
}

async fn make(
    session: &dyn UpstreamSession,
    archive: &Path,
    former: &Path,
    next: &Path,
) -> Result<(Lsn, u64), RelinkFailure> {
    let bytes = fetch(|offset| session.read_file(ARCHIVE, offset, PIECE), archive).await?;
    let (archive, former, next) = (archive.to_owned(), former.to_owned(), next.to_owned());
    let made = file_work::run(move || {
        remove(&next, Proof::Unused).map_err(|error| describe_chain(&error))?;
        assemble(&archive, &former, &next).map_err(|error| error.to_string())
    });
    Ok((made.await.map_err(RelinkFailure::unfit)?.map_err(RelinkFailure::Unfit)?, bytes))
}

async fn fetch<Piece>(read_from: impl Fn(u64) -> Piece, archive: &Path) -> Result<u64, RelinkFailure>
where
    Piece: Future<Output = Result<Option<Vec<u8>>, UpstreamError>>,
{
    let mut file = fs::File::create(archive).map_err(RelinkFailure::unfit)?;
    let mut offset = 0;
    loop {
        let piece = read_from(offset).await?.ok_or_else(|| RelinkFailure::unfit("the primary keeps nothing for it"))?;
        file.write_all(&piece).map_err(RelinkFailure::unfit)?;
        offset += piece.len() as u64;
        if (piece.len() as u64) < PIECE {
            return Ok(offset);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{future::ready, io, time::Duration};

    use pgherd_backup::replication::{ReplicationError, ServerError};

    use super::*;

    fn server_error(severity: &str, code: &str) -> ReplicationError {
        let (severity, code, message) = (severity.to_owned(), code.to_owned(), String::new());
        ServerError { severity, code, message, detail: None, hint: None, routine: None }.into()
    }

    /// The primary sends the first piece, and fails at the second one.
    async fn fetch_until(failure: fn() -> ReplicationError) -> RelinkFailure {
        let read_from = |offset| {
            ready(match offset {
                0 => Ok(Some(vec![0; usize::try_from(PIECE).unwrap()])),
                _ => Err(UpstreamError::Ask { pod: "c-0".to_owned(), source: failure() }),
            })
        };
        fetch(read_from, &tempfile::tempdir().unwrap().path().join(ARCHIVE)).await.unwrap_err()
    }

    #[tokio::test]
    async fn a_replica_keeps_its_data_if_the_primary_is_slow_or_stops() {
        for failure in [
            || ReplicationError::Timeout { what: "answer", after: Duration::from_secs(10) },
            || io::Error::from(io::ErrorKind::ConnectionReset).into(),
            || ReplicationError::UnexpectedEnd("a query"),
            || server_error("FATAL", "57P01"),
        ] {
            let failed = fetch_until(failure).await;
            assert!(matches!(failed, RelinkFailure::Interrupted(_)), "{failed:?}");
        }
    }

    #[tokio::test]
    async fn a_replica_is_copied_if_the_primary_refuses_the_file_or_lacks_it() {
        let refused = fetch_until(|| server_error("ERROR", "42501")).await;
        let missing = fetch(|_| ready(Ok(None)), &tempfile::tempdir().unwrap().path().join(ARCHIVE)).await.unwrap_err();
        assert!(
            matches!((&refused, &missing), (RelinkFailure::Unfit(_), RelinkFailure::Unfit(_))),
            "{refused:?}, {missing:?}"
        );
    }
}
