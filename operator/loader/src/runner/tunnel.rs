//! Lets the runner reach a copy to which the primary's pod has no way over the network.
//!
//! One process listens on a socket in the primary's pod, and another one connects to the server in the copy's pod. The plugin joins
//! their inputs and outputs. All connections share that stream: each piece has the number of its connection and its length before
//! it. An empty piece ends its connection.

use std::{
    collections::HashMap,
    fs::Permissions,
    io::{self, Read, Write},
    net::Shutdown,
    os::unix::{
        fs::PermissionsExt,
        net::{UnixListener, UnixStream},
    },
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
};

use serde_json::{Value, json};

use super::{messages::Message, write_message};
use crate::database::Site;

const PIECE_BYTES: usize = 64 << 10;
const HEADER_BYTES: usize = 8;

struct Tunnel<W> {
    output: Mutex<W>,
    connections: Mutex<HashMap<u32, Arc<UnixStream>>>,
}

/// The end in the primary's pod. It returns when the input ends.
pub(super) fn listen(site: &Site, input: impl Read, mut output: impl Write + Send + 'static) -> io::Result<()> {
    // Whoever can open the socket is a superuser in the copy.
    let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(&site.folder)?;
    let listener = UnixListener::bind(name_socket(folder.path(), site))?;
    write_message(&mut output, &Message::Answer(json!(folder.path())))?;
    let tunnel = Tunnel::new(output);
    let acceptor = Arc::clone(&tunnel);
    thread::spawn(move || {
        for (number, connection) in (0..).zip(listener.incoming().map_while(Result::ok)) {
            acceptor.add(number, connection);
        }
    });
    tunnel.deliver(input, || Err(io::ErrorKind::NotConnected.into()))
}

/// The end in the copy's pod.
pub(super) fn forward(site: &Site, input: impl Read, mut output: impl Write + Send + 'static) -> io::Result<()> {
    write_message(&mut output, &Message::Answer(Value::Null))?;
    Tunnel::new(output).deliver(input, || UnixStream::connect(name_socket(&site.socket, site)))
}

fn name_socket(folder: &Path, site: &Site) -> PathBuf {
    folder.join(format!(".s.PGSQL.{}", site.port))
}

impl<W: Write + Send + 'static> Tunnel<W> {
    fn new(output: W) -> Arc<Self> {
        Arc::new(Self { output: Mutex::new(output), connections: Mutex::default() })
    }

    /// Writes each piece of the input to its connection. `connect` opens that for the first piece.
    fn deliver(self: &Arc<Self>, mut input: impl Read, connect: impl Fn() -> io::Result<UnixStream>) -> io::Result<()> {
        let (mut header, mut buffer) = ([0; HEADER_BYTES], vec![0; PIECE_BYTES]);
        loop {
            match input.read_exact(&mut header) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                outcome => outcome?,
            }
            let header = u64::from_be_bytes(header);
            let (number, length) = ((header >> 32) as u32, header as u32 as usize);
            let piece = buffer.get_mut(..length).ok_or(io::ErrorKind::InvalidData)?;
            input.read_exact(piece)?;
            let known = lock(&self.connections).get(&number).cloned();
            let connection = known.map_or_else(|| connect().map(|new| self.add(number, new)), Ok)?;
            if piece.is_empty() || (&*connection).write_all(piece).is_err() {
                // This fails only if the connection is closed already.
                drop(connection.shutdown(Shutdown::Both));
            }
        }
    }

    /// Sends all that this connection says through the tunnel, and then its end.
    fn add(self: &Arc<Self>, number: u32, connection: UnixStream) -> Arc<UnixStream> {
        let (tunnel, connection) = (Arc::clone(self), Arc::new(connection));
        lock(&self.connections).insert(number, Arc::clone(&connection));
        let source = Arc::clone(&connection);
        thread::spawn(move || -> io::Result<()> {
            let mut buffer = vec![0; HEADER_BYTES + PIECE_BYTES];
            loop {
                // The other side treats a broken connection like a closed one.
                let length = (&*source).read(&mut buffer[HEADER_BYTES..]).unwrap_or_default();
                buffer[..HEADER_BYTES].copy_from_slice(&(u64::from(number) << 32 | length as u64).to_be_bytes());
                let mut output = lock(&tunnel.output);
                output.write_all(&buffer[..HEADER_BYTES + length])?;
                output.flush()?;
                if length == 0 {
                    return Ok(());
                }
            }
        });
        connection
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
