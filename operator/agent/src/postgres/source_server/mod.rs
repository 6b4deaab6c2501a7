//! The running server that a standby follows. The agent reaches it only by the replication protocol, so its login needs no database.

mod error;
mod former;
pub(crate) mod primary;
pub(crate) mod sessions;

use std::{fs, io, path::Path, time::Duration};

use futures::future::join_all;
use pgherd_backup::replication::{ConnectOptions, ReplicationClient, ReplicationError, SystemIdentity};
use pgherd_core::{
    agent_api::ServerAccess, cluster::standby::shutdown_proof::HostState, moving::ssl_mode::SslMode,
    postgres::session_settings::render_options, text_file,
};
use tokio::time::timeout;
use tokio_postgres::config::TargetSessionAttrs;

pub use self::error::SourceError;
use super::remote::{Remote, keep_secret, split_tls};
use crate::base::{causes::describe_chain, layout::Layout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Clients wait while the hosts of a stopped source are asked.
const PROOF_TIMEOUT: Duration = Duration::from_secs(2);
/// The source drops the slot of a frozen agent after this time.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The WAL receiver and the source give each other up after this time. So a frozen receiver delays the source's stop no longer.
pub(crate) const RECEIVER_TIMEOUT: &str = "15s";

/// What the Secret says at present.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SourceServer {
    access: ServerAccess,
    hosts: Vec<ConnectOptions>,
    remote: Remote,
}

/// A host that has admitted the login.
struct Answer {
    client: ReplicationClient,
    system: SystemIdentity,
    is_primary: bool,
}

impl SourceServer {
    /// Its sessions have `name` as their `application_name`.
    pub(crate) fn read(secret_dir: &str, layout: &Layout, name: &str) -> Result<Self, SourceError> {
        let (secret, folder) = (Path::new(secret_dir), layout.run.join("source-server"));
        let uri = read_key(secret, "uri")?
            .ok_or_else(|| SourceError::Secret("it does not exist, or lacks the key uri".to_owned()))?;
        let access = ServerAccess { uri, ca: read_key(secret, "ca.crt")? };
        Self::of_access(access, &folder, name)
    }

    /// Keeps the secrets in `folder`. Its sessions have `name` as their `application_name`.
    pub(crate) fn of_access(access: ServerAccess, folder: &Path, name: &str) -> Result<Self, SourceError> {
        let remote =
            Remote::new(&access, folder, parse_check(&access.uri).map_err(|why| SourceError::Secret(why.to_owned()))?)?;
        if remote.config.get_target_session_attrs() == TargetSessionAttrs::ReadOnly {
            return Err(SourceError::Secret(
                "a standby follows only a primary, so remove target_session_attrs from uri".to_owned(),
            ));
        }
        let password = String::from_utf8_lossy(remote.config.get_password().unwrap_or_default());
        let password_file = Some(keep_secret(folder, "password", &password)?);
        let hosts = remote.list_hosts().into_iter().map(|(host, port)| ConnectOptions {
            server_name: host.clone(),
            host,
            port,
            user: remote.config.get_user().unwrap_or_default().to_owned(),
            database: None,
            tls: remote.tls.clone(),
            password_file: password_file.clone(),
            application_name: name.to_owned(),
            connect_timeout: CONNECT_TIMEOUT,
            silence_timeout: Some(SILENCE_TIMEOUT),
        });
        Ok(Self { hosts: hosts.collect(), access, remote })
    }

    /// A session with the primary. Of two primaries, the one that was promoted later counts.
    pub(crate) async fn find_primary(&self) -> Result<(ConnectOptions, ReplicationClient), SourceError> {
        let (mut primaries, mut errors) = (Vec::new(), Vec::new());
        for (host, answer) in self.ask_all(CONNECT_TIMEOUT).await {
            match answer {
                Ok(answer) if answer.is_primary => primaries.push((host, answer)),
                Ok(replica) => {
                    replica.client.close().await;
                    errors.push(SourceError::Replica(name_host(host)));
                }
                Err(error) => errors.push(SourceError::of_host(host, &error)),
            }
        }
        let newest = primaries.into_iter().max_by_key(|(_, answer)| answer.system.timeline);
        newest.map(|(host, answer)| (host.clone(), answer.client)).ok_or(SourceError::NoPrimary(errors))
    }

