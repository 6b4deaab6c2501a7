//! Repairs indexes that were built in another sort order, or on another kind of processor. PostgreSQL only warns of them, although
//! queries miss rows and unique indexes accept duplicates.
//!
//! 1. [`mark`] finds such indexes, and notes them in each database's [`journal`]. Before clients come, it also makes them invalid, so
//!    that no query uses them.
//! 2. [`repair`] rebuilds them one by one, and records the new sort order when nothing is left.
//!
//! Each step can be repeated, also by another primary.

pub mod image;
mod journal;
pub mod mark;
pub mod repair;

use std::{path::Path, time::Duration};

use pgherd_core::postgres::session_settings::NO_TRIGGERS;

use super::sql::{Session, SqlError};
use crate::base::layout::Layout;

/// For each statement that only uses the catalogs.
const TIMEOUT: Duration = Duration::from_secs(60);
/// New data has no replica yet, and a prepared transaction can hold a lock for ever. A commit that a failover loses is made again.
const SETTINGS: [(&str, &str); 5] =
    [("synchronous_commit", "local"), ("lock_timeout", "2s"), ("temp_file_limit", "-1"), ("jit", "off"), NO_TRIGGERS];

/// The socket of a server on this machine.
#[derive(Clone, Copy, Debug)]
pub struct Socket<'a> {
    pub folder: &'a Path,
    pub port: u16,
}

impl<'a> Socket<'a> {
    /// That of the instance's own server.
    #[must_use]
    pub fn of(layout: &'a Layout) -> Self {
        Self { folder: &layout.socket_dir, port: layout.postgres_port }
    }

    /// A session for the functions of this module.
    pub async fn connect(self, database: &str) -> Result<Session, SqlError> {
        self.connect_with(database, &[], TIMEOUT).await
    }

    async fn connect_with(
        self,
        database: &str,
        more: &[(&str, &str)],
        time_limit: Duration,
    ) -> Result<Session, SqlError> {
        Session::connect_with(self.folder, self.port, database, &[SETTINGS.as_slice(), more].concat(), time_limit).await
    }

    /// None for a database that nobody can open, for example because the image lacks its locale.
    pub async fn connect_if_open(self, database: &str) -> Result<Option<Session>, SqlError> {
        match self.connect(database).await {
            Err(error) if error.refusal().is_some() => Ok(None),
            opened => opened.map(Some),
        }
    }
}
