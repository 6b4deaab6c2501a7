//! Reads which of the source's clients use no TLS. That needs an ordinary session, which the login may well be refused.

use std::{collections::BTreeSet, sync::Arc};

use pgherd_backup::replication::{ConnectOptions, tls::ServerCheck};
use pgherd_core::postgres::session_settings::Login;
use tokio_postgres::{
    Config, NoTls,
    config::{ChannelBinding, SslMode},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{CONNECT_TIMEOUT, SourceServer};
use crate::postgres::{
    remote::{AccessError, split_tls},
    sql::{Session, SqlError},
};

const SEES_ALL: &str = "SELECT current_setting('ssl')::bool WHERE pg_has_role('pg_read_all_stats', 'USAGE')";
/// A client on a unix socket has no address, and can't move to another machine as it is.
const PLAIN: &str = "SELECT DISTINCT usename::text, datname::text FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) \
    WHERE NOT ssl AND client_addr IS NOT NULL AND datname IS NOT NULL AND usename <> session_user";

pub(crate) struct PlainSessions {
    /// The role and the database of each.
    pub(crate) clients: BTreeSet<(String, String)>,
    pub(crate) offers_tls: bool,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionsError {
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Sql(#[from] SqlError),
}

impl SourceServer {
    /// None if the login may not see the sessions of other roles.
    pub(crate) async fn observe_plain_sessions(
        &self,
        host: &ConnectOptions,
    ) -> Result<Option<PlainSessions>, SessionsError> {
        let session = self.open_session(host).await?;
        let Some(offers_tls) = session.query(SEES_ALL, &[]).await?.first().map(|row| row.get(0)) else {
            return Ok(None);
        };
        let clients = session.query(PLAIN, &[]).await?.iter().map(|row| (row.get(0), row.get(1))).collect();
        Ok(Some(PlainSessions { clients, offers_tls }))
    }

    async fn open_session(&self, host: &ConnectOptions) -> Result<Session, SessionsError> {
        let given: Config = split_tls(&self.access.uri).0.parse().map_err(AccessError::Uri)?;
        let mut config = Config::new();
        config.host(&host.host).port(host.port).user(&host.user).password(given.get_password().unwrap_or_default());
        config.dbname(given.get_dbname().unwrap_or("postgres")).application_name(&host.application_name);
        config.options(Login::Ordinary.render_options(&[]));
        let Some(tls) = &host.tls else {
            return Ok(Session::open(config.ssl_mode(SslMode::Disable), NoTls, CONNECT_TIMEOUT).await?);
        };
        if tls.check == ServerCheck::Binding {
            config.channel_binding(ChannelBinding::Require);
        }
        let tls = MakeRustlsConnect::new(Arc::unwrap_or_clone(tls.client_config().map_err(AccessError::from)?));
        Ok(Session::open(config.ssl_mode(SslMode::Require), tls, CONNECT_TIMEOUT).await?)
    }
}
