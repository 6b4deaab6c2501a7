//! Runs pgherd's real agent without Kubernetes. It recovers the newest backup to the end of the archive, as the only instance of a new
//! cluster. Its register is in memory.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::Args;
use pgherd_agent::{
    base::{identity::Identity, layout::Layout, runtime::start_log, status_board::Board},
    lease::{fencer::Fencer, store::MemoryRegister},
    network::tls::{FILES, apply_certificates},
    process::run::{assemble, run_agent},
};
use pgherd_core::{
    agent_api::{Bootstrap, InstanceConfig, InstanceSize, RecoveryTarget, WalJudge},
    cluster::register::{Holder, Register, Term},
};
use pgherd_e2e::Result;
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
};

/// PostgreSQL gets 512 MB of shared buffers and a `max_wal_size` of 1 GB from this. `peers/pgbackrest.sh` sets the same. The agent raises
/// the latter during a replay.
const SIZE: InstanceSize = InstanceSize { memory: Some(2 << 30), volume: Some(10 << 30), has_huge_pages: false };
const POD: &str = "copy-0";

#[derive(Args)]
pub(crate) struct AgentArgs {
    /// JSON file of the place in the store.
    #[arg(long)]
    location: PathBuf,
    /// An empty folder.
    #[arg(long)]
    volume: PathBuf,
    #[arg(long)]
    port: u16,
    /// PostgreSQL's parameters, as a JSON object.
    #[arg(long, default_value = "{}")]
    parameters: String,
}

/// Runs until SIGTERM.
pub(crate) async fn run(args: AgentArgs) -> Result<()> {
    start_log();
    let mut terminate = signal(SignalKind::terminate())?;
    let from = serde_json::from_slice(&fs::read(&args.location)?)?;
    let bootstrap =
        Bootstrap::Recovery { from, target: RecoveryTarget::Latest, timeline: None, judge: WalJudge::default() };
    let parameters = serde_json::from_str(&args.parameters)?;
    let config = InstanceConfig { size: SIZE, parameters, ..InstanceConfig::new("copy", "bench", 1, bootstrap) };
    let holder = Holder { pod: POD.into(), pod_uid: POD.into(), ..Holder::default() };
    let register = Register { term: Term(1), seal_term: Term(1), holder: Some(holder), ..Register::default() };
    let identity = Identity {
        pod: POD.into(),
        pod_uid: POD.into(),
        namespace: "bench".into(),
        boot_nonce: POD.into(),
        address: None,
    };
    let (config, certificates, board) =
        (watch::Sender::new(Arc::new(config)), watch::Sender::new(0), Board::new(&identity));
    let store = Box::new(Arc::new(MemoryRegister::new(register)));
    let agent = Arc::new(assemble(identity, prepare_layout(args)?, config.subscribe(), store, Fencer::none(), board));
    let running = tokio::spawn(run_agent(Arc::clone(&agent), certificates.subscribe()));
    terminate.recv().await;
    agent.shutdown.cancel();
    Ok(running.await?)
}

/// Makes the files that a pod would have mounted.
fn prepare_layout(AgentArgs { volume, port, .. }: AgentArgs) -> Result<Layout> {
    let mounted = Path::new("/run/pgherd-mounted");
    fs::create_dir_all(mounted)?;
    for name in FILES {
        let source = if name.ends_with("ca.crt") {
            "ca.crt"
        } else if name.ends_with("key") {
            "private.key"
        } else {
            "public.crt"
        };
        fs::copy(Path::new("/work/tls").join(source), mounted.join(name))?;
    }
    for name in ["username", "password", "dbname"] {
        fs::write(mounted.join(name), "app")?;
    }
    let layout = Layout {
        pgdata: volume.join("pgdata"),
        volume,
        socket_dir: "/work/run".into(),
        tls_source: mounted.into(),
        app: mounted.into(),
        postgres_port: port,
        executable: "/work/bin/pgherd".into(),
        ..Layout::pod()
    };
    apply_certificates(&layout.tls_source, &layout.tls())?;
    Ok(layout)
}
