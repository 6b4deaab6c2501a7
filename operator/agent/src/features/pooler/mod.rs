//! `pgherd pooler`: process 1 of a pooler's container. It runs PgBouncer and leads it to the primary, by what the register says. While nobody is
//! primary, and while the role moves, clients wait instead of failing. The pooler of the replicas leads to those instead.

mod accept;
mod api;
mod bouncer;
mod certificates;
mod console;
mod ending;
mod listing;
mod lost;
mod metrics;
mod pause;
mod peers;
mod plans;
mod pools;
mod primary;
mod reachability;
mod replicas;
mod settings;
mod size;
mod sockets;
mod trial;
pub mod version;

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    pin::pin,
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use futures::future::OptionFuture;
use pgherd_core::{
    agent_api::{PoolerPeers, PoolerStatus, PoolerTarget, paths},
    cluster::register::{Holder, Register},
};
use tokio::{
    runtime::Handle,
    sync::watch,
    time::{sleep, timeout},
};

use self::{
    accept::{Accepted, keep_accepting},
    bouncer::Bouncer,
    ending::await_end,
    listing::{Listing, watch_listing},
    peers::Relays,
    primary::Instance,
    replicas::{Choice, Replicas},
    settings::{Tuning, name_replica_service, write_users},
};
use crate::{
    base::{
        causes::describe_chain,
        end_signals::EndSignals,
        os::raise_file_limit,
        runtime::{build_runtime, start_log},
        tasks::{Restarts, Tasks},
    },
    lease::{kubernetes::KubernetesRegister, store::RegisterStore},
};

/// The register and the files are looked at this often, also without a hint that something changed.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// A new primary that does not let clients in yet is asked this often.
const ASK_EVERY: Duration = Duration::from_millis(50);

/// What the tasks of a pooler share. A clone is a handle to the same values.
#[derive(Clone)]
struct Shared {
    /// Its own pod.
    pod: String,
    /// It has PgBouncer's settings and its socket.
    folder: PathBuf,
    /// With it, this process logs in to PgBouncer as the poolers' role.
    password: String,
    listing: watch::Sender<Listing>,
    /// None until a configuration has passed its trial.
    accepted: watch::Sender<Option<Accepted>>,
    tuning: watch::Sender<Tuning>,
    status: watch::Sender<PoolerStatus>,
    /// The fingerprint of the certificates that PgBouncer has read.
    loaded: watch::Sender<String>,
    /// The other poolers that have answered this one.
    met: watch::Sender<BTreeSet<String>>,
}

