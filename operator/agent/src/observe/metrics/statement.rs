//! Runs one of the user's queries in one database, and makes metrics of its rows. The session is that of a role without any power, the
//! transaction only reads, and neither rows nor texts can be so many that the instance feels it.

use std::{collections::BTreeSet, time::Duration};

use pgherd_core::{
    agent_api::METRICS_ROLE,
    postgres::session_settings::{Login, Setting},
};
use pgherd_protocol::queries::{Usage, UserQuery, is_metric_name};
use tokio::task::JoinHandle;
use tokio_postgres::{Client, Column as Described, NoTls, Row, Transaction, error::SqlState, types::Type};

use super::text::{Exposition, Figure, Kind};
use crate::base::layout::Layout;

/// More rows are no metrics any more.
const MAX_ROWS: i32 = 1_000;
/// The same for columns.
const MAX_COLUMNS: usize = 100;
/// Connecting is quick where it works at all.
const CONNECT: Duration = Duration::from_secs(1);

/// They come after [`Login::settings`] and win. What a query sets for its session by itself ends with its transaction.
const SETTINGS: [Setting; 9] = [
    ("search_path", "pg_catalog,public"),
    ("default_transaction_read_only", "on"),
    // Before the agent gives it up: then the session is good for the next query.
    ("statement_timeout", "4900ms"),
    ("lock_timeout", "1s"),
    ("idle_in_transaction_session_timeout", "10s"),
    // A query whose asker is gone ends at once: on a replica it could hold up what is replayed.
    ("client_connection_check_interval", "100ms"),
    ("max_parallel_workers_per_gather", "0"),
    ("jit", "off"),
    ("application_name", "pgherd metrics"),
];

