//! Whether the agent could open another session, and the repair of its role and its database if it could not.

use std::{path::Path, process::Stdio};

use tokio::{io::AsyncWriteExt, process::Command};
use tokio_postgres::Row;

use super::{
    binaries::{Binaries, ProgramError, last_words},
    own_database::CREATE_OWN_DATABASE,
    sql::SqlError,
};

/// What a sample has found out about new sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OwnAccess {
    #[default]
    Open,
    /// No connection is left for an ordinary role.
    Full,
    /// A client drops or renames the agent's database, and waits for the agent's session to end.
    InTheWay,
    /// PostgreSQL refuses the agent, with this error if a connection was tried.
    Refused(Option<String>),
}

/// It changes only what is wrong.
pub(super) const REPAIR: &str = include_str!("own_access.sql");

impl OwnAccess {
    /// Reads the answer to `probe/sample.sql`.
    pub(super) fn read(row: &Row) -> Result<Self, SqlError> {
        if !row.get::<_, bool>("is_superuser") {
            return Err(SqlError::NoSuperuser);
        }
        let states = [("is_refused", Self::Refused(None)), ("is_in_the_way", Self::InTheWay), ("is_full", Self::Full)];
        Ok(states.into_iter().find(|(column, _)| row.get(*column)).map_or(Self::Open, |(_, state)| state))
    }
}

/// Runs the repair in single-user mode, which needs no role. The server must be a stopped primary, and `options` those of its start.
pub(super) async fn repair_alone(pgdata: &Path, options: &[String], lacks_database: bool) -> Result<(), ProgramError> {
    let own =
        ["exit_on_error=on", "search_path=pg_catalog", "default_transaction_read_only=off", "statement_timeout=0"];
    let mut command = Command::new(Binaries::observe()?.program("postgres"));
    command.args(["--single", "-j", "-D"]).arg(pgdata);
    command.args(options.iter().map(String::as_str).chain(own).flat_map(|option| ["-c", option]));
    // Roles and databases are shared, and no user has changed this database.
    command.arg("template0").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    // In this mode, an empty line ends a statement.
    let script = format!("{}\n{}", REPAIR.replace("\n\n", "\n"), if lacks_database { CREATE_OWN_DATABASE } else { "" });
    let run = async {
        let mut child = command.spawn()?;
        if let Some(mut input) = child.stdin.take() {
            input.write_all(script.as_bytes()).await?;
        }
        child.wait_with_output().await
    };
    let program = "postgres --single".to_owned();
    match run.await {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => {
            Err(ProgramError::Failed { program, output: last_words(&String::from_utf8_lossy(&output.stderr)) })
        }
        Err(source) => Err(ProgramError::Spawn { program, source }),
    }
}
