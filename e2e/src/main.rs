//! The program of the test image: inserts rows without pause and remembers which were acknowledged.
//!
//! `pgherd-e2e writer --host shop-rw.demo.svc` runs in a pod; the API server's pod proxy leads to its HTTP port 8080. The other
//! commands run on the machine of the nodes: a client inside a pod's network, a slow way to the API server, and one on which things go wrong. One more runs in a pod: the way to the
//! object store on which things go wrong.
#![forbid(unsafe_code)]

mod api_proxy;
mod clients;
mod consumer;
mod habits;
mod insert;
mod lists;
mod probe;
mod relay;
mod session;
mod slow_proxy;
mod store_proxy;

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    routing::{get, post},
};
use clap::{Args, Parser, Subcommand};
use insert::Writer;
use pgherd_e2e::{
    Result,
    ledger::{LedgerReport, Verification},
};
use session::Connector;
use tokio::signal::unix::{SignalKind, signal};

const CREDENTIALS: &str = "/etc/app";
const CA: &str = "/etc/ca/ca.crt";

#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Args)]
struct Target {
    /// The name to connect to; it is checked against the certificate. Several names with commas between them are tried in turn.
    #[arg(long)]
    host: String,
    /// The address, if the name is not to be looked up.
    #[arg(long)]
    address: Option<IpAddr>,
    /// Folder with `username`, `password` and `dbname`.
    #[arg(long, default_value = CREDENTIALS)]
    credentials: PathBuf,
    /// The cluster's CA.
    #[arg(long, default_value = CA)]
    ca: PathBuf,
    /// A commit that takes longer is given up as unknown: the connection may be dead without a word.
    #[arg(long, default_value_t = 3)]
    commit_seconds: u64,
}

impl Target {
    fn connector(&self) -> Result<Connector> {
        Connector::new(&self.host, self.address, &self.credentials, &self.ca, Duration::from_secs(self.commit_seconds))
    }
}

#[derive(Subcommand)]
enum Command {
    /// Insert rows into `ledger`, one transaction each, and serve the ledger over HTTP.
    Writer {
        #[command(flatten)]
        target: Target,
        /// Milliseconds between two rows.
        #[arg(long, default_value_t = 10)]
        interval_ms: u64,
        /// Clients that append to lists besides, and one that reads.
        #[arg(long, default_value_t = 0)]
        appenders: u32,
    },
    /// Run ordinary clients, as a test asks over HTTP.
    Clients {
        /// The namespace of the Services that they connect to.
        #[arg(long)]
        namespace: String,
    },
    /// Ask one instance each 100 ms whether it takes writes.
    Probe {
        #[command(flatten)]
        target: Target,
        /// Tells this pod's rows from those of others.
        #[arg(long)]
        name: String,
    },
    /// Hand connections on with a delay.
    SlowProxy {
        /// The address to listen on.
        #[arg(long)]
        listen: SocketAddr,
        /// The address that connections are passed on to.
        #[arg(long)]
        to: SocketAddr,
        /// How much later the client's bytes come, in milliseconds.
        #[arg(long)]
        delay_ms: u64,
    },
    /// Forward requests to the API server, and inject a fault into them.
    ApiProxy(api_proxy::Options),
    /// Forward requests to an object store, and inject faults into them.
    StoreProxy {
        /// Folder with `tls.crt` and `tls.key`.
        #[arg(long)]
        certificate: PathBuf,
        /// The store's HOST:PORT.
        #[arg(long)]
        to: String,
        /// The CA of the store's certificate.
        #[arg(long)]
        ca: PathBuf,
    },
}

#[tokio::main]
async fn main() -> Result<()> {
    rustls::crypto::ring::default_provider().install_default().map_err(|_| "a TLS provider was already installed")?;
    match Cli::parse().command {
        Command::Writer { target, interval_ms, appenders } => write(&target, interval_ms, appenders).await,
        Command::Clients { namespace } => {
            let connector = Connector::new("", None, Path::new(CREDENTIALS), Path::new(CA), Duration::MAX)?;
            serve(clients::build_routes(connector, namespace)).await
        }
        Command::Probe { target, name } => probe::run(target.connector()?, name).await,
        Command::SlowProxy { listen, to, delay_ms } => {
            slow_proxy::run(listen, to, Duration::from_millis(delay_ms)).await
        }
        Command::ApiProxy(options) => api_proxy::run(options).await,
        Command::StoreProxy { certificate, to, ca } => store_proxy::run(&certificate, &to, &ca).await,
    }
}

async fn write(target: &Target, interval_ms: u64, appenders: u32) -> Result<()> {
    let writer = Arc::new(Writer::new(target.connector()?.only_to_primary()));
    tokio::spawn(insert::run(Arc::clone(&writer), interval_ms));
    for _ in 0..appenders {
        tokio::spawn(lists::run(Arc::clone(&writer)));
    }
    if appenders > 0 {
        tokio::spawn(insert::run_reader(Arc::clone(&writer)));
    }
    let options = consumer::build_options(&target.host, &target.credentials, &target.ca)?;
    let routes = Router::new()
        .route("/ledger", get(async |State(writer): State<Arc<Writer>>| Json::<LedgerReport>(writer.report())))
        .route("/verify", get(verify))
        .route("/pause", post(async |State(writer): State<Arc<Writer>>| writer.set_paused(true)))
        .route("/resume", post(async |State(writer): State<Arc<Writer>>| writer.set_paused(false)))
        .route("/reset-gap", post(async |State(writer): State<Arc<Writer>>| writer.reset_gap()))
        .route("/consume", post(async move |State(writer): State<Arc<Writer>>| consumer::start(writer, options)))
        .with_state(writer);
    serve(routes).await
}

/// Serves until the pod ends.
async fn serve(routes: Router) -> Result<()> {
    // The first address that works counts. That of IPv6 takes the connections of both families.
    let everywhere: [SocketAddr; 2] = ["[::]:8080".parse()?, "0.0.0.0:8080".parse()?];
    let listener = tokio::net::TcpListener::bind(&everywhere[..]).await?;
    // A container's first process ignores SIGTERM unless it handles it, and the pod's deletion would take seconds longer.
    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        served = axum::serve(listener, routes).into_future() => served?,
        _ = terminated.recv() => {}
    }
    Ok(())
}

async fn verify(State(writer): State<Arc<Writer>>) -> std::result::Result<Json<Verification>, (StatusCode, String)> {
    writer.verify().await.map(Json).map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
}
