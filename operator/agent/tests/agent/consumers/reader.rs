//! A client of the replication protocol that does only what its test tells it to do.

use pgherd_agent::postgres::upstream::Upstream;
use pgherd_backup::replication::{ConnectOptions, ReplicationClient, wire::ByteStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Instance, takeover::TIMEOUT};

/// It streams. Until it is told otherwise, it is frozen: it reads nothing and answers nothing.
pub(super) struct Reader(Box<dyn ByteStream>);

impl Reader {
    /// A consumer of the slot `feed`, without a `wal_sender_timeout`.
    pub(super) async fn consume(primary: &Instance) -> Self {
        let layout = &primary.agent.layout;
        let options = ConnectOptions {
            host: layout.socket_dir.display().to_string(),
            user: "postgres".to_owned(),
            database: Some("app".to_owned()),
            tls: None,
            ..build_options(primary, "consumer")
        };
        let start = "START_REPLICATION SLOT feed LOGICAL 0/0 (proto_version '1', publication_names 'changes')";
        Self::start(ReplicationClient::connect(&options).await.unwrap(), start).await
    }

    /// Reads the WAL itself, with pgherd's role and without a `wal_sender_timeout`, as a backup does.
    pub(super) async fn stream(primary: &Instance, application_name: &str) -> Self {
        let mut client = ReplicationClient::connect(&build_options(primary, application_name)).await.unwrap();
        let position = client.identify_system().await.unwrap().lsn;
        Self::start(client, &format!("START_REPLICATION PHYSICAL {position}")).await
    }

    async fn start(client: ReplicationClient, command: &str) -> Self {
        let mut reader = Self(client.into_stream());
        reader.send(b'Q', format!("{command}\0").as_bytes()).await.unwrap();
        let (kind, body) = reader.receive().await.unwrap();
        assert_eq!(kind, b'W', "{}", String::from_utf8_lossy(&body));
        reader.confirm(0).await.unwrap();
        reader
    }

    /// Reads everything, and answers each keepalive, until the server ends the stream. It confirms only while `confirms` says so.
    pub(super) async fn follow(mut self, confirms: impl Fn() -> bool) {
        while let Ok((b'd', body)) = self.receive().await {
            if body[0] == b'k' {
                let sent = u64::from_be_bytes(body[1..9].try_into().unwrap());
                if self.confirm(if confirms() { sent } else { 0 }).await.is_err() {
                    return;
                }
                // A server that stops asks again at once, which would take a whole processor.
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
        }
    }

    /// Reports `position` as written, flushed and applied. Zero confirms nothing. The last field but one is the client's time.
    async fn confirm(&mut self, position: u64) -> std::io::Result<()> {
        let position = position.to_be_bytes();
        self.send(b'd', &[&b"r"[..], &position, &position, &position, &1_u64.to_be_bytes(), &[0]].concat()).await
    }

    async fn send(&mut self, kind: u8, body: &[u8]) -> std::io::Result<()> {
        let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
        self.0.write_all(&[&[kind][..], &length, body].concat()).await?;
        self.0.flush().await
    }

    async fn receive(&mut self) -> std::io::Result<(u8, Vec<u8>)> {
        let kind = self.0.read_u8().await?;
        let mut body = vec![0; self.0.read_u32().await? as usize - 4];
        self.0.read_exact(&mut body).await?;
        Ok((kind, body))
    }
}

pub(super) fn locate(primary: &Instance) -> Upstream {
    Upstream { pod: "c-0".into(), host: "localhost".into(), address: None, port: primary.agent.layout.postgres_port }
}

fn build_options(primary: &Instance, application_name: &str) -> ConnectOptions {
    let options = locate(primary).connect_options(&primary.agent.layout.tls(), application_name, None);
    ConnectOptions { connect_timeout: TIMEOUT, ..options }
}
