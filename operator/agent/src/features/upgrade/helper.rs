//! `pgherd upgrade-helper`: the container of the next image. It does what the agent beside it asks for, one errand after the other, until its pod ends.

use std::{
    fs, io,
    io::{BufRead, BufReader, Write},
    os::unix::net::UnixStream,
    path::Path,
    process::ExitCode,
    time::{Duration, Instant},
};

use pgherd_core::{
    agent_api::paths,
    cluster::register::{MemberId, Term},
};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};

use super::{UpgradeError, pg_upgrade::Upgrade};
use crate::{
    base::{causes::describe_chain, end_signals::EndSignals, file_work::remove_stale},
    postgres::binaries::Binaries,
    volume::upgrade::Volume,
};

const SOCKET: &str = "next.sock";
/// The image may have to come first.
const TIMEOUT: Duration = Duration::from_secs(600);
/// A dry run loads the primary. After a refusal, the next one waits for so many times its duration.
const REST: u32 = 10;
const ASK_EVERY: Duration = Duration::from_millis(100);

/// What the agent asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Errand {
    /// See whether the data of the server that runs can be upgraded.
    Check {
        /// The new major version.
        version: u32,
        /// The bytes that are left of the memory limit, which both containers share.
        spare_memory: Option<u64>,
    },
    /// Upgrade the data of the server, which is down.
    Upgrade {
        /// Who the data directory is from then on.
        member: MemberId,
        /// The term that begins with it.
        term: Term,
        /// Slots of the replicas that follow it at once.
        slots: Vec<String>,
    },
}

pub(super) fn is_listening(folder: &Path) -> bool {
    UnixStream::connect(folder.join(SOCKET)).is_ok()
}

/// Has the errand done.
///
/// # Errors
/// What is in its way, or that nobody is there.
pub fn ask(folder: &Path, errand: &Errand) -> Result<(), String> {
    let began = Instant::now();
    // During an upgrade the cluster is down, and a container that has ended does not come back.
    let may_wait = matches!(errand, Errand::Check { .. });
    let stream = loop {
        match UnixStream::connect(folder.join(SOCKET)) {
            Ok(stream) => break stream,
            Err(_) if may_wait && began.elapsed() < TIMEOUT => std::thread::sleep(ASK_EVERY),
            Err(error) => {
                return Err(format!(
                    "the container with the next version does not answer ({error}), and the pod's status says why"
                ));
            }
        }
    };
    exchange(stream, errand).unwrap_or_else(|error| Err(format!("the container with the next version ended: {error}")))
}

fn exchange(mut stream: UnixStream, errand: &Errand) -> io::Result<Result<(), String>> {
    serde_json::to_writer(&mut stream, errand)?;
    stream.write_all(b"\n")?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// Runs the container until its pod ends.
///
/// # Errors
/// If nobody could reach it.
pub fn serve() -> io::Result<ExitCode> {
    let folder = Path::new(paths::RUN).join("upgrade");
    fs::create_dir_all(&folder)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut end = EndSignals::listen()?;
        tokio::select! {
            () = end.recv() => Ok(ExitCode::SUCCESS),
            outcome = run_errands(&folder) => outcome.map(|()| ExitCode::SUCCESS),
        }
    })
}

async fn run_errands(folder: &Path) -> io::Result<()> {
    let socket = folder.join(SOCKET);
    remove_stale(&socket)?;
    let listener = tokio::net::UnixListener::bind(&socket)?;
    let mut refusal = None;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let mut line = String::new();
        tokio::io::BufReader::new(&mut stream).read_line(&mut line).await?;
        let Ok(errand) = serde_json::from_str::<Errand>(&line) else { continue };
        print!("{line}");
        let outcome = run(folder, errand, &mut refusal).await;
        let answer = serde_json::to_string(&outcome)? + "\n";
        print!("{answer}");
        if let Err(error) = stream.write_all(answer.as_bytes()).await {
            println!("the agent did not take the answer: {error}");
        }
    }
}

/// `refusal` is that of the last dry run, with the time until which it stands.
async fn run(folder: &Path, errand: Errand, refusal: &mut Option<(String, Instant)>) -> Result<(), String> {
    let binaries = Binaries::observe().map_err(|error| describe_chain(&error))?;
    if let Errand::Check { version, .. } = &errand {
        let found = binaries.observe_major().await.map_err(|error| describe_chain(&error))?.unwrap_or_default();
        if found != *version {
            return Err(format!("the image has PostgreSQL {found}: set spec.image to one with PostgreSQL {version}"));
        }
    }
    let upgrade = Upgrade { volume: Volume::of(Path::new(paths::PGDATA)), folder: folder.to_owned(), binaries };
    let done = match errand {
        Errand::Check { spare_memory, .. } => {
            if let Some((why, _)) = refusal.as_ref().filter(|(_, until)| Instant::now() < *until) {
                return Err(why.clone());
            }
            let began = Instant::now();
            let checked = upgrade.check(spare_memory).await;
            if let Err(error @ UpgradeError::DryRun(_)) = &checked {
                *refusal = Some((error.to_string(), Instant::now() + REST * began.elapsed()));
            }
            checked
        }
        Errand::Upgrade { member, term, slots } => upgrade.perform(member, term, &slots).await,
    };
    done.map_err(|error| describe_chain(&error))
}
