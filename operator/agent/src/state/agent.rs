//! What the agent's parts share: who this instance is, its hold on the Lease, its server, and its archive. A function takes the part that it
//! needs; only the control loop and the steps know all four. Decides nothing about roles: that is [`crate::decide`], carried out by
//! [`crate::steps`].

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use pgherd_core::{
    agent_api::{ArchiveFinding, InstanceConfig, SealReport, UpgradeAnswer, UpgradeQuestion},
    cluster::register::{MemberId, Position, Term},
    postgres::content::Content,
};
use pgherd_migration::Migrator;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, Sleep, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::{
    base::{clock::Boottime, identity::Identity, inquiry::Inquiry, layout::Layout, status_board::Board},
    lease::holding::Lease,
    postgres::probe::Sample,
    state::{
        archive::{Archive, intake::ArchiveRemainder, tails::TailStorage},
        load::LoadState,
        script_runner::ScriptRunner,
        server::Server,
        source_link::SourceLink,
        source_stream::SourceStream,
        source_watch::SourceWatch,
        timeouts::Timeouts,
        warming::WarmingState,
    },
    volume::has_room_for_another,
};

const HURRY_MS: u64 = 15_000;
const HURRIED_PAUSE: Duration = Duration::from_millis(100);

/// The WAL archive as evidence of what a member lacks. The real one is in the step `catch_up`, and the simulation has its own.
#[async_trait]
pub trait ArchiveReader: Send + Sync {
    /// How the archive relates to this content. It waits only a few seconds for the store.
    async fn look(&self, agent: &Agent, own: &Content, segment_bytes: u64) -> ArchiveFinding;
    /// Gives a sealed member the next WAL of the archive. `own` and `sample` describe it after it has replayed all that it has.
    async fn fetch(
        &self,
        agent: &Agent,
        own: &SealReport,
        sample: &Sample,
        is_asked: bool,
        deadline: Instant,
    ) -> ArchiveRemainder;
}

/// The parts that work on files of WAL. The simulation has no such files, and brings its own parts.
pub struct Readers {
    pub archive: Box<dyn ArchiveReader>,
    pub tails: Box<dyn TailStorage>,
}

pub struct Agent {
    pub identity: Identity,
    /// The paths of this instance.
    pub layout: Layout,
    /// What others are shown.
    pub board: Board,
    pub lease: Lease,
    pub server: Server,
    pub archive: Archive,
    pub archive_reader: Box<dyn ArchiveReader>,
    pub tail_storage: Box<dyn TailStorage>,
    /// Whether the data can be brought to another major version.
    pub upgrade_check: Arc<Inquiry<UpgradeQuestion, UpgradeAnswer>>,
    /// The scripts of `spec.scripts` that are running.
    pub scripts: ScriptRunner,
    /// The term in which an upgrade failed, and why.
    pub upgrade_failure: tokio::sync::Mutex<Option<(Term, String)>>,
    /// The folders of [`crate::volume::orphans`] that have to stay. To find that out again would read their WAL at every turn.
    pub kept_orphans: tokio::sync::Mutex<BTreeSet<PathBuf>>,
    pub migrator: Migrator,
    /// The fingerprint of the certificates that are in use. Empty until that is known.
    pub certificates: watch::Sender<String>,
    /// What an instance of a standby cluster knows of the source's archive.
    pub source_watch: tokio::sync::Mutex<SourceWatch>,
    /// What it knows of a source that is a running server.
    pub source_link: SourceLink,
    /// What it streams from the source of that archive.
    pub source_stream: SourceStream,
    pub warming: WarmingState,
    pub load: LoadState,
    /// Wakes the control loop.
    pub wake: Notify,
    /// An election asks for this member: ends what was waited for without need.
    pub needed: Notify,
    /// Tells the poolers that a switchover is about to stop this primary. Each of them holds a receiver until its clients wait.
    pub stop_notice: watch::Sender<bool>,
    /// Cancelled by SIGTERM.
    pub shutdown: CancellationToken,
    /// Held while a step is carried out, so that a seal request and the control loop never act at once.
    pub acting: tokio::sync::Mutex<()>,
    /// Names a data directory that was just made.
    pub name_member: fn() -> MemberId,
    /// Whether the volume has room for a second data directory.
    pub has_room: fn(&Layout) -> bool,
    pub timeouts: Timeouts,
    config: watch::Receiver<Arc<InstanceConfig>>,
    beat: AtomicU64,
    hurries_until: AtomicU64,
    started_at: Instant,
}