impl Shared {
    fn prepare() -> io::Result<Self> {
        let pod = std::env::var("POD_NAME").map_err(|error| io::Error::other(format!("POD_NAME: {error}")))?;
        let folder = Path::new(paths::RUN).join("pooler");
        fs::create_dir_all(&folder)?;
        Ok(Self {
            password: write_users(&folder)?,
            folder,
            listing: watch::Sender::new(Listing::read_mounted()?),
            accepted: watch::Sender::default(),
            tuning: watch::Sender::default(),
            status: watch::Sender::new(PoolerStatus { pod: pod.clone(), ..PoolerStatus::default() }),
            loaded: watch::Sender::default(),
            met: watch::Sender::default(),
            pod,
        })
    }
}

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
    if let Err(error) = raise_file_limit() {
        tracing::warn!(%error, "failed to raise the limit of open files, so fewer clients may fit than max_client_conn");
    }
    let shared = Shared::prepare()?;
    let config = shared.listing.borrow().config.clone();
    let client = kube::Client::try_default().await.map_err(io::Error::other)?;
    let register = Arc::new(KubernetesRegister::new(client.clone(), &config.namespace, &config.cluster));
    let _tasks = start_tasks(&shared, client, &register).await;
    let is_for_primary = config.target == PoolerTarget::Primary;
    let mut end = pin!(await_end(signals, shared.folder.clone()));
    let (mut listing, mut accepted) = (shared.listing.subscribe(), shared.accepted.subscribe());
    let mut tuning = shared.tuning.subscribe();
    let (mut bouncer, mut relays, mut replicas) =
        (Bouncer::new(shared.clone()), Relays::default(), Replicas::default());
    let (mut known, mut is_current) = (Register::default(), false);
    loop {
        let peers = listing.borrow_and_update().peers.clone();
        relays.keep(&peers, &shared.folder)?;
        if !is_current || bouncer.is_waiting() {
            match register.read().await {
                Ok(seen) => (known, is_current) = (seen.register, true),
                // Whoever is primary goes on without the API server, and so do its clients.
                Err(error) => tracing::warn!(error = %describe_chain(&error), "failed to read the register"),
            }
        }
        if is_for_primary {
            follow(&mut bouncer, &known, &peers).await?;
        } else {
            replicas.note_primary(&known);
            match replicas.choose(&peers, &shared.pod) {
                Choice::Pod(pod) => bouncer.lead(pod, None, &peers).await?,
                Choice::Service => bouncer.lead(&name_replica_service(&config), None, &peers).await?,
                Choice::Nowhere => bouncer.pause(None),
            }
            replicas.leave_former(&shared.folder).await;
        }
        let has_settings = accepted.borrow().is_some();
        let leader = find_leader(&known).filter(|_| is_for_primary && has_settings);
        let (primary, is_waiting) = (leader.and_then(|leader| leader.address).map(Instance::at), bouncer.is_waiting());
        tokio::select! {
            () = register.changed() => is_current = false,
            Ok(()) = listing.changed() => {}
            Ok(()) = accepted.changed() => {}
            Ok(()) = tuning.changed() => {}
            () = sleep(LOOK_EVERY) => {}
            () = replicas.await_change(&known, &config), if !is_for_primary => {}
            Some(()) = OptionFuture::from(primary.map(Instance::await_admission)), if is_waiting => {}
            // The register tells of a crash only later, and PgBouncer turns clients away unless it is paused.
            Some(()) = OptionFuture::from(primary.map(Instance::await_crash)), if !is_waiting => bouncer.pause(None),
            () = &mut end => return bouncer.end().await.map(|()| ExitCode::SUCCESS),
            code = bouncer.ended() => {
                tracing::error!(code, "PgBouncer ended");
                return Ok(ExitCode::FAILURE);
            }
        }
    }
}

/// The tasks run until the result is dropped.
async fn start_tasks(shared: &Shared, client: kube::Client, register: &Arc<KubernetesRegister>) -> Tasks {
    let mut listing = shared.listing.subscribe();
    let config = listing.borrow().config.clone();
    let name = format!("{}-pooler{}", config.cluster, if config.target == PoolerTarget::Primary { "" } else { "-ro" });
    let watched = (kube::Api::namespaced(client, &config.namespace), name, shared.listing.clone());
    let mut tasks = Tasks::on(&Handle::current(), &Restarts::default());
    tasks.keep("config-watch", &watched, |(maps, name, listing)| watch_listing(maps, name, listing));
    tasks.keep("lease-watch", register, |register| async move { register.watch().await });
    // Some settings take effect only at PgBouncer's start, so that should not use an outdated copy.
    if timeout(LOOK_EVERY, listing.changed()).await.is_err() {
        tracing::warn!(
            "the pooler begins with the mounted copy of its ConfigMap, because the API server has not answered"
        );
    }
    tasks.keep("settings", shared, keep_accepting);
    tasks.keep("api", shared, api::serve);
    tasks.keep("metrics", shared, |shared| metrics::serve(shared.folder, shared.listing.subscribe()));
    tasks.keep("pools", shared, pools::watch_pools);
    tasks.keep("peers", shared, reachability::meet_peers);
    tasks
}

async fn follow(bouncer: &mut Bouncer, register: &Register, peers: &PoolerPeers) -> io::Result<()> {
    let Some(leader) = find_leader(register) else {
        let is_planned = register.handover.is_some() && !register.state().is_term_over();
        let holder = register.holder.as_ref().and_then(|holder| holder.address).map(Instance::at);
        bouncer.pause(if is_planned { holder } else { None });
        return Ok(());
    };
    // Where the address is not known yet, PgBouncer finds out.
    if let Some(address) = leader.address.filter(|_| !bouncer.leads_to(leader))
        && !Instance::at(address).admits_clients().await
    {
        bouncer.pause(None);
        return Ok(());
    }
    bouncer.lead(&leader.pod, Some(leader), peers).await
}

/// The instance that clients are to be led to, once it lets them in.
fn find_leader(register: &Register) -> Option<&Holder> {
    let is_leading = !register.state().is_moving();
    register.holder.as_ref().filter(|_| is_leading)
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
        let handover = Some(Handover { target: None, reason: String::new(), demotion: None });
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
