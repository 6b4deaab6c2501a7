//! A session with an open transaction. PostgreSQL rolls that back unless [`Transaction::commit`] is called, however the runner ends.

use pgherd_core::postgres::session_settings::PORTABLE_VALUES;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use super::sql::quote_text;
use crate::{
    database::sessions::Session,
    error::{Error, Result},
    runner::run::Run,
    schema::{CLOSE, OPEN, SETTINGS},
    server::{Server, ask},
};

/// The OID changes if another database gets the name. The server's start changes with a failover and with a restore in place.
const IDENTITY: &str = "SELECT to_jsonb(concat(oid, ' ', extract(epoch FROM pg_postmaster_start_time()))) \
    FROM pg_database WHERE datname = current_database()";

/// The database in the primary for which a plan is made. A person may take hours to agree to the plan, and no lock is held meanwhile.
pub(crate) struct PlannedDatabase {
    pub name: String,
    identity: String,
}

impl PlannedDatabase {
    /// This must come before all that the plan reads in the database.
    pub(crate) async fn observe(primary: &Server<'_>, name: &str) -> Result<Self> {
        Ok(Self { name: name.to_owned(), identity: ask(primary, name, IDENTITY, &[]).await? })
    }

    /// Begins a transaction there, unless the name means another database by now.
    pub(crate) async fn begin(&self, run: &Run<'_>) -> Result<Transaction> {
        let mut transaction = Transaction::begin(run, &run.primary, &self.name).await?;
        if transaction.ask::<String>(IDENTITY).await? != self.identity {
            return Err(Error::Refused(format!(
                "the database {} was replaced or restarted since the plan was made. Repeat the command.",
                self.name
            )));
        }
        Ok(transaction)
    }
}

pub(crate) struct Transaction {
    pub(super) session: Session,
}

impl Transaction {
    /// It waits for any other logical restore in the same database.
    pub(crate) async fn begin(run: &Run<'_>, server: &Server<'_>, database: &str) -> Result<Self> {
        let mut transaction = Self::begin_without_sandbox(run, server, database).await?;
        transaction.execute(&[OPEN, include_str!("restore.sql")].concat()).await?;
        Ok(transaction)
    }

    /// This one waits for nobody, and has no functions to call.
    pub(crate) async fn begin_without_sandbox(run: &Run<'_>, server: &Server<'_>, database: &str) -> Result<Self> {
        let settings = [SETTINGS.as_slice(), &PORTABLE_VALUES].concat();
        let mut transaction = Self { session: server.connect(database, &run.application, &settings).await? };
        transaction.execute("BEGIN ISOLATION LEVEL READ COMMITTED; SET CONSTRAINTS ALL IMMEDIATE").await?;
        Ok(transaction)
    }

    /// Records in the WAL how far each of these transactions is undone. `backup/src/losses/marks.rs` reads that.
    pub(crate) async fn mark_undone(&mut self, marks: &[String]) -> Result<()> {
        let marks = quote_text(&json!(marks).to_string());
        self.execute(&format!(
            "SELECT count(pg_logical_emit_message(true, 'pgherd.undo', mark)) FROM jsonb_array_elements_text({marks}) mark"
        ))
        .await
    }

    pub(crate) async fn execute(&mut self, statements: &str) -> Result<()> {
        Ok(self.session.execute(statements).await?)
    }

    /// The last statement must return one JSON value.
    pub(crate) async fn ask<T: DeserializeOwned>(&mut self, statements: &str) -> Result<T> {
        Ok(self.session.read_json(statements).await?)
    }

    /// Calls a function of the schema `pgherd_rescue`.
    pub(crate) async fn call<T: DeserializeOwned>(&mut self, function: &str, argument: &impl Serialize) -> Result<T> {
        let argument = quote_text(&json!(argument).to_string());
        self.ask(&format!("SELECT coalesce(to_jsonb(pgherd_rescue.{function}({argument})), 'null')")).await
    }

    /// Calls a function whose result is of no interest.
    pub(crate) async fn perform(&mut self, function: &str, argument: &impl Serialize) -> Result<()> {
        self.call::<serde::de::IgnoredAny>(function, argument).await.map(drop)
    }

    /// Locks must not stay while the runner waits for a copy that has stopped answering.
    pub(crate) async fn limit_idle_time(&mut self) -> Result<()> {
        self.execute("SET idle_in_transaction_session_timeout = '30s'").await
    }

    pub(crate) async fn commit(mut self, run: &Run<'_>) -> Result<()> {
        self.execute(CLOSE).await?;
        self.commit_after(run, "").await
    }

    /// For a transaction without a sandbox. The server commits right after these statements, without waiting for the runner.
    pub(crate) async fn commit_after(mut self, run: &Run<'_>, statements: &str) -> Result<()> {
        run.commit(self.execute(&format!("{statements}; COMMIT"))).await
    }
}
