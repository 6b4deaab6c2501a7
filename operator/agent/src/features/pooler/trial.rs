//! Starts a second PgBouncer for a moment, to see whether it works with some settings.
//!
//! PgBouncer has no option that only checks a file. A `RELOAD` can't do that either: it ignores the settings that need a restart, and it
//! stops at a bad line with all later settings back at their defaults.

use std::{
    fs, io,
    net::{Ipv4Addr, TcpListener},
    path::Path,
    time::Duration,
};

use bytes::BytesMut;
use pgherd_core::agent_api::{PoolerConfig, PoolerPeers};
use postgres_protocol::message::frontend::ssl_request;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UnixStream},
    time::{sleep, timeout},
};

use super::{
    bouncer::{build_command, spawn},
    certificates::Certificates,
    console::Console,
    settings::{FILE, ListenAddress, Route, Tuning, render_settings, write_users},
};
use crate::base::causes::describe_chain;

/// A trial takes some milliseconds. Some values, such as a tiny `pkt_buf`, make PgBouncer hang.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(5);
const LOG: &str = "log";

pub(super) enum TrialVerdict {
    /// With the names of all settings that this PgBouncer knows.
    Works(Vec<String>),
    /// With PgBouncer's reason.
    Fails(String),
}

/// The trial runs in `folder`, and listens only on the pod's own loopback address.
pub(super) async fn try_settings(
    folder: &Path,
    config: &PoolerConfig,
    files: &Certificates,
) -> io::Result<TrialVerdict> {
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
    let place = ListenAddress { folder, address: "127.0.0.1", port };
    let route = Route { server: "none", own_pod: "", peers: &PoolerPeers::default() };
    fs::create_dir_all(folder)?;
    files.write(folder)?;
    write_users(folder)?;
    fs::write(folder.join(FILE), render_settings(config, place, route, &Tuning::default()))?;
    let mut child = spawn(build_command(folder).stderr(fs::File::create(folder.join(LOG))?))?;
    let answer = tokio::select! {
        answer = timeout(TIMEOUT, ask(folder, port)) => answer.unwrap_or_else(|late| Err(late.into())),
        status = child.wait() => Err(io::Error::other(status?.to_string())),
    };
    if child.try_wait()?.is_none() {
        child.kill().await?;
    }
    let log = fs::read(folder.join(LOG))?;
    for name in [format!(".s.PGSQL.{port}"), format!(".s.PGSQL.{port}.lock")] {
        let socket = folder.join(name);
        if socket.try_exists()? {
            fs::remove_file(socket)?;
        }
    }
    Ok(match answer {
        Ok(names) => TrialVerdict::Works(names),
        Err(error) => {
            TrialVerdict::Fails(find_error(&String::from_utf8_lossy(&log)).unwrap_or_else(|| describe_chain(&error)))
        }
    })
}

/// Some values fail only when a TCP connection comes, such as a keepalive time that the kernel refuses.
async fn ask(folder: &Path, port: u16) -> io::Result<Vec<String>> {
    while UnixStream::connect(folder.join(format!(".s.PGSQL.{port}"))).await.is_err() {
        sleep(POLL).await;
    }
    let console = Console::open_at(folder, port).await.map_err(io::Error::other)?;
    let settings = console.list_settings().await.map_err(io::Error::other)?;
    let (mut client, mut request) = (TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?, BytesMut::new());
    ssl_request(&mut request);
    client.write_all(&request).await?;
    if client.read_u8().await? != b'S' {
        return Err(io::Error::other("it does not offer TLS"));
    }
    Ok(settings.into_iter().map(|(name, _)| name).collect())
}

fn find_error(log: &str) -> Option<String> {
    let find = |line: &str| Some(line.split_once("] ERROR ").or_else(|| line.split_once("] FATAL "))?.1.to_owned());
    log.lines().find_map(find)
}
