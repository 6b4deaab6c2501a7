//! A server outside this cluster, as a Secret with `uri` and `ca.crt` describes it. Its password and its CA are kept in files, which
//! PostgreSQL's programs can read.

mod spelling;

use std::{
    fs::{self, DirBuilder},
    io::{self, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use pgherd_backup::replication::tls::{PostgresTls, ServerCheck, TlsError};
use pgherd_core::{
    agent_api::ServerAccess,
    moving::ssl_mode::SslMode,
    postgres::{connection::escape_pgpass, quote::render_conninfo},
};
use pgherd_protocol::trust::trust_intermediates;
use tempfile::NamedTempFile;
use tokio_postgres::{Config, config::Host};

pub use self::spelling::split_tls;
/// Without a CA, channel binding lets a client talk only to a server that knows the password's verifier.
pub const BINDING: [(&str, &str); 2] = [("sslmode", "require"), ("channel_binding", "require")];

/// Why a server can't be reached as it was said.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    #[error("uri is no connection string such as postgresql://USER:PASSWORD@HOST:5432/DATABASE: {0}")]
    Uri(#[source] tokio_postgres::Error),
    #[error("uri lacks the {0}")]
    Lacks(&'static str),
    #[error(
        "ca.crt is missing: it has to hold the CA of the server's certificate, unless uri says sslmode=require or disable"
    )]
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

#[derive(Clone, PartialEq, Eq)]
pub struct Remote {
    /// All that the URI says, except about TLS.
    pub config: Config,
    /// None if the connection is not encrypted.
    pub tls: Option<PostgresTls>,
    pub passfile: PathBuf,
}

impl Remote {
    /// Keeps the secrets in `folder`.
    pub fn new(access: &ServerAccess, folder: &Path, mode: SslMode) -> Result<Self, AccessError> {
        let check = match mode {
            SslMode::Disable => None,
            SslMode::Require => Some(ServerCheck::Binding),
            SslMode::VerifyCa => Some(ServerCheck::Authority),
            SslMode::VerifyFull => Some(ServerCheck::Name),
        };
        let config: Config = split_tls(&access.uri).0.parse().map_err(AccessError::Uri)?;
        if !config.get_hosts().iter().any(|host| matches!(host, Host::Tcp(_))) {
            return Err(AccessError::Lacks("host"));
        }
        config.get_user().ok_or(AccessError::Lacks("user"))?;
        let password = String::from_utf8_lossy(config.get_password().ok_or(AccessError::Lacks("password"))?);
        let ca = match check {
            Some(ServerCheck::Name | ServerCheck::Authority) => access.ca.as_deref().ok_or(AccessError::NoAuthority)?,
            Some(ServerCheck::Binding) | None => "",
        };
        let passfile = keep_secret(folder, "pgpass", &format!("*:*:*:*:{}\n", escape_pgpass(&password)))?;
        let ca_file = keep_secret(folder, "ca.crt", &trust_intermediates(ca))?;
        Ok(Self {
            tls: check.map(|check| PostgresTls { ca_file, cert_file: None, key_file: None, check }),
            config,
            passfile,
        })
    }

    /// A connection string for `hosts` and for programs on this machine, which read the password and the CA from files.
    pub fn render_conninfo(&self, hosts: &[(String, u16)], more: &[(&str, &str)]) -> String {
        let passfile = self.passfile.to_string_lossy();
        let ca = self.tls.as_ref().map(|tls| tls.ca_file.to_string_lossy()).unwrap_or_default();
        let tls = match self.tls.as_ref().map(|tls| tls.check) {
            None => vec![("sslmode", "disable")],
            Some(ServerCheck::Name) => vec![("sslmode", "verify-full"), ("sslrootcert", &ca)],
            Some(ServerCheck::Authority) => vec![("sslmode", "verify-ca"), ("sslrootcert", &ca)],
            Some(ServerCheck::Binding) => BINDING.to_vec(),
        };
        let login = [("user", self.config.get_user().unwrap_or_default()), ("passfile", &passfile)];
        render_hosts(hosts, &[login.as_slice(), more, &tls].concat())
    }

    /// Each host with its port.
    pub fn list_hosts(&self) -> Vec<(String, u16)> {
        list_hosts(&self.config)
    }
}

/// Each host of a connection with its port.
pub fn list_hosts(config: &Config) -> Vec<(String, u16)> {
    let ports = config.get_ports().iter().copied().cycle().chain(std::iter::repeat(5432));
    let names = config.get_hosts().iter().map(|host| match host {
        Host::Tcp(name) => name.clone(),
        Host::Unix(path) => path.display().to_string(),
    });
    names.zip(ports).collect()
}

/// A connection string with these hosts and `more`.
pub fn render_hosts(hosts: &[(String, u16)], more: &[(&str, &str)]) -> String {
    let (names, ports): (Vec<_>, Vec<_>) = hosts.iter().map(|(name, port)| (name.as_str(), port.to_string())).unzip();
    render_conninfo(&[&[("host", names.join(",").as_str()), ("port", &ports.join(","))], more].concat())
}

/// Writes a file that only this user can read, unless it has that text already.
pub fn keep_secret(folder: &Path, name: &str, text: &str) -> Result<PathBuf, AccessError> {
    let path = folder.join(name);
    if !fs::read_to_string(&path).is_ok_and(|known| known == text) {
        let write = || {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            let mut file = NamedTempFile::new_in(folder)?;
            file.write_all(text.as_bytes())?;
            Ok(file.persist(&path).map(drop)?)
        };
        write().map_err(|source| AccessError::File { path: path.clone(), source })?;
    }
    Ok(path)
}
