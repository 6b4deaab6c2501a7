//! The cluster's other poolers. A cancel request is a connection of its own, so the Service may lead it to a pod that does not have the client.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use pgherd_core::agent_api::{POSTGRES_PORT, PoolerPeers};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UnixListener, UnixStream},
    time::timeout,
};
use tokio_util::task::AbortOnDropHandle;

/// In the pooler's folder: a socket for each peer, whose port is the peer's ID.
const SOCKETS: &str = "peers";
/// PgBouncer's default `cancel_wait_timeout`.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);

/// The section `[peers]` of PgBouncer's settings. `pool_size` bounds the requests in flight; its default is the far lower one for queries.
pub(super) fn render_peers(peers: &PoolerPeers, folder: &Path) -> String {
    let sockets = folder.join(SOCKETS);
    let lines =
        peers.addresses().map(|(id, _)| format!("{id} = host={} port={id} pool_size=1000\n", sockets.display()));
    format!("[peers]\n{}", lines.collect::<String>())
}

/// Carries cancel requests from Unix sockets to the peers. PgBouncer opens one connection to a peer at a time, and never opens one for requests
/// that arrive meanwhile. Over TCP it therefore loses most of a burst; a Unix socket connects at once.
#[derive(Default)]
pub(super) struct Relays(BTreeMap<(u32, IpAddr), AbortOnDropHandle<()>>);

impl Relays {
    /// Listens for exactly these peers.
    pub(super) fn keep(&mut self, peers: &PoolerPeers, folder: &Path) -> io::Result<()> {
        self.0.retain(|known, task| !task.is_finished() && peers.addresses().any(|peer| peer == *known));
        for (id, address) in peers.addresses() {
            if let Entry::Vacant(entry) = self.0.entry((id, address)) {
                let listener = UnixListener::bind(clear_socket(&folder.join(SOCKETS), id)?)?;
                entry.insert(AbortOnDropHandle::new(tokio::spawn(relay(listener, address))));
            }
        }
        Ok(())
    }
}

/// The file of a socket outlives its listener.
fn clear_socket(sockets: &Path, id: u32) -> io::Result<PathBuf> {
    fs::create_dir_all(sockets)?;
    let path = sockets.join(format!(".s.PGSQL.{id}"));
    if path.try_exists()? {
        fs::remove_file(&path)?;
    }
    Ok(path)
}

async fn relay(listener: UnixListener, address: IpAddr) {
    loop {
        let from = match listener.accept().await {
            Ok((from, _)) => from,
            Err(error) => return tracing::warn!(%error, %address, "failed to accept a cancel request"),
        };
        drop(tokio::spawn(async move {
            if let Err(error) =
                timeout(FORWARD_TIMEOUT, forward(from, address)).await.unwrap_or_else(|late| Err(late.into()))
            {
                tracing::warn!(%error, %address, "failed to forward a cancel request");
            }
        }));
    }
}

/// Returns once the peer closes the connection: clients take that as the sign that their next query is safe.
async fn forward(mut from: UnixStream, address: IpAddr) -> io::Result<()> {
    // Read first: PgBouncer before 1.25 can crash if the socket closes before it has written.
    let length = from.read_u32().await?;
    let mut request = length.to_be_bytes().to_vec();
    (&mut from).take(length.saturating_sub(4).into()).read_to_end(&mut request).await?;
    let mut to = TcpStream::connect((address, POSTGRES_PORT)).await?;
    to.write_all(&request).await?;
    tokio::io::copy_bidirectional(&mut from, &mut to).await.map(drop)
}
