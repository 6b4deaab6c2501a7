//! Works off the journal of a database. PostgreSQL runs the functions in an index as the owner of its table, and this file does the same
//! for those in a partition key.

use std::time::Duration;

use pgherd_core::postgres::content::PAGE_BYTES;
use tokio_postgres::{Row, error::SqlState};

use super::{Socket, journal::Journal};
use crate::postgres::{
    processor::{self, observe_record},
    sort_order::{list_disordered_tables, observe_versions},
    sql::{Session, SqlError},
};

/// A concurrent rebuild waits for older transactions, and blocks no reader or writer meanwhile. One that never ends must not hold up
/// all other indexes.
const CONCURRENT_LOCK_TIMEOUT: &str = "10min";
/// A rebuild of an exclusion constraint blocks its table. If clients have been using the constraint, they are blocked for at most so long.
const BLOCKING_TIMEOUT: Duration = Duration::from_secs(5);
/// REFRESH COLLATION VERSION fails where only one of the two images has a version.
const REFRESH: &str = "WITH named AS (UPDATE pg_collation SET collversion = pg_collation_actual_version(oid) \
        WHERE oid = ANY($1::oid[]) AND collprovider <> 'd') \
    UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid) \
    WHERE datname = current_database() AND 100 = ANY($1)";
const CREATE_CHECK: &str = "CREATE FUNCTION pg_temp.has_stray_rows(part regclass, OUT has_some bool) LANGUAGE plpgsql SECURITY DEFINER AS $$ \
    BEGIN EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s WHERE NOT (%s))', part, coalesce(pg_get_partition_constraintdef(part), 'true')) \
    INTO has_some; END $$";
/// A key of plain columns runs no code of a user, so the superuser can check it, whatever rights the owner has given up.
const HAND_OVER_CHECK: &str = "SELECT format('ALTER FUNCTION pg_temp.has_stray_rows OWNER TO %s', relowner::regrole) FROM pg_class \
    WHERE oid = pg_partition_root($1::oid) AND EXISTS (SELECT FROM pg_partition_ancestors($1::oid) JOIN pg_partitioned_table \
        ON partrelid = relid WHERE partexprs IS NOT NULL OR 16384 <= ANY (partclass::oid[]))";

/// What has to be done, with the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// An interrupted rebuild has left this index behind.
    Leftover,
    /// Until it is rebuilt, `ON CONFLICT`, new foreign keys and logical replication can't use it.
    Unique,
    /// PostgreSQL can't rebuild it concurrently.
    Exclusion,
    /// Its rows must be compared with its bounds.
    Partition,
    Plain,
}

/// One index or partition that is not known to be sound. The order is that in which they are worked off.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    pub kind: Kind,
    table_pages: i32,
    pub oid: u32,
    /// Quoted, and with its schema.
    pub name: String,
    /// Queries use it.
    pub is_in_use: bool,
    /// Somebody builds an index on its table. A second concurrent build there would deadlock with that one.
    pub is_busy: bool,
    /// The room that its rebuild takes: the new index, and the files in which it is sorted.
    pub needed_bytes: u64,
}

/// Why a task is not done.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    #[error("its table has rows that violate it")]
    Violated,
    #[error("some of its rows now belong to another partition, so queries miss them")]
    StrayRows,
    #[error("its rebuild would block the table for too long")]
    TooLong,
    #[error("the volume has no room for a second copy of it")]
    NoRoom,
    #[error("PostgreSQL says: {0}")]
    Refused(String),
    /// This says nothing about the task.
    #[error(transparent)]
    Interrupted(SqlError),
}

impl From<SqlError> for RepairError {
    fn from(error: SqlError) -> Self {
        match (error.code(), error.answer()) {
            (Some(&SqlState::UNIQUE_VIOLATION | &SqlState::EXCLUSION_VIOLATION), _) => Self::Violated,
            (Some(code), Some(said)) if !code.code().starts_with("57P") => Self::Refused(said.to_owned()),
            _ => Self::Interrupted(error),
        }
    }
}

impl Task {
    fn read(row: &Row) -> Self {
        let kind = match row.get(0) {
            "leftover" => Kind::Leftover,
            "unique" => Kind::Unique,
            "exclusion" => Kind::Exclusion,
            "partition" => Kind::Partition,
            _ => Kind::Plain,
        };
        let needed_bytes = 2 * PAGE_BYTES * u64::from(row.get::<_, i32>(5).cast_unsigned());
        Self {
            kind,
            table_pages: row.get(4),
            oid: row.get(1),
            name: row.get(2),
            is_in_use: row.get(3),
            is_busy: row.get(6),
            needed_bytes,
        }
    }

    /// It is an index that has to be rebuilt.
    #[must_use]
    pub fn is_rebuild(&self) -> bool {
        self.is_constraint() || self.kind == Kind::Plain
    }

    /// It is an index that keeps rows out.
    #[must_use]
    pub fn is_constraint(&self) -> bool {
        matches!(self.kind, Kind::Unique | Kind::Exclusion)
    }

    /// The statement that rebuilds the index fastest. It blocks the table meanwhile.
    #[must_use]
    pub fn render_rebuild(&self) -> String {
        format!("REINDEX INDEX {}", self.name)
    }

