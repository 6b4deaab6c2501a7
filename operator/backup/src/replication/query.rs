//! One command and its rows, read up to ReadyForQuery.

use std::{io, time::Duration};

use bytes::BytesMut;
use postgres_protocol::message::{backend::Message, frontend};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{
    error::{ReplicationError, ServerError},
    wire::{Wire, parse_row, parse_server_error},
};

const WHAT: &str = "an answer";
/// No command of this module takes long: making a slot is the slowest.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// No answer of this module has more rows.
const MAX_ROWS: usize = 5000;

/// A row: text or NULL.
pub type Row = Vec<Option<String>>;

/// Runs a command and returns its rows.
pub(super) async fn query<S>(wire: &mut Wire<S>, sql: &str) -> Result<Vec<Row>, ReplicationError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    query_within(wire, sql, ANSWER_TIMEOUT).await
}

/// Sends all commands before it reads their rows, so that a distant server costs only one round trip.
pub(super) async fn query_all<S>(wire: &mut Wire<S>, commands: &[String]) -> Result<Vec<Row>, ReplicationError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut rows = Vec::new();
    let exchange = async {
        wire.send(|buffer| commands.iter().try_for_each(|command| frontend::query(command, buffer))).await?;
        for _ in commands {
            read_answer(wire, |message| keep_row(&mut rows, message)).await?;
        }
        Ok::<_, ReplicationError>(())
    };
    let silent = |_| ReplicationError::Timeout { what: "answer", after: ANSWER_TIMEOUT };
    tokio::time::timeout(ANSWER_TIMEOUT, exchange).await.map_err(silent)??;
    Ok(rows)
}

/// Runs a command that may take as long as `after`, and returns its rows.
pub(super) async fn query_within<S>(
    wire: &mut Wire<S>,
    sql: &str,
    after: Duration,
) -> Result<Vec<Row>, ReplicationError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut rows = Vec::new();
    converse(wire, |buffer| frontend::query(sql, buffer), |message| keep_row(&mut rows, message), after).await?;
    Ok(rows)
}

fn keep_row(rows: &mut Vec<Row>, message: Message) -> Result<(), ReplicationError> {
    match message {
        Message::DataRow(_) if rows.len() >= MAX_ROWS => {
            Err(ReplicationError::Protocol("more rows than expected".into()))
        }
        Message::DataRow(body) => parse_row(&body).map(|row| rows.push(row)),
        _ => Err(ReplicationError::Protocol("an answer out of place".into())),
    }
}

/// Sends what `ask` writes, and reads the answer up to its end. `hear` gets the messages that carry content.
pub(super) async fn converse<S>(
    wire: &mut Wire<S>,
    ask: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    hear: impl FnMut(Message) -> Result<(), ReplicationError>,
    after: Duration,
) -> Result<(), ReplicationError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    tokio::time::timeout(after, async {
        wire.send(ask).await?;
        read_answer(wire, hear).await
    })
    .await
    .map_err(|_| ReplicationError::Timeout { what: "answer", after })?
}

async fn read_answer<S>(
    wire: &mut Wire<S>,
    mut hear: impl FnMut(Message) -> Result<(), ReplicationError>,
) -> Result<(), ReplicationError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut failure: Option<ServerError> = None;
    loop {
        let message = match (wire.read(WHAT).await, &failure) {
            (Ok(message), _) => message,
            // A FATAL error is followed by the end of the connection, not by ReadyForQuery.
            (Err(ReplicationError::UnexpectedEnd(_) | ReplicationError::Io(_)), Some(error)) => {
                return Err(error.clone().into());
            }
            (Err(error), _) => return Err(error),
        };
        match message {
            Message::ErrorResponse(body) => failure = Some(parse_server_error(body.fields())?),
            Message::RowDescription(_)
            | Message::CommandComplete(_)
            | Message::NoticeResponse(_)
            | Message::ParameterStatus(_) => {}
            Message::ReadyForQuery(_) => return failure.map_or(Ok(()), |error| Err(error.into())),
            message => hear(message)?,
        }
    }
}

/// A string literal of the replication grammar.
pub(crate) fn render_literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// A quoted identifier of the replication grammar.
pub(super) fn render_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
