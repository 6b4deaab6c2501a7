//! Stands in for pgherd's agent, which needs Kubernetes. `pgherd archive-wal` and `pgherd restore-wal` ask it over the agent's socket,
//! and it moves segments by the agent's code, in the windows of a pod with 4 GiB of memory. It lacks the agent's checks of its own role.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;
use pgherd_agent::{
    base::layout::Layout,
    state::archive::request::{Answer, Request},
};
use pgherd_backup::{
    store::ObjectStore,
    wal::{Delivery, Downloads, FetchOutcome, UploadRoom, Uploader, Uploads},
};
use pgherd_core::backup::{
    record::{BackupLocation, ClusterLocation},
    windows::{Beside, TransferBudget},
};
use pgherd_e2e::Result;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::UnixListener,
};

const POD: TransferBudget = TransferBudget { memory: Some(4 << 30), parallelism: None };
/// PostgreSQL does not restart meanwhile.
const RUN: u64 = 0;

#[derive(Args)]
pub(crate) struct FakeAgentArgs {
    /// JSON file of the place in the store.
    #[arg(long)]
    location: PathBuf,
    /// The database system identifier.
    #[arg(long)]
    system_id: String,
    /// The data directory.
    #[arg(long)]
    data: PathBuf,
}

/// Serves the socket; ends when it is killed.
pub(crate) async fn serve(args: FakeAgentArgs) -> Result<()> {
    let location: BackupLocation = serde_json::from_slice(&fs::read(&args.location)?)?;
    let location = ClusterLocation { system_id: args.system_id, ..location.cluster };
    let store = ObjectStore::connect(&location.store).await?;
    let uploader = Uploader { store, location, window: POD.wal(Beside::Server), room: UploadRoom::default() };
    let (uploads, downloads) = (Uploads::default(), Downloads::default());
    let archive = Archive { uploader, uploads, downloads, pg_wal: args.data.join("pg_wal") };
    let socket = Layout::pod().agent_socket();
    fs::create_dir_all(socket.parent().ok_or("the socket has no folder")?)?;
    let listener = UnixListener::bind(&socket)?;
    // PostgreSQL's archiver asks for one file after the other.
    loop {
        let (stream, _) = listener.accept().await?;
        let (read, mut write) = stream.into_split();
        let mut line = String::new();
        BufReader::new(read).read_line(&mut line).await?;
        let answer = match serde_json::from_str(&line)? {
            Request::Archive { name, .. } => archive.push(&name).await,
            Request::Restore { name, path } => archive.fetch(&name, Path::new(&path)).await,
            Request::ExpectWal => Err("the benchmark has no standby".into()),
        };
        let answer = answer.unwrap_or_else(|error| Answer::Failed(error.to_string()));
        let mut text = serde_json::to_vec(&answer)?;
        text.push(b'\n');
        write.write_all(&text).await?;
    }
}

struct Archive {
    uploader: Uploader,
    uploads: Uploads,
    downloads: Downloads,
    pg_wal: PathBuf,
}

impl Archive {
    async fn push(&self, name: &str) -> Result<Answer> {
        if !self.uploads.is_well_ahead(&self.uploader, RUN, name) {
            let ready = ready_segments(&self.pg_wal)?.into_iter().filter(|ready| ready.as_str() >= name);
            self.uploads.fill(&self.uploader, RUN, &self.pg_wal, ready);
        }
        self.uploads.push(&self.uploader, RUN, &self.pg_wal.join(name), name).await?;
        Ok(Answer::Done)
    }

    async fn fetch(&self, name: &str, dest: &Path) -> Result<Answer> {
        let Uploader { store, location, .. } = &self.uploader;
        let delivery = Delivery { name, dest, history: None };
        let outcome = self.downloads.deliver(store, location, delivery, POD.wal(Beside::Replay)).await?;
        Ok(if outcome == FetchOutcome::Fetched { Answer::Done } else { Answer::Absent })
    }
}

/// The segments that PostgreSQL has marked as ready, oldest first.
pub(crate) fn ready_segments(pg_wal: &Path) -> std::io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(pg_wal.join("archive_status"))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        names.extend(name.strip_suffix(".ready").filter(|name| name.len() == 24).map(str::to_owned));
    }
    names.sort_unstable();
    Ok(names)
}