    /// Runs that statement, for at most `time_limit`.
    pub async fn rebuild_within(
        &self,
        socket: Socket<'_>,
        database: &str,
        time_limit: Duration,
    ) -> Result<(), RepairError> {
        // Zero would mean no limit.
        let limit = time_limit.as_millis().max(1).to_string();
        match maintain(socket, database, ("statement_timeout", &limit), &self.render_rebuild()).await {
            Err(error) if error.code() == Some(&SqlState::QUERY_CANCELED) => Err(RepairError::TooLong),
            outcome => Ok(outcome?),
        }
    }

    /// Does the task while clients use the database, for as long as it takes. A rebuild that fails leaves a [`Kind::Leftover`].
    pub async fn run_beside_clients(&self, socket: Socket<'_>, database: &str) -> Result<(), RepairError> {
        let patient = ("lock_timeout", CONCURRENT_LOCK_TIMEOUT);
        let (setting, statement) = match self.kind {
            Kind::Partition => return self.check_partition(socket, database).await,
            Kind::Exclusion if self.is_in_use => return self.rebuild_within(socket, database, BLOCKING_TIMEOUT).await,
            Kind::Exclusion => (("statement_timeout", "0"), self.render_rebuild()),
            Kind::Leftover => (patient, format!("DROP INDEX CONCURRENTLY IF EXISTS {}", self.name)),
            Kind::Unique | Kind::Plain => (patient, format!("REINDEX INDEX CONCURRENTLY {}", self.name)),
        };
        Ok(maintain(socket, database, setting, &statement).await?)
    }

    async fn check_partition(&self, socket: Socket<'_>, database: &str) -> Result<(), RepairError> {
        // The planner must not conclude from the bounds that no row can be outside of them.
        let settings = [("constraint_exclusion", "off"), ("row_security", "off")];
        let session = socket.connect_with(database, &settings, Duration::MAX).await?;
        session.execute(CREATE_CHECK).await?;
        for row in session.query(HAND_OVER_CHECK, &[&self.oid]).await? {
            session.execute(row.get(0)).await?;
        }
        // The owner's functions can change this session, so it runs nothing else and commits nothing.
        session.execute("BEGIN READ ONLY").await?;
        let rows = session.query("SELECT pg_temp.has_stray_rows($1::oid)", &[&self.oid]).await?;
        drop(session);
        if rows.iter().any(|row| row.get(0)) {
            return Err(RepairError::StrayRows);
        }
        let session = socket.connect(database).await?;
        let Some(mut journal) = Journal::read(&session).await? else { return Ok(()) };
        journal.partitions.remove(&self.oid);
        Ok(journal.write(&session).await?)
    }
}

/// Before PostgreSQL 17, the functions in an index may rely on the schema `public` in the search path. So this session runs nothing else.
async fn maintain(socket: Socket<'_>, database: &str, setting: (&str, &str), statement: &str) -> Result<(), SqlError> {
    let session =
        socket.connect_with(database, &[("search_path", "pg_catalog,public"), setting], Duration::MAX).await?;
    session.execute(statement).await
}

/// What is left to do in the session's database, in order.
pub async fn list_tasks(session: &Session) -> Result<Vec<Task>, SqlError> {
    let Some(journal) = Journal::read(session).await? else { return Ok(Vec::new()) };
    let indexes = Vec::from_iter(journal.indexes.keys().copied());
    let (tables, files): (Vec<u32>, Vec<u32>) = journal.indexes.into_values().unzip();
    let (look_alikes, partitions) = (Vec::from_iter(journal.look_alikes), Vec::from_iter(journal.partitions));
    let rows =
        session.query(include_str!("pending.sql"), &[&indexes, &tables, &files, &look_alikes, &partitions]).await?;
    let mut tasks: Vec<Task> = rows.iter().map(Task::read).collect();
    tasks.sort();
    Ok(tasks)
}

/// Gathers the statistics anew that are in the former order. They mislead the planner, and a later restore would take them for a proof
/// of another sort order.
pub async fn analyze(socket: Socket<'_>, database: &str) -> Result<(), SqlError> {
    let session = socket.connect(database).await?;
    for version in observe_versions(&session).await? {
        for table in list_disordered_tables(&session, &version).await? {
            match maintain(socket, database, ("lock_timeout", "1min"), &format!("ANALYZE {table}")).await {
                Err(error) if error.refusal().is_some() => {
                    tracing::warn!(database, table, %error, "failed to analyze a table")
                }
                outcome => outcome?,
            }
        }
    }
    Ok(())
}

/// Records the image's sort order in the session's database, and deletes the journal, if nothing is left to do. Returns whether the
/// repair has ended. After an error, the session is of no further use.
pub async fn conclude(session: &Session) -> Result<bool, SqlError> {
    let Some(journal) = Journal::read(session).await? else { return Ok(true) };
    // Without the journal, that record would begin the same repair again.
    let is_of_other_kind = observe_record(session).await?.is_some_and(|kind| kind != processor::name_own());
    if is_of_other_kind || !list_tasks(session).await?.is_empty() {
        return Ok(false);
    }
    session.execute("BEGIN").await?;
    session.query(REFRESH, &[&Vec::from_iter(journal.versions.into_keys())]).await?;
    Journal::delete(session).await?;
    session.execute("COMMIT").await.map(|()| true)
}
