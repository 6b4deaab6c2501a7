//! How the other server is reached: by this agent, by PostgreSQL's programs, and by the subscription of a server that follows.

use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use pgherd_backup::replication::tls::{PostgresTls, ServerCheck, TlsError};
use pgherd_core::{
    agent_api::ServerAccess,
    postgres::{
        connection::escape_pgpass,
        quote::render_conninfo,
        session_settings::{Login, NO_TRIGGERS, Setting},
    },
};
use pgherd_protocol::trust::trust_intermediates;
use serde_json::json;
use tokio_postgres::{
    Config, NoTls,
    config::{Host, SslMode, TargetSessionAttrs},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{MigrationError, side::one};
use crate::{
    network::tls::write_private,
    postgres::sql::{Session, SqlError},
};

const REMEMBERED: &str = "access.json";
const CONNECT: Duration = Duration::from_secs(10);
/// A policy must fail a copy, instead of hiding rows from it. The other three are those that a subscriber would choose itself.
const FOR_COPIES: [Setting; 4] =
    [("row_security", "off"), ("DateStyle", "ISO"), ("IntervalStyle", "postgres"), ("extra_float_digits", "3")];

/// Why a server can't be reached as it was said.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    #[error("uri is no connection string: {0}")]
    Uri(#[source] tokio_postgres::Error),
    #[error("uri lacks the {0}")]
    Lacks(&'static str),
    #[error("ca.crt is missing: it has to hold the CA of the server's certificate, unless uri says sslmode=disable")]
    NoAuthority,
    #[error("ca.crt can't be used")]
    Authority(#[from] TlsError),
    #[error("failed to write {path}")]
    File {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// A server, with the files that PostgreSQL's programs need to reach it.
pub(super) struct Access {
    config: Config,
    tls: Option<MakeRustlsConnect>,
    folder: PathBuf,
    login: Login,
}

impl Access {
    /// Reads how the server is reached, and keeps its secrets in `folder`.
    pub(super) fn new(access: &ServerAccess, folder: &Path) -> Result<Self, AccessError> {
        let (uri, is_plain) = split_tls(&access.uri);
        let mut config: Config = uri.parse().map_err(AccessError::Uri)?;
        let has_host = config.get_hosts().iter().any(|host| matches!(host, Host::Tcp(_)));
        for (is_there, what) in
            [(has_host, "host"), (config.get_user().is_some(), "user"), (config.get_password().is_some(), "password")]
        {
            if !is_there {
                return Err(AccessError::Lacks(what));
            }
        }
        config.application_name("pgherd").connect_timeout(CONNECT);
        config.ssl_mode(if is_plain { SslMode::Disable } else { SslMode::Require });
        let ca = access.ca.as_deref().filter(|_| !is_plain);
        if ca.is_none() && !is_plain {
            return Err(AccessError::NoAuthority);
        }
        let mut own = Self { config, tls: None, folder: folder.to_owned(), login: Login::Superuser { major: None } };
        own.write_files(access, ca)?;
        if ca.is_some() {
            let trusted = PostgresTls { ca_file: own.ca(), cert_file: None, key_file: None, check: ServerCheck::Name };
            own.tls = Some(MakeRustlsConnect::new(Arc::unwrap_or_clone(trusted.client_config()?)));
        }
        Ok(own)
    }

    /// The same, and asks the server which settings the login may have.
    pub(super) async fn open(access: &ServerAccess, folder: &Path) -> Result<Self, MigrationError> {
        let mut own = Self { login: Login::Ordinary, ..Self::new(access, folder)? };
        let query =
            "SELECT current_setting('is_superuser')::bool, (current_setting('server_version_num')::int4 / 10000)::oid";
        let row = one(&own.connect("postgres", CONNECT).await?, query, &[]).await?;
        if row.get(0) {
            own.login = Login::Superuser { major: Some(row.get(1)) };
        }
        Ok(own)
    }

    /// For another process in this container: the server that the agent has last reached with this folder.
    pub(super) async fn recall(folder: &Path) -> Result<Self, MigrationError> {
        Self::open(&serde_json::from_slice(&fs::read(folder.join(REMEMBERED))?)?, folder).await
    }

    fn write_files(&self, access: &ServerAccess, ca: Option<&str>) -> Result<(), AccessError> {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&self.folder);
        made.map_err(|source| AccessError::File { path: self.folder.clone(), source })?;
        let password = String::from_utf8_lossy(self.config.get_password().unwrap_or_default()).into_owned();
        for (path, text) in [
            (self.passwords(), format!("*:*:*:*:{}\n", escape_pgpass(&password))),
            (self.folder.join(REMEMBERED), json!(access).to_string()),
            (self.ca(), trust_intermediates(ca.unwrap_or(""))),
        ] {
            if fs::read_to_string(&path).is_ok_and(|known| known == text) {
                continue;
            }
            write_private(&path, text.as_bytes()).map_err(|source| AccessError::File { path, source })?;
        }
        Ok(())
    }

    fn passwords(&self) -> PathBuf {
        self.folder.join("pgpass")
    }

    fn ca(&self) -> PathBuf {
        self.folder.join("ca.crt")
    }

    /// A session in a database, of which every statement may take so long.
    pub(super) async fn connect(&self, database: &str, time_limit: Duration) -> Result<Session, SqlError> {
        let mut config = self.config.clone();
        config.dbname(database).options(self.login.render_options(if self.login == Login::Ordinary {
            &[]
        } else {
            &[NO_TRIGGERS]
        }));
        match &self.tls {
            Some(tls) => Session::open(&config, tls.clone(), time_limit).await,
            None => Session::open(&config, NoTls, time_limit).await,
        }
    }

    /// For programs and servers on this machine, which read the password and the CA from files.
    pub(super) fn conninfo_here(&self, database: &str) -> String {
        let (passwords, ca) = (self.passwords().display().to_string(), self.ca().display().to_string());
        let verified = [("passfile", passwords.as_str()), ("sslmode", "verify-full"), ("sslrootcert", &ca)];
        self.conninfo(database, if self.tls.is_some() { &verified } else { verified.get(..1).unwrap_or_default() })
    }

    /// For a server elsewhere, which has none of these files. Its superusers can read the password.
    pub(super) fn conninfo_there(&self, database: &str) -> String {
        let password = String::from_utf8_lossy(self.config.get_password().unwrap_or_default());
        if self.tls.is_none() {
            return self.conninfo(database, &[("password", &password), ("sslmode", "disable")]);
        }
        // It has no CA to verify by. With channel binding it talks only to a server that knows the password's verifier.
        self.conninfo(database, &[("password", &password), ("sslmode", "require"), ("channel_binding", "require")])
    }

    fn conninfo(&self, database: &str, more: &[(&str, &str)]) -> String {
        let hosts = self.config.get_hosts().iter().map(|host| match host {
            Host::Tcp(name) => name.clone(),
            Host::Unix(path) => path.display().to_string(),
        });
        let hosts = hosts.collect::<Vec<_>>().join(",");
        let ports = self.config.get_ports().iter().map(u16::to_string).collect::<Vec<_>>().join(",");
        let options = self.login.render_options(&FOR_COPIES);
        let mut pairs = vec![
            ("host", hosts.as_str()),
            ("port", if ports.is_empty() { "5432" } else { &ports }),
            ("user", self.config.get_user().unwrap_or_default()),
            ("dbname", database),
            ("connect_timeout", "10"),
            ("options", &options),
        ];
        if self.config.get_target_session_attrs() == TargetSessionAttrs::ReadWrite {
            pairs.push(("target_session_attrs", "read-write"));
        }
        pairs.extend(more);
        render_conninfo(&pairs)
    }
}

/// The URI without what it says of TLS, and whether that is to go without. Whoever is reached by TLS is verified in any case.
fn split_tls(uri: &str) -> (String, bool) {
    let Some((address, parameters)) = uri.trim().split_once('?') else { return (uri.trim().to_owned(), false) };
    let (of_tls, others): (Vec<&str>, Vec<&str>) =
        parameters.split('&').partition(|parameter| parameter.starts_with("ssl"));
    let others = if others.is_empty() { String::new() } else { format!("?{}", others.join("&")) };
    (format!("{address}{others}"), of_tls.contains(&"sslmode=disable"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(uri: &str, ca: Option<&str>) -> Result<(Access, tempfile::TempDir), AccessError> {
        let folder = tempfile::tempdir().unwrap();
        let access = ServerAccess { uri: uri.to_owned(), ca: ca.map(str::to_owned) };
        Access::new(&access, &folder.path().join("x")).map(|access| (access, folder))
    }

    #[test]
    fn secrets_stay_in_files_where_they_can_be_read() {
        let uri = "postgresql://dba:p%3A%5C%27s@a:5433,b:5434/x?sslmode=disable&target_session_attrs=read-write";
        let (server, _folder) = access(uri, None).unwrap();
        let here = server.conninfo_here("it's");
        assert!(here.starts_with("host='a,b' port='5433,5434' user='dba' dbname='it\\'s'"), "{here}");
        assert!(here.contains("target_session_attrs='read-write' passfile=") && !here.contains("sslmode"), "{here}");
        assert_eq!(fs::read_to_string(server.passwords()).unwrap(), "*:*:*:*:p\\:\\\\'s\n");
        assert!(server.conninfo_there("x").ends_with("password='p:\\\\\\'s' sslmode='disable'"));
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
