//! Gives the runner in the primary's pod a way into a restored copy.
//!
//! It logs in to the copy, so that the rows go from pod to pod. Only if it can't do that do they pass through the plugin.

use std::time::{Duration, Instant};

use pgherd_core::postgres::{
    quote::{quote_identifier, quote_literal},
    session_settings::{HIDDEN, render_statements},
};
use pgherd_loader::{
    protocol::CopyLogin,
    runner::messages::{CopyAccess, CopyRoute, Request},
};
use postgres_protocol::password::scram_sha_256;
use tokio::task::JoinSet;
use uuid::Uuid;

use super::runner::Runner;
use crate::{
    error::{Error, Result},
    exec::{Server, describe_failure},
    terminal,
    wait::PAUSE,
};

/// A network plugin needs some time to admit a new pod.
const REACH_TIMEOUT: Duration = Duration::from_secs(30);

/// Where a temporary copy admits the instances of its source.
pub(super) struct CopyEndpoint {
    pub host: String,
    pub port: u16,
    pub is_encrypted: bool,
    /// The role whose members may log in.
    pub group: String,
    /// What the NetworkPolicies have to allow, as a sentence.
    pub rule: String,
}

/// A tunnel closes when this is dropped.
pub(super) struct Link {
    pub access: CopyAccess,
    _tunnel: JoinSet<()>,
}

impl Link {
    /// A copy without an `endpoint` admits no readers, such as one that `restore` has made. A load can't use a tunnel.
    pub(super) async fn open<S: Server>(
        (primary, copy): (&S, &S),
        name: &str,
        endpoint: Option<CopyEndpoint>,
        allows_tunnel: bool,
    ) -> Result<Self> {
        let closed = || Error::Refused(format!("{name} does not admit the primary. Delete that copy with look --end."));
        let login = match &endpoint {
            Some(endpoint) => open_login(primary, copy, endpoint).await,
            None => Err(closed()),
        };
        let mut tunnel = JoinSet::new();
        let route = match login {
            Err(Error::Refused(why)) if allows_tunnel => {
                if endpoint.is_some() {
                    terminal::warn(&format!("The rows pass through this computer, because {why}"));
                }
                let (mut near, mut far) =
                    (Runner::start(primary, &[copy]).await?, Runner::start(copy, &[primary]).await?);
                far.ask::<()>(&Request::Forward, &|_| Ok(())).await?;
                let folder = near.ask(&Request::Listen, &|_| Ok(())).await?;
                tunnel.spawn(near.join(far));
                CopyRoute::Tunnel { folder, why }
            }
            login => CopyRoute::Login(login?),
        };
        Ok(Self { access: CopyAccess { name: name.to_owned(), route }, _tunnel: tunnel })
    }
}

/// Creates a superuser in the copy whose password only this call knows.
///
/// The error is [`Error::Refused`] if the primary can't reach the copy.
async fn open_login<S: Server>(primary: &S, copy: &S, endpoint: &CopyEndpoint) -> Result<CopyLogin> {
    require_reach(primary, copy.name(), endpoint).await?;
    let [user, password] = [(); 2].map(|()| Uuid::new_v4().simple().to_string());
    let (user, group) = (format!("pgherd_reader_{user}"), quote_identifier(&endpoint.group));
    // Another command may have created the group, or may be doing that.
    let create_group =
        format!("BEGIN CREATE ROLE {group}; EXCEPTION WHEN duplicate_object OR unique_violation THEN END");
    let script = format!(
        "{} DO {}; CREATE ROLE {user} SUPERUSER LOGIN PASSWORD {} IN ROLE {group}; SELECT 'null';",
        render_statements(&HIDDEN),
        quote_literal(&create_group),
        quote_literal(&scram_sha_256(password.as_bytes())),
    );
    copy.query("postgres", &script, &[]).await?;
    let CopyEndpoint { port, is_encrypted, .. } = *endpoint;
    Ok(CopyLogin { host: endpoint.host.clone(), port, is_encrypted, user, password })
}

async fn require_reach(primary: &impl Server, copy: &str, endpoint: &CopyEndpoint) -> Result<()> {
    // pg_isready has this exit code if no server answers.
    const NO_ANSWER: i32 = 2;
    let (began, port) = (Instant::now(), endpoint.port.to_string());
    loop {
        let output =
            primary.feed(&["pg_isready", "-h", &endpoint.host, "-p", &port, "-U", "pgherd", "-t", "3"], "").await?;
        match output.status.code() {
            Some(0) => return Ok(()),
            _ if began.elapsed() < REACH_TIMEOUT => tokio::time::sleep(PAUSE).await,
            Some(NO_ANSWER) => {
                return Err(Error::Refused(format!("{} can't connect to {copy}. {}", primary.name(), endpoint.rule)));
            }
            _ => return Err(Error::Failed(format!("{copy} admits no session: {}", describe_failure(&output)))),
        }
    }
}