    /// What each host says, for the proof that the source has stopped.
    pub(crate) async fn observe_hosts(&self) -> Vec<(String, HostState)> {
        let mut states = Vec::new();
        for (host, answer) in self.ask_all(PROOF_TIMEOUT).await {
            let state = match answer {
                Ok(Answer { client, system, is_primary }) => {
                    client.close().await;
                    if is_primary { HostState::Primary } else { HostState::Replica(system.timeline, system.lsn) }
                }
                Err(error) if error::is_silence(&error) => HostState::Silent,
                Err(error) => HostState::Unknown(describe_chain(&error)),
            };
            states.push((name_host(host), state));
        }
        states
    }

    async fn ask_all(&self, after: Duration) -> Vec<(&ConnectOptions, Result<Answer, ReplicationError>)> {
        let answers = join_all(self.hosts.iter().map(|host| timeout(after, ask(host)))).await;
        let answers = answers
            .into_iter()
            .map(|answer| answer.unwrap_or(Err(ReplicationError::Timeout { what: "answer", after })));
        self.hosts.iter().zip(answers).collect()
    }

    /// `primary_conninfo`. It names only the host that the agent has checked.
    pub(crate) fn render_conninfo(&self, host: &ConnectOptions) -> String {
        let options = render_options(&[("wal_sender_timeout", RECEIVER_TIMEOUT)]);
        let more = [
            ("application_name", host.application_name.as_str()),
            ("target_session_attrs", "primary"),
            ("options", &options),
        ];
        self.remote.render_conninfo(&[(host.host.clone(), host.port)], &more)
    }
}

async fn ask(host: &ConnectOptions) -> Result<Answer, ReplicationError> {
    let mut client = ReplicationClient::connect(host).await?;
    let system = client.identify_system().await?;
    let is_primary = client.show("in_hot_standby").await? == "off";
    Ok(Answer { client, system, is_primary })
}

pub(crate) fn name_host(host: &ConnectOptions) -> String {
    format!("{}:{}", host.host, host.port)
}

fn read_key(secret: &Path, key: &str) -> Result<Option<String>, SourceError> {
    let decode = |bytes: Vec<u8>| text_file::decode(&bytes).map(str::to_owned).map_err(io::Error::other);
    match fs::read(secret.join(key)).and_then(decode) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(SourceError::Secret(format!("its key {key} can't be read ({error})"))),
    }
}

/// The errors quote nothing, because any part of a malformed URI may be the password.
fn parse_check(uri: &str) -> Result<SslMode, &'static str> {
    let (rest, of_tls) = split_tls(uri);
    if !["postgresql://", "postgres://"].iter().any(|scheme| rest.starts_with(scheme)) || uri.matches('@').count() != 1
    {
        return Err("uri must look like postgresql://USER:PASSWORD@HOST:5432, with %40 for an @ in the password");
    }
    let parameters =
        rest.split_once('@').and_then(|(_, address)| address.split_once('?')).map(|(_, parameters)| parameters);
    let has_others = parameters.is_some_and(|all| all.split('&').any(|one| !one.starts_with("target_session_attrs=")));
    if has_others {
        return Err("uri must have no parameter besides sslmode");
    }
    SslMode::parse(&Vec::from_iter(of_tls.iter().map(String::as_str))).ok_or(
        "uri may only have sslmode=verify-full, verify-ca, require or disable. Put the server's CA into the key ca.crt",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_the_uri_is_silently_ignored() {
        assert_eq!(parse_check("postgres://u:p?@a,b/db\r\n"), Ok(SslMode::VerifyFull));
        assert_eq!(
            parse_check("postgresql://u:p?@a?target_session_attrs=read-write&sslmode=disable\n"),
            Ok(SslMode::Disable)
        );
        for end in ["@a", "?sslmode=prefer", "?sslmode=verify-ca&sslcert=c", "?application_name=x"] {
            assert!(parse_check(&format!("postgresql://u:p@a{end}")).is_err(), "{end}");
        }
        assert!(parse_check("host=a user=u password=p@").is_err());
    }
}
