//! Runs programs in an instance through `kubectl exec`, which knows every way to reach a pod and handles the terminal on every platform.
//! No shell is involved, and SQL gets the users' text only as variables of psql.

use std::process::{Command, Output, Stdio};

use pgherd_core::postgres::{
    quote::render_conninfo,
    session_settings::{Login, Setting},
};
use pgherd_loader::{error::Error as RunError, server::Query};
use serde_json::Value;
use tokio::io::AsyncWriteExt;

use crate::{
    api::Kind,
    error::{Error, Result},
    session::Session,
};

pub(crate) const EXEC: Kind = Kind("v1", "pods/exec");
/// pgherd's own program in an instance. The init container puts it there.
pub(crate) const PROGRAM: &str = "/run/pgherd/bin/pgherd";

/// The plugin's own SQL does not queue for a lock for long, and prints no notices.
const SETTINGS: [Setting; 2] = [("lock_timeout", "10s"), ("client_min_messages", "error")];

/// The container of PostgreSQL in one pod.
#[derive(Clone, Copy)]
pub(crate) struct Instance<'a> {
    pub session: &'a Session,
    pub pod: &'a str,
}

impl Instance<'_> {
    /// The program and its arguments are still to be added. `flags` are for `kubectl exec`.
    pub(crate) fn build_command(&self, flags: &[&str]) -> Command {
        let connection = &self.session.connection;
        let mut kubectl = Command::new("kubectl");
        kubectl.arg("exec").args(connection.to_arguments());
        kubectl.args(connection.request_timeout.map(|limit| format!("--request-timeout={}ms", limit.as_millis())));
        kubectl.args(flags).args([self.pod, "-c", "postgres", "--"]);
        kubectl
    }
}

impl Server for Instance<'_> {
    fn name(&self) -> &str {
        self.pod
    }

    fn build_launcher(&self, has_input: bool) -> Command {
        self.build_command(if has_input { &["-i"] } else { &[] })
    }
}

/// A PostgreSQL beside which programs can be run. Tests have one without Kubernetes.
pub(crate) trait Server {
    fn name(&self) -> &str;

    /// A command that runs its further arguments as a program beside the server.
    fn build_launcher(&self, has_input: bool) -> Command;

    /// Starts a program whose output is captured. Dropping the child ends kubectl, and with it the program's input.
    fn start(&self, program: &[&str], input: Option<Stdio>) -> Result<tokio::process::Child> {
        let mut kubectl = tokio::process::Command::from(self.build_launcher(input.is_some()));
        kubectl.args(program).stdin(input.unwrap_or_else(Stdio::null)).stdout(Stdio::piped()).stderr(Stdio::piped());
        kubectl.kill_on_drop(true).spawn().map_err(failed_to_run)
    }

    /// Runs a program with this input to its end. The caller judges its exit code.
    async fn feed(&self, program: &[&str], text: &str) -> Result<Output> {
        let mut child = self.start(program, Some(Stdio::piped()))?;
        let input = child.stdin.take();
        let send = async move {
            match input {
                Some(mut input) => input.write_all(text.as_bytes()).await,
                None => Ok(()),
            }
        };
        let (sent, output) = tokio::join!(send, child.wait_with_output());
        let output = output.map_err(failed_to_run)?;
        // A program that fails may not have read its input, and says more about the cause.
        if output.status.success() { sent.map(|()| output).map_err(failed_to_run) } else { Ok(output) }
    }

    /// Runs a script as the superuser. It must print one JSON value.
    async fn query(&self, database: &str, script: &str, variables: &[(&str, &str)]) -> Result<Value> {
        let connection = name_own_connection(database);
        let variables: Vec<String> = variables.iter().map(|(name, value)| format!("--set={name}={value}")).collect();
        let mut program = vec!["psql", "-qAtX", "--set=ON_ERROR_STOP=1", "-d", &connection];
        program.extend(variables.iter().map(String::as_str));
        let output = self.feed(&program, script).await?;
        if !output.status.success() {
            return Err(Error::Failed(format!("psql has failed in {}: {}", self.name(), describe_failure(&output))));
        }
        serde_json::from_slice(&output.stdout)
            .map_err(|error| Error::Failed(format!("The answer of psql in {} can't be read: {error}", self.name())))
    }
}

/// Lets the loader's checks ask a server through psql.
pub(crate) struct Psql<'a, S>(pub &'a S);

impl<S: Server> Query for Psql<'_, S> {
    fn name(&self) -> &str {
        self.0.name()
    }

    async fn answer(&self, database: &str, query: &str) -> std::result::Result<Value, RunError> {
        self.0.query(database, query, &[]).await.map_err(|error| RunError::Failed(error.to_string()))
    }
}

/// The connection string for the plugin's own SQL.
pub(crate) fn name_own_connection(database: &str) -> String {
    let options = Login::Superuser { major: None }.render_options(&SETTINGS);
    render_conninfo(&[("dbname", database), ("user", "postgres"), ("client_encoding", "UTF8"), ("options", &options)])
}

pub(crate) fn failed_to_run(error: std::io::Error) -> Error {
    Error::Io("run kubectl".to_owned(), error)
}

/// What the program or kubectl has said against it.
pub(crate) fn describe_failure(output: &Output) -> String {
    let said = String::from_utf8_lossy(&output.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    if said.is_empty() { format!("kubectl ended with {}", output.status) } else { said }
}

/// A database as a connection string: PostgreSQL's programs would misread a bare name with `=` in it.
pub(crate) fn name_database(name: &str) -> String {
    render_conninfo(&[("dbname", name)])
}
