//! What crosses the network between a real server and a backup: LZ4 where that is possible, and the same archive either way.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    thread,
};

use pgherd_backup::{
    create::{BackupOptions, BackupProgress, run_backup},
    replication::ConnectOptions,
    restore::{RestoreProgress, clone::clone_from_instance},
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    backups::restore_by_hand,
    postgres::{Postgres, verify, workspace},
    server::Server,
};

/// Passes connections on to the server, and counts what the server sends.
struct Relay {
    connect: ConnectOptions,
    sent: Arc<AtomicU64>,
}

impl Relay {
    /// A client that asks for `'lz4'` gets the server's answer to `algorithm`, which must be of the same length.
    fn start(server: &Postgres, algorithm: &'static [u8; 5]) -> Self {
        let (listener, upstream) = (TcpListener::bind("127.0.0.1:0").unwrap(), server.port);
        let port = listener.local_addr().unwrap().port();
        let sent = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&sent);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = TcpStream::connect(("127.0.0.1", upstream)).unwrap();
                let counter = Arc::clone(&counter);
                pass(&server, &client, move |bytes| _ = counter.fetch_add(bytes.len() as u64, SeqCst));
                pass(&client, &server, move |bytes| {
                    if let Some(at) = bytes.windows(5).position(|word| word == b"'lz4'") {
                        bytes[at..at + 5].copy_from_slice(algorithm);
                    }
                });
            }
        });
        Self { connect: ConnectOptions { host: "127.0.0.1".to_owned(), port, ..server.connect() }, sent }
    }
}

/// Copies one direction until either side closes it.
pub(crate) fn pass(from: &TcpStream, to: &TcpStream, look: impl Fn(&mut [u8]) + Send + 'static) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    thread::spawn(move || -> io::Result<()> {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from.read(&mut buffer)?;
            if length == 0 {
                return to.shutdown(Shutdown::Write);
            }
            look(&mut buffer[..length]);
            to.write_all(&buffer[..length])?;
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_compressed_on_the_wire_unless_the_server_lacks_lz4_or_the_rate_is_limited() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.fill(2);
    let cases = [
        ("usual", b"'lz4'", None, true),
        ("without_lz4", b"'lz5'", None, false),
        ("limited", b"'lz4'", Some(1 << 20), false),
    ];
    for (name, algorithm, max_rate, is_compressed) in cases {
        let relay = Relay::start(&server, algorithm);
        let options = BackupOptions { max_rate, ..BackupOptions::new(relay.connect.clone(), minio.location()) };
        let (progress, _) = watch::channel(BackupProgress::default());
        let outcome = run_backup(options, progress, CancellationToken::new()).await.unwrap();
        let (sent, tar) = (relay.sent.load(SeqCst), outcome.record.tar_bytes);
        assert!(if is_compressed { sent < tar / 3 } else { sent > tar }, "{name}: {sent} bytes were sent for {tar}");
        let (prefix, target) = (outcome.location.backup_prefix(&outcome.record.id), dir.path().join(name));
        restore_by_hand(&minio.store().await, &prefix, &target).await;
        verify(&target);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copy_for_a_new_replica_is_compressed_on_the_wire() {
    let dir = workspace();
    let server = Postgres::create(dir.path(), "primary", 1);
    server.fill(2);
    let (relay, target) = (Relay::start(&server, b"'lz4'"), dir.path().join("copy"));
    let (progress, _) = watch::channel(RestoreProgress::default());
    let copy = clone_from_instance(relay.connect.clone(), &target, progress, CancellationToken::new()).await.unwrap();
    assert!(relay.sent.load(SeqCst) < copy.bytes / 3);
    verify(&target);
}
