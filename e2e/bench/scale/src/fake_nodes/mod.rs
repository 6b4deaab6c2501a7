//! Stands in for the scheduler, the kubelets and the agents. Its tasks last as long as the run. It never chooses a primary.

mod api;
pub(crate) mod database;
mod kubelet;
mod lease;

use std::{
    io::{self, ErrorKind},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use tokio::{
    net::{TcpListener, TcpStream},
    sync::Notify,
    time::sleep,
};

use self::database::Instance;
use crate::fleet::{Cluster, Fleet};

/// What failed is tried again after this long, as by a real agent.
const RETRY: Duration = Duration::from_millis(500);

/// The agent of one pod.
struct Agent {
    fleet: Arc<Fleet>,
    cluster: Arc<Cluster>,
    ordinal: usize,
    address: IpAddr,
    /// Has it read the register now.
    wake: Notify,
}

impl Agent {
    fn look<T>(&self, look: impl FnOnce(&Instance) -> T) -> T {
        look(&self.cluster.database.borrow().instances[&self.ordinal])
    }

    fn change(&self, change: impl FnOnce(&mut Instance)) {
        self.cluster.change(|database| {
            database.instances.entry(self.ordinal).and_modify(change);
        });
    }

    async fn wait_for(&self, holds: impl Fn(&Instance) -> bool) {
        let mut changes = self.cluster.database.subscribe();
        while !self.look(&holds) && changes.changed().await.is_ok() {}
    }
}

pub(crate) fn start(fleet: &Arc<Fleet>) {
    tokio::spawn(kubelet::run_pods(Arc::clone(fleet)));
    tokio::spawn(kubelet::bind_claims(Arc::clone(fleet)));
}

/// Serves each connection in a task of its own.
pub(crate) async fn accept_all<F>(fleet: Arc<Fleet>, listener: TcpListener, serve: impl Fn(TcpStream) -> F)
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    loop {
        match listener.accept().await.and_then(|(stream, _)| stream.set_nodelay(true).map(|()| stream)) {
            Ok(stream) => {
                let (fleet, served) = (Arc::clone(&fleet), serve(stream));
                tokio::spawn(async move {
                    if let Some(error) = served.await.err().filter(|error| !is_hang_up(error)) {
                        fleet.complain("a connection", &error);
                    }
                });
            }
            Err(error) => {
                fleet.complain("a new connection", &error);
                sleep(RETRY).await;
            }
        }
    }
}

/// The operator hangs up when it ends, or waits no longer.
fn is_hang_up(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionReset, NotConnected, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | NotConnected | UnexpectedEof)
}
