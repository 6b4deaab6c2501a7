//! A way to the API server on which answers can be late. It delays and does not throttle, and needs no netem in the kernel.

use std::{io, sync::Arc};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::{Instant, sleep_until},
};

use crate::{
    error::{Doing, Result},
    fake_nodes::accept_all,
    fleet::Fleet,
};

/// Both as in `run.sh`.
const RELAY: &str = "127.0.0.1:6444";
const API_SERVER: &str = "127.0.0.1:6443";

pub(crate) async fn start(fleet: &Arc<Fleet>) -> Result<()> {
    let listener = TcpListener::bind(RELAY).await.doing("open the relay's port")?;
    let shared = Arc::clone(fleet);
    tokio::spawn(accept_all(Arc::clone(fleet), listener, move |client| relay(Arc::clone(&shared), client)));
    Ok(())
}

async fn relay(fleet: Arc<Fleet>, mut client: TcpStream) -> io::Result<()> {
    let mut server = TcpStream::connect(API_SERVER).await?;
    server.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) = (client.split(), server.split());
    let (queue, mut queued) = mpsc::channel(4096);
    let ask = async {
        copy(&mut from_client, &mut to_server).await?;
        to_server.shutdown().await
    };
    let receive = async move {
        let mut buffer = vec![0; 16 << 10];
        while let length @ 1.. = from_server.read(&mut buffer).await? {
            let due = Instant::now() + fleet.api_delay().unwrap_or_default();
            queue.send((due, buffer[..length].to_vec())).await.map_err(io::Error::other)?;
        }
        Ok(())
    };
    let answer = async {
        while let Some((due, bytes)) = queued.recv().await {
            sleep_until(due).await;
            to_client.write_all(&bytes).await?;
        }
        to_client.shutdown().await
    };
    tokio::try_join!(ask, receive, answer).map(|_| ())
}
