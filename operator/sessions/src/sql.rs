//! The agent's own session: superuser over the unix socket by peer authentication, with settings of its own, so that no object of a
//! tenant is ever called by name and no default stands in the way. Every statement is bounded in time: a frozen server is an answer too.

use std::{
    fs,
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use futures::{Stream, TryStreamExt};
use pgherd_backup::replication::settings::observe_superuser;
use pgherd_core::postgres::session_settings::{HIDDEN, render_statements};
use tokio::{sync::OnceCell, task::JoinHandle, time::timeout};
use tokio_postgres::{
    Client, NoTls, Row, SimpleQueryMessage, Socket, Statement,
    error::{DbError, SqlState},
    tls::MakeTlsConnect,
    types::ToSql,
};

use super::{own_backends::OwnBackend, work_memory::observe_work_mem};

/// Classes of SQLSTATE that pass: insufficient resources, and operator intervention, to which "the database system is starting up"
/// (57P03) and everything else belongs that a server says before it lets anybody in, or while it ends.
const PASSING: [&str; 2] = ["53", "57"];
/// The first three codes mean that the role may not log in, is no superuser, or has reached its connection limit. The other two mean
/// that the database is missing or closed.
const SHUT_OUT: [SqlState; 5] = [
    SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
    SqlState::INSUFFICIENT_PRIVILEGE,
    SqlState::TOO_MANY_CONNECTIONS,
    SqlState::UNDEFINED_DATABASE,
    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
];

/// For this long, a server that starts is left alone.
const QUIET_START: Duration = Duration::from_secs(30);

/// The local superuser.
pub const SUPERUSER: &str = "postgres";

/// Why a statement has no result.
#[derive(Debug, thiserror::Error)]
pub enum SqlError {
    /// No session.
    #[error("failed to connect to PostgreSQL: {}", describe(.0))]
    Connect(#[source] tokio_postgres::Error),
    /// The statement failed.
    #[error("failed to run \"{statement}\": {}", describe(.source))]
    Statement {
        /// Its beginning, without values.
        statement: String,
        #[source]
        source: tokio_postgres::Error,
    },
    /// No connection was tried.
    #[error("failed to connect to PostgreSQL: the database system is starting up")]
    Starting,
    /// No answer in time.
    #[error("PostgreSQL did not answer in time")]
    Timeout,
    /// The JSON in an answer does not have the expected fields.
    #[error("failed to read the answer of PostgreSQL")]
    Unreadable(#[source] serde_json::Error),
    /// The session's role has lost its rights, so PostgreSQL hides a part of each answer.
    #[error("the role {SUPERUSER} is no superuser")]
    NoSuperuser,
    /// The server admits no session, and the way without one has failed.
    #[error("PostgreSQL admits no session, and pgherd failed to {action} without one")]
    WithoutSession {
        action: &'static str,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl SqlError {
    /// What the server said where it refused, and will refuse again: a database or role that is not there, a locale that the operating
    /// system lacks. None for what passes, and where no server answered.
    #[must_use]
    pub fn refusal(&self) -> Option<&str> {
        let (Self::Connect(source) | Self::Statement { source, .. }) = self else { return None };
        let said = source.as_db_error()?;
        let passes = PASSING.iter().any(|class| said.code().code().starts_with(class));
        (!passes).then(|| said.message())
    }

    /// PostgreSQL's message if it has answered the statement with any error. None for a session that is lost.
    pub fn answer(&self) -> Option<&str> {
        if let Self::Statement { source, .. } = self { source.as_db_error().map(DbError::message) } else { None }
    }

    /// Every connection is taken, even those for superusers.
    pub fn is_full(&self) -> bool {
        self.find_login_error()
            .is_some_and(|said| *said.code() == SqlState::TOO_MANY_CONNECTIONS && said.routine() == Some("InitProcess"))
    }

    /// Somebody has changed the role or the database `postgres` so that the agent can't work. The server itself is healthy, and all
    /// its replicas have the same change.
    pub fn is_shut_out(&self) -> bool {
        let is_of_catalog = |said: &DbError| {
            // A file that can't be read has some of these codes too, and the text depends on the language.
            SHUT_OUT.contains(said.code()) && matches!(said.file(), Some("miscinit.c" | "postinit.c" | "guc.c"))
        };
        matches!(self, Self::NoSuperuser) || self.find_login_error().is_some_and(is_of_catalog)
    }

    /// The role has logged in, but the database is missing or does not admit it.
    pub fn lacks_database(&self) -> bool {
        let codes = [SqlState::UNDEFINED_DATABASE, SqlState::INSUFFICIENT_PRIVILEGE];
        self.find_login_error().is_some_and(|said| codes.contains(said.code()))
    }

    /// The SQLSTATE of a statement that PostgreSQL has answered with an error.
    pub fn code(&self) -> Option<&SqlState> {
        if let Self::Statement { source, .. } = self { source.code() } else { None }
    }

    fn find_login_error(&self) -> Option<&DbError> {
        if let Self::Connect(source) = self { source.as_db_error() } else { None }
    }
}

/// Whether `postmaster.pid` says that the server admits no session yet.
pub fn is_starting(pgdata: &Path) -> bool {
    const STATE_LINE: usize = 7;
    fs::read_to_string(pgdata.join("postmaster.pid")).is_ok_and(|text| text.lines().nth(STATE_LINE) == Some("starting"))
}

/// A server that starts logs each attempt to connect as FATAL. If the start takes long, the attempts must show whether it still answers.
fn has_just_begun_starting(pgdata: &Path) -> bool {
    let written = || fs::metadata(pgdata.join("postmaster.pid")).ok()?.modified().ok()?.elapsed().ok();
    is_starting(pgdata) && written().is_some_and(|age| age < QUIET_START)
}

/// tokio-postgres prints only "db error"; the server's own words are in the source.
fn describe(error: &tokio_postgres::Error) -> String {
    error.as_db_error().map_or_else(|| error.to_string(), |db| db.message().to_owned())
}

/// Where the server of this instance is.
#[derive(Clone, Debug)]
pub struct OwnServer {
    pub pgdata: PathBuf,
    pub socket_dir: PathBuf,
    pub port: u16,
}

/// A session; closed when dropped.
pub struct Session {
    client: Client,
    connection: JoinHandle<()>,
    time_limit: Duration,
    own: Option<OwnBackend>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Session {
    /// With this instance's own server, as [`Self::connect`].
    pub async fn connect_own(
        server: impl Into<OwnServer>,
        database: &str,
        time_limit: Duration,
    ) -> Result<Self, SqlError> {
        let server = server.into();
        let work_mem = observe_work_mem(&server.pgdata);
        Self::connect_own_with(server, database, &[("work_mem", &work_mem)], time_limit).await
    }

    /// The same with more settings.
    pub async fn connect_own_with(
        server: impl Into<OwnServer>,
        database: &str,
        more: &[(&str, &str)],
        time_limit: Duration,
    ) -> Result<Self, SqlError> {
        let OwnServer { pgdata, socket_dir, port } = server.into();
        // A recovery to a target runs without `hot_standby`, so it would refuse and log every attempt.
        if has_just_begun_starting(&pgdata) || pgdata.join("recovery.signal").exists() {
            return Err(SqlError::Starting);
        }
        Self::connect_with(&socket_dir, port, database, more, time_limit).await
    }

    /// Connects to `database`; the connection and every statement on it may take up to `time_limit`.
    pub async fn connect(socket_dir: &Path, port: u16, database: &str, time_limit: Duration) -> Result<Self, SqlError> {
        Self::connect_with(socket_dir, port, database, &[], time_limit).await
    }

    /// The same with more settings. They are part of the connection, so the session has run no statement yet.
    pub async fn connect_with(
        socket_dir: &Path,
        port: u16,
        database: &str,
        more: &[(&str, &str)],
        time_limit: Duration,
    ) -> Result<Self, SqlError> {
        let mut config = tokio_postgres::Config::new();
        config.host_path(socket_dir).port(port).user(SUPERUSER).dbname(database).application_name("pgherd");
        config.options(observe_superuser(socket_dir, port).render_options(more)).connect_timeout(time_limit);
        let mut session = Self::open(&config, NoTls, time_limit).await?;
        session.own = OwnBackend::register(&session.client).await;
        Ok(session)
    }

    /// A session with any server.
    pub async fn open<T>(config: &tokio_postgres::Config, tls: T, time_limit: Duration) -> Result<Self, SqlError>
    where
        T: MakeTlsConnect<Socket, Stream: Send + 'static>,
    {
        let connect = timeout(time_limit, config.connect(tls)).await.map_err(|_| SqlError::Timeout)?;
        let (client, connection) = connect.map_err(SqlError::Connect)?;
        Ok(Self { client, connection: tokio::spawn(async move { drop(connection.await) }), time_limit, own: None })
    }

    /// The server has ended it.
    pub fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Runs a query and returns its rows.
    pub async fn query(&self, statement: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Vec<Row>, SqlError> {
        let answer =
            timeout(self.time_limit, self.client.query(statement, values)).await.map_err(|_| SqlError::Timeout)?;
        answer.map_err(|source| SqlError::Statement { statement: beginning(statement), source })
    }

    /// The first row of a query that always has one.
    pub async fn one(&self, statement: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Row, SqlError> {
        self.query(statement, values).await?.into_iter().next().ok_or(SqlError::Timeout)
    }

    /// The first column of each row, which must be a text.
    pub async fn list(&self, query: &str) -> Result<Vec<String>, SqlError> {
        Ok(self.query(query, &[]).await?.iter().map(|row| row.get(0)).collect())
    }

    /// The same for several queries, which are sent together.
    pub async fn list_all(&self, queries: &str) -> Result<Vec<String>, SqlError> {
        let answer =
            timeout(self.time_limit, self.client.simple_query(queries)).await.map_err(|_| SqlError::Timeout)?;
        let messages = answer.map_err(|source| SqlError::Statement { statement: beginning(queries), source })?;
        let read = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => row.get(0).map(String::from),
            _ => None,
        };
        Ok(messages.iter().filter_map(read).collect())
    }

    /// Runs a query whose rows need not fit into memory. It has no time limit.
    pub async fn stream(
        &self,
        statement: &str,
        values: Vec<String>,
    ) -> Result<impl Stream<Item = Result<Row, SqlError>> + use<>, SqlError> {
        let statement_name = beginning(statement);
        let fail = move |source| SqlError::Statement { statement: statement_name.clone(), source };
        Ok(self.client.query_raw(statement, values).await.map_err(fail.clone())?.map_err(fail))
    }

    /// Runs a frequent query, which the server then plans only once. `prepared` belongs to this session and this query.
    pub async fn query_prepared(&self, query: &str, prepared: &OnceCell<Statement>) -> Result<Vec<Row>, SqlError> {
        let ask =
            async { self.client.query(prepared.get_or_try_init(|| self.client.prepare(query)).await?, &[]).await };
        let answer = timeout(self.time_limit, ask).await.map_err(|_| SqlError::Timeout)?;
        answer.map_err(|source| SqlError::Statement { statement: beginning(query), source })
    }

    /// Whether the table with this quoted name has a row. It ends the session, so that the server sends no further rows.
    ///
    /// It uses COPY, because planning a query can run the functions of the table's indexes as the superuser.
    pub async fn has_rows(self, table: &str) -> Result<bool, SqlError> {
        let statement = format!("COPY {table} TO STDOUT");
        let first = async { pin!(self.client.copy_out(&statement).await?).try_next().await };
        let first = timeout(self.time_limit, first).await.map_err(|_| SqlError::Timeout)?;
        first
            .map(|row| row.is_some())
            .map_err(|source| SqlError::Statement { statement: beginning(&statement), source })
    }

    /// Runs statements without values or results.
    pub async fn execute(&self, statements: &str) -> Result<(), SqlError> {
        self.execute_within(statements, self.time_limit).await
    }

    /// The same for statements with a password, which stay out of the server's log. It needs a superuser.
    pub async fn execute_hidden(&self, statements: &str) -> Result<(), SqlError> {
        self.execute(&render_statements(&HIDDEN)).await?;
        let outcome = self.execute(statements).await;
        if matches!(outcome, Err(SqlError::Timeout)) {
            return outcome;
        }
        // In a failed transaction the reset fails too, and the rollback does its work.
        outcome.and(self.execute(&HIDDEN.map(|(name, _)| format!("RESET {name};")).concat()).await)
    }

    /// The same for what takes longer than a question.
    pub async fn execute_within(&self, statements: &str, time_limit: Duration) -> Result<(), SqlError> {
        let answer = timeout(time_limit, self.client.batch_execute(statements)).await.map_err(|_| SqlError::Timeout)?;
        answer.map_err(|source| SqlError::Statement { statement: beginning(statements), source })
    }
}

/// The first words, which never hold a value.
fn beginning(statement: &str) -> String {
    statement.split_whitespace().take(3).collect::<Vec<_>>().join(" ")
}
