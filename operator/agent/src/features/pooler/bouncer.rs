//! The process of PgBouncer: it is started, told where to lead, paused and stopped.

use std::{fs, io, path::Path, time::Duration};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_core::{
    agent_api::{POSTGRES_PORT, PoolerPeers, PoolerTarget},
    cluster::register::Holder,
};
use tokio::{
    process::{Child, Command},
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    ASK_EVERY, Shared,
    accept::Accepted,
    certificates::Certificates,
    console::{Console, ConsoleError},
    lost::{close_former, list_outdated},
    pause::{Pause, Stop},
    primary::Instance,
    settings::{FILE, ListenAddress, Route, pools_sessions, render_settings},
};
use crate::{base::causes::describe_chain, network::tls::read_fingerprint};

/// PgBouncer starts within this.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The last transactions of a pod that ends may take so long.
pub(super) const END_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Bouncer {
    shared: Shared,
    /// The server that clients are led to. None while they wait.
    leads_to: Option<String>,
    /// The primary that they were led to last.
    last_primary: Option<Holder>,
    /// What PgBouncer has read.
    written: Option<(String, Certificates)>,
    child: Option<Child>,
    pause: Option<Pause>,
    /// Each task closes the connections to one lost primary.
    closing: JoinSet<()>,
}

impl Bouncer {
    pub(super) fn new(shared: Shared) -> Self {
        let closing = JoinSet::new();
        Self { shared, leads_to: None, last_primary: None, written: None, child: None, pause: None, closing }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.leads_to.is_none()
    }

    pub(super) fn leads_to(&self, primary: &Holder) -> bool {
        !self.is_waiting() && self.last_primary.as_ref().is_some_and(|last| last.pod_uid == primary.pod_uid)
    }

    /// Clients wait once their transactions have ended: when the `leaving` primary is about to stop, or from now on.
    pub(super) fn pause(&mut self, leaving: Option<Instance>) {
        if self.leads_to.take().is_some() {
            let has_sessions = self.shared.accepted.borrow().as_ref().is_some_and(|it| pools_sessions(&it.config));
            self.pause = Some(Pause::plan(self.shared.folder.clone(), leaving, has_sessions));
        } else if let (Some(pause), None) = (&self.pause, leaving) {
            pause.begin_now();
        }
    }

    /// Leads clients to `server`, with the settings that are accepted now. `primary` is that server, unless it is a replica.
    pub(super) async fn lead(&mut self, server: &str, primary: Option<&Holder>, peers: &PoolerPeers) -> io::Result<()> {
        let Some(Accepted { config, certificates }) = self.shared.accepted.borrow().clone() else { return Ok(()) };
        let folder = self.shared.folder.clone();
        let place = ListenAddress { folder: &folder, address: "*", port: POSTGRES_PORT };
        let route = Route { server, own_pod: &self.shared.pod, peers };
        let wanted = (render_settings(&config, place, route, &self.shared.tuning.borrow()), certificates);
        let former = std::mem::replace(&mut self.last_primary, primary.cloned());
        let former = former.filter(|former| primary.is_some_and(|primary| primary.pod_uid != former.pod_uid));
        let is_new = self.leads_to.as_deref() != Some(server) || former.is_some();
        if !is_new && self.written.as_ref() == Some(&wanted) {
            return Ok(());
        }
        wanted.1.write(&folder)?;
        fs::write(folder.join(FILE), &wanted.0)?;
        if self.child.is_none() {
            self.child = Some(start(&folder).await?);
        } else {
            self.reload(server, former.as_ref()).await.map_err(io::Error::other)?;
        }
        self.shared.loaded.send_replace(read_fingerprint(&folder, "pooler.crt")?);
        match config.target {
            _ if !is_new => {}
            PoolerTarget::Primary => {
                tracing::info!(cluster = config.cluster, pod = server, "clients are led to the primary");
            }
            PoolerTarget::Replicas => {
                tracing::info!(cluster = config.cluster, server, "clients are led to the replicas")
            }
        }
        (self.leads_to, self.written) = (Some(server.to_owned()), Some(wanted));
        Ok(())
    }

    /// Has PgBouncer read its settings and go on. `former` is the primary that `server` replaces.
    async fn reload(&mut self, server: &str, former: Option<&Holder>) -> Result<(), ConsoleError> {
        let stop = self.pause.take().map_or(Stop::NotYet, Pause::end);
        let console = Console::open(&self.shared.folder).await?;
        // The settings have passed a trial. If they fail all the same, PgBouncer has read where to lead, and clients must go on.
        warn_of_refusal(console.run("RELOAD").await, "read its settings")?;
        if former.is_some_and(|former| former.pod == server) {
            // A new pod has the old name, so PgBouncer has seen no change.
            console.run("RECONNECT").await?;
        }
        // A primary that has announced its stop closes its connections itself, and a slow client may still be reading its last result.
        let is_lost = former.is_some() && stop != Stop::Announced;
        let lost = if is_lost { Some(list_outdated(&console).await?) } else { None };
        if stop != Stop::NotYet {
            warn_of_refusal(console.run("RESUME").await, "let the clients go on")?;
        }
        while self.closing.try_join_next().is_some() {}
        if let Some(lost) = lost {
            self.closing.spawn(close_former(console, lost));
        }
        Ok(())
    }

    pub(super) async fn ended(&mut self) -> Option<i32> {
        match &mut self.child {
            Some(child) => child.wait().await.ok().and_then(|status| status.code()),
            None => std::future::pending().await,
        }
    }

    /// The pod ends: clients finish their transactions.
    pub(super) async fn end(mut self) -> io::Result<()> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        if let Some(pid) = child.id().and_then(|id| i32::try_from(id).ok()) {
            kill(Pid::from_raw(pid), Signal::SIGINT)?;
        }
        match timeout(END_TIMEOUT, child.wait()).await {
            Ok(ended) => ended.map(drop),
            Err(_) => child.kill().await,
        }
    }
}

/// Only a PgBouncer that does not answer is an error.
fn warn_of_refusal(outcome: Result<(), ConsoleError>, what: &str) -> Result<(), ConsoleError> {
    match outcome {
        Err(ConsoleError::Request(error)) if error.as_db_error().is_some() => {
            tracing::warn!(error = %describe_chain(&error), "PgBouncer failed to {what}");
            Ok(())
        }
        outcome => outcome,
    }
}

/// The command for a PgBouncer with the settings in `folder`.
pub(super) fn build_command(folder: &Path) -> Command {
    let mut command = Command::new("pgbouncer");
    command.arg(folder.join(FILE)).kill_on_drop(true);
    command
}

pub(super) fn spawn(command: &mut Command) -> io::Result<Child> {
    command.spawn().map_err(|error| {
        io::Error::new(error.kind(), format!("failed to run pgbouncer: {error}; spec.pooler.image must have it"))
    })
}

/// Returns once it takes commands: the next change of the peers may follow at once.
async fn start(folder: &Path) -> io::Result<Child> {
    let mut child = spawn(&mut build_command(folder))?;
    let why = tokio::select! {
        _ = Console::await_open(folder, ASK_EVERY) => return Ok(child),
        status = child.wait() => status?.to_string(),
        () = sleep(START_TIMEOUT) => "no answer in time".to_owned(),
    };
    Err(io::Error::other(format!("PgBouncer did not start: {why}")))
}
