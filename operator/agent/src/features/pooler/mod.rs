//! `pgherd pooler`: process 1 of a pooler's container. It runs PgBouncer and leads it to the primary, by what the register says. While nobody is
//! primary, and while the role moves, clients wait instead of failing. The pooler of the replicas leads to those instead.

mod api;
pub mod console;
mod metrics;
mod pause;
mod peers;
mod primary;
mod replicas;
pub mod settings;
pub mod version;

use std::{
    fs, io,
    path::{Path, PathBuf},
    pin::pin,
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use futures::future::OptionFuture;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_core::{
    agent_api::{PoolerConfig, PoolerPeers, PoolerTarget, paths},
    cluster::register::{Holder, Register},
};
use tokio::{
    process::{Child, Command},
    runtime::Handle,
    sync::watch,
    time::{sleep, timeout},
};

use self::{
    console::{await_console, await_long_clients, run_on_console},
    pause::Pause,
    peers::{Relays, watch_peers},
    primary::Instance,
    replicas::Replicas,
    settings::{Certificates, name_replica_service, read_config, render_settings},
};
use crate::{
    base::{
        causes::describe_chain,
        end_signals::EndSignals,
        runtime::{build_runtime, start_log},
        tasks::{Restarts, Tasks},
    },
    lease::{kubernetes::KubernetesRegister, store::RegisterStore},
    network::tls::read_fingerprint,
};

/// The register and the files are looked at this often, also without a hint that something changed.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// A new primary that does not let clients in yet is asked this often.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// PgBouncer starts within this.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Nodes lead new clients to a pod that ends for so long.
const NODES_LEARN: Duration = Duration::from_secs(1);
/// A pod that ends serves on for so long while it has long transactions or sessions.
const SERVE_ON: Duration = Duration::from_secs(40);
/// Then the last ones may take so long. Together that is within the pod's grace period.
const END_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs until the pod ends.
#[must_use]
pub fn run() -> ExitCode {
    start_log();
    let served = build_runtime().and_then(|runtime| runtime.block_on(serve()));
    served.unwrap_or_else(|error| {
        tracing::error!(error = %describe_chain(&error), "the pooler ended");
        ExitCode::FAILURE
    })
}

async fn serve() -> io::Result<ExitCode> {
    let signals = EndSignals::listen()?;
    let config = read_config(Path::new(paths::POOLER_CONFIG))?;
    let client = kube::Client::try_default().await.map_err(io::Error::other)?;
    let pod = std::env::var("POD_NAME").map_err(|error| io::Error::other(format!("POD_NAME: {error}")))?;
    let (listed, mut peers) = watch::channel(PoolerPeers::default());
    let maps = kube::Api::namespaced(client.clone(), &config.namespace);
    let is_for_primary = config.target == PoolerTarget::Primary;
    let own_map = format!("{}-pooler{}", config.cluster, if is_for_primary { "" } else { "-ro" });
    let register = Arc::new(KubernetesRegister::new(client, &config.namespace, &config.cluster));
    let mut tasks = Tasks::on(&Handle::current(), &Restarts::default());
    tasks.keep("peer-watch", &(maps, own_map, listed), |(maps, name, listed)| watch_peers(maps, name, listed));
    tasks.keep("lease-watch", &register, |register| async move { register.watch().await });
    let (loaded, fingerprint) = watch::channel(String::new());
    tasks.keep("api", &fingerprint, api::serve);
    let folder = Path::new(paths::RUN).join("pooler");
    fs::create_dir_all(&folder)?;
    tasks.keep("metrics", &folder, metrics::serve);
    let mut end = pin!(await_end(signals, folder.clone()));
    let (mut relays, mut replicas) = (Relays::default(), Replicas::default());
    let mut pooler =
        Pooler { pod, folder, leads_to: None, written: None, loaded, child: None, pause: None, pools_sessions: false };
    let (mut known, mut is_current) = (Register::default(), false);
    loop {
        let listed = peers.borrow_and_update().clone();
        relays.keep(&listed, &pooler.folder)?;
        if !is_current || pooler.leads_to.is_none() {
            match register.read().await {
                Ok(seen) => (known, is_current) = (seen.register, true),
                // Whoever is primary goes on without the API server, and so do its clients.
                Err(error) => tracing::warn!(error = %describe_chain(&error), "failed to read the register"),
            }
        }
        if is_for_primary {
            pooler.follow(&known, &listed).await?;
        } else {
            let server = replicas
                .choose(&known, &listed, &pooler.pod)
                .map_or_else(|| name_replica_service(&config), str::to_owned);
            pooler.keep_settings(&server, &listed).await?;
            replicas.leave_former(&known, &pooler.folder).await;
        }
        let primary =
            find_leader(&known).filter(|_| is_for_primary).and_then(|leader| leader.address).map(Instance::at);
        let is_waiting = pooler.leads_to.is_none();
        tokio::select! {
            () = register.changed() => is_current = false,
            Ok(()) = peers.changed() => {}
            () = sleep(LOOK_EVERY) => {}
            () = replicas.await_change(&known, &config), if !is_for_primary => {}
            Some(()) = OptionFuture::from(primary.map(Instance::await_admission)), if is_waiting => {}
            // The register tells of a crash only later, and PgBouncer turns clients away unless it is paused.
            Some(()) = OptionFuture::from(primary.map(Instance::await_crash)), if !is_waiting => pooler.pause(None),
            () = &mut end => return pooler.end().await,
            code = pooler.ended() => {
                tracing::error!(code, "PgBouncer ended");
                return Ok(ExitCode::FAILURE);
            }
        }
    }
}

/// Returns when PgBouncer is to shut down. From then on it takes no cancel request, so long queries get their time first.
async fn await_end(mut signals: EndSignals, folder: PathBuf) {
    signals.recv().await;
    sleep(NODES_LEARN).await;
    if let Ok(Err(error)) = timeout(SERVE_ON, await_long_clients(&folder)).await {
        tracing::warn!(error = %describe_chain(&error), "failed to ask PgBouncer for its clients");
    }
}

/// The instance that clients are to be led to, once it lets them in.
fn find_leader(register: &Register) -> Option<&Holder> {
    let is_leading = !register.state().is_moving();
    register.holder.as_ref().filter(|_| is_leading)
}

struct Pooler {
    /// Its own pod.
    pod: String,
    /// PgBouncer's settings and its socket.
    folder: PathBuf,
    /// The pod that clients are led to; None while they wait.
    leads_to: Option<String>,
    /// What PgBouncer has read.
    written: Option<(String, Certificates)>,
    /// The fingerprint of the certificates that PgBouncer has accepted.
    loaded: watch::Sender<String>,
    child: Option<Child>,
    pause: Option<Pause>,
    /// PgBouncer runs in mode `session`.
    pools_sessions: bool,
}

impl Pooler {
    async fn follow(&mut self, register: &Register, peers: &PoolerPeers) -> io::Result<()> {
        let Some(leader) = find_leader(register) else {
            let is_planned = register.handover.is_some() && !register.state().is_term_over();
            let holder = register.holder.as_ref().and_then(|holder| holder.address).map(Instance::at);
            self.pause(if is_planned { holder } else { None });
            return Ok(());
        };
        let is_new = self.leads_to.as_ref() != Some(&leader.pod);
        // Where it is not known yet, PgBouncer finds out.
        if let Some(address) = leader.address.filter(|_| is_new)
            && !Instance::at(address).admits_clients().await
        {
            self.pause(None);
            return Ok(());
        }
        self.keep_settings(&leader.pod, peers).await
    }

    /// Leads clients to `server`, with the settings and certificates that are mounted now.
    async fn keep_settings(&mut self, server: &str, peers: &PoolerPeers) -> io::Result<()> {
        let config = read_config(Path::new(paths::POOLER_CONFIG))?;
        let wanted = (render_settings(&config, server, &self.pod, peers, &self.folder), Certificates::read(&config)?);
        if self.leads_to.as_deref() != Some(server) || self.written.as_ref() != Some(&wanted) {
            self.lead(&config, server, wanted).await?;
        }
        Ok(())
    }

    /// Clients wait once their transactions have ended: when the `leaving` primary is about to stop, or from now on.
    fn pause(&mut self, leaving: Option<Instance>) {
        if self.leads_to.take().is_some() {
            self.pause = Some(Pause::plan(self.folder.clone(), leaving, self.pools_sessions));
        } else if let (Some(pause), None) = (&self.pause, leaving) {
            pause.begin_now();
        }
    }

    /// Starts PgBouncer, or has it read its settings anew and go on.
    async fn lead(&mut self, config: &PoolerConfig, pod: &str, wanted: (String, Certificates)) -> io::Result<()> {
        if config.parameters.contains_key(settings::PEER_ID) {
            tracing::warn!("spec.pooler.parameters.peer_id is ignored, because each pod has its own: leave it out");
        }
        wanted.1.write(&self.folder)?;
        fs::write(self.folder.join(settings::FILE), &wanted.0)?;
        let was_paused = self.pause.take().is_some_and(Pause::end);
        self.pools_sessions = config.pool_mode == "session";
        let mut is_accepted = true;
        if self.child.is_none() {
            self.child = Some(start_pgbouncer(&self.folder).await?);
        } else {
            match run_on_console(&self.folder, "RELOAD").await {
                // It has read where to lead, and keeps the certificate that it had. A restart would fail on the same files.
                Err(error) if error.as_db_error().is_some() => {
                    tracing::error!(error = %describe_chain(&error), "PgBouncer refuses a parameter or the certificate of spec.pooler");
                    is_accepted = false;
                }
                reloaded => reloaded.map_err(io::Error::other)?,
            }
            if was_paused && let Err(error) = run_on_console(&self.folder, "RESUME").await {
                tracing::warn!(error = %describe_chain(&error), "failed to have clients go on");
            }
        }
        if is_accepted {
            self.loaded.send_replace(read_fingerprint(&self.folder, "pooler.crt")?);
        }
        match config.target {
            PoolerTarget::Primary => tracing::info!(cluster = config.cluster, pod, "clients are led to the primary"),
            PoolerTarget::Replicas => {
                tracing::info!(cluster = config.cluster, server = pod, "clients are led to the replicas")
            }
        }
        (self.leads_to, self.written) = (Some(pod.to_owned()), Some(wanted));
        Ok(())
    }

    async fn ended(&mut self) -> Option<i32> {
        match &mut self.child {
            Some(child) => child.wait().await.ok().and_then(|status| status.code()),
            None => std::future::pending().await,
        }
    }

    /// The pod ends: clients finish their transactions.
    async fn end(mut self) -> io::Result<ExitCode> {
        let Some(mut child) = self.child.take() else { return Ok(ExitCode::SUCCESS) };
        if let Some(pid) = child.id().and_then(|id| i32::try_from(id).ok()) {
            kill(Pid::from_raw(pid), Signal::SIGINT)?;
        }
        match timeout(END_TIMEOUT, child.wait()).await {
            Ok(ended) => ended.map(drop)?,
            Err(_) => child.kill().await?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns once it takes commands: the next change of the peers may follow at once.
async fn start_pgbouncer(folder: &Path) -> io::Result<Child> {
    let child = Command::new("pgbouncer").arg(folder.join(settings::FILE)).kill_on_drop(true).spawn();
    let mut child = child.map_err(|error| {
        io::Error::new(error.kind(), format!("failed to run pgbouncer: {error}; spec.pooler.image must have it"))
    })?;
    let why = tokio::select! {
        () = await_console(folder) => return Ok(child),
        status = child.wait() => status?.to_string(),
        () = sleep(START_TIMEOUT) => "no answer in time".to_owned(),
    };
    Err(io::Error::other(format!("PgBouncer did not start: {why}")))
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::register::{Handover, Term};

    use super::*;

    #[test]
    fn clients_wait_while_nobody_leads_and_while_the_role_moves() {
        let holder = Holder {
            pod: "shop-0".into(),
            pod_uid: "u".into(),
            boot_nonce: String::new(),
            address: None,
            member: None,
        };
        let leading = Register { term: Term(2), seal_term: Term(2), holder: Some(holder), ..Register::default() };
        assert_eq!(find_leader(&leading).map(|holder| holder.pod.as_str()), Some("shop-0"));
        let handover = Some(Handover { target: None, reason: String::new(), retirement: None });
        for moving in [
            Register { released: true, ..leading.clone() },
            Register { seal_term: Term(3), ..leading.clone() },
            Register { handover, ..leading.clone() },
            Register { holder: None, ..leading.clone() },
        ] {
            assert_eq!(find_leader(&moving), None);
        }
    }
}
