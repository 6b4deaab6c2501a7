//! One of the two servers, with a session in each database that moves.

use std::time::Duration;

use pgherd_core::postgres::{
    quote::{quote_identifier, quote_literal},
    version::VersionLayout,
};

use super::{
    MigrationError, NEAR_BYTES, TIMEOUT,
    access::Access,
    follower_writes,
    hosted::grants,
    objects::{Stage, observe_stage},
    properties::observe_major,
    statements::{FOLLOWED, LAST_LIMIT, NAME, SLOT, TRUSTED},
    suspension::{Incoming, resume, suspend},
};
use crate::postgres::{
    session::KNOWS_FAILOVER,
    sql::{Session, SqlError},
};

pub(super) struct Side {
    /// In the database `postgres`.
    pub(super) admin: Session,
    /// A session for each database, with its name on this server.
    pub(super) databases: Vec<(String, Session)>,
    /// The login is no superuser, so a connection limit would keep it out too. The databases are then closed by their grants.
    pub(super) is_hosted: bool,
}

impl Side {
    pub(super) async fn of_source(source: &Access, admin: Session, names: Vec<String>) -> Result<Self, SqlError> {
        let mut databases = Vec::new();
        for name in names {
            let session = source.connect(&name, TIMEOUT).await?;
            databases.push((name, session));
        }
        Ok(Self { admin, databases, is_hosted: source.is_hosted() })
    }

    /// The session of each database.
    pub(super) fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.databases.iter().map(|(_, session)| session)
    }

    /// The names of the databases.
    pub(super) fn names(&self) -> Vec<&str> {
        self.databases.iter().map(|(name, _)| name.as_str()).collect()
    }

    /// Whether clients are let into all of the databases, or into none. None: into some.
    pub(super) async fn is_open(&self) -> Result<Option<bool>, SqlError> {
        let is_open = if self.is_hosted { grants::IS_OPEN } else { "datconnlimit <> 0" };
        let sql =
            format!("SELECT bool_and({is_open}), bool_or({is_open}) FROM pg_database WHERE datname::text = ANY ($1)");
        let row = one(&self.admin, &sql, &[&self.names()]).await?;
        let (all, some): (bool, bool) = (row.get(0), row.get(1));
        Ok((all == some).then_some(all))
    }

    /// Lets nobody in but superusers and the migration's login, in all databases or in none.
    pub(super) async fn close(&self) -> Result<(), SqlError> {
        if self.is_hosted {
            return grants::close(self).await;
        }
        let limits = self.databases.iter().map(|(name, _)| (name.as_str(), 0));
        self.admin.execute(&render_limits(limits)).await
    }

    /// Makes it ready for the changes of the other server. It must be closed.
    pub(super) async fn suspend(&self) -> Result<(), SqlError> {
        for (_, session) in &self.databases {
            suspend(session, Incoming::Changes).await?;
        }
        Ok(())
    }

    /// Makes it ready for clients. No change of the other server may arrive afterwards.
    pub(super) async fn resume(&self) -> Result<(), SqlError> {
        for (_, session) in &self.databases {
            resume(session).await?;
            follower_writes::forget(session).await?;
        }
        Ok(())
    }

    /// Lets clients in, as many as the last mark says.
    pub(super) async fn open(&self) -> Result<(), SqlError> {
        self.resume().await?;
        if self.is_hosted {
            return grants::open(self).await;
        }
        let mut limits = Vec::new();
        for (name, session) in &self.databases {
            limits.push((name.as_str(), last_limit(session).await?));
        }
        self.admin.execute(&render_limits(limits.into_iter())).await
    }

    /// Whether it follows the other server in every database.
    pub(super) async fn follows(&self) -> Result<bool, SqlError> {
        for (_, session) in &self.databases {
            if !has_subscription(session).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether it keeps its changes for the other server, in every database.
    pub(super) async fn has_slots(&self) -> Result<bool, SqlError> {
        let slots: i64 = one(&self.admin, FOLLOWED, &[]).await?.get(0);
        Ok(usize::try_from(slots).is_ok_and(|slots| slots >= self.databases.len()))
    }

    /// Why the other server can't take over at the moment, though it follows this one.
    pub(super) async fn find_trouble(&self) -> Result<Option<String>, SqlError> {
        let row = one(&self.admin, FOLLOWED, &[]).await?;
        let (slots, active, behind): (i64, i64, i64) = (row.get(0), row.get(1), row.get(2));
        let wanted = i64::try_from(self.databases.len()).unwrap_or(i64::MAX);
        Ok(if slots < wanted {
            Some(
                "a replication slot of the server that takes writes is gone, which a failover can bring about: what was written since then is \
                 missing on the other server, which has to be made anew"
                    .to_owned(),
            )
        } else if active < wanted {
            Some("the other server does not receive changes at the moment: its log says why".to_owned())
        } else if behind > NEAR_BYTES {
            Some(format!("the other server has {behind} bytes of WAL to catch up"))
        } else {
            None
        })
    }
}

/// How many connections the session's database takes while it is open.
pub(super) async fn last_limit(session: &Session) -> Result<i32, SqlError> {
    if observe_stage(session).await? != Stage::Published {
        return Ok(-1);
    }
    Ok(one(session, &format!("SELECT {LAST_LIMIT}"), &[]).await?.get(0))
}

/// One text is one transaction: all databases change at once.
pub(super) fn render_limits<'a>(limits: impl Iterator<Item = (&'a str, i32)>) -> String {
    limits
        .map(|(name, limit)| format!("ALTER DATABASE {} CONNECTION LIMIT {limit}; ", quote_identifier(name)))
        .collect()
}

