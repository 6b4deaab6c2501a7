//! `pgherd.restores.json`: the ids of the restores in place that must not run again (I19). The file lies beside PGDATA, so that no restore,
//! rewind or rebuild replaces it.

use std::path::Path;

use pgherd_core::cluster::{register::Register, used_restores::UsedRestores};

use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, error::StepError},
    volume::stored::{Stored, write_record},
};

const FILE_NAME: &str = "pgherd.restores.json";

/// Adds the register's ids to those on the volume, and shows them all in the status.
///
/// # Errors
/// [`StepError::Volume`] if the file can't be read. A failed write is only logged, because a full volume must not keep a primary from giving
/// up its role. The next call tries it again.
pub(crate) fn keep(agent: &Agent, register: &Register) -> Result<(), StepError> {
    let (stored, all) = merge(&agent.layout.volume, register)?;
    let shown = agent.board.update(|status| status.used_restores.replace(all.clone()));
    if stored.as_ref() != Some(&all)
        && let Err(error) = write(&agent.layout.volume, &all)
        && shown.as_ref() != Some(&all)
    {
        tracing::warn!(error = describe_chain(&error), "failed to store the ids of the restores");
    }
    Ok(())
}

/// Stores the register's ids. This must succeed before a restore changes the data.
pub(crate) fn store(volume: &Path, register: &Register) -> Result<(), StepError> {
    let (stored, all) = merge(volume, register)?;
    if stored.as_ref() == Some(&all) { Ok(()) } else { write(volume, &all) }
}

/// Stores the ids that a lost cluster has left in the object store.
pub(crate) fn inherit(volume: &Path, register: &Register, ids: &UsedRestores) -> Result<(), StepError> {
    let (_, all) = merge(volume, register)?;
    write(volume, &all.union(ids))
}

/// What the file has, and what it should have. A damaged file is None: the register and the other volumes have the ids too.
fn merge(volume: &Path, register: &Register) -> Result<(Option<UsedRestores>, UsedRestores), StepError> {
    let stored = match Stored::<UsedRestores>::read(&volume.join(FILE_NAME)) {
        Stored::Damaged(error) => {
            tracing::warn!(error = describe_chain(&error), "replacing a damaged file");
            None
        }
        stored => Some(stored.into_result()?.unwrap_or_default()),
    };
    Ok((stored.clone(), stored.unwrap_or_default().union(&register.list_used_restores())))
}

fn write(volume: &Path, ids: &UsedRestores) -> Result<(), StepError> {
    Ok(write_record(&volume.join(FILE_NAME), ids)?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;

    #[test]
    fn the_file_keeps_ids_that_the_register_has_lost_and_is_repaired_if_it_is_damaged() {
        let volume = tempfile::tempdir().unwrap();
        let stored_after = |id: &str| {
            let register = serde_json::from_value(json!({"term": 2, "sealTerm": 2, "restore": {"id": id}})).unwrap();
            store(volume.path(), &register).unwrap();
            fs::read_to_string(volume.path().join(FILE_NAME)).unwrap()
        };
        assert_eq!(stored_after("a"), r#"{"a":2}"#);
        assert_eq!(stored_after("b"), r#"{"a":2,"b":2}"#);
        fs::write(volume.path().join(FILE_NAME), "{").unwrap();
        assert_eq!(stored_after("b"), r#"{"b":2}"#);
    }
}
