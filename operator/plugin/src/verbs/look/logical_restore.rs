//! What `--take` and `--undo` share: they copy objects and rows from a restored copy into the running cluster, in one transaction.
//! The copy stays as it is.
//!
//! 1. `catalog` reads the objects of both sides. Their definitions are those that pg_dump writes into its `archive`.
//! 2. `selection` decides which of them to create.
//! 3. `restore` creates them, each with the rights of its owner ([`pgherd_loader::schema`]), and `transfer` moves the rows.

pub(super) mod archive;
pub(super) mod catalog;
pub(super) mod checks;
pub(super) mod host;
pub(super) mod indexes;
pub(super) mod link;
pub(super) mod restore;
pub(super) mod selection;
pub(super) mod sql;
pub(super) mod tables;
pub(super) mod transaction;
pub(super) mod transfer;

use std::{collections::BTreeMap, process::Stdio};

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use tokio::process::Child;

use self::catalog::Catalog;
use crate::{
    error::{Error, Result},
    exec::{EXEC, Instance, Server, name_own_connection},
    objects::Cluster,
    session::Session,
};

/// Shows a line of progress.
pub(super) type Progress<'a> = &'a dyn Fn(&str) -> Result<()>;

/// The servers of one take or undo.
pub(super) struct LogicalRestore<'a, S> {
    /// The restored copy.
    pub from: &'a S,
    /// A second copy, from right after the accident. Only some undos need it.
    pub later: Option<&'a S>,
    /// The primary of the running cluster.
    pub into: &'a S,
    pub progress: Progress<'a>,
    /// The `application_name` of its sessions, which no other logical restore has. It needs no quotes in SQL.
    pub name: String,
}

impl<'a, S: Server> LogicalRestore<'a, S> {
    pub(super) fn new(prefix: &str, from: &'a S, into: &'a S, progress: Progress<'a>) -> Self {
        Self { from, later: None, into, progress, name: format!("{prefix}{}", Timestamp::now().as_microsecond()) }
    }

    /// The objects of a database in the restored copy.
    pub(super) async fn observe_past(&self, database: &str) -> Result<Catalog> {
        indexes::await_indexes(self.from, database, self.progress).await?;
        Catalog::observe(self.from, database).await
    }

    pub(super) fn name_connection(&self, database: &str) -> String {
        format!("{} application_name={}", name_own_connection(database), self.name)
    }

    /// A long statement would go on with its locks after the user has pressed Ctrl-C. This psql waits for the end of its input, which
    /// comes however the plugin ends. It then ends this logical restore's sessions in the running cluster.
    pub(super) fn start_watchdog(&self) -> Result<Child> {
        let end = format!(
            "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = '{}'",
            self.name
        );
        let connection = name_own_connection("postgres");
        let program = ["psql", "-qX", "--output=/dev/null", "-d", &connection, "-f", "-", "-c", &end];
        self.into.start(&program, Some(Stdio::piped()))
    }
}

/// The primaries of the copy and of the running cluster, if the user may run programs in both.
pub(super) async fn find_instances<'a>(
    session: &'a Session,
    copy: &'a Cluster,
    cluster: &'a Cluster,
) -> Result<(Instance<'a>, Instance<'a>)> {
    let (from, into) = checks::choose_pods(copy, cluster)?;
    for pod in [from, into] {
        session.api.require("create", EXEC, pod).await?;
    }
    Ok((Instance { session, pod: from }, Instance { session, pod: into }))
}

/// Like [`Server::query`], but an answer that lacks a field is an error.
pub(super) async fn ask<T: DeserializeOwned>(
    server: &impl Server,
    database: &str,
    script: &str,
    variables: &[(&str, &str)],
) -> Result<T> {
    serde_json::from_value(server.query(database, script, variables).await?)
        .map_err(|error| describe_bad_answer(server.name(), &error))
}

fn describe_bad_answer(server: &str, error: &serde_json::Error) -> Error {
    Error::Failed(format!("The answer from {server} can't be read: {error}"))
}

/// The names of the databases that accept connections, by their OIDs.
pub(super) async fn list_databases(server: &impl Server) -> Result<BTreeMap<i64, String>> {
    ask(server, "postgres", include_str!("databases.sql"), &[]).await
}
