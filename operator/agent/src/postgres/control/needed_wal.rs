//! The oldest WAL that a stopped server needs in `pg_wal`, because it can't get that WAL from the archive. It changes nothing.

use std::{fs, io, path::Path};

use pgherd_backup::headers::control::{SLOT_DATABASE_AT, SLOT_RESTART_AT};
use pgherd_core::{
    agent_api::InstanceConfig,
    postgres::{conf::SUMMARIZE_WAL, lsn::Lsn},
};

use super::observe_control;
use crate::{
    postgres::{binaries::Binaries, error::PostgresError},
    volume::folders::{exists, list_names, read_entries},
};

/// The lowest of these positions: the beginning of the crash recovery, the WAL that a logical slot has yet to decode, and the WAL that
/// has no summary for incremental backups yet.
///
/// # Errors
/// [`PostgresError`] if one of them is unknown.
pub async fn observe_oldest_needed(pgdata: &Path, config: &InstanceConfig) -> Result<Lsn, PostgresError> {
    // With this file, the recovery begins at a checkpoint that pg_control does not name.
    if exists(&pgdata.join("backup_label"))? {
        return Ok(Lsn::ZERO);
    }
    let redo = observe_control(&Binaries::observe()?, pgdata).await?.redo;
    let slots = pgdata.join("pg_replslot");
    let of_slots = read_logical_restarts(&slots);
    let of_slots =
        of_slots.map_err(|source| PostgresError::Files { action: "read the slots in", path: slots, source })?;
    let given = config.parameters.iter().find(|(name, _)| name.eq_ignore_ascii_case(SUMMARIZE_WAL));
    let summarizes = given.map_or(config.wants_summaries, |(_, value)| !is_off(value));
    let summarized = find_summarized_end(&list_names(&pgdata.join("pg_wal/summaries"))?).filter(|_| summarizes);
    Ok(of_slots.into_iter().chain(summarized).fold(redo, Lsn::min))
}

fn is_off(value: &str) -> bool {
    ["off", "false", "no", "0"].iter().any(|word| value.trim().eq_ignore_ascii_case(word))
}

fn read_logical_restarts(slots: &Path) -> io::Result<Vec<Lsn>> {
    let mut restarts = Vec::new();
    for slot in read_entries(slots)? {
        let folder = slot.path();
        // PostgreSQL deletes a slot that it was just creating or dropping.
        if folder.extension().is_none_or(|extension| extension != "tmp") {
            restarts.extend(parse_logical_restart(&fs::read(folder.join("state"))?)?);
        }
    }
    Ok(restarts)
}

/// None for a physical slot, whose replica can read the archive, and for a slot that has lost its WAL already.
fn parse_logical_restart(state: &[u8]) -> io::Result<Option<Lsn>> {
    let database = state.get(SLOT_DATABASE_AT..).and_then(<[u8]>::first_chunk::<4>);
    let restart = state.get(SLOT_RESTART_AT..).and_then(<[u8]>::first_chunk::<8>);
    let (database, restart) = database.zip(restart).ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(Some(Lsn(u64::from_ne_bytes(*restart))).filter(|restart| *database != [0; 4] && *restart != Lsn::ZERO))
}

/// A summary's name has its timeline, its beginning and its end, in 8, 16 and 16 hexadecimal digits.
fn find_summarized_end(names: &[String]) -> Option<Lsn> {
    let end = |name: &String| u64::from_str_radix(name.strip_suffix(".summary")?.get(24..)?, 16).ok();
    names.iter().filter_map(end).max().map(Lsn)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_logical_slot_that_still_has_its_wal_keeps_wal() {
        let parse = |database: u32, restart: u64| {
            let mut state = [0; 200];
            state[SLOT_DATABASE_AT..][..4].copy_from_slice(&database.to_ne_bytes());
            state[SLOT_RESTART_AT..][..8].copy_from_slice(&restart.to_ne_bytes());
            parse_logical_restart(&state).unwrap()
        };
        assert_eq!([parse(5, 900), parse(0, 900), parse(5, 0)], [Some(Lsn(900)), None, None]);
        assert!(parse_logical_restart(&[0; 90]).is_err(), "a damaged slot may need any WAL");
    }

    #[test]
    fn the_newest_summary_says_where_the_summarizer_goes_on() {
        let names =
            ["0000000100000000010000280000000002000028.summary", "0000000100000000020000280000000103000060.summary"];
        assert_eq!(find_summarized_end(&names.map(String::from)), Some(Lsn(0x1_0300_0060)));
        assert_eq!(find_summarized_end(&["temp.summary".to_owned()]), None);
    }
}
