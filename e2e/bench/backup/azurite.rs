//! Azurite as the store of the peer `pgherd-azurite`. It listens on loopback, and a relay lets the Job reach it.

use std::{fs, net::SocketAddr};

use pgherd_backup::store::ObjectStore;
use pgherd_core::backup::record::{ClusterLocation, StoreConfig};
use pgherd_e2e::Result;
use pgherd_test_kit::{Tls, azurite::Azurite};
use tokio::{
    io::copy_bidirectional_with_sizes,
    net::{TcpListener, TcpStream},
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    peers::PGHERD_AZURITE,
    place::{Side, Testbed},
};

/// The store's host has this address in the benchmark's private network. `run.sh` writes the port into the peer's location.
const RELAY: &str = "10.0.1.1:10000";
const RELAY_BUFFER_BYTES: usize = 256 << 10;

/// Starts it with one empty container. It runs until the result is dropped.
pub(crate) async fn start(place: &Testbed) -> Result<(Azurite, AbortOnDropHandle<()>)> {
    let [certificate, key, ca] = ["tls/public.crt", "tls/private.key", "tls/ca.crt"].map(|name| place.work(name));
    let secret = fs::read_to_string(place.work("keys/secretAccessKey"))?;
    let server = Azurite::start(&place.work("azurite"), &secret, Some(&Tls { certificate, key, ca }));
    place.charge(Side::Store, server.process_id())?;
    server.create_container("backups");
    let address = server.endpoint.trim_start_matches("https://").parse()?;
    Ok((server, AbortOnDropHandle::new(tokio::spawn(relay(TcpListener::bind(RELAY).await?, address)))))
}

async fn relay(listener: TcpListener, to: SocketAddr) {
    while let Ok((mut client, _)) = listener.accept().await {
        // The client reports a connection that breaks.
        tokio::spawn(async move {
            let mut server = TcpStream::connect(to).await?;
            client.set_nodelay(true)?;
            server.set_nodelay(true)?;
            copy_bidirectional_with_sizes(&mut client, &mut server, RELAY_BUFFER_BYTES, RELAY_BUFFER_BYTES).await
        });
    }
}

/// Connects as the peer does, but from outside its root file system.
async fn connect(place: &Testbed) -> Result<ObjectStore> {
    let location: ClusterLocation =
        serde_json::from_slice(&fs::read(place.work(&format!("keys/{PGHERD_AZURITE}.json")))?)?;
    let [credentials_dir, ca_file] = ["keys", "tls/ca.crt"].map(|name| place.work(name).display().to_string());
    let config =
        StoreConfig { endpoint: format!("https://{RELAY}"), credentials_dir, ca_file: Some(ca_file), ..location.store };
    Ok(ObjectStore::connect(&config).await?)
}

pub(crate) async fn stored_bytes(place: &Testbed) -> Result<u64> {
    Ok(connect(place).await?.list("").await?.iter().map(|(_, size)| size).sum())
}

pub(crate) async fn forget(place: &Testbed) -> Result<()> {
    let store = connect(place).await?;
    let keys: Vec<String> = store.list("").await?.into_iter().map(|(key, _)| key).collect();
    Ok(store.delete_all(&keys).await?)
}
