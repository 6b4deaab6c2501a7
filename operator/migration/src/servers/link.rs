//! Sessions with one database on both servers, for work that reads whole tables.

use std::{collections::BTreeSet, time::Duration};

use pgherd_core::{
    moving::databases::Moving,
    postgres::session_settings::{PORTABLE_VALUES, render_statements},
};
use pgherd_sessions::sql::{OwnServer, SUPERUSER, Session, SqlError};
use tokio::sync::watch;

use super::{access::Access, kind::ServerKind};
use crate::connect_here;

/// Reading one table may take this long.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
/// One process on each server does the work, and stops when the session is dropped.
const SETTINGS: &str = "SET TimeZone = UTC; SET row_security = off; SET jit = off; SET max_parallel_workers_per_gather = 0; \
    SET work_mem = '32MB'; SET lock_timeout = '1min'; SET client_connection_check_interval = '1s'";
/// Converting into this encoding, or from it, changes no byte.
pub(crate) const UNCONVERTED: &str = "SQL_ASCII";

pub(crate) struct Link {
    /// The database's name here.
    pub(crate) database: String,
    /// Its name on the leader.
    pub(crate) leading_database: String,
    pub(crate) leader: Session,
    pub(crate) follower: Session,
    pub(crate) we_lead: bool,
    pub(crate) follower_kind: ServerKind,
    /// The names of one role on the leader and on the follower. All other roles keep their names.
    pub(crate) renamed_role: [String; 2],
    /// The encoding in which rows are hashed and passed on.
    pub(crate) encoding: &'static str,
    /// Where slow work says what it is doing.
    pub(crate) progress: watch::Sender<Option<String>>,
}

impl Link {
    pub(crate) async fn open(
        source: &Access,
        server: &OwnServer,
        database: &Moving,
        we_lead: bool,
        former_role: Option<&str>,
    ) -> Result<Self, SqlError> {
        let (theirs, ours) = tokio::try_join!(
            source.connect(&database.there, READ_TIMEOUT),
            connect_here(server, &database.here, READ_TIMEOUT)
        )?;
        let mut encodings = BTreeSet::new();
        for session in [&theirs, &ours] {
            session.execute(&(render_statements(&PORTABLE_VALUES) + SETTINGS)).await?;
            encodings.extend(session.list("SHOW server_encoding").await?);
        }
        let mut renamed_role = [SUPERUSER, former_role.unwrap_or(SUPERUSER)].map(str::to_owned);
        renamed_role.rotate_left(we_lead.into());
        let (leader, follower, leading_database) =
            if we_lead { (ours, theirs, &database.here) } else { (theirs, ours, &database.there) };
        Ok(Self {
            database: database.here.clone(),
            leading_database: leading_database.clone(),
            leader,
            follower,
            we_lead,
            follower_kind: if we_lead { source.kind() } else { ServerKind::SelfManaged },
            renamed_role,
            encoding: if encodings.len() == 1 || encodings.contains(UNCONVERTED) { UNCONVERTED } else { "UTF8" },
            progress: watch::Sender::default(),
        })
    }

    /// Ends the transactions of both sessions. That also takes back each setting that an owner's function has changed.
    pub(crate) async fn roll_back(&self) -> Result<(), SqlError> {
        tokio::try_join!(self.leader.execute("ROLLBACK"), self.follower.execute("ROLLBACK")).map(drop)
    }
}