impl Agent {
    /// An agent that does nothing yet.
    #[must_use]
    pub fn new(
        identity: Identity,
        layout: Layout,
        config: watch::Receiver<Arc<InstanceConfig>>,
        board: Board,
        lease: Lease,
        server: Server,
        readers: Readers,
    ) -> Self {
        Self {
            identity,
            layout,
            board,
            lease,
            server,
            archive: Archive::default(),
            archive_reader: readers.archive,
            tail_storage: readers.tails,
            upgrade_check: Arc::default(),
            scripts: ScriptRunner::default(),
            upgrade_failure: tokio::sync::Mutex::default(),
            kept_orphans: tokio::sync::Mutex::default(),
            migrator: Migrator::default(),
            certificates: watch::Sender::default(),
            source_link: SourceLink::default(),
            source_stream: SourceStream::default(),
            source_watch: tokio::sync::Mutex::default(),
            warming: WarmingState::default(),
            load: LoadState::default(),
            wake: Notify::new(),
            needed: Notify::new(),
            stop_notice: watch::Sender::new(false),
            shutdown: CancellationToken::new(),
            acting: tokio::sync::Mutex::new(()),
            name_member: || MemberId(uuid::Uuid::new_v4().to_string()),
            has_room: has_room_for_another,
            timeouts: Timeouts::default(),
            config,
            beat: AtomicU64::new(Boottime::now().0),
            started_at: Instant::now(),
            hurries_until: AtomicU64::new(0),
        }
    }

    /// The configuration now.
    #[must_use]
    pub fn config(&self) -> Arc<InstanceConfig> {
        Arc::clone(&self.config.borrow())
    }

    /// Tells of changes of the configuration.
    #[must_use]
    pub fn config_changes(&self) -> watch::Receiver<Arc<InstanceConfig>> {
        self.config.clone()
    }

    /// The position to write beside the register.
    #[must_use]
    pub fn position(&self) -> Option<Position> {
        self.server.position(self.config.borrow().timings.fence_ms)
    }

    /// Clients are about to wait for a series of steps, each of which ends only with the agent's next look.
    pub fn hurry(&self) {
        self.hurries_until.store(Boottime::now().plus_millis(HURRY_MS).0, Ordering::SeqCst);
    }

    /// The pause before the next look, which is shorter for a while after [`Self::hurry`].
    #[must_use]
    pub fn pace(&self, usual: Duration) -> Duration {
        let hurries = Boottime::now().0 < self.hurries_until.load(Ordering::SeqCst);
        if hurries { usual.min(HURRIED_PAUSE) } else { usual }
    }

    /// Sleeps until the next multiple of `period` since the agent's start, so at most for that long. The tasks that look at something
    /// again and again then wake up together. On an idle instance, to wake up costs more than their work.
    pub fn tick(&self, period: Duration) -> Sleep {
        let passed = self.started_at.elapsed().as_nanos().checked_rem(period.as_nanos()).unwrap_or_default();
        sleep(period.saturating_sub(Duration::from_nanos_u128(passed)))
    }

    /// The control loop is alive.
    pub fn beat(&self) {
        self.beat.store(Boottime::now().0, Ordering::SeqCst);
    }

    /// For how long the control loop gave no sign of life.
    #[must_use]
    pub fn inactivity(&self) -> Duration {
        Boottime::now().since(Boottime(self.beat.load(Ordering::SeqCst)))
    }
}