/// A session in one database; closed when dropped.
pub(super) struct Connection {
    pub(super) database: String,
    client: Client,
    driver: JoinHandle<()>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl Connection {
    pub(super) async fn open(layout: &Layout, database: &str) -> Result<Self, String> {
        let mut config = tokio_postgres::Config::new();
        config.host_path(&layout.socket_dir).port(layout.postgres_port).user(METRICS_ROLE).dbname(database);
        config.options(Login::Ordinary.render_options(&SETTINGS)).connect_timeout(CONNECT);
        let connected = tokio::time::timeout(CONNECT, config.connect(NoTls)).await;
        let (client, connection) = connected
            .map_err(|_| "PostgreSQL accepts no connections".to_owned())?
            .map_err(|error| format!("no connection to database {database}: {}", explain(&error)))?;
        let driver = tokio::spawn(async move { drop(connection.await) });
        Ok(Self { database: database.to_owned(), client, driver })
    }

    /// Runs the query and adds what it gives, with the database as a label where that is asked for.
    pub(super) async fn run(
        &mut self,
        name: &str,
        query: &UserQuery,
        names_database: bool,
        metrics: &mut Exposition,
    ) -> Result<(), String> {
        let say = |error: tokio_postgres::Error| explain(&error);
        // Rolled back when dropped.
        let transaction = self.client.build_transaction().read_only(true).start().await.map_err(say)?;
        if let Some(predicate) = &query.predicate_query
            && !is_true(&transaction, predicate).await.map_err(|why| format!("predicate_query: {why}"))?
        {
            return Ok(());
        }
        // Of two statements in one text PostgreSQL takes neither here.
        let asked = transaction.prepare(&query.query).await.map_err(say)?;
        let columns = read_columns(query.name.as_deref().unwrap_or(name), query, asked.columns())?;
        let statement = transaction.prepare(&render_statement(&query.query, &columns)).await.map_err(say)?;
        let portal = transaction.bind(&statement, &[]).await.map_err(say)?;
        let rows = transaction.query_portal(&portal, MAX_ROWS + 1).await.map_err(say)?;
        if rows.len() > usize::try_from(MAX_ROWS).unwrap_or(usize::MAX) {
            return Err(format!("it returns more than {MAX_ROWS} rows: aggregate them, or add a LIMIT"));
        }
        let database = names_database.then_some(self.database.as_str());
        rows.iter().try_for_each(|row| note_row(row, &columns, database, metrics))
    }
}

/// A null counts as false, and so does an empty result.
async fn is_true(transaction: &Transaction<'_>, predicate: &str) -> Result<bool, String> {
    let statement = transaction.prepare(predicate).await.map_err(|error| explain(&error))?;
    if !matches!(statement.columns(), [column] if *column.type_() == Type::BOOL) {
        return Err("write a SELECT with one boolean column".to_owned());
    }
    let row = transaction.query_opt(&statement, &[]).await.map_err(|error| explain(&error))?;
    Ok(row.and_then(|row| row.get(0)).unwrap_or(false))
}

/// What becomes of a column of the result.
struct Target {
    /// The label's name, or the metric's.
    name: String,
    use_: Use,
}

enum Use {
    Label,
    Value { kind: Kind, help: String, mapping: Option<std::collections::BTreeMap<String, f64>>, is_time: bool },
    Nothing,
}

fn read_columns(name: &str, query: &UserQuery, described: &[Described]) -> Result<Vec<Target>, String> {
    if described.is_empty() || described.len() > MAX_COLUMNS {
        return Err(format!("it returns {} columns: write a SELECT with 1 to {MAX_COLUMNS}", described.len()));
    }
    let mut seen = BTreeSet::new();
    let read = |column: &Described| {
        let (column, type_) = (column.name(), column.type_());
        if !seen.insert(column.to_owned()) {
            return Err(format!("two of its columns are called \"{column}\": rename one with AS"));
        }
        let is_time = [Type::TIMESTAMPTZ, Type::TIMESTAMP, Type::DATE, Type::INTERVAL].contains(type_);
        let is_number =
            [Type::INT2, Type::INT4, Type::INT8, Type::FLOAT4, Type::FLOAT8, Type::NUMERIC, Type::BOOL].contains(type_);
        let about = query.column(column);
        let value = |kind, mapping| {
            let help = about.map(|about| about.description.clone()).unwrap_or_default();
            Use::Value { kind, help, mapping, is_time }
        };
        let use_ = match about.map(|about| about.usage) {
            Some(Usage::Label) => Use::Label,
            Some(Usage::Discard) => Use::Nothing,
            Some(Usage::Counter) => value(Kind::Counter, None),
            Some(Usage::Gauge) => value(Kind::Gauge, None),
            Some(Usage::MappedMetric) => value(Kind::Gauge, about.and_then(|about| about.metric_mapping.clone())),
            None if is_number => value(Kind::Untyped, None),
            None => Use::Nothing,
        };
        let column = about.and_then(|about| about.name.as_deref()).unwrap_or(column);
        if !is_metric_name(column) && !matches!(use_, Use::Nothing) {
            return Err(format!(
                "its column \"{column}\" is not a valid name for a metric or label: rename it with AS"
            ));
        }
        let name = if matches!(use_, Use::Value { .. }) { format!("{name}_{column}") } else { column.to_owned() };
        Ok(Target { name, use_ })
    };
    described.iter().map(read).collect()
}

/// The user's query with all of its columns as short texts: whatever their types are, and however long what they hold.
fn render_statement(query: &str, columns: &[Target]) -> String {
    let names: Vec<String> = (0..columns.len()).map(|at| format!("c{at}")).collect();
    let texts = names.iter().zip(columns).map(|(name, column)| match column.use_ {
        Use::Value { is_time: true, .. } => format!("extract(epoch FROM {name})::text"),
        Use::Nothing => "NULL::text".to_owned(),
        _ => format!("pg_catalog.left({name}::text, 200)"),
    });
    let texts: Vec<String> = texts.collect();
    let query = query.trim_end_matches(|c: char| c == ';' || c.is_whitespace());
    // The line's end closes a comment.
    format!("SELECT {} FROM (\n{query}\n) AS q({})", texts.join(", "), names.join(", "))
}

fn note_row(row: &Row, columns: &[Target], database: Option<&str>, metrics: &mut Exposition) -> Result<(), String> {
    let texts: Vec<Option<String>> = (0..columns.len()).map(|at| row.get(at)).collect();
    let is_label = |column: &Target| matches!(column.use_, Use::Label);
    let mut labels: Vec<(&str, &str)> = columns
        .iter()
        .zip(&texts)
        .filter(|(column, _)| is_label(column))
        .map(|(column, text)| (column.name.as_str(), text.as_deref().unwrap_or_default()))
        .collect();
    if let Some(database) = database
        && !labels.iter().any(|(name, _)| *name == "datname")
    {
        labels.push(("datname", database));
    }
    for (column, text) in columns.iter().zip(&texts) {
        let (Use::Value { kind, help, mapping, .. }, Some(text)) = (&column.use_, text) else { continue };
        let value = match mapping {
            Some(mapping) => mapping.get(text).copied().unwrap_or(f64::NAN),
            None => read_number(text).ok_or_else(|| {
                format!(
                    "{} is \"{text}\", which is not a number: set the usage of the column to LABEL or DISCARD",
                    column.name
                )
            })?,
        };
        metrics.add(Figure { name: &column.name, kind: *kind, help }, &labels, value).map_err(|labels| {
            format!(
                "two rows both give {}{labels}: add a column with the usage LABEL that tells them apart",
                column.name
            )
        })?;
    }
    Ok(())
}

fn read_number(text: &str) -> Option<f64> {
    match text {
        "true" => Some(1.0),
        "false" => Some(0.0),
        number => number.parse().ok(),
    }
}

/// The server's own words, and what helps where it can be known.
fn explain(error: &tokio_postgres::Error) -> String {
    let Some(said) = error.as_db_error() else { return error.to_string() };
    match *said.code() {
        SqlState::QUERY_CANCELED => format!("{}: a query may take at most 5 s", said.message()),
        SqlState::INSUFFICIENT_PRIVILEGE => {
            format!("{}: queries are run as the role {METRICS_ROLE}; GRANT it what it has to read", said.message())
        }
        _ => said.message().to_owned(),
    }
}
