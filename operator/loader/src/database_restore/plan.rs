//! Plans how one database is restored. It knows nothing of Kubernetes, and changes nothing.

use super::{
    preflight::LoadPreflight,
    present::{self, Present},
};
use crate::{
    error::{Error, Result},
    logical_restore::LogicalRestore,
};

/// Refuses a database that the copy does not have.
pub(crate) async fn check_past(restore: &LogicalRestore<'_>, present: &Present) -> Result<LoadPreflight> {
    let database = &present.name;
    let then = present::take_open(present::list_all(restore.from).await?, database).map_err(|others| {
        Error::Refused(format!(
            "no database {database} accepted connections at that moment. The cluster had {others}. Give another time with --to."
        ))
    })?;
    let mut preflight = LoadPreflight::observe(restore, database).await?;
    let note = format!("The owner, grants or settings of {database} have changed since, and go back too.");
    preflight.notes.extend((then.properties != present.properties).then_some(note));
    Ok(preflight)
}
