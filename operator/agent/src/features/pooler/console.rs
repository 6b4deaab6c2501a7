//! PgBouncer's admin console. By its unix socket it lets in whoever runs as the same user.

use std::{net::IpAddr, path::Path, str::FromStr, time::Duration};

use pgherd_core::agent_api::{POOLER_ROLE, POSTGRES_PORT, PoolName};
use tokio::time::sleep;
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage, SimpleQueryRow};

/// Both the user and the database that stand for the console.
const CONSOLE: &str = "pgbouncer";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub(super) enum ConsoleError {
    /// PgBouncer has refused a command, or does not answer.
    #[error(transparent)]
    Request(#[from] tokio_postgres::Error),
    #[error("PgBouncer's answer has no usable column {0}")]
    Column(&'static str),
}

/// A pool of the users' clients.
pub(super) struct Pool {
    pub(super) name: PoolName,
    /// The clients that are served or idle.
    pub(super) served: u32,
    pub(super) waiting: u32,
    pub(super) longest_wait: Duration,
    /// The server connections that a client uses.
    pub(super) in_use: u32,
}

/// A connection to PostgreSQL.
pub(super) struct Server {
    pub(super) pool: PoolName,
    /// PgBouncer has begun to open it, and has not logged in yet.
    pub(super) is_opening: bool,
    /// PgBouncer closes it as soon as no client uses it.
    pub(super) is_outdated: bool,
    /// None while the name of the server is being looked up.
    pub(super) address: Option<IpAddr>,
    pub(super) local_port: u16,
    /// The [`PoolClient::pointer`] of the client that uses it.
    pub(super) client: Option<String>,
    pub(super) application_name: String,
    pub(super) has_prepared_statements: bool,
}

/// A client that has got past the lookup of its password.
pub(super) struct PoolClient {
    pub(super) pointer: String,
    /// None before PgBouncer 1.24, which can't close a single client.
    pub(super) id: Option<u64>,
    /// None for a client of the unix socket.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

pub(super) struct Console(Client);

impl Console {
    pub(super) async fn open(folder: &Path) -> Result<Self, ConsoleError> {
        Self::open_at(folder, POSTGRES_PORT).await
    }

    pub(super) async fn open_at(folder: &Path, port: u16) -> Result<Self, ConsoleError> {
        Ok(Self(connect(Config::new().host_path(folder).port(port).user(CONSOLE).dbname(CONSOLE)).await?))
    }

    /// Returns once PgBouncer takes commands.
    pub(super) async fn await_open(folder: &Path, pause: Duration) -> Self {
        loop {
            match Self::open(folder).await {
                Ok(console) => return console,
                Err(_) => sleep(pause).await,
            }
        }
    }

    /// Runs a command. `PAUSE` returns once all transactions have ended.
    pub(super) async fn run(&self, command: &str) -> Result<(), ConsoleError> {
        Ok(self.0.batch_execute(command).await?)
    }

    pub(super) async fn show(&self, what: &str) -> Result<Vec<SimpleQueryRow>, ConsoleError> {
        query(&self.0, &format!("SHOW {what}")).await
    }

    /// The name and the value of each setting.
    pub(super) async fn list_settings(&self) -> Result<Vec<(String, String)>, ConsoleError> {
        let parse = |row: &SimpleQueryRow| Ok((read(row, "key")?, find(row, "value").unwrap_or_default()));
        self.show("CONFIG").await?.iter().map(parse).collect()
    }

    /// All pools but those of the console and of the lookup of passwords.
    pub(super) async fn list_pools(&self) -> Result<Vec<Pool>, ConsoleError> {
        let parse = |row: &SimpleQueryRow| {
            Ok(Pool {
                name: read_pool(row)?,
                served: read(row, "cl_active")?,
                waiting: read(row, "cl_waiting")?,
                longest_wait: Duration::from_secs(read(row, "maxwait")?),
                in_use: read(row, "sv_active")?,
            })
        };
        let mut pools = self.show("POOLS").await?.iter().map(parse).collect::<Result<Vec<_>, ConsoleError>>()?;
        pools.retain(|pool| pool.name.database != CONSOLE && pool.name.role != POOLER_ROLE);
        Ok(pools)
    }

    pub(super) async fn list_servers(&self) -> Result<Vec<Server>, ConsoleError> {
        let parse = |row: &SimpleQueryRow| {
            Ok(Server {
                pool: read_pool(row)?,
                is_opening: read::<String>(row, "state")? == "new",
                is_outdated: read::<u8>(row, "close_needed")? != 0,
                address: find(row, "addr"),
                local_port: read(row, "local_port")?,
                client: find(row, "link").filter(|link: &String| !link.is_empty()),
                application_name: find(row, "application_name").unwrap_or_default(),
                has_prepared_statements: find(row, "prepared_statements").is_some_and(|count: u32| count > 0),
            })
        };
        self.show("SERVERS").await?.iter().map(parse).collect()
    }

    pub(super) async fn list_clients(&self) -> Result<Vec<PoolClient>, ConsoleError> {
        let parse = |row: &SimpleQueryRow| {
            let (pointer, port) = (read(row, "ptr")?, read(row, "port")?);
            Ok(PoolClient { pointer, id: find(row, "id"), address: find(row, "addr"), port })
        };
        self.show("CLIENTS").await?.iter().map(parse).collect()
    }
}

/// Runs one command on a connection of its own.
pub(super) async fn run_on_console(folder: &Path, command: &str) -> Result<(), ConsoleError> {
    Console::open(folder).await?.run(command).await
}

/// Connects to PgBouncer's unix socket.
pub(super) async fn connect(config: &mut Config) -> Result<Client, ConsoleError> {
    let (client, connection) = config.connect_timeout(CONNECT_TIMEOUT).connect(NoTls).await?;
    drop(tokio::spawn(connection));
    Ok(client)
}

pub(super) async fn query(client: &Client, statement: &str) -> Result<Vec<SimpleQueryRow>, ConsoleError> {
    let to_row = |message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None };
    Ok(client.simple_query(statement).await?.into_iter().filter_map(to_row).collect())
}

pub(super) fn read<T: FromStr>(row: &SimpleQueryRow, column: &'static str) -> Result<T, ConsoleError> {
    find(row, column).ok_or(ConsoleError::Column(column))
}

/// For a column that earlier versions lack, or that a client can fill with any bytes.
fn find<T: FromStr>(row: &SimpleQueryRow, column: &str) -> Option<T> {
    row.try_get(column).ok()??.parse().ok()
}

/// A client can ask for a database whose name is not UTF-8, which must not blind the pooler to all other pools.
fn read_pool(row: &SimpleQueryRow) -> Result<PoolName, ConsoleError> {
    let text = |column| {
        let exists = row.columns().iter().any(|known| known.name() == column);
        exists.then(|| find(row, column).unwrap_or_default()).ok_or(ConsoleError::Column(column))
    };
    Ok(PoolName { database: text("database")?, role: text("user")? })
}
