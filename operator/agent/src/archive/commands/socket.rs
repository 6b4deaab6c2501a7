//! The Unix socket on which the agent answers `archive_command` and `restore_command`. Only the agent has the store's credentials.
//! Only a primary archives.

use std::{
    fs, io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pgherd_backup::wal;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{UnixListener, UnixStream},
    time::timeout,
};

use crate::{
    archive::{
        fetch::{own_archive, source_archive},
        store_access::{Shared, resolve},
        upload::{archiver, retained_wal},
    },
    base::causes::describe_chain,
    postgres::config::Role,
    state::{
        agent::Agent,
        archive::request::{Answer, Request},
    },
    volume::folders::list_for_cleanup,
};

/// A server that asks again by itself gets its answer within this time.
const TIMEOUT: Duration = Duration::from_secs(120);
/// What was fetched and is not asked for within this time is forgotten.
const IDLE: Duration = Duration::from_secs(30);
/// A request is one short line.
const MAX_REQUEST: u64 = 4096;

/// What outlasts a restart of [`serve`], because the conversations that are under way do too.
#[derive(Default)]
pub struct State {
    shared: Arc<Shared>,
    /// From the first start on, an incomplete file may belong to such a conversation.
    has_started: AtomicBool,
}

/// Serves the socket; never ends.
pub async fn serve(agent: Arc<Agent>, state: Arc<State>) {
    if !state.has_started.swap(true, Ordering::SeqCst) {
        remove_partial(&agent.layout.pgdata.join("pg_wal"));
    }
    loop {
        match listen(&agent.layout.agent_socket()) {
            Ok(listener) => accept(&agent, &state.shared, &listener).await,
            Err(error) => tracing::error!(error = %error, "the archive socket can't be opened"),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// What an earlier process was fetching when it died.
fn remove_partial(pg_wal: &Path) {
    for file in list_for_cleanup(pg_wal).into_iter().filter(|file| file.starts_with(wal::PARTIAL_PREFIX)) {
        if let Err(error) = fs::remove_file(pg_wal.join(&file)) {
            tracing::warn!(file, error = %error, "failed to remove an incomplete WAL file");
        }
    }
}

fn listen(path: &Path) -> io::Result<UnixListener> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => UnixListener::bind(path),
    }
}

async fn accept(agent: &Arc<Agent>, shared: &Arc<Shared>, listener: &UnixListener) {
    loop {
        let stream = match timeout(IDLE, listener.accept()).await {
            Ok(Ok((stream, _))) => stream,
            Ok(Err(_)) => return,
            Err(_) => {
                shared.downloads.forget();
                continue;
            }
        };
        let (agent, shared) = (Arc::clone(agent), Arc::clone(shared));
        drop(tokio::spawn(async move {
            if let Err(error) = converse(&agent, &shared, stream).await {
                tracing::debug!(error = %error, "an archive client went away");
            }
        }));
    }
}

async fn converse(agent: &Agent, shared: &Shared, stream: UnixStream) -> io::Result<()> {
    let (read, mut write) = stream.into_split();
    let (mut read, mut line) = (BufReader::new(read).take(MAX_REQUEST), String::new());
    read.read_line(&mut line).await?;
    let answer = match serde_json::from_str(&line) {
        Ok(Request::Archive { path, name }) => in_time(shared, Box::pin(archive(agent, shared, &path, &name))).await,
        Ok(Request::Restore { name, path }) => tokio::select! {
            answer = Box::pin(restore(agent, shared, &name, &path)) => answer,
            // The server has stopped. Its file must not arrive later, in the place of one that the next server asks for.
            Err(error) = read.read_u8() => return Err(error),
        },
        Ok(Request::ExpectWal) => source_archive::expect_wal(agent),
        Err(error) => Answer::Failed(format!("malformed request: {error}")),
    };
    let mut text = serde_json::to_vec(&answer).map_err(io::Error::other)?;
    text.push(b'\n');
    write.write_all(&text).await
}

/// What runs ahead ends with a request that is too late, because it may be what slows that request down.
async fn in_time(shared: &Shared, request: impl Future<Output = Answer>) -> Answer {
    timeout(TIMEOUT, request).await.unwrap_or_else(|_| {
        shared.uploads.forget();
        shared.downloads.forget();
        Answer::Failed("the object store did not answer in time".to_owned())
    })
}

async fn archive(agent: &Agent, shared: &Shared, path: &str, name: &str) -> Answer {
    if let Err(why) = archiver::await_turn(agent).await {
        shared.uploads.forget();
        return Answer::Failed(why);
    }
    // The replay is over, and the socket of a busy primary is never idle.
    shared.downloads.forget();
    let outcome = archiver::archive(agent, shared, path, name).await;
    archiver::note(agent, name, outcome.as_ref());
    outcome.map_or_else(Answer::from, |()| Answer::Done)
}

async fn restore(agent: &Agent, shared: &Shared, name: &str, path: &str) -> Answer {
    let Some(dest) = resolve(agent, path) else { return Answer::Failed(format!("{path} is not in pg_wal")) };
    if matches!(agent.server.role(), Some(Role::Following { .. })) {
        return in_time(shared, Box::pin(source_archive::fetch_for_follower(agent, shared, name, &dest))).await;
    }
    match (agent.archive.recovery_source(), retained_wal::find(&agent.layout, name)) {
        (Some(source), _) => Box::pin(own_archive::fetch_for_recovery(agent, shared, &source, name, &dest)).await,
        (None, Some(kept)) => copy_kept(&kept, &dest).await,
        (None, None) => tokio::select! {
            answer = in_time(shared, Box::pin(own_archive::fetch_for_standby(agent, shared, name, &dest))) => answer,
            // Nobody's WAL is wanted any more, and an election waits for this server to replay what it has.
            () = agent.server.await_detached() => Answer::Failed("this standby follows no primary at present".to_owned()),
        },
    }
}

/// This instance has it itself, and the archive has yet to get it.
async fn copy_kept(kept: &Path, dest: &Path) -> Answer {
    let content = match tokio::fs::read(kept).await {
        Ok(content) => content,
        Err(error) => return Answer::Failed(format!("{}: {error}", kept.display())),
    };
    match wal::place(content, dest).await {
        Ok(()) => Answer::Done,
        Err(error) => Answer::Failed(describe_chain(&error)),
    }
}
