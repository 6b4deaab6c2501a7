//! A client for PostgreSQL's replication protocol: connect, ask, make slots. Base backups go through [`crate::replication::base_backup`].

pub mod base_backup;
mod connect;
mod error;
mod manifest;
mod query;
pub mod settings;
mod sql;
pub mod tls;
mod unnamed_server;
pub(crate) mod wal_stream;
pub mod wire;

use std::{collections::BTreeMap, path::PathBuf, str::FromStr, time::Duration};

use pgherd_core::postgres::{
    lsn::Lsn,
    timeline::{TimelineHistory, TimelineId},
};

use postgres_protocol::message::{backend::Message, frontend};

pub use connect::SILENCE_SETTINGS;
use connect::{Session, SessionKind};
pub use error::{ReplicationError, ServerError};
use query::{ANSWER_TIMEOUT, query, query_all, query_within, render_identifier};

pub use query::Row;
pub(crate) use query::render_literal;
pub use sql::SqlClient;
use tls::PostgresTls;
pub use wal_stream::{LiveWal, WalSlot, has_wal};
use wire::parse_server_error;

use crate::wal::find_origin;

/// The server to connect to, and the login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectOptions {
    /// Host name or address; a path starting with `/` is the directory of a unix socket.
    pub host: String,
    /// TCP port, or the number in the unix socket's name.
    pub port: u16,
    /// The name that the server's certificate must carry.
    pub server_name: String,
    /// The role.
    pub user: String,
    /// A database name, only needed for the SQL of a `replication=database` session; `None` for physical replication.
    pub database: Option<String>,
    /// TLS by these files; `None` connects in the clear (unix sockets and tests).
    pub tls: Option<PostgresTls>,
    /// A file with the role's password for SCRAM-SHA-256; not needed with a client certificate.
    pub password_file: Option<PathBuf>,
    /// `application_name` of the session.
    pub application_name: String,
    /// Bound of the whole connect: TCP, TLS and authentication.
    pub connect_timeout: Duration,
    /// The server ends the session when this client has been silent for so long, and keeps all its other settings. This is for a server
    /// that pgherd does not run.
    pub silence_timeout: Option<Duration>,
}

/// Answer of `IDENTIFY_SYSTEM`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SystemIdentity {
    /// The database system identifier.
    pub system_id: String,
    /// The timeline being written (primary) or replayed (standby).
    pub timeline: TimelineId,
    /// The flush position.
    pub lsn: Lsn,
}

/// A physical replication slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotInfo {
    /// WAL from here on is kept; `None` while the slot reserves nothing.
    pub restart_lsn: Option<Lsn>,
    /// The timeline of `restart_lsn`.
    pub timeline: Option<TimelineId>,
}

/// A connection in physical replication mode. Dropping it closes it; a temporary slot goes with it.
#[derive(Debug)]
pub struct ReplicationClient {
    wire: Session,
}

/// A server that owes an answer, data or WAL to a running backup is given up after so long without any.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// A checkpoint may take any time, and a backup's session can't see whether it advances. TCP's keepalives notice a server that is lost, and
/// the operator gives up a Job that reports no progress.
pub(crate) const CHECKPOINT_TIMEOUT: Duration = Duration::MAX;
const DUPLICATE_OBJECT: &str = "42710";
const UNDEFINED_OBJECT: &str = "42704";

impl ReplicationClient {
    /// Connects and authenticates within `connect_timeout`.
    pub async fn connect(options: &ConnectOptions) -> Result<Self, ReplicationError> {
        Ok(Self { wire: connect::connect(options, SessionKind::Replication).await? })
    }

    /// `IDENTIFY_SYSTEM`.
    pub async fn identify_system(&mut self) -> Result<SystemIdentity, ReplicationError> {
        self.identify_system_within(ANSWER_TIMEOUT).await
    }

    async fn identify_system_within(&mut self, within: Duration) -> Result<SystemIdentity, ReplicationError> {
        let row = self.sql("IDENTIFY_SYSTEM", within).await?.into_iter().next().unwrap_or_default();
        Ok(SystemIdentity {
            system_id: column(&row, 0)?.to_owned(),
            timeline: TimelineId(parse_column(&row, 1)?),
            lsn: parse_column(&row, 2)?,
        })
    }

