//! Lets the primary's pod log in to a temporary copy, so that rows go from pod to pod.

use std::{
    process::Stdio,
    time::{Duration, Instant},
};

use pgherd_core::postgres::{
    quote::render_conninfo,
    session_settings::{HIDDEN, render_statements},
};
use pgherd_loader::protocol::CopyLogin;
use postgres_protocol::password::scram_sha_256;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Child,
};
use uuid::Uuid;

use super::{
    host::{CopyEndpoint, Host},
    sql::{quote_name, quote_text},
};
use crate::{
    error::{Error, Result},
    exec::{describe_failure, failed_to_run},
    wait::PAUSE,
};

/// A network plugin needs some time to admit a new pod.
const REACH_TIMEOUT: Duration = Duration::from_secs(30);
/// It makes a folder with a pipe, and with a password file from the lines before the first empty one. When its input ends, it frees
/// each psql that waits at the pipe, and removes the folder.
const KEEP_PIPE: &str = r#"set -e; umask 077; mkdir "$0"; trap 'exec 3<>"$0/rows"; rm -r "$0"' EXIT; mkfifo "$0/rows"
    while read -r line && [ -n "$line" ]; do printf '%s\n' "$line"; done >"$0/pgpass"; echo; cat >/dev/null"#;

/// Creates a superuser in the copy whose password only this call knows. None if the copy admits no readers.
///
/// The error is [`Error::Refused`] if the primary can't reach the copy.
pub(crate) async fn open_login<S: Host>(primary: &S, copy: &S) -> Result<Option<CopyLogin>> {
    let Some(endpoint) = copy.find_endpoint().await? else { return Ok(None) };
    require_reach(primary, copy.name(), &endpoint).await?;
    let [user, password] = [(); 2].map(|()| Uuid::new_v4().simple().to_string());
    let (user, group) = (format!("pgherd_reader_{user}"), quote_name(&endpoint.group));
    let script = format!(
        "{} SELECT {} WHERE to_regrole({}) IS NULL \\gexec\n CREATE ROLE {user} SUPERUSER LOGIN PASSWORD {} IN ROLE {group}; SELECT 'null';",
        render_statements(&HIDDEN),
        quote_text(&format!("CREATE ROLE {group}")),
        quote_text(&group),
        quote_text(&scram_sha_256(password.as_bytes())),
    );
    copy.query("postgres", &script, &[]).await?;
    Ok(Some(CopyLogin {
        host: endpoint.host,
        port: endpoint.port,
        is_encrypted: endpoint.is_encrypted,
        user,
        password,
    }))
}

async fn require_reach(primary: &impl Host, copy: &str, endpoint: &CopyEndpoint) -> Result<()> {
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

/// A named pipe in the primary's pod, through which one psql hands rows to another. It goes however the plugin ends.
pub(crate) struct Pipe {
    folder: String,
    _keeper: Child,
}

impl Pipe {
    /// The folder also gets the passwords of these logins.
    pub(super) async fn open(primary: &impl Host, logins: &[&CopyLogin]) -> Result<Self> {
        let folder = format!("{}/pipe-{}", primary.name_run_folder(), Uuid::new_v4().simple());
        let mut keeper = primary.start(&["sh", "-c", KEEP_PIPE, &folder], Some(Stdio::piped()))?;
        let secrets: String = logins.iter().map(|login| login.render_secret()).collect();
        if let (Some(input), Some(output)) = (&mut keeper.stdin, &mut keeper.stdout)
            && input.write_all(format!("{secrets}\n").as_bytes()).await.is_ok()
            && output.read_u8().await.is_ok()
        {
            return Ok(Self { folder, _keeper: keeper });
        }
        let output = keeper.wait_with_output().await.map_err(failed_to_run)?;
        Err(Error::Failed(format!("No pipe can be made in {}: {}", primary.name(), describe_failure(&output))))
    }

    /// Its path, as a command of psql takes it.
    pub(super) fn quote_path(&self) -> String {
        format!("'{}/rows'", self.folder)
    }

    /// What a connection string needs besides its own parameters to lead to the copy. Later parameters win.
    pub(super) fn render_login(&self, login: &CopyLogin) -> String {
        let parameters = [login.list_parameters(), vec![("passfile", format!("{}/pgpass", self.folder))]].concat();
        render_conninfo(&Vec::from_iter(parameters.iter().map(|(key, value)| (*key, value.as_str()))))
    }
}
