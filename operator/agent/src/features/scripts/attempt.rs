//! Counts the attempts at a script that never came to an end. A script that crashes PostgreSQL must not go on to crash one primary after
//! the other, so each attempt is committed to the database before the script begins.
//!
//! An attempt is a function in the schema `pgherd_scripts`, and its comment has the count. The script's transaction calls the function,
//! which stores the script's record and drops itself. So the function remains exactly if that transaction did not commit.

use std::time::Duration;

use pgherd_core::postgres::{
    quote::{quote_identifier, quote_literal},
    session_settings::HIDDEN,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{error::ScriptError, records::Record};
use crate::postgres::sql::{Session, SqlError};

/// The first interruption may be a coincidence.
const MAX_INTERRUPTIONS: u32 = 2;
/// Where commits wait for no replica, the replicas get this long to receive an attempt.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(5);

const COMMENT: &str = "SELECT obj_description(to_regprocedure($1), 'pg_proc')";
/// No other session has both this process ID and this start time. The names must not depend on the script's `search_path`.
const OWN_SESSION: &str = "SELECT pg_catalog.concat(pid, ' ', extract(epoch FROM backend_start)) \
    FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid())";
const LAGGING: &str = "SELECT FROM pg_stat_replication WHERE state = 'streaming' AND flush_lsn < $1::text::pg_lsn";

/// How often one text of a script was begun without an end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Interruptions {
    sha256: String,
    count: u32,
}

impl Interruptions {
    /// The stored count for this text. Another text begins at zero.
    pub(super) fn parse(stored: &str, sha256: &str) -> Self {
        let known = serde_json::from_str::<Self>(stored).ok().filter(|known| known.sha256 == sha256);
        known.unwrap_or_else(|| Self { sha256: sha256.to_owned(), count: 0 })
    }

    /// The count to store before another attempt begins.
    ///
    /// # Errors
    /// [`ScriptError::Failed`] if the text has had all its attempts.
    pub(super) fn count_another(&self) -> Result<Self, ScriptError> {
        if self.count >= MAX_INTERRUPTIONS {
            return Err(ScriptError::Failed(
                "it was interrupted twice, so it may crash PostgreSQL, for example by using up the memory. \
                 pgherd runs it again only when its text changes"
                    .to_owned(),
            ));
        }
        Ok(Self { count: self.count + 1, ..self.clone() })
    }

    pub(super) fn render(&self) -> String {
        json!(self).to_string()
    }
}

/// One attempt at a script. All its statements run in the superuser's session.
pub(super) struct Attempt<'a> {
    admin: &'a Session,
    function: String,
    before: Interruptions,
}

impl<'a> Attempt<'a> {
    /// Opens a transaction. It waits for an earlier attempt that is still committing, so the script's record is final afterwards.
    pub(super) async fn open(admin: &'a Session, name: &str, sha256: &str) -> Result<Self, SqlError> {
        let function = format!("pgherd_scripts.{}()", quote_identifier(&format!("record_{name}")));
        admin.execute("BEGIN; SET LOCAL synchronous_commit = on").await?;
        let rows = admin.query(COMMENT, &[&function]).await?;
        let stored = rows.first().and_then(|row| row.get::<_, Option<&str>>(0)).unwrap_or_default();
        admin.execute(&format!("DROP FUNCTION IF EXISTS {function}")).await?;
        Ok(Self { admin, function, before: Interruptions::parse(stored, sha256) })
    }

    /// Commits the attempt. With it, `role` can store this one record and nothing else. The statements of the `hidden` session
    /// then stay out of the log.
    pub(super) async fn commit(
        &self,
        name: &str,
        role: &str,
        record: &Record,
        hidden: Option<&Session>,
    ) -> Result<(), ScriptError> {
        let (function, role) = (&self.function, quote_identifier(role));
        let hiding = match hidden {
            Some(session) => render_hiding(session).await?,
            None => String::new(),
        };
        let body = quote_literal(&format!("{hiding}{}; DROP FUNCTION {function}", record.render(name)));
        let comment = self.render_comment(&self.before.count_another()?);
        let statements = format!(
            "CREATE FUNCTION {function} RETURNS void LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp \
             SET session_replication_role = replica SET client_min_messages = warning AS {body}; \
             {comment}; REVOKE ALL ON FUNCTION {function} FROM PUBLIC; \
             GRANT EXECUTE ON FUNCTION {function} TO {role}; GRANT USAGE ON SCHEMA pgherd_scripts TO {role}; COMMIT"
        );
        // A commit that waits for replicas has happened already. Giving up on it would count an attempt that never began.
        self.admin.execute_within(&statements, Duration::MAX).await?;
        Ok(self.await_replicas().await?)
    }

    async fn await_replicas(&self) -> Result<(), SqlError> {
        let rows = self.admin.query("SELECT pg_current_wal_lsn()::text", &[]).await?;
        let position: String = rows.iter().map(|row| row.get::<_, &str>(0)).collect();
        let deadline = Instant::now() + REPLICATION_TIMEOUT;
        while Instant::now() < deadline && !self.admin.query(LAGGING, &[&position]).await?.is_empty() {
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// The statement with which the script's transaction stores the record.
    pub(super) fn render_call(&self) -> String {
        format!("SELECT {}", self.function)
    }

    /// Takes the attempt back, because the script has ended with an error or was stopped by pgherd.
    pub(super) async fn take_back(&self) {
        let statement = match self.before.count {
            0 => format!("DROP FUNCTION IF EXISTS {}", self.function),
            _ => self.render_comment(&self.before),
        };
        if let Err(error) = self.admin.execute(&format!("SET LOCAL synchronous_commit = local; {statement}")).await {
            tracing::warn!(error = %error, "failed to take an attempt at a script back, so it counts as an interruption");
        }
    }

    fn render_comment(&self, interruptions: &Interruptions) -> String {
        format!("COMMENT ON FUNCTION {} IS {}", self.function, quote_literal(&interruptions.render()))
    }
}

/// Only a superuser may turn the log off, so the attempt's function does that. It works for this one session, or else the script's role
/// could call it to hide any statement.
async fn render_hiding(session: &Session) -> Result<String, SqlError> {
    let own: String = session.query(OWN_SESSION, &[]).await?.iter().map(|row| row.get::<_, &str>(0)).collect();
    let settings = HIDDEN.map(|(name, value)| format!("set_config('{name}', '{value}', true)")).join(", ");
    Ok(format!("SELECT {settings} WHERE ({OWN_SESSION}) = {}; ", quote_literal(&own)))
}
