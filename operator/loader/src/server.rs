//! The primary and its temporary copies, as a process in the primary's pod reaches them.

use std::{collections::BTreeMap, io::Write, path::Path, process::Stdio};

use pgherd_core::postgres::{
    quote::{quote_literal, render_conninfo},
    session_settings::{Login, Setting},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::{
    LoadError,
    database::{Site, sessions::Session},
    error::{Error, Result},
    protocol::CopyLogin,
};

/// The runner does not queue for a lock for long. When it ends, however that happens, the server notices the closed connection in
/// the middle of a statement, and rolls back. A long statement would otherwise go on with its locks.
const SETTINGS: [Setting; 3] =
    [("lock_timeout", "10s"), ("client_min_messages", "error"), ("client_connection_check_interval", "200ms")];

/// A server that answers questions. The plugin asks through psql, so it can also ask an instance that has no runner.
pub trait Query {
    fn name(&self) -> &str;

    /// Runs a query as the superuser. It must return one JSON value.
    fn answer(&self, database: &str, query: &str) -> impl Future<Output = Result<Value>>;
}

/// Like [`Query::answer`], but with `variables`. An answer that lacks a field is an error.
pub async fn ask<T: DeserializeOwned>(
    server: &impl Query,
    database: &str,
    query: &str,
    variables: &[(&str, &str)],
) -> Result<T> {
    serde_json::from_value(server.answer(database, &bind(query, variables)).await?)
        .map_err(|error| Error::Failed(format!("The answer from {} can't be read: {error}", server.name())))
}

/// The names of the databases that accept connections, by their OIDs.
pub(crate) async fn list_databases(server: &impl Query) -> Result<BTreeMap<i64, String>> {
    let query = "SELECT jsonb_object_agg(oid, datname) FROM pg_database WHERE datallowconn AND datconnlimit <> -2";
    ask(server, "postgres", query, &[]).await
}

/// Replaces each `:'name'` with a literal, as psql does. Unlike a parameter, that also works in `SET`.
pub(crate) fn bind(script: &str, variables: &[(&str, &str)]) -> String {
    let mut parts = script.split(":'");
    let mut bound = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let fill =
            |(name, value): &(&str, &str)| Some(quote_literal(value) + part.strip_prefix(name)?.strip_prefix('\'')?);
        bound += &variables.iter().find_map(fill).unwrap_or_else(|| format!(":'{part}"));
    }
    bound
}

#[derive(Clone, Copy)]
pub(crate) struct Server<'a> {
    pub site: &'a Site,
    /// For people.
    pub name: &'a str,
    pub route: Route<'a>,
}

#[derive(Clone, Copy)]
pub(crate) enum Route<'a> {
    /// The socket of the primary.
    Primary,
    Login(&'a CopyLogin),
    /// The folder of a socket that leads to a copy.
    Tunnel(&'a Path),
}

impl<'a> Server<'a> {
    pub(crate) fn primary(site: &'a Site) -> Self {
        Self { site, name: Session::PRIMARY, route: Route::Primary }
    }

    /// Opens a session of the runner, with `more` settings.
    pub(crate) async fn connect(&self, database: &str, application: &str, more: &[Setting]) -> Result<Session> {
        let (site, settings) = (self.site, [SETTINGS.as_slice(), more].concat());
        Ok(match self.route {
            Route::Primary => Session::with_primary(site, database, application, &settings).await?,
            Route::Login(login) => Session::with_copy(site, login, database, &settings).await?,
            Route::Tunnel(folder) => {
                Session::with_socket(site, (folder, Session::COPY), database, application, &settings).await?
            }
        })
    }

    /// The schema of a database in pg_dump's own format. `arguments` are further ones for that program.
    pub(crate) async fn dump(
        &self,
        (database, application): (&str, &str),
        settings: &[Setting],
        arguments: &[&str],
    ) -> Result<Vec<u8>, LoadError> {
        let (site, text) = (self.site, |path: &Path| path.display().to_string());
        let by_socket =
            |folder| vec![("host", text(folder)), ("port", site.port.to_string()), ("user", "postgres".to_owned())];
        let mut passfile = NamedTempFile::new_in(&site.folder)?;
        let (server, mut parameters) = match self.route {
            Route::Primary => (Session::PRIMARY, by_socket(&site.socket)),
            Route::Tunnel(folder) => (Session::COPY, by_socket(folder)),
            Route::Login(login) => {
                passfile.write_all(login.render_secret().as_bytes())?;
                (Session::COPY, login.list_parameters())
            }
        };
        parameters.extend([
            ("dbname", database.to_owned()),
            ("passfile", text(passfile.path())),
            ("options", Login::Superuser { major: Some(site.major) }.render_options(settings)),
            ("application_name", application.to_owned()),
        ]);
        let connection = render_conninfo(&Vec::from_iter(parameters.iter().map(|(key, value)| (*key, value.as_str()))));
        let mut pg_dump = tokio::process::Command::new(&site.pg_dump);
        pg_dump.args([
            "--format=custom",
            "--schema-only",
            "--no-subscriptions",
            "--no-password",
            "--dbname",
            &connection,
        ]);
        let output = pg_dump.args(arguments).stdin(Stdio::null()).kill_on_drop(true).output().await?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            let why = said.lines().next().map_or_else(|| output.status.to_string(), String::from);
            return Err(LoadError::Program { server, why });
        }
        Ok(output.stdout)
    }
}

impl Query for Server<'_> {
    fn name(&self) -> &str {
        self.name
    }

    async fn answer(&self, database: &str, query: &str) -> Result<Value> {
        Ok(self.connect(database, "pgherd", &[]).await?.read_json(query).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_text_even_if_it_looks_like_another_variable() {
        let variables = [("a", "it's :'ab'"), ("ab", "2")];
        assert_eq!(bind("SELECT :'a', :'ab', ':' -- :'c'", &variables), "SELECT 'it''s :''ab''', '2', ':' -- :'c'");
    }
}
