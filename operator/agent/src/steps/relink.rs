//! A replica's data is of before an upgrade: it keeps its tables, and gets all else from the upgraded primary.

use std::{fs, io::Write, path::Path};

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
    postgres::interface::UpstreamSession,
    state::{agent::Agent, error::StepError},
    volume::{
        folders::Kind,
        pgdata::move_next_version_in,
        removal::{Proof, remove},
    },
};

/// Read at a time: it comes in hexadecimal digits, and no message may be longer than a mebibyte.
const PIECE: u64 = 256 << 10;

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
        Err(why) => return Ok(Err(why)),
    };
    move_next_version_in(layout)?;
    Ok(Ok(SourceReport {
        source: DataSource::Upgrade,
        reason: "it kept its tables, and got the catalogs from the upgraded primary".to_owned(),
        copy_bytes: Some(bytes),
        ..SourceReport::default()
    }))
}

async fn make(session: &dyn UpstreamSession, archive: &Path, former: &Path, next: &Path) -> Result<(Lsn, u64), String> {
    let bytes = fetch(session, archive).await?;
    let (archive, former, next) = (archive.to_owned(), former.to_owned(), next.to_owned());
    let made = file_work::run(move || {
        remove(&next, Proof::Unused).map_err(|error| describe_chain(&error))?;
        assemble(&archive, &former, &next).map_err(|error| error.to_string())
    });
    made.await.map_err(|error| error.to_string())?.map(|begin| (begin, bytes))
}

async fn fetch(session: &dyn UpstreamSession, archive: &Path) -> Result<u64, String> {
    let mut file = fs::File::create(archive).map_err(|error| error.to_string())?;
    let mut offset = 0;
    loop {
        let piece = session.read_file(ARCHIVE, offset, PIECE).await.map_err(|error| describe_chain(&error))?;
        let piece = piece.ok_or("the primary keeps nothing for it")?;
        file.write_all(&piece).map_err(|error| error.to_string())?;
        offset += piece.len() as u64;
        if (piece.len() as u64) < PIECE {
            return Ok(offset);
        }
    }
}
