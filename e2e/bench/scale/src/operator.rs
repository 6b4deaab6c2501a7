//! The real operator as a child process, and its replacement by another one.

use std::{fs::File, path::PathBuf, time::Duration};

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use tokio::{
    process::{Child, Command},
    time::{Instant, timeout},
};

use crate::{
    error::{Doing, Error, Result, TIMEOUT, until},
    fleet::Fleet,
    meter::read,
};

const LEADER_LEASE: &str = "leader";

/// How an operator reaches the API server.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    Direct,
    Relayed,
}

pub(crate) struct Operator {
    pub(crate) pid: u32,
    number: u32,
    child: Child,
    log: PathBuf,
}

/// How long a change of the leader took.
pub(crate) struct Takeover {
    /// From the successor's start until it had read all objects. The old one still led.
    pub(crate) standing_by: Duration,
    /// From the signal until the successor held the leader's Lease.
    pub(crate) leading: Duration,
    /// From the signal until it had asked every agent.
    pub(crate) in_hand: Duration,
}

impl Operator {
    /// Returns when it has read all objects and could lead.
    pub(crate) async fn start(fleet: &Fleet, number: u32, route: Route) -> Result<Self> {
        let state = &fleet.args.state;
        let log = state.join(format!("log/operator-{number}.log"));
        let file = File::create(&log).doing("create the operator's log")?;
        let kubeconfig = match route {
            Route::Direct => "operator.kubeconfig",
            Route::Relayed => "relayed.kubeconfig",
        };
        let mut child = Command::new(&fleet.args.pgherd)
            .args(["operator", "--image=localhost/pgherd:dev", "--leader-lease", LEADER_LEASE, "--postgres-images"])
            .arg(state.join("images.yaml"))
            .arg(format!("--listen=127.0.0.1:{}", 8080 + number))
            .args(fleet.args.rounds_at_once.map(|reconciles| format!("--rounds-at-once={reconciles}")))
            .env("KUBECONFIG", state.join(kubeconfig))
            .env("POD_NAME", format!("operator-{number}"))
            .envs([("POD_NAMESPACE", "default"), ("RUST_LOG", "info")])
            .stdout(file.try_clone().doing("share the operator's log")?)
            .stderr(file)
            .kill_on_drop(true)
            .spawn()
            .doing(&format!("start {}", fleet.args.pgherd.display()))?;
        let pid = until("the operator to start", async || match child.try_wait().doing("look at the operator")? {
            Some(end) => Err(Error::Missing(format!("the operator ({end}; see operator-{number}.log)"))),
            None => Ok(if read(&log)?.contains("waiting to lead") { child.id() } else { None }),
        })
        .await?;
        Ok(Self { pid, number, child, log })
    }

    /// How often it has begun anew, which also resets its peak of memory.
    pub(crate) fn count_lost_leads(&self) -> Result<u64> {
        Ok(read(&self.log)?.matches("leadership was lost; starting again").count() as u64)
    }

    /// Starts a successor, ends this one by the signal, and waits until the successor has asked every agent.
    pub(crate) async fn replace(&mut self, fleet: &Fleet, signal: Signal, route: Route) -> Result<Takeover> {
        let started_at = Instant::now();
        let successor = self.start_successor(fleet, route).await?;
        self.hand_over(fleet, signal, successor, started_at).await
    }

    pub(crate) async fn start_successor(&self, fleet: &Fleet, route: Route) -> Result<Self> {
        Self::start(fleet, self.number + 1, route).await
    }

    /// Ends this one at once, and waits until the successor, which was started at `started_at`, has asked every agent.
    pub(crate) async fn hand_over(
        &mut self,
        fleet: &Fleet,
        signal: Signal,
        successor: Self,
        started_at: Instant,
    ) -> Result<Takeover> {
        let mut old = std::mem::replace(self, successor);
        let signalled_at = Instant::now();
        kill(Pid::from_raw(old.pid.cast_signed()), signal).doing("signal the operator")?;
        timeout(TIMEOUT, old.child.wait()).await.doing("end the operator")?.doing("wait for the operator")?;
        let ended_at = Some(Instant::now());
        self.wait_leading(fleet).await?;
        let leading = signalled_at.elapsed();
        for cluster in &fleet.clusters {
            let is_asked = || cluster.seen().asked_at.iter().all(|at| *at > ended_at);
            until(&format!("the new leader to ask {}", cluster.name), async || Ok(is_asked().then_some(()))).await?;
            cluster.seen().disturbed_at = Some(Instant::now());
        }
        Ok(Takeover { standing_by: signalled_at - started_at, leading, in_hand: signalled_at.elapsed() })
    }

    async fn wait_leading(&self, fleet: &Fleet) -> Result<()> {
        let leases = Api::<Lease>::namespaced(fleet.client.clone(), "default");
        let own = format!("operator-{}/", self.number);
        until("the new operator to lead", async || {
            let lease = leases.get(LEADER_LEASE).await.doing("read the leader's Lease")?;
            Ok(lease.spec.and_then(|spec| spec.holder_identity).filter(|holder| holder.starts_with(&own)).map(drop))
        })
        .await
    }
}
