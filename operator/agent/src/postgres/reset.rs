//! A data directory on which a user has run `pg_resetwal`. Its control file then says that the WAL was written with `wal_level = minimal`,
//! so PostgreSQL refuses to start it as a standby. But only a standby can stand in an election.

use std::{ffi::OsStr, path::Path};

use super::{binaries::Binaries, config::apply_signal_file, control::find_field, error::PostgresError};

/// If the WAL was reset, this runs the server once without clients, which writes the configured `wal_level` into the control file.
///
/// Call it only for a single instance. The reset makes a data directory seem further ahead than any intact replica.
pub(super) async fn finish_reset(pgdata: &Path) -> Result<(), PostgresError> {
    let binaries = Binaries::observe()?;
    let control = binaries.run("pg_controldata", &[pgdata.as_os_str()], &[]).await?;
    if find_field(&control, "wal_level setting")? != "minimal" {
        return Ok(());
    }
    tracing::warn!("the WAL of this data directory was reset, so commits may be lost and the data may be inconsistent");
    apply_signal_file(pgdata, None)?;
    super::process::reset_mode(pgdata);
    binaries
        .run("postgres", &[OsStr::new("--single"), OsStr::new("-D"), pgdata.as_os_str(), OsStr::new("template1")], &[])
        .await?;
    Ok(apply_signal_file(pgdata, Some("standby.signal"))?)
}
