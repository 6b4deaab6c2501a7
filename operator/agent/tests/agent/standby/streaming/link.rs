//! The network between two regions: it takes 50 ms there and back, and can be cut.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};
use tokio_util::task::AbortOnDropHandle;

use crate::support::Instance;

const ONE_WAY: Duration = Duration::from_millis(25);

pub(super) struct Link {
    pub(super) port: u16,
    /// The port to which it leads. A change ends all connections.
    target: watch::Sender<Option<u16>>,
    _listener: AbortOnDropHandle<()>,
}

impl Link {
    pub(super) async fn to(instance: &Instance) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (target, targets) = watch::channel(Some(instance.agent.layout.postgres_port));
        let accept = async move {
            loop {
                tokio::spawn(relay(listener.accept().await.unwrap().0, targets.clone()));
            }
        };
        Self { port, target, _listener: AbortOnDropHandle::new(tokio::spawn(accept)) }
    }

    pub(super) fn lead_to(&self, instance: &Instance) {
        self.target.send_replace(Some(instance.agent.layout.postgres_port));
    }

    /// What is on its way is lost.
    pub(super) fn cut(&self) {
        self.target.send_replace(None);
    }
}

async fn relay(client: TcpStream, mut targets: watch::Receiver<Option<u16>>) {
    let Some(port) = *targets.borrow_and_update() else { return };
    let Ok(server) = TcpStream::connect(("127.0.0.1", port)).await else { return };
    for socket in [&client, &server] {
        socket.set_nodelay(true).unwrap();
    }
    let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
    tokio::select! {
        () = delay(from_client, to_server) => {}
        () = delay(from_server, to_client) => {}
        _ = targets.changed() => {}
    }
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (sender, mut on_the_way) = mpsc::channel(64);
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer).await
            && sender.send((Instant::now() + ONE_WAY, buffer[..count].to_vec())).await.is_ok()
        {}
    };
    let write = async move {
        while let Some((arrival, bytes)) = on_the_way.recv().await {
            sleep_until(arrival).await;
            if to.write_all(&bytes).await.is_err() {
                break;
            }
        }
    };
    tokio::join!(read, write);
}
