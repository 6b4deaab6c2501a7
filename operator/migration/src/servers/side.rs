//! One of the two servers, with a session in each database that moves.

use pgherd_core::postgres::quote::quote_identifier;
use pgherd_sessions::sql::{Session, SqlError};

use super::{
    access::Access,
    kind::ServerKind,
    objects::{PublicationStage, observe_stage},
    statements::{FOLLOWED, LAST_LIMIT},
    subscription::has_subscription,
};
use crate::{
    NEAR_BYTES, TIMEOUT,
    follow::{
        follower_writes,
        suspension::{Incoming, resume, suspend},
    },
};

pub(crate) struct Side {
    /// In the database `postgres`.
    pub(crate) admin: Session,
    /// A session for each database, with its name on this server.
    pub(crate) databases: Vec<(String, Session)>,
    pub(crate) kind: ServerKind,
}

impl Side {
    pub(crate) async fn of_source(source: &Access, admin: Session, names: Vec<String>) -> Result<Self, SqlError> {
        let mut databases = Vec::new();
        for name in names {
            let session = source.connect(&name, TIMEOUT).await?;
            source.kind().renew_record(&session).await?;
            databases.push((name, session));
        }
        Ok(Self { admin, databases, kind: source.kind() })
    }

    /// The session of each database.
    pub(crate) fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.databases.iter().map(|(_, session)| session)
    }

    /// The names of the databases.
    pub(crate) fn names(&self) -> Vec<&str> {
        self.databases.iter().map(|(name, _)| name.as_str()).collect()
    }

    /// Whether clients are let into all of the databases, or into none. None: into some.
    pub(crate) async fn is_open(&self) -> Result<Option<bool>, SqlError> {
        let is_open = self.kind.render_is_open();
        let sql =
            format!("SELECT bool_and({is_open}), bool_or({is_open}) FROM pg_database WHERE datname::text = ANY ($1)");
        let row = self.admin.one(&sql, &[&self.names()]).await?;
        let (all, some): (bool, bool) = (row.get(0), row.get(1));
        Ok((all == some).then_some(all))
    }

    /// Lets nobody in but superusers and the migration's login, in all databases or in none.
    pub(crate) async fn close(&self) -> Result<(), SqlError> {
        self.kind.close(self).await
    }

    /// Makes it ready for the changes of the other server. It must be closed.
    pub(crate) async fn suspend(&self) -> Result<(), SqlError> {
        for (_, session) in &self.databases {
            suspend(session, Incoming::Changes).await?;
        }
        Ok(())
    }

    /// Makes it ready for clients. No change of the other server may arrive afterwards.
    pub(crate) async fn resume(&self) -> Result<(), SqlError> {
        for (_, session) in &self.databases {
            follower_writes::forget(session).await?;
            resume(session).await?;
        }
        Ok(())
    }

    /// Lets clients in, as many as the leader has admitted.
    pub(crate) async fn open(&self) -> Result<(), SqlError> {
        self.resume().await?;
        self.kind.open(self).await
    }

    /// Whether it follows the other server in every database.
    pub(crate) async fn follows(&self) -> Result<bool, SqlError> {
        for (_, session) in &self.databases {
            if !has_subscription(session).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// How many slots it has for the other server, how many of them are read, and how many bytes of WAL the other server lacks.
    async fn observe_slots(&self) -> Result<(usize, usize, i64), SqlError> {
        let row = self.admin.one(FOLLOWED, &[&self.names()]).await?;
        let count = |column: usize| usize::try_from(row.get::<_, i64>(column)).unwrap_or_default();
        Ok((count(0), count(1), row.get(2)))
    }

    /// Whether it keeps its changes for the other server, in every database.
    pub(crate) async fn has_slots(&self) -> Result<bool, SqlError> {
        Ok(self.observe_slots().await?.0 >= self.databases.len())
    }

    /// Whether it sends the changes of every database.
    pub(crate) async fn are_slots_read(&self) -> Result<bool, SqlError> {
        Ok(self.observe_slots().await?.1 >= self.databases.len())
    }

    /// The bytes of WAL that the other server lacks. None without slots.
    pub(crate) async fn observe_lag(&self) -> Result<Option<i64>, SqlError> {
        let (slots, _, behind) = self.observe_slots().await?;
        Ok((slots > 0).then_some(behind))
    }

    /// Why the other server can't take over at the moment, though it follows this one.
    pub(crate) async fn find_trouble(&self) -> Result<Option<String>, SqlError> {
        let (_, active, behind) = self.observe_slots().await?;
        Ok(if active < self.databases.len() {
            Some("the other server does not receive changes at the moment: its log says why".to_owned())
        } else {
            (behind > NEAR_BYTES).then(|| format!("the other server has {behind} bytes of WAL to catch up"))
        })
    }
}

/// How many connections the session's database takes while it is open.
pub(crate) async fn last_limit(session: &Session) -> Result<i32, SqlError> {
    if observe_stage(session).await? != PublicationStage::Published {
        return Ok(-1);
    }
    Ok(session.one(&format!("SELECT {LAST_LIMIT}"), &[]).await?.get(0))
}

/// One text is one transaction: all databases change at once.
pub(crate) fn render_limits<'a>(limits: impl Iterator<Item = (&'a str, i32)>) -> String {
    limits
        .map(|(name, limit)| format!("ALTER DATABASE {} CONNECTION LIMIT {limit}; ", quote_identifier(name)))
        .collect()
}
