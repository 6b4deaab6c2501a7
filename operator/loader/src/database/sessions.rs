//! A superuser's session with the primary or with the copy. No statement has a timeout, because a table can have any size.

use std::{path::Path, time::Duration};

use bytes::Bytes;
use pgherd_core::postgres::session_settings::Login;
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;
use tokio_postgres::{
    Client, Config, CopyInSink, CopyOutStream, NoTls, Row, SimpleQueryMessage, Socket,
    config::{ChannelBinding, SslMode},
    tls::MakeTlsConnect,
    types::ToSql,
};

use super::Site;
use crate::{LoadError, protocol::CopyLogin, schema::Encoding};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The first probe for a copy that has vanished is sent after this time, and each further one too.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// It is closed when it is dropped.
pub(crate) struct Session {
    client: Client,
    connection: JoinHandle<()>,
    server: &'static str,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Session {
    pub(crate) const PRIMARY: &str = "the primary";
    pub(crate) const COPY: &str = "the temporary copy";

    pub(crate) async fn with_primary(
        site: &Site,
        database: &str,
        application: &str,
        settings: &[(&str, &str)],
    ) -> Result<Self, LoadError> {
        Self::with_socket(site, (&site.socket, Self::PRIMARY), database, application, settings).await
    }

    /// The socket in this `folder` leads to the `server`.
    pub(crate) async fn with_socket(
        site: &Site,
        (folder, server): (&Path, &'static str),
        database: &str,
        application: &str,
        settings: &[(&str, &str)],
    ) -> Result<Self, LoadError> {
        let mut config = configure(site, database, settings);
        config.host(folder.display().to_string()).port(site.port).user("postgres").application_name(application);
        Self::open(&config, NoTls, server).await
    }

    pub(crate) async fn with_copy(
        site: &Site,
        login: &CopyLogin,
        database: &str,
        settings: &[(&str, &str)],
    ) -> Result<Self, LoadError> {
        let mut config = configure(site, database, settings);
        config.host(&login.host).port(login.port).user(&login.user).password(&login.password);
        config.application_name(&login.user).keepalives_idle(KEEPALIVE).keepalives_interval(KEEPALIVE);
        if login.is_encrypted {
            config.ssl_mode(SslMode::Require).channel_binding(ChannelBinding::Require);
        }
        match site.tls.clone().filter(|_| login.is_encrypted) {
            Some(tls) => Self::open(&config, tls, Self::COPY).await,
            None => Self::open(&config, NoTls, Self::COPY).await,
        }
    }

    async fn open<T>(config: &Config, tls: T, server: &'static str) -> Result<Self, LoadError>
    where
        T: MakeTlsConnect<Socket, Stream: Send + 'static>,
    {
        let (client, connection) = config.connect(tls).await.map_err(|source| LoadError::Sql { server, source })?;
        // The next statement fails if the connection has.
        Ok(Self { client, connection: tokio::spawn(async move { drop(connection.await) }), server })
    }

    pub(crate) fn name_error(&self, source: tokio_postgres::Error) -> LoadError {
        LoadError::Sql { server: self.server, source }
    }

    pub(crate) async fn execute(&self, statements: &str) -> Result<(), LoadError> {
        self.client.batch_execute(statements).await.map_err(|source| self.name_error(source))
    }

    /// Like [`Self::execute`], but returns PostgreSQL's words if the statements are at fault. An open transaction is then rolled back.
    pub(crate) async fn attempt(&self, statements: &str) -> Result<Option<String>, LoadError> {
        let Err(error) = self.execute(statements).await else { return Ok(None) };
        let why = error.blame_object()?;
        self.execute("ROLLBACK").await.map(|()| Some(why))
    }

    pub(crate) async fn query(&self, query: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Vec<Row>, LoadError> {
        self.client.query(query, values).await.map_err(|source| self.name_error(source))
    }

    pub(crate) async fn one(&self, query: &str) -> Result<Row, LoadError> {
        self.client.query_one(query, &[]).await.map_err(|source| self.name_error(source))
    }

    /// The first column of all rows of these statements, as text.
    pub(crate) async fn list(&self, statements: &str) -> Result<Vec<String>, LoadError> {
        let messages = self.client.simple_query(statements).await.map_err(|source| self.name_error(source))?;
        let read = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => row.get(0).map(String::from),
            _ => None,
        };
        Ok(messages.iter().filter_map(read).collect())
    }

    /// The JSON value that the last of these statements returns.
    pub(crate) async fn read_json<T: DeserializeOwned>(&self, statements: &str) -> Result<T, LoadError> {
        Ok(serde_json::from_str(&self.list(statements).await?.pop().unwrap_or_default())?)
    }

    /// The one JSON value of a query. Its texts are carried as the `encoding` says.
    pub(crate) async fn ask<T: DeserializeOwned>(&self, query: &str, encoding: &Encoding) -> Result<T, LoadError> {
        Ok(encoding.parse_answer(self.one(&Encoding::render_question(query)).await?.get(0))?)
    }

    /// The same for texts that become part of statements. PostgreSQL converts them in both directions.
    pub(crate) async fn ask_for_names<T: DeserializeOwned>(&self, query: &str) -> Result<T, LoadError> {
        Ok(serde_json::from_str(self.one(&format!("SELECT ({query}\n)::text")).await?.get(0))?)
    }

    pub(crate) async fn copy_out(&self, statement: &str) -> Result<CopyOutStream, LoadError> {
        self.client.copy_out(statement).await.map_err(|source| self.name_error(source))
    }

    pub(crate) async fn copy_in(&self, statement: &str) -> Result<CopyInSink<Bytes>, LoadError> {
        self.client.copy_in(statement).await.map_err(|source| self.name_error(source))
    }
}

fn configure(site: &Site, database: &str, settings: &[(&str, &str)]) -> Config {
    let mut config = Config::new();
    let options = Login::Superuser { major: Some(site.major) }.render_options(settings);
    config.dbname(database).options(options).connect_timeout(CONNECT_TIMEOUT);
    config
}
