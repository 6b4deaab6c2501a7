//! A psql with an open transaction. PostgreSQL rolls that back unless [`Transaction::commit`] is called, however the plugin ends.

use std::{io, process::Stdio};

use pgherd_core::postgres::session_settings::{PORTABLE_VALUES, render_statements};
use pgherd_loader::schema::{CLOSE, OPEN, SETTINGS};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdout},
};

use super::{describe_bad_answer, sql::quote_text};
use crate::{
    error::{Error, Result},
    exec::{Server, failed_to_run},
};

pub(crate) struct Transaction {
    server: String,
    psql: Child,
    output: BufReader<ChildStdout>,
}

impl Transaction {
    pub(crate) async fn begin(server: &impl Server, connection: &str) -> Result<Self> {
        let mut transaction = Self::begin_without_sandbox(server, connection).await?;
        let values = render_statements(&PORTABLE_VALUES);
        transaction.execute(&[&values, OPEN, include_str!("restore.sql")].concat()).await?;
        Ok(transaction)
    }

    /// This one does not wait for another logical restore in the same database. It has no functions to call.
    pub(crate) async fn begin_without_sandbox(server: &impl Server, connection: &str) -> Result<Self> {
        let program = ["psql", "-qAtX", "--set=ON_ERROR_STOP=1", "--set=SHOW_CONTEXT=never", "-d", connection];
        let mut psql = server.start(&program, Some(Stdio::piped()))?;
        let output = psql.stdout.take().ok_or_else(|| failed_to_run(io::ErrorKind::BrokenPipe.into()))?;
        let mut transaction = Self { server: server.name().to_owned(), psql, output: BufReader::new(output) };
        // The path is a list, so it is no literal.
        let settings = Vec::from_iter(SETTINGS.into_iter().filter(|(name, _)| *name != "search_path"));
        let path = "SET search_path = pg_catalog, pg_temp;";
        transaction.execute(&[&render_statements(&settings), path, include_str!("begin.sql")].concat()).await?;
        Ok(transaction)
    }

    /// Errors name this server. That is for a psql that runs in another pod than its server.
    pub(super) fn named(self, server: &str) -> Self {
        Self { server: server.to_owned(), ..self }
    }

    /// Records in the WAL how far each of these transactions is undone. `backup/src/losses/marks.rs` reads that.
    pub(crate) async fn mark_undone(&mut self, marks: &[String]) -> Result<()> {
        let marks = quote_text(&json!(marks).to_string());
        let emit = format!(
            "SELECT count(pg_logical_emit_message(true, 'pgherd.undo', mark)) FROM jsonb_array_elements_text({marks}) mark"
        );
        self.ask::<i64>(&emit).await.map(drop)
    }

    /// Runs statements that print nothing, and waits for their end.
    pub(crate) async fn execute(&mut self, statements: &str) -> Result<()> {
        self.ask(&format!("{statements}; SELECT 'null'")).await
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

    /// Locks must not outlive a plugin whose network has failed silently.
    pub(crate) async fn limit_idle_time(&mut self) -> Result<()> {
        self.execute("SET idle_in_transaction_session_timeout = '30s'").await
    }

    pub(crate) async fn commit(mut self) -> Result<()> {
        self.execute(CLOSE).await?;
        self.commit_after("").await
    }

    /// For a transaction without a sandbox. The server commits right after these statements, without waiting for the plugin.
    pub(crate) async fn commit_after(mut self, statements: &str) -> Result<()> {
        self.execute(&format!("{statements}; COMMIT")).await.map_err(|error| Error::UnknownOutcome(Box::new(error)))?;
        self.psql.wait().await.map(drop).map_err(failed_to_run)
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        let sent = match &mut self.psql.stdin {
            Some(input) => input.write_all(bytes).await,
            None => Err(io::ErrorKind::BrokenPipe.into()),
        };
        match sent {
            Ok(()) => Ok(()),
            Err(_) => Err(self.explain_end().await),
        }
    }

    /// Waits for the next bytes that psql prints.
    pub(super) async fn receive<'b>(&mut self, buffer: &'b mut [u8]) -> Result<&'b [u8]> {
        match self.output.read(buffer).await.map_err(failed_to_run)? {
            0 => Err(self.explain_end().await),
            bytes => Ok(&buffer[..bytes]),
        }
    }

    /// The statements must print one line of JSON.
    pub(crate) async fn ask<T: DeserializeOwned>(&mut self, statements: &str) -> Result<T> {
        self.send(format!("{statements};\n").as_bytes()).await?;
        let mut line = String::new();
        if self.output.read_line(&mut line).await.map_err(failed_to_run)? == 0 {
            return Err(self.explain_end().await);
        }
        serde_json::from_str(&line).map_err(|error| describe_bad_answer(&self.server, &error))
    }

    /// psql ends at the first error, which it has printed by then.
    async fn explain_end(&mut self) -> Error {
        self.psql.stdin = None;
        let mut said = Vec::new();
        if let Some(errors) = &mut self.psql.stderr
            && let Err(error) = errors.read_to_end(&mut said).await
        {
            return failed_to_run(error);
        }
        let said = String::from_utf8_lossy(&said).split_whitespace().collect::<Vec<_>>().join(" ");
        let why = if said.is_empty() { "the connection has ended" } else { &said };
        Error::Failed(format!("psql has failed in {}: {why}", self.server))
    }
}