    /// `TIMELINE_HISTORY`; timeline 1 has none and is answered without asking.
    pub async fn timeline_history(&mut self, timeline: TimelineId) -> Result<TimelineHistory, ReplicationError> {
        if timeline.0 <= 1 {
            return Ok(TimelineHistory::root(timeline));
        }
        let row = self.query_row(&format!("TIMELINE_HISTORY {}", timeline.0)).await?;
        Ok(TimelineHistory::parse(timeline, column(&row, 1)?)?)
    }

    /// The origin that the history of a timeline names; see [`crate::wal::claim_archive`].
    ///
    /// # Errors
    /// [`ReplicationError`]; also where the server does not have that history.
    pub async fn timeline_origin(&mut self, timeline: TimelineId) -> Result<Option<String>, ReplicationError> {
        if timeline.0 <= 1 {
            return Ok(None);
        }
        let row = self.query_row(&format!("TIMELINE_HISTORY {}", timeline.0)).await?;
        Ok(find_origin(column(&row, 1)?).map(str::to_owned))
    }

    /// `SHOW name`.
    pub async fn show(&mut self, name: &str) -> Result<String, ReplicationError> {
        let row = self.query_row(&format!("SHOW {}", render_identifier(name))).await?;
        Ok(column(&row, 0)?.to_owned())
    }

    /// The same, or None if the server has no such setting.
    pub async fn show_if_known(&mut self, name: &str) -> Result<Option<String>, ReplicationError> {
        match self.show(name).await {
            Err(error) if error.code() == Some(UNDEFINED_OBJECT) => Ok(None),
            shown => shown.map(Some),
        }
    }

    /// All settings that this login may read, with their names in small letters.
    pub async fn show_all(&mut self) -> Result<BTreeMap<String, String>, ReplicationError> {
        let rows = query(&mut self.wire, "SHOW ALL").await?;
        Ok(rows
            .iter()
            .filter_map(|row| Some((column(row, 0).ok()?.to_lowercase(), column(row, 1).ok()?.to_owned())))
            .collect())
    }

    /// Makes a physical slot, reserving WAL at once if asked; one that exists already is read instead.
    pub async fn create_physical_slot(
        &mut self,
        name: &str,
        temporary: bool,
        reserve: bool,
    ) -> Result<SlotInfo, ReplicationError> {
        let sql = format!(
            "CREATE_REPLICATION_SLOT {}{} PHYSICAL{}",
            render_identifier(name),
            if temporary { " TEMPORARY" } else { "" },
            if reserve { " RESERVE_WAL" } else { "" },
        );
        match query(&mut self.wire, &sql).await {
            Ok(_) => {}
            Err(error) if error.code() == Some(DUPLICATE_OBJECT) => {}
            Err(error) => return Err(error),
        }
        let slot = self.read_slot(name).await?;
        slot.ok_or_else(|| ReplicationError::Protocol(format!("the slot {name} vanished")))
    }

    /// `READ_REPLICATION_SLOT`; `None` when there is no such slot.
    ///
    /// # Errors
    /// [`ReplicationError`]; also for a logical slot.
    pub async fn read_slot(&mut self, name: &str) -> Result<Option<SlotInfo>, ReplicationError> {
        parse_slot(&self.query_row(&render_slot_question(name)).await?)
    }

    /// The same for several slots, in their order.
    pub async fn read_slots(&mut self, names: &[String]) -> Result<Vec<Option<SlotInfo>>, ReplicationError> {
        let questions = Vec::from_iter(names.iter().map(|name| render_slot_question(name)));
        query_all(&mut self.wire, &questions).await?.iter().map(parse_slot).collect()
    }

    /// `DROP_REPLICATION_SLOT`; a slot that is not there is fine.
    ///
    /// # Errors
    /// [`ReplicationError`]; `55006` while the slot is in use.
    pub async fn drop_slot(&mut self, name: &str) -> Result<(), ReplicationError> {
        match query(&mut self.wire, &format!("DROP_REPLICATION_SLOT {}", render_identifier(name))).await {
            Err(error) if error.code() == Some(UNDEFINED_OBJECT) => Ok(()),
            other => other.map(|_| ()),
        }
    }

    /// `server_version_num`, like 150013.
    pub async fn server_version(&mut self) -> Result<u32, ReplicationError> {
        let text = self.show("server_version_num").await?;
        text.parse().map_err(|_| ReplicationError::Protocol(format!("server_version_num is \"{text}\"")))
    }

    /// The WAL segment size in bytes.
    pub async fn wal_segment_bytes(&mut self) -> Result<u64, ReplicationError> {
        let text = self.show("wal_segment_size").await?;
        parse_segment_size(&text).ok_or_else(|| ReplicationError::Protocol(format!("wal_segment_size is \"{text}\"")))
    }

