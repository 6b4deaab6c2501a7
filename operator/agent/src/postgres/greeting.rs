//! A connection to the postmaster that never logs in.

use std::{
    io,
    path::{Path, PathBuf},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
};

use crate::base::layout::Layout;

/// The message `SSLRequest`. The server answers it before any login, so neither `max_connections` nor a lock on a catalog can delay the answer.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xD2, 0x16, 0x2F];

pub(crate) fn locate_socket(layout: &Layout) -> PathBuf {
    layout.socket_dir.join(format!(".s.PGSQL.{}", layout.postgres_port))
}

/// Returns once the server has sent its first byte.
pub(crate) async fn greet(socket: &Path) -> io::Result<()> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(&SSL_REQUEST).await?;
    stream.read_u8().await.map(drop)
}