/// The first column of each row.
pub(super) async fn list(session: &Session, query: &str) -> Result<Vec<String>, SqlError> {
    Ok(session.query(query, &[]).await?.iter().map(|row| row.get(0)).collect())
}

/// The first row, which there always is.
pub(super) async fn one(
    session: &Session,
    sql: &str,
    values: &[&(dyn tokio_postgres::types::ToSql + Sync)],
) -> Result<tokio_postgres::Row, SqlError> {
    session.query(sql, values).await?.into_iter().next().ok_or(SqlError::Timeout)
}

pub(super) async fn has_subscription(session: &Session) -> Result<bool, SqlError> {
    let sql = "SELECT EXISTS (SELECT FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid \
               WHERE s.subname = 'pgherd_migration' AND d.datname = current_database() \
               AND s.subowner IN :trusted)";
    Ok(one(session, &sql.replace(":trusted", TRUSTED), &[]).await?.get(0))
}

/// Has the follower take what the leader publishes, by the leader's slot. With `copies` that begins with all rows there are.
pub(super) async fn subscribe(
    follower: &Session,
    leader: &Session,
    conninfo: &str,
    copies: bool,
) -> Result<(), MigrationError> {
    let slot: String = one(leader, SLOT, &[]).await?.get(0);
    if copies {
        // Of an attempt that came to nothing.
        drop_slot(leader, Duration::ZERO).await?;
    }
    let outlives_failover = knows_failover(leader).await? && knows_failover(follower).await?;
    // A commit that a replica has not must not be confirmed: the other server would not send it again.
    let statement = format!(
        "CREATE SUBSCRIPTION {NAME} CONNECTION {} PUBLICATION {NAME} \
         WITH (slot_name = {}, copy_data = {copies}, create_slot = {copies}, synchronous_commit = 'on'{})",
        quote_literal(conninfo),
        quote_literal(&slot),
        if outlives_failover { ", failover = true" } else { "" }
    );
    Ok(execute_with_password(follower, &statement).await?)
}

/// Keeps the statements out of the server's log, where the login may do that.
pub(super) async fn execute_with_password(session: &Session, statements: &str) -> Result<(), SqlError> {
    if one(session, "SELECT current_setting('is_superuser')::bool", &[]).await?.get(0) {
        session.execute_hidden(statements).await
    } else {
        session.execute(statements).await
    }
}