    /// Runs SQL in the session's database and returns its rows; a physical session, which has none, refuses it. It takes a WAL
    /// sender's slot and none of those that clients fill. After a timeout the session is of no more use.
    pub async fn sql(&mut self, sql: &str, within: Duration) -> Result<Vec<Row>, ReplicationError> {
        query_within(&mut self.wire, sql, within).await
    }

    /// Gives up the idle session's connection, for a caller that speaks the protocol itself, such as a logical consumer.
    #[must_use]
    pub fn into_stream(self) -> Box<dyn wire::ByteStream> {
        self.wire.into_stream()
    }

    /// Says goodbye and closes the connection.
    pub async fn close(self) {
        say_goodbye(self.wire).await;
    }

    /// Waits while nothing is asked, and returns when the connection is over, with the reason. Safe to cancel.
    pub(crate) async fn watch(&mut self) -> ReplicationError {
        watch(&mut self.wire).await
    }

    /// The framed connection, for a command with an answer of its own form.
    pub(crate) fn wire(&mut self) -> &mut Session {
        &mut self.wire
    }

    async fn query_row(&mut self, sql: &str) -> Result<Row, ReplicationError> {
        let rows = query(&mut self.wire, sql).await?;
        rows.into_iter().next().ok_or_else(|| ReplicationError::Protocol(format!("{sql} was answered without a row")))
    }
}

fn render_slot_question(name: &str) -> String {
    format!("READ_REPLICATION_SLOT {}", render_identifier(name))
}

fn parse_slot(row: &Row) -> Result<Option<SlotInfo>, ReplicationError> {
    if row.first().is_none_or(Option::is_none) {
        return Ok(None);
    }
    let restart_lsn = row.get(1).is_some_and(Option::is_some).then(|| parse_column(row, 1)).transpose()?;
    let timeline = row.get(2).is_some_and(Option::is_some).then(|| parse_column(row, 2)).transpose()?;
    Ok(Some(SlotInfo { restart_lsn, timeline: timeline.map(TimelineId) }))
}

async fn watch(wire: &mut Session) -> ReplicationError {
    loop {
        match wire.read("an idle session").await {
            Ok(Message::NoticeResponse(_) | Message::ParameterStatus(_)) => {}
            Ok(Message::ErrorResponse(body)) => {
                return parse_server_error(body.fields()).map_or_else(|e| e, Into::into);
            }
            Ok(_) => return ReplicationError::Protocol("a message in an idle session".to_owned()),
            Err(error) => return error,
        }
    }
}

async fn say_goodbye(mut wire: Session) {
    let goodbye = async {
        let sent = wire.send(|buffer| {
            frontend::terminate(buffer);
            Ok(())
        });
        // The server may be gone already: then there is nobody to tell.
        let _ = sent.await;
        wire.shutdown().await;
    };
    let _ = tokio::time::timeout(Duration::from_secs(2), goodbye).await;
}

pub(crate) fn column(row: &Row, index: usize) -> Result<&str, ReplicationError> {
    row.get(index)
        .and_then(Option::as_deref)
        .ok_or_else(|| ReplicationError::Protocol(format!("column {index} is missing")))
}

pub(crate) fn parse_column<T: FromStr>(row: &Row, index: usize) -> Result<T, ReplicationError> {
    let text = column(row, index)?;
    text.parse().map_err(|_| ReplicationError::Protocol(format!("column {index} is \"{text}\"")))
}

/// `16MB`, `1GB`: a power of two from 1 MiB to 1 GiB.
fn parse_segment_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let factor: u64 = match unit {
        "kB" => 1 << 10,
        "MB" => 1 << 20,
        "GB" => 1 << 30,
        _ => return None,
    };
    let bytes = number.parse::<u64>().ok()?.checked_mul(factor)?;
    (bytes.is_power_of_two() && (1 << 20..=1 << 30).contains(&bytes)).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_sizes_are_read_as_the_server_shows_them() {
        assert_eq!(parse_segment_size("16MB"), Some(16 << 20));
        assert_eq!(parse_segment_size("1GB"), Some(1 << 30));
        for wrong in ["", "16", "MB", "3MB", "2GB", "16 MB", "99999999999999999999MB"] {
            assert_eq!(parse_segment_size(wrong), None, "{wrong}");
        }
    }
}
