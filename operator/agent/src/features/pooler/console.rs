//! PgBouncer's admin console. By its unix socket it lets in whoever runs as the same user.

use std::{collections::BTreeSet, path::Path, time::Duration};

use pgherd_core::agent_api::POSTGRES_PORT;
use tokio::time::sleep;
use tokio_postgres::{Client, Config, Error, NoTls, SimpleQueryMessage, SimpleQueryRow};

/// Both the user and the database that stand for the console.
const CONSOLE: &str = "pgbouncer";
/// A client that holds a server connection for this long may want to cancel its query.
const LONG: Duration = Duration::from_millis(250);

/// Runs a command; `PAUSE` returns once all transactions have ended.
///
/// # Errors
/// PgBouncer's refusal, or that it does not answer.
pub async fn run_on_console(folder: &Path, command: &str) -> Result<(), Error> {
    connect(folder).await?.batch_execute(command).await
}

/// Returns once PgBouncer takes commands.
pub async fn await_console(folder: &Path) {
    while connect(folder).await.is_err() {
        sleep(super::ASK_EVERY).await;
    }
}

/// Returns once no client holds a server connection for long.
///
/// # Errors
/// If PgBouncer does not answer.
pub async fn await_long_clients(folder: &Path) -> Result<(), Error> {
    let console = connect(folder).await?;
    let mut before = list_links(&console).await?;
    loop {
        sleep(LONG).await;
        let now = list_links(&console).await?;
        if now.is_disjoint(&before) {
            return Ok(());
        }
        before = now;
    }
}

/// One row for each pair of a database and a user. The console's own pool is among them.
pub(super) async fn list_pools(folder: &Path) -> Result<Vec<SimpleQueryRow>, Error> {
    let messages = connect(folder).await?.simple_query("SHOW POOLS").await?;
    let to_row = |message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None };
    Ok(messages.into_iter().filter_map(to_row).collect())
}

/// The server connections in use, each with its client.
async fn list_links(console: &Client) -> Result<BTreeSet<(String, String)>, Error> {
    let mut links = BTreeSet::new();
    for message in console.simple_query("SHOW SERVERS").await? {
        if let SimpleQueryMessage::Row(row) = message
            && let (Some(server), Some(client)) = (row.try_get("ptr")?, row.try_get("link")?)
            && !client.is_empty()
        {
            links.insert((server.to_owned(), client.to_owned()));
        }
    }
    Ok(links)
}

async fn connect(folder: &Path) -> Result<Client, Error> {
    let mut config = Config::new();
    config.host_path(folder).port(POSTGRES_PORT).user(CONSOLE).dbname(CONSOLE).connect_timeout(Duration::from_secs(5));
    let (client, connection) = config.connect(NoTls).await?;
    drop(tokio::spawn(connection));
    Ok(client)
}
