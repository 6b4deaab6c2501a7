//! The replication slots in a data directory. With a setting that is too low for them PostgreSQL does not start.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use pgherd_backup::headers::control::SLOT_DATABASE_AT;
use pgherd_core::{agent_api::SlotState, postgres::conf::KeptSlots};

use crate::volume::folders::read_entries;

/// `SLOT_VERSION` of PostgreSQL 17 and later, and its place in a slot's file.
const VERSION: (usize, u32) = (8, 5);
/// The places of `persistency`, `invalidated` and `synced` of `ReplicationSlotPersistentData` in a file of that version.
const PERSISTENCY_AT: usize = 84;
const INVALIDATED_AT: usize = 104;
const SYNCED_AT: usize = 193;

/// A slot whose file can't be read counts as logical, which needs the higher `wal_level`.
pub(super) fn observe_slots(pgdata: &Path) -> io::Result<KeptSlots> {
    let slots = list_slots(pgdata)?;
    Ok(KeptSlots {
        count: u32::try_from(slots.len()).unwrap_or(u32::MAX),
        any_logical: slots.iter().any(|(_, is_logical)| !matches!(is_logical, Ok(false))),
    })
}

/// Names of the logical ones, in their order.
pub(crate) fn observe_logical_slots(pgdata: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for (name, is_logical) in list_slots(pgdata)? {
        names.extend(is_logical?.then_some(name));
    }
    names.sort();
    Ok(names)
}

/// The logical slots of a standby that admits no session. None if a file can't be read, or has another version.
pub(crate) fn observe_copies(pgdata: &Path) -> Option<BTreeMap<String, SlotState>> {
    let read = |name: String| {
        let file = fs::read(pgdata.join("pg_replslot").join(&name).join("state")).ok()?;
        let number = |at: usize| Some(u32::from_ne_bytes(*file.get(at..)?.first_chunk()?));
        number(VERSION.0).filter(|version| *version == VERSION.1)?;
        let state = match (*file.get(SYNCED_AT)? != 0, number(PERSISTENCY_AT)?) {
            _ if number(INVALIDATED_AT)? != 0 => SlotState::Invalid,
            (true, 0) => SlotState::UsableCopy,
            (true, _) => SlotState::PendingCopy,
            (false, _) => SlotState::Local,
        };
        Some((name, state))
    };
    observe_logical_slots(pgdata).ok()?.into_iter().map(read).collect()
}

/// Each slot, and whether it is logical. A slot that is being created or dropped is left out.
fn list_slots(pgdata: &Path) -> io::Result<Vec<(String, io::Result<bool>)>> {
    let is_absent = |error: &io::Error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
    let entries = match read_entries(pgdata.join("pg_replslot")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries?,
    };
    let slots =
        entries.iter().map(|slot| (slot.file_name().to_string_lossy().into_owned(), read_is_logical(&slot.path())));
    Ok(slots.filter(|(name, read)| !name.contains('.') && !read.as_ref().is_err_and(is_absent)).collect())
}

fn read_is_logical(slot: &Path) -> io::Result<bool> {
    let mut head = [0; SLOT_DATABASE_AT + 4];
    File::open(slot.join("state"))?.read_exact(&mut head)?;
    Ok(!head.ends_with(&[0; 4]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_that_cannot_be_read_do_not_count_as_none() {
        let data = tempfile::tempdir().unwrap();
        let (data, slots) = (data.path(), data.path().join("pg_replslot"));
        assert_eq!(observe_logical_slots(data).unwrap(), [""; 0]);
        fs::write(&slots, "no folder").unwrap();
        assert!(observe_logical_slots(data).is_err() && observe_slots(data).is_err());
        fs::remove_file(&slots).unwrap();
        fs::create_dir_all(slots.join("feed")).unwrap();
        fs::write(slots.join("feed/state"), "cut").unwrap();
        assert!(observe_logical_slots(data).is_err() && observe_slots(data).unwrap().any_logical);
        fs::write(slots.join("feed/state"), [1; SLOT_DATABASE_AT + 4]).unwrap();
        assert_eq!(observe_logical_slots(data).unwrap(), ["feed"]);
    }
}
