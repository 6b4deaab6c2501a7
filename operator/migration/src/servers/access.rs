//! How the other server is reached: by this agent, by PostgreSQL's programs, and by the subscription of a server that follows.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use pgherd_backup::replication::tls::{PostgresTls, ServerCheck};
use pgherd_core::{
    agent_api::{MigrationOptions, MigrationRequest, ServerAccess},
    moving::{databases::MAINTENANCE_DATABASE, ssl_mode::SslMode},
    postgres::session_settings::{Login, NO_TRIGGERS, Setting},
};
use pgherd_sessions::{
    remote::{AccessError, Remote, keep_secret, split_tls},
    sql::{Session, SqlError},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio_postgres::{
    NoTls,
    config::{self, ChannelBinding, TargetSessionAttrs},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{
    kind::ServerKind,
    statements::{LEFT_OUT_EXTENSIONS, LEFT_OUT_SCHEMAS, NAME},
};
use crate::MigrationError;

const REMEMBERED: &str = "access.json";
const CONNECT: Duration = Duration::from_secs(10);
/// A policy must fail a copy, instead of hiding rows from it. The other three are those that a subscriber would choose itself.
pub(crate) const FOR_COPIES: [Setting; 4] =
    [("row_security", "off"), ("DateStyle", "ISO"), ("IntervalStyle", "postgres"), ("extra_float_digits", "3")];

/// The folder for the source's secrets, below [`crate::Instance::run`].
pub(crate) fn name_folder(run: &Path) -> PathBuf {
    run.join(NAME).join("source")
}

/// All that is needed to reach the source. No `Debug`: it holds a password.
#[derive(Serialize, Deserialize)]
struct Description {
    server: ServerAccess,
    allows_verify_ca: bool,
    options: MigrationOptions,
}

/// The source, with the files that PostgreSQL's programs need to reach it.
pub(crate) struct Access {
    remote: Remote,
    tls: Option<MakeRustlsConnect>,
    login: Login,
    /// The database for questions about the whole server.
    admin_database: String,
    pub(crate) options: MigrationOptions,
}

impl Access {
    /// Reads how the server is reached, and keeps its secrets in `folder`.
    fn new(description: &Description, folder: &Path) -> Result<Self, AccessError> {
        let Description { server, allows_verify_ca, options } = description;
        let (_, of_tls) = split_tls(&server.uri);
        let of_tls = Vec::from_iter(of_tls.iter().map(String::as_str));
        let mode = SslMode::parse_for_migration(&of_tls, server.ca.is_some(), *allows_verify_ca);
        let mut remote = Remote::new(server, folder, mode)?;
        remote.config.application_name("pgherd").connect_timeout(CONNECT);
        remote.config.ssl_mode(if remote.tls.is_none() { config::SslMode::Disable } else { config::SslMode::Require });
        if remote.tls.as_ref().is_some_and(|tls| tls.check == ServerCheck::Binding) {
            remote.config.channel_binding(ChannelBinding::Require);
        }
        keep_secret(folder, REMEMBERED, &json!(description).to_string())?;
        let tls = remote.tls.as_ref().map(PostgresTls::client_config).transpose()?;
        let tls = tls.map(|config| MakeRustlsConnect::new(Arc::unwrap_or_clone(config)));
        let admin_database = MAINTENANCE_DATABASE.to_owned();
        Ok(Self { remote, tls, login: Login::Ordinary, admin_database, options: options.clone() })
    }

    /// The same, and asks the server which settings the login may have.
    pub(crate) async fn open(request: &MigrationRequest, folder: &Path) -> Result<Self, MigrationError> {
        let (server, options) = (request.source.clone(), request.options.clone());
        Self::new(&Description { server, allows_verify_ca: request.allows_verify_ca, options }, folder)?.log_in().await
    }

    /// For another process in this container: the server that the agent has last reached with this folder.
    pub(crate) async fn recall(folder: &Path) -> Result<Self, MigrationError> {
        Self::new(&serde_json::from_slice(&fs::read(folder.join(REMEMBERED))?)?, folder)?.log_in().await
    }

    async fn log_in(mut self) -> Result<Self, MigrationError> {
        let named = self.remote.config.get_dbname().filter(|name| *name != MAINTENANCE_DATABASE).map(str::to_owned);
        let session = match (self.connect_admin(CONNECT).await, named) {
            // A hosted service may lack the database `postgres`, or keep it to itself.
            (Err(error), Some(name)) if error.lacks_database() => {
                self.admin_database = name;
                self.connect_admin(CONNECT).await?
            }
            (session, _) => session?,
        };
        let query =
            "SELECT current_setting('is_superuser')::bool, (current_setting('server_version_num')::int4 / 10000)::oid";
        let row = session.one(query, &[]).await?;
        if row.get(0) {
            self.login = Login::Superuser { major: Some(row.get(1)) };
        }
        Ok(self)
    }

    pub(crate) fn kind(&self) -> ServerKind {
        if self.login == Login::Ordinary { ServerKind::Hosted } else { ServerKind::SelfManaged }
    }

    /// A session for questions about the whole server.
    pub(crate) async fn connect_admin(&self, time_limit: Duration) -> Result<Session, SqlError> {
        self.connect(&self.admin_database, time_limit).await
    }

    /// A session in a database, of which every statement may take so long.
    pub(crate) async fn connect(&self, database: &str, time_limit: Duration) -> Result<Session, SqlError> {
        let (schemas, extensions) =
            (json!(self.options.left_out_schemas).to_string(), json!(self.options.left_out_extensions).to_string());
        let mut settings =
            vec![("default_tablespace", ""), (LEFT_OUT_SCHEMAS, schemas.as_str()), (LEFT_OUT_EXTENSIONS, &extensions)];
        settings.extend(self.kind().can_skip_triggers().then_some(NO_TRIGGERS));
        let mut config = self.remote.config.clone();
        config.dbname(database).options(self.login.render_options(&settings));
        self.open_session(&config, time_limit).await
    }

    /// Finds out whether the server admits another role with this password.
    pub(crate) async fn log_in_as(&self, role: &str, password: &str, database: &str) -> Result<(), SqlError> {
        let mut config = self.remote.config.clone();
        config.user(role).password(password).dbname(database);
        self.open_session(&config, CONNECT).await.map(drop)
    }

    async fn open_session(&self, config: &config::Config, time_limit: Duration) -> Result<Session, SqlError> {
        match &self.tls {
            Some(tls) => Session::open(config, tls.clone(), time_limit).await,
            None => Session::open(config, NoTls, time_limit).await,
        }
    }

    /// The first host with its port, and the login.
    pub(crate) fn name_address(&self) -> (String, u16, String) {
        let (host, port) = self.remote.list_hosts().into_iter().next().unwrap_or_default();
        (host, port, self.remote.config.get_user().unwrap_or_default().to_owned())
    }

    /// For programs and servers on this machine, which read the password and the CA from files.
    pub(crate) fn conninfo_here(&self, database: &str) -> String {
        let options = self.login.render_options(&FOR_COPIES);
        let mut pairs = vec![("dbname", database), ("connect_timeout", "10"), ("options", &options)];
        if self.remote.config.get_target_session_attrs() == TargetSessionAttrs::ReadWrite {
            pairs.push(("target_session_attrs", "read-write"));
        }
        self.remote.render_conninfo(&self.remote.list_hosts(), &pairs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(uri: &str, ca: Option<&str>) -> Result<(Access, tempfile::TempDir), AccessError> {
        let folder = tempfile::tempdir().unwrap();
        let server = ServerAccess { uri: uri.to_owned(), ca: ca.map(str::to_owned) };
        let description = Description { server, allows_verify_ca: true, options: MigrationOptions::default() };
        Access::new(&description, &folder.path().join("x")).map(|access| (access, folder))
    }

    #[test]
    fn secrets_stay_in_files_where_they_can_be_read() {
        let uri = "postgresql://dba:p%3A%5C%27s@a:5433,b:5434/x?sslmode=disable&target_session_attrs=read-write";
        let (server, _folder) = access(uri, None).unwrap();
        let here = server.conninfo_here("it's");
        assert!(here.starts_with("host='a,b' port='5433,5434' user='dba' passfile="), "{here}");
        assert!(here.contains(" dbname='it\\'s' ") && !here.contains("password"), "{here}");
        assert!(here.ends_with("target_session_attrs='read-write' sslmode='disable'"), "{here}");
        assert_eq!(fs::read_to_string(&server.remote.passfile).unwrap(), "*:*:*:*:p\\:\\\\'s\n");
    }

    #[test]
    fn each_usual_spelling_leads_to_the_same_server() {
        let uri = "postgresql://mover:a%20'%3Fsslmode=x@old/shop?sslmode=disable";
        for spelling in [
            uri.to_owned(),
            format!("\u{feff}{uri}\r\n"),
            format!("\"{uri}\""),
            format!("psql '{uri}'"),
            format!("{uri}&gssencmode=disable&client_encoding=UTF8"),
            r"host=old user=mover password='a \'?sslmode=x' sslmode=disable dbname=shop".to_owned(),
            r"sslmode = 'disable' gssencmode=prefer host = old user=mover password=a\ \'?sslmode=x dbname='shop'"
                .to_owned(),
        ] {
            let (server, _folder) = access(&spelling, None).unwrap_or_else(|error| panic!("{spelling}: {error}"));
            let config = &server.remote.config;
            assert_eq!((config.get_password(), config.get_dbname()), (Some(&b"a '?sslmode=x"[..]), Some("shop")));
            assert_eq!((server.name_address(), server.tls.is_none()), (("old".into(), 5432, "mover".into()), true));
        }
        for unusable in [&format!("{uri}&gssencmode=require"), "host=old user=mover password='a sslmode=disable"] {
            assert!(matches!(access(unusable, None), Err(AccessError::Uri(_))), "{unusable}");
        }
    }

    #[test]
    fn what_is_missing_is_named() {
        let refusal = |uri: &str, ca| access(uri, ca).err().map(|error| error.to_string()).unwrap_or_default();
        assert_eq!(refusal("postgresql://h/x?sslmode=disable", None), "uri lacks the user");
        assert_eq!(refusal("postgresql://u@h/x?sslmode=disable", None), "uri lacks the password");
        assert!(
            refusal("postgresql://u:p@h/x?sslmode=verify-full&sslrootcert=a", None).starts_with("ca.crt is missing")
        );
        assert_eq!(refusal("postgresql://u:p@h/x", Some("none")), "ca.crt can't be used");
        assert!(refusal("shop", None).starts_with("uri is no connection string"));
    }
}
