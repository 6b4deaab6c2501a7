//! The simulated PostgreSQL as the agent's steps know it: one process at a time over a volume, sessions with it, and the programs that fill a data
//! directory. Whom it answers and how long that takes is decided here; what a server does is in [`crate::postgres`].

use std::{
    ops::Range,
    os::unix::process::ExitStatusExt,
    process::ExitStatus,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use pgherd_agent::{
    base::{clock::Boottime, layout::Layout},
    postgres::{
        activity::Activity,
        config::Role,
        control::ControlData,
        error::PostgresError,
        interface::{self, LocalSession, TIMEOUT, UpstreamSession},
        log::LogWatch,
        probe::{ReceiverSample, Replication, Sample},
        process::{ProcessState, StopMode},
        roles::WantedRoles,
        sql::SqlError,
        upstream::{Upstream, UpstreamError, UpstreamState},
    },
    volume::{wal::place_wal, wal_dir::parse_segment_name},
};
use pgherd_backup::restore::RestoreProgress;
use pgherd_core::{
    agent_api::{InitdbOptions, InstanceConfig, Lockout, Standby},
    cluster::{gate::Pass, mark::NewCommits, quorum::parse_receiver_name},
    postgres::{content::PAGE_BYTES, lsn::Lsn, standby_minimums::Minimums, timeline::TimelineHistory},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{
    data::{DataDir, SEGMENT_BYTES, What},
    mutants::Mutant,
    postgres::Postgres,
    scope::Scope,
    slowness::note_end,
    store::ordinal_of,
    trace::note,
    volume::{Volume, has_room},
    world::World,
};

/// The parameter that needs a restart.
pub(crate) const SHARED_BUFFERS: &str = "shared_buffers";

type Config = watch::Receiver<Arc<InstanceConfig>>;

/// The server of one container.
pub(crate) struct Server {
    pub(crate) world: Arc<World>,
    pub(crate) pod: String,
    pub(crate) scope: Arc<Scope>,
    pub(crate) volume: Arc<Volume>,
    layout: Layout,
    config: Config,
    process: Mutex<Process>,
    generation: AtomicU64,
    log: LogWatch,
}

#[derive(Default)]
struct Process {
    running: Option<Arc<Postgres>>,
    role: Option<Role>,
    died: bool,
    started_with: Option<String>,
}

impl Server {
    pub(crate) fn new(world: &Arc<World>, pod: &str, scope: &Arc<Scope>, layout: &Layout, config: Config) -> Self {
        Self {
            world: Arc::clone(world),
            pod: pod.to_owned(),
            scope: Arc::clone(scope),
            volume: world.volume(ordinal_of(pod)),
            layout: layout.clone(),
            config,
            process: Mutex::default(),
            generation: AtomicU64::new(0),
            log: LogWatch::default(),
        }
    }

    /// The process, which may have ended.
    pub(crate) fn process(&self) -> Option<Arc<Postgres>> {
        self.process.lock().unwrap().running.clone()
    }

    /// The value of [`SHARED_BUFFERS`] at the last start.
    pub(crate) fn started_with(&self) -> Option<String> {
        self.process.lock().unwrap().started_with.clone()
    }

    fn count(&self) {
        self.generation.fetch_add(1, Ordering::SeqCst);
    }

    fn change(&self, role: &Role) {
        let mut process = self.process.lock().unwrap();
        process.role = Some(role.clone());
        if let Some(running) = &process.running {
            running.configure(role);
        }
    }

    fn validate_room(&self) -> Result<(), PostgresError> {
        if self.volume.is_full() { Err(PostgresError::Copy("no space left on device".to_owned())) } else { Ok(()) }
    }

    /// The source's data, as long as it can be reached for so long.
    async fn fetch(&self, from: &Upstream, millis: u64) -> Result<DataDir, PostgresError> {
        let broken = || PostgresError::Copy("the connection broke off".to_owned());
        let source = self.world.server_of(&from.pod).ok_or_else(broken)?;
        let end = Instant::now() + Duration::from_millis(millis);
        while Instant::now() < end {
            sleep(Duration::from_millis(100)).await;
            let (here, there) = (self.scope.node, source.scope.node);
            let arrives = self.world.net.travel(&self.world.random, there, here);
            if timeout(Duration::from_secs(5), arrives).await.is_err() || !source.answers() {
                return Err(broken());
            }
        }
        self.validate_room()?;
        Ok(source.with(|data| DataDir::copied(data)))
    }
}

#[async_trait]
impl interface::Postgres for Server {
    async fn validate_programs(&self) -> Result<(), PostgresError> {
        Ok(())
    }

    async fn reads_data(&self) -> Result<bool, PostgresError> {
        Ok(true)
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    fn log(&self) -> &LogWatch {
        &self.log
    }

    async fn state(&self) -> ProcessState {
        let mut process = self.process.lock().unwrap();
        if process.running.as_ref().is_some_and(|running| running.is_stopped()) {
            note(format!("{}: PostgreSQL ended by itself", self.pod));
            (process.running, process.died) = (None, true);
            self.count();
        }
        match (&process.running, process.died) {
            (Some(_), _) => ProcessState::Running,
            (None, true) => ProcessState::Died(ExitStatus::from_raw(9)),
            (None, false) => ProcessState::Stopped,
        }
    }

    /// This stands in for the agent's check of the free room, which sees the file system of the test.
    async fn restart_pause(&self) -> Option<Duration> {
        self.volume.is_full().then_some(Duration::from_secs(1))
    }

    async fn keeps_dying(&self) -> bool {
        false
    }

    async fn acknowledge_death(&self) {
        self.process.lock().unwrap().died = false;
    }

    async fn start(&self, role: &Role) -> Result<(), PostgresError> {
        let content = self.volume.content();
        let content = content.ok_or_else(|| PostgresError::Copy("there is no data directory".to_owned()))?;
        self.validate_room()?;
        place_wal(&self.layout).unwrap();
        let started_with = self.config.borrow().parameters.get(SHARED_BUFFERS).cloned();
        let running = Postgres::start(&self.world, &self.pod, &self.scope, &self.volume, content, role);
        *self.process.lock().unwrap() =
            Process { running: Some(running), role: Some(role.clone()), died: false, started_with };
        self.count();
        Ok(())
    }

    async fn resume_recovery(&self, role: &Role) -> Result<(), PostgresError> {
        self.start(role).await
    }

    async fn stop(&self, mode: StopMode, time_limit: Duration) {
        if let Some(running) = self.process() {
            note(format!("{} stops PostgreSQL: {mode:?}", self.pod));
            note_end(&self.world, &running);
            if mode != StopMode::Immediate {
                running.shut_down(time_limit).await;
            }
            running.kill();
        }
        *self.process.lock().unwrap() = Process::default();
        self.count();
    }

    fn is_stopping(&self) -> bool {
        false
    }

    fn activity(&self) -> Activity {
        Activity::default()
    }

    fn kill(&self) {
        if let Some(running) = self.process() {
            note(format!("{} kills PostgreSQL", self.pod));
            note_end(&self.world, &running);
            running.kill();
        }
    }

    async fn slow_down_busy_clients(&self) {}

    async fn configure(&self, role: &Role) -> Result<bool, PostgresError> {
        let changed = self.process.lock().unwrap().role.as_ref() != Some(role);
        if changed {
            self.change(role);
        }
        Ok(changed)
    }

    async fn change_role(&self, role: &Role) -> Result<(), PostgresError> {
        self.change(role);
        Ok(())
    }

    async fn repair_access_alone(&self, _role: &Role, _refusal: &SqlError) -> Result<(), PostgresError> {
        unreachable!("a simulated server refuses no role")
    }

    async fn reload(&self) {}

    async fn connect(&self, time_limit: Duration) -> Result<Box<dyn LocalSession>, SqlError> {
        let generation = interface::Postgres::generation(self);
        let process = self.process().ok_or(SqlError::Timeout)?;
        refuse_if_busy(&self.world, &process, time_limit).await?;
        let (config, started_with) = (self.config.clone(), self.started_with());
        let session = Session { process, generation, time_limit, config, started_with, world: Arc::clone(&self.world) };
        // The postmaster lets somebody in only after it has passed on what it was told before.
        timeout(time_limit, session.process.connect()).await.map_err(|_| SqlError::Timeout)?;
        session.ask(0).await?;
        Ok(Box::new(session))
    }

    async fn meet(&self, upstream: &Upstream) -> Result<Box<dyn UpstreamSession>, UpstreamError> {
        let refused = || UpstreamError::Answer { pod: upstream.pod.clone(), what: "connection" };
        let process = self.world.server_of(&upstream.pod).ok_or_else(refused)?;
        let session =
            Peer { pod: upstream.pod.clone(), process, world: Arc::clone(&self.world), node: self.scope.node };
        session.ask().await?;
        Ok(Box::new(session))
    }

    async fn control(&self) -> Result<ControlData, PostgresError> {
        let content = self.volume.content();
        let content = content.ok_or_else(|| PostgresError::Copy("there is no data directory".to_owned()))?;
        let data = content.lock().unwrap();
        let checkpoint = data.shut_down_at.unwrap_or_else(|| data.flushed_lsn());
        let is_shut_down = data.shut_down_at.is_some();
        Ok(ControlData {
            system_id: data.system_id.clone(),
            shut_down: is_shut_down,
            shut_down_as_primary: is_shut_down,
            checkpoint,
            redo: checkpoint,
            timeline: data.history.timeline,
            lsn: checkpoint,
            segment_bytes: SEGMENT_BYTES,
            minimums: Minimums::default(),
        })
    }

    async fn observe_wal_end(&self) -> Result<(ControlData, Lsn), PostgresError> {
        let control = self.control().await?;
        Ok((control, self.volume.content().unwrap().lock().unwrap().flushed_lsn()))
    }

    fn read_wal(&self, segment: &str, offset: u64, length: u64) -> Option<Vec<u8>> {
        let content = self.volume.content()?;
        let data = content.lock().unwrap();
        read_wal(&data, segment, offset, length)
    }

    fn find_new_commits(&self, _history: &TimelineHistory, range: &Range<Lsn>, _segment_bytes: u64) -> NewCommits {
        let Some(content) = self.volume.content() else { return NewCommits::Unknown };
        let data = content.lock().unwrap();
        let mut new = data.wal.iter().rev().take_while(|record| record.end > range.start);
        let last = new.find(|record| record.end <= range.end && matches!(record.what, What::Insert(_)));
        match last {
            // The real search can't tell either where a commit ends that is the last record of a page.
            Some(record) if record.end == range.end && record.end.0.is_multiple_of(PAGE_BYTES) => NewCommits::Unknown,
            last => last.map_or(NewCommits::None, |record| NewCommits::Until(record.end)),
        }
    }

    fn find_record_end(&self, _history: &TimelineHistory, flushed: Lsn, _segment_bytes: u64) -> Option<Lsn> {
        let content = self.volume.content().filter(|_| self.world.mutant != Mutant::DiscardsPageEnds)?;
        let data = content.lock().unwrap();
        Some(data.lsn_at(data.wal.partition_point(|record| record.end <= flushed)))
    }

    async fn initdb(&self, _options: &InitdbOptions) -> Result<(), PostgresError> {
        sleep(Duration::from_millis(self.world.random.between(500, 2_500))).await;
        self.volume.put(DataDir::initdb(&self.world.name_database()));
        Ok(())
    }

    async fn copy(&self, from: &Upstream, _progress: watch::Sender<RestoreProgress>) -> Result<u64, PostgresError> {
        let data = self.fetch(from, self.world.random.between(500, 4_000)).await?;
        if !has_room(&self.layout) {
            return Err(PostgresError::Copy("no space left on device".to_owned()));
        }
        self.volume.put(data);
        Ok(1 << 20)
    }

    async fn rewind(&self, upstream: &Upstream, _history: &TimelineHistory) -> Result<(), PostgresError> {
        let data = self.fetch(upstream, self.world.random.between(300, 2_000)).await?;
        if self.world.random.percent(25) {
            return Err(PostgresError::Copy("could not find previous WAL record".to_owned()));
        }
        self.volume.put(data);
        Ok(())
    }
}

fn read_wal(data: &DataDir, segment: &str, offset: u64, length: u64) -> Option<Vec<u8>> {
    let (timeline, number) = parse_segment_name(segment, SEGMENT_BYTES)?;
    let from = number * SEGMENT_BYTES + offset;
    data.read(timeline, Lsn(from), Lsn(from + length))
}

fn list_standbys(server: &Postgres) -> Vec<Standby> {
    let senders = server.senders().into_iter();
    let standbys = senders.map(|(name, sender)| {
        let (member, term) = parse_receiver_name(&name);
        let (flush_lsn, replay_lsn) = (sender.flush, sender.flush);
        Standby { member, term, state: "streaming".to_owned(), flush_lsn, replay_lsn }
    });
    standbys.collect()
}

/// A session on the server of the own container.
struct Session {
    process: Arc<Postgres>,
    generation: u64,
    time_limit: Duration,
    config: Config,
    started_with: Option<String>,
    world: Arc<World>,
}

impl Session {
    /// A question that takes a moment and, for its work, up to so many milliseconds more.
    async fn ask(&self, work_ms: u64) -> Result<(), SqlError> {
        let random = &self.world.random;
        sleep(Duration::from_millis(random.between(1, 8) + if work_ms > 0 { random.between(0, work_ms) } else { 0 }))
            .await;
        let is_silent = || self.process.is_halted() || self.world.slowness.is_busy(ordinal_of(&self.process.pod));
        let answered = async {
            while is_silent() && !self.process.is_stopped() {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(self.time_limit, answered).await.map_err(|_| SqlError::Timeout)?;
        let is_refused = self.process.is_locked_out() && self.world.mutant == Mutant::NeedsSession;
        if self.process.answers() && !is_refused { Ok(()) } else { Err(SqlError::Timeout) }
    }
}

#[async_trait]
impl LocalSession for Session {
    fn generation(&self) -> u64 {
        self.generation
    }

    async fn sample(&self) -> Result<Sample, SqlError> {
        let at = Boottime::now();
        refuse_if_busy(&self.world, &self.process, self.time_limit).await?;
        self.ask(0).await?;
        let process = &self.process;
        let in_recovery = !process.is_primary();
        let is_outdated = self.config.borrow().parameters.get(SHARED_BUFFERS) != self.started_with.as_ref();
        let lockout = process.is_locked_out().then_some(Lockout::Subtransactions);
        let is_told = is_outdated && lockout.is_none() && self.world.mutant != Mutant::HidesRestart;
        let receiver = process.receiver().map(|receiver| ReceiverSample {
            pid: receiver.pid,
            streaming: receiver.streaming,
            silent_ms: u64::try_from(receiver.last_message.elapsed().as_millis()).unwrap(),
            host: format!("{}.shop-pods.web.svc", receiver.upstream),
        });
        Ok(process.with(|data| {
            let received = data.flushed_lsn();
            let (timeline, segment) = (data.history.timeline, received.0.saturating_sub(1) / SEGMENT_BYTES);
            Sample {
                at,
                generation: self.generation,
                in_recovery,
                lockout,
                server_version: 170_005,
                system_id: data.system_id.clone(),
                segment_bytes: SEGMENT_BYTES,
                received,
                streamed: None,
                last_commit: None,
                checkpoint_at: None,
                next_xid: None,
                replayed: if in_recovery { data.lsn_at(data.replayed) } else { received },
                wal_file: Some(format!("{timeline}{:08X}{:08X}", segment >> 8, segment & 0xFF)),
                synchronous_standby_names: process.names(),
                is_commit_wait_published: true,
                replay_waits: !in_recovery || data.replayed >= data.flushed,
                between_tries: process.is_between_tries(),
                replay_paused: false,
                pending_restart: is_told.then(|| SHARED_BUFFERS.to_owned()).into_iter().collect(),
                sizes: std::collections::BTreeMap::new(),
                receiver,
                standbys: list_standbys(process),
                slots: data.slots.clone().into_iter().collect(),
                stale_slots: Vec::new(),
                foreign_senders: Vec::new(),
                has_active_clients: false,
                has_waiting_commits: false,
                allocated_buffers: None,
                logical_slots: None,
                access: Default::default(),
            }
        }))
    }

    async fn replication(&self) -> Result<Option<Replication>, SqlError> {
        self.ask(0).await?;
        let flushed = self.process.with(|data| data.flushed_lsn());
        let is_primary = self.process.is_primary();
        Ok(is_primary.then(|| Replication { flushed, standbys: list_standbys(&self.process) }))
    }

    async fn resume_replay(&self) -> Result<(), SqlError> {
        self.ask(0).await
    }

    async fn end_conflicts(&self) -> Result<u64, SqlError> {
        self.ask(0).await?;
        Ok(u64::from(!self.process.replay_is_frozen.load(Ordering::SeqCst) && self.process.block_replay(false)))
    }

    async fn end_clients(&self) -> Result<(), SqlError> {
        self.ask(0).await
    }

    async fn promote(&self, _pass: &Pass) -> Result<(), SqlError> {
        self.ask(0).await?;
        let is_promoted = self.process.promote().await;
        if self.world.is_overloaded.load(Ordering::SeqCst) {
            *self.world.busy_until.lock().unwrap() = Instant::now() + Duration::from_millis(200);
        }
        if is_promoted { Ok(()) } else { Err(SqlError::Timeout) }
    }

    async fn fill_segment(&self) -> Result<(), SqlError> {
        Ok(())
    }

    async fn checkpoint(&self) -> Result<(), SqlError> {
        self.ask(1_500).await
    }

    async fn repair_access(&self) -> Result<(), SqlError> {
        unreachable!("a simulated server refuses no role")
    }

    async fn ensure_roles(&self, _wanted: &WantedRoles) -> Result<(), PostgresError> {
        Ok(self.ask(20).await?)
    }

    async fn drop_slots(&self, names: &[String]) -> Result<(), SqlError> {
        self.ask(0).await?;
        self.process.with(|data| data.slots.retain(|name, _| !names.contains(name)));
        Ok(())
    }
}

/// A session with another container's server.
struct Peer {
    pod: String,
    process: Arc<Postgres>,
    world: Arc<World>,
    node: usize,
}

impl Peer {
    /// There and back again.
    async fn ask(&self) -> Result<(), UpstreamError> {
        let (net, random, there) = (&self.world.net, &self.world.random, self.process.scope.node);
        let answered = async {
            net.travel(random, self.node, there).await;
            while !self.process.runs() && !self.process.is_stopped() {
                sleep(Duration::from_millis(100)).await;
            }
            net.travel(random, there, self.node).await;
        };
        if timeout(TIMEOUT, answered).await.is_ok() && self.process.answers() && !self.process.is_locked_out() {
            return Ok(());
        }
        Err(UpstreamError::Answer { pod: self.pod.clone(), what: "answer" })
    }
}

#[async_trait]
impl UpstreamSession for Peer {
    async fn await_writes(&self, bound: Duration) -> Result<(), UpstreamError> {
        let end = Instant::now() + bound;
        while !self.process.is_primary() && Instant::now() < end {
            self.ask().await?;
            sleep(Duration::from_millis(25)).await;
        }
        Ok(())
    }

    async fn observe(&self) -> Result<UpstreamState, UpstreamError> {
        self.ask().await?;
        Ok(self.process.with(|data| UpstreamState {
            system_id: data.system_id.clone(),
            server_version: 170_005,
            in_recovery: !self.process.is_primary(),
            history: data.history.clone(),
            origin: None,
            checkpoint_timeline: data.history.timeline,
            lsn: data.flushed_lsn(),
        }))
    }

    async fn ensure_slot(&self, slot: &str) -> Result<Lsn, UpstreamError> {
        self.ask().await?;
        self.process.with(|data| data.slots.insert(slot.to_owned(), true));
        Ok(Lsn::ZERO)
    }

    async fn read_wal(&self, segment: &str, offset: u64, length: u64) -> Result<Option<Vec<u8>>, UpstreamError> {
        self.ask().await?;
        Ok(self.process.with(|data| read_wal(data, segment, offset, length)))
    }

    async fn read_file(&self, _path: &str, _offset: u64, _length: u64) -> Result<Option<Vec<u8>>, UpstreamError> {
        self.ask().await.map(|()| None)
    }

    async fn has_segment(&self, _segment: &str) -> Result<bool, UpstreamError> {
        self.ask().await.map(|()| true)
    }

    async fn checkpoint(&self) -> Result<(), UpstreamError> {
        self.ask().await
    }
}

/// `Fault::Overload`: an answer takes five seconds, which is longer than most callers wait.
async fn refuse_if_busy(world: &World, process: &Postgres, time_limit: Duration) -> Result<(), SqlError> {
    if process.is_primary() && Instant::now() < *world.busy_until.lock().unwrap() {
        timeout(time_limit, sleep(Duration::from_secs(5))).await.map_err(|_| SqlError::Timeout)?;
    }
    Ok(())
}