/// From PostgreSQL 17 on a slot can outlive a failover of its server.
async fn knows_failover(session: &Session) -> Result<bool, SqlError> {
    Ok(one(session, KNOWS_FAILOVER, &[]).await?.get(0))
}

/// Has the server keep everything for the other one from now on, in place of what it may have kept before.
pub(super) async fn make_slot(session: &Session) -> Result<(), MigrationError> {
    drop_slot(session, Duration::ZERO).await?;
    let slot: String = one(session, SLOT, &[]).await?.get(0);
    let more = if knows_failover(session).await? { ", false, false, true" } else { "" };
    // The server must give up too, or the slot stays in use.
    let (limit, slot) = (TIMEOUT.as_millis(), quote_literal(&slot));
    let sql = format!(
        "SET LOCAL statement_timeout = {limit}; SELECT pg_create_logical_replication_slot({slot}, 'pgoutput'{more})"
    );
    Ok(session.execute(&sql).await?)
}

/// Ends that, and drops the slot that the leader kept for it.
pub(super) async fn unsubscribe(
    follower: &Session,
    leader: Option<&Session>,
    time_limit: Duration,
) -> Result<(), MigrationError> {
    drop_subscription(follower).await?;
    let Some(leader) = leader else { return Ok(()) };
    // The copy of a table has a slot of its own, which remains if that copy has failed or was still running.
    let row = one(
        follower,
        "SELECT system_identifier::text, ARRAY(SELECT oid::text FROM pg_subscription) FROM pg_control_system()",
        &[],
    )
    .await?;
    let of_tables = "SELECT slot_name::text FROM pg_replication_slots WHERE database = current_database() \
        AND slot_name ~ ('^pg_[0-9]+_sync_[0-9]+_' || $1 || '$') AND split_part(slot_name, '_', 2) <> ALL ($2)";
    for slot in leader.query(of_tables, &[&row.get::<_, &str>(0), &row.get::<_, Vec<&str>>(1)]).await? {
        drop_named_slot(leader, slot.get(0), time_limit).await?;
    }
    drop_slot(leader, time_limit).await
}

/// Drops the subscription, if there is one, without asking the other server.
pub(super) async fn drop_subscription(follower: &Session) -> Result<(), SqlError> {
    if has_subscription(follower).await? {
        let end = format!(
            "ALTER SUBSCRIPTION {NAME} DISABLE; ALTER SUBSCRIPTION {NAME} SET (slot_name = NONE); DROP SUBSCRIPTION {NAME}"
        );
        follower.execute(&end).await?;
    }
    Ok(())
}

/// Drops the slot of the session's database once nobody reads it.
pub(super) async fn drop_slot(session: &Session, time_limit: Duration) -> Result<(), MigrationError> {
    drop_named_slot(session, one(session, SLOT, &[]).await?.get(0), time_limit).await
}

async fn drop_named_slot(session: &Session, slot: &str, time_limit: Duration) -> Result<(), MigrationError> {
    let begun = tokio::time::Instant::now();
    loop {
        let sql = "SELECT active FROM pg_replication_slots WHERE slot_name = $1::text";
        match session.query(sql, &[&slot]).await?.first().map(|row| row.get::<_, bool>(0)) {
            None => return Ok(()),
            Some(false) => {
                session.query("SELECT pg_drop_replication_slot($1::text)", &[&slot]).await?;
                return Ok(());
            }
            Some(true) if begun.elapsed() >= time_limit => {
                return Err(MigrationError::Waits(format!("the replication slot {slot} is still in use")));
            }
            Some(true) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

pub(super) async fn observe_layout(session: &Session) -> Result<VersionLayout, SqlError> {
    Ok(VersionLayout::nearest(observe_major(session).await?.unsigned_abs()))
}
