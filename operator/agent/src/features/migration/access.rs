//! How the other server is reached: by this agent, by PostgreSQL's programs, and by the subscription of a server that follows.

use std::{fs, path::Path, sync::Arc, time::Duration};

use pgherd_backup::replication::tls::{PostgresTls, ServerCheck};
use pgherd_core::{
    agent_api::ServerAccess,
    postgres::{
        quote::render_conninfo,
        session_settings::{Login, NO_TRIGGERS, Setting},
    },
};
use serde_json::json;
use tokio_postgres::{
    NoTls,
    config::{SslMode, TargetSessionAttrs},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{MigrationError, side::one};
use crate::postgres::{
    remote::{AccessError, Remote, keep_secret, split_tls},
    sql::{Session, SqlError},
};

const REMEMBERED: &str = "access.json";
const CONNECT: Duration = Duration::from_secs(10);
/// A policy must fail a copy, instead of hiding rows from it. The other three are those that a subscriber would choose itself.
const FOR_COPIES: [Setting; 4] =
    [("row_security", "off"), ("DateStyle", "ISO"), ("IntervalStyle", "postgres"), ("extra_float_digits", "3")];

/// A server, with the files that PostgreSQL's programs need to reach it.
pub(super) struct Access {
    remote: Remote,
    tls: Option<MakeRustlsConnect>,
    login: Login,
}

impl Access {
    /// Reads how the server is reached, and keeps its secrets in `folder`.
    pub(super) fn new(access: &ServerAccess, folder: &Path) -> Result<Self, AccessError> {
        // A server that is reached by TLS is verified, whatever `sslmode` says.
        let is_plain = split_tls(&access.uri).1.contains(&"sslmode=disable");
        let mut remote = Remote::new(access, folder, (!is_plain).then_some(ServerCheck::Name))?;
        remote.config.application_name("pgherd").connect_timeout(CONNECT);
        remote.config.ssl_mode(if is_plain { SslMode::Disable } else { SslMode::Require });
        keep_secret(folder, REMEMBERED, &json!(access).to_string())?;
        let tls = remote.tls.as_ref().map(PostgresTls::client_config).transpose()?;
        let tls = tls.map(|config| MakeRustlsConnect::new(Arc::unwrap_or_clone(config)));
        Ok(Self { remote, tls, login: Login::Superuser { major: None } })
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

    /// A session in a database, of which every statement may take so long.
    pub(super) async fn connect(&self, database: &str, time_limit: Duration) -> Result<Session, SqlError> {
        let mut config = self.remote.config.clone();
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
        let (passwords, ca) =
            (self.remote.passfile.to_string_lossy(), self.remote.tls.as_ref().map(|tls| tls.ca_file.to_string_lossy()));
        let mut pairs = vec![("passfile", &*passwords)];
        pairs.extend(ca.iter().flat_map(|ca| [("sslmode", "verify-full"), ("sslrootcert", &**ca)]));
        self.conninfo(database, &pairs)
    }

    /// For a server elsewhere, which has none of these files. Its superusers can read the password.
    pub(super) fn conninfo_there(&self, database: &str) -> String {
        let password = String::from_utf8_lossy(self.remote.config.get_password().unwrap_or_default());
        if self.tls.is_none() {
            return self.conninfo(database, &[("password", &password), ("sslmode", "disable")]);
        }
        // It has no CA to verify by. With channel binding it talks only to a server that knows the password's verifier.
        self.conninfo(database, &[("password", &password), ("sslmode", "require"), ("channel_binding", "require")])
    }

    fn conninfo(&self, database: &str, more: &[(&str, &str)]) -> String {
        let (hosts, ports): (Vec<_>, Vec<_>) =
            self.remote.list_hosts().into_iter().map(|(host, port)| (host, port.to_string())).unzip();
        let (hosts, ports) = (hosts.join(","), ports.join(","));
        let options = self.login.render_options(&FOR_COPIES);
        let mut pairs = vec![
            ("host", hosts.as_str()),
            ("port", &ports),
            ("user", self.remote.config.get_user().unwrap_or_default()),
            ("dbname", database),
            ("connect_timeout", "10"),
            ("options", &options),
        ];
        if self.remote.config.get_target_session_attrs() == TargetSessionAttrs::ReadWrite {
            pairs.push(("target_session_attrs", "read-write"));
        }
        pairs.extend(more);
        render_conninfo(&pairs)
    }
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
        assert_eq!(fs::read_to_string(&server.remote.passfile).unwrap(), "*:*:*:*:p\\:\\\\'s\n");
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
