//! PostgreSQL, as far as replication and commits go: a process over a data directory. Commits wait for their flush and for
//! `synchronous_standby_names`; a receiver pulls flushed WAL from whom it is told to follow, flushes and acknowledges; a
//! promotion opens a timeline. A kill leaves what was flushed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pgherd_agent::{
    postgres::config::Role,
    volume::{local_state::LocalState, wal_dir::is_diverged},
};
use pgherd_core::postgres::{content::PAGE_BYTES, lsn::Lsn};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    commits::check_not_stale,
    data::{DataDir, What, ids_of},
    old_volumes::check_first_commit,
    random::Random,
    scope::Scope,
    signal::Signal,
    store::ordinal_of,
    trace::note,
    unlogged::EMPTIED,
    volume::{Content, Volume},
    world::World,
};

/// `wal_sender_timeout` and `wal_receiver_timeout`.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(5);
/// `wal_retrieve_retry_interval`.
const RETRY: Duration = Duration::from_secs(2);

/// A reader gets so many records: many more than are written between two reads.
const READ_RECORDS: usize = 200;

/// Whom a standby follows, and as what.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Follow {
    pod: String,
    /// `application_name` of its receiver.
    name: String,
}

/// What the configuration files say.
#[derive(Clone, Debug, Default)]
struct Configuration {
    is_standby: bool,
    upstream: Option<Follow>,
    /// `synchronous_standby_names`.
    names: String,
    admits: bool,
}

impl Configuration {
    fn of(role: &Role) -> Self {
        match role {
            Role::Primary { synchronous_standby_names, admits_clients, .. } => {
                let names = synchronous_standby_names.clone();
                Self { is_standby: false, upstream: None, names, admits: *admits_clients }
            }
            Role::Standby { upstream, receiver_name, promotion, admits_clients, .. } => {
                let follow = |pod: &String| Follow { pod: pod.clone(), name: receiver_name.clone() };
                let upstream = upstream.as_ref().map(|upstream| follow(&upstream.pod));
                let names = promotion.clone().unwrap_or_default();
                Self { is_standby: true, upstream, names, admits: *admits_clients }
            }
            Role::Recovery { .. } | Role::Following { .. } => Self { is_standby: true, ..Self::default() },
            Role::Masking => Self::default(),
        }
    }
}

/// A standby as the primary sees it.
#[derive(Clone, Debug)]
pub(crate) struct Sender {
    pub(crate) flush: Lsn,
    pub(crate) session: u64,
    last_reply: Instant,
}

/// Ends a sender when its receiver's session ends, or its machine does.
struct Session {
    source: Arc<Postgres>,
    member: String,
    number: u64,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.source.close_sender(&self.member, self.number);
    }
}

/// What the receiver of a standby shows.
#[derive(Clone, Debug)]
pub(crate) struct Receiver {
    /// Its process.
    pub(crate) pid: i32,
    pub(crate) streaming: bool,
    pub(crate) last_message: Instant,
    pub(crate) upstream: String,
}

#[derive(Debug, Default)]
struct State {
    in_recovery: bool,
    answers: bool,
    names: String,
    /// What the data directory was when it was configured.
    local: Option<LocalState>,
    /// Whom the configuration names, and how often that has changed.
    configured: (Option<Follow>, u64),
    /// The last of these changes that the postmaster has passed on.
    passed_on: u64,
    /// Whom the startup process follows.
    upstream: Option<Follow>,
    /// One more with every change of whom to follow: a receiver of an earlier one must not write any more.
    following: u64,
    /// A receiver runs, shown or not: it connects first.
    receives: bool,
    receiver: Option<Receiver>,
    senders: BTreeMap<String, Sender>,
    waiting: BTreeSet<u64>,
    sessions: u64,
    has_acknowledged: bool,
}

impl State {
    /// Every process has been told of the last change of whom to follow.
    fn is_passed_on(&self) -> bool {
        self.passed_on >= self.configured.1
    }
}

/// What became of an insert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InsertOutcome {
    /// Committed and acknowledged.
    Acknowledged,
    /// Refused before anything was written.
    Refused,
    /// Nobody knows.
    Unknown,
}

/// A running server.
pub(crate) struct Postgres {
    world: Arc<World>,
    pub(crate) pod: String,
    pub(crate) scope: Arc<Scope>,
    volume: Arc<Volume>,
    content: Content,
    state: Mutex<State>,
    stopped: AtomicBool,
    /// SIGSTOP of all its processes.
    pub(crate) halted: AtomicBool,
    /// A client's query keeps the standby from replaying what it receives.
    replay_is_blocked: AtomicBool,
    /// The same, but no seal can end it, as when the startup process is stopped.
    pub(crate) replay_is_frozen: AtomicBool,
    /// It has started as a standby during a transaction with many savepoints, and its WAL has not shown the end of that yet.
    is_locked_out: AtomicBool,
    /// pg_hba.conf lets clients in.
    pub(crate) admits: AtomicBool,
    work: Signal,
    /// Chances of each of its processes.
    own: Random,
    flushing: Random,
    receiving: Random,
}

impl Postgres {
    /// Starts it on the volume's data directory: crash recovery first, then as a primary or as a standby.
    pub(crate) fn start(
        world: &Arc<World>,
        pod: &str,
        scope: &Arc<Scope>,
        volume: &Arc<Volume>,
        content: Content,
        role: &Role,
    ) -> Arc<Self> {
        let configuration = Configuration::of(role);
        let standby = configuration.is_standby;
        let upstream = configuration.upstream;
        let state = State {
            in_recovery: true,
            configured: (upstream.clone(), 0),
            upstream,
            names: configuration.names,
            local: volume.local(),
            ..State::default()
        };
        let server = Arc::new(Self {
            world: Arc::clone(world),
            pod: pod.to_owned(),
            scope: Arc::clone(scope),
            volume: Arc::clone(volume),
            content,
            state: Mutex::new(state),
            stopped: AtomicBool::new(false),
            halted: AtomicBool::new(false),
            replay_is_blocked: AtomicBool::new(false),
            replay_is_frozen: AtomicBool::new(false),
            is_locked_out: AtomicBool::new(false),
            admits: AtomicBool::new(configuration.admits || !world.mutant.refuses_clients()),
            work: Signal::default(),
            own: world.random.fork(&format!("server of {pod}")),
            flushing: world.random.fork(&format!("flushes of {pod}")),
            receiving: world.random.fork(&format!("receiver of {pod}")),
        });
        let starting = Arc::clone(&server);
        scope.spawn(async move {
            sleep(Duration::from_millis(starting.own.between(150, 1_500))).await;
            starting.world.slowness.await_disk(ordinal_of(&starting.pod)).await;
            starting.await_consistency().await;
            starting.come_up(standby);
        });
        let (flushing, receiving) = (Arc::clone(&server), Arc::clone(&server));
        scope.spawn(async move { flushing.keep_flushing().await });
        scope.spawn(async move { receiving.keep_receiving().await });
        server
    }

    async fn await_consistency(&self) {
        while self.volume.needs_wal.load(Ordering::SeqCst) && !self.is_stopped() {
            sleep(Duration::from_millis(500)).await;
            let upstream = self.state.lock().unwrap().configured.0.clone();
            let source = upstream.and_then(|upstream| self.world.server_of(&upstream.pod));
            self.volume.needs_wal.store(!source.is_some_and(|source| source.answers()), Ordering::SeqCst);
        }
    }

    fn come_up(self: &Arc<Self>, standby: bool) {
        if self.is_stopped() {
            return;
        }
        let occasion = self.world.next_number();
        self.with(|data| {
            if !standby {
                data.append(What::Other(occasion), 120);
            }
            self.is_locked_out.store(data.ends_in_savepoints(), Ordering::SeqCst);
            if (standby || data.shut_down_at.is_none()) && std::mem::take(&mut data.has_unlogged_rows) {
                note(format!("{}: {EMPTIED}", self.pod));
            }
            data.shut_down_at = None;
            data.replayed = data.flushed;
        });
        let mut state = self.state.lock().unwrap();
        state.in_recovery = standby;
        state.answers = true;
        drop(state);
        self.poke();
    }

    /// A primary writes a record that is no commit.
    pub(crate) fn write_checkpoint(&self) {
        if self.answers() && self.is_primary() {
            let occasion = self.world.next_number();
            self.with(|data| data.append(What::Other(occasion), 120));
            self.poke();
        }
    }

    fn poke(&self) {
        self.work.raise();
    }

    /// As by SIGQUIT or SIGKILL: nothing more is written or said.
    pub(crate) fn kill(&self) {
        if self.stopped.swap(true, Ordering::SeqCst) {
            return;
        }
        self.with(DataDir::crash);
        self.poke();
    }

    /// A fast shutdown: sessions are cut, then the standbys that follow get everything, for at most so long.
    pub(crate) async fn shut_down(&self, time_limit: Duration) {
        self.admits.store(false, Ordering::SeqCst);
        let is_primary = {
            let mut state = self.state.lock().unwrap();
            state.answers = false;
            !state.in_recovery
        };
        if is_primary && !self.is_stopped() {
            let occasion = self.world.next_number();
            let (begin, end) = self.with(|data| (data.lsn_at(data.wal.len()), data.append(What::Other(occasion), 120)));
            self.poke();
            let is_on_disk = || {
                self.with(|data| {
                    let is_written = data.flushed_lsn() >= end;
                    data.shut_down_at = is_written.then_some(begin);
                    is_written
                })
            };
            let everybody_has_it = async {
                let has_it = || is_on_disk() && self.senders().values().all(|sender| sender.flush >= end);
                while !self.is_stopped() && !has_it() {
                    sleep(Duration::from_millis(20)).await;
                }
            };
            let _ = timeout(time_limit, everybody_has_it).await;
        }
        self.kill();
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst) || self.scope.is_dead()
    }

    /// Its processes are stopped by SIGSTOP.
    pub(crate) fn is_halted(&self) -> bool {
        self.halted.load(Ordering::SeqCst)
    }

    /// It runs and its processes are scheduled.
    pub(crate) fn runs(&self) -> bool {
        !self.is_stopped() && !self.halted.load(Ordering::SeqCst) && !self.scope.is_frozen()
    }

    /// It answers a query.
    pub(crate) fn answers(&self) -> bool {
        self.runs() && self.state.lock().unwrap().answers
    }

    /// A primary has ended its sessions, and writes its last checkpoint.
    pub(crate) fn is_shutting_down(&self) -> bool {
        self.is_primary() && !self.state.lock().unwrap().answers
    }

    /// It replays WAL, but admits no session.
    pub(crate) fn is_locked_out(&self) -> bool {
        self.is_locked_out.load(Ordering::SeqCst) && !self.is_primary()
    }

    pub(crate) fn is_primary(&self) -> bool {
        !self.is_stopped() && !self.state.lock().unwrap().in_recovery
    }

    pub(crate) fn receiver(&self) -> Option<Receiver> {
        self.state.lock().unwrap().receiver.clone()
    }

    pub(crate) fn senders(&self) -> BTreeMap<String, Sender> {
        let mut senders = self.state.lock().unwrap().senders.clone();
        senders.retain(|_, sender| sender.last_reply.elapsed() < REPLICATION_TIMEOUT);
        senders
    }

    /// `synchronous_standby_names` as a session sees it.
    pub(crate) fn names(&self) -> String {
        self.state.lock().unwrap().names.clone()
    }

    /// Configured anew and told to reload. Whom to follow is known to the startup process only later.
    pub(crate) fn configure(self: &Arc<Self>, role: &Role) {
        let Configuration { upstream, names, admits, .. } = Configuration::of(role);
        self.admits.store(admits || !self.world.mutant.refuses_clients(), Ordering::SeqCst);
        let mut state = self.state.lock().unwrap();
        state.local = self.volume.local();
        if state.configured.0 != upstream {
            let number = state.configured.1 + 1;
            state.configured = (upstream, number);
            let server = Arc::clone(self);
            self.scope.spawn(async move { server.reload(number).await });
        }
        state.names = names;
        drop(state);
        self.poke();
    }

    /// What PostgreSQL has on disk and in memory.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&mut DataDir) -> T) -> T {
        look(&mut self.content.lock().unwrap())
    }

    /// The postmaster passes the reload on, and the startup process reads the configuration when it gets to it.
    async fn reload(&self, number: u64) {
        for (from, to) in [(0, 15), (0, 60)] {
            sleep(Duration::from_millis(self.own.between(from, to))).await;
            while self.halted.load(Ordering::SeqCst) && !self.is_stopped() {
                sleep(Duration::from_millis(100)).await;
            }
            let mut state = self.state.lock().unwrap();
            state.passed_on = state.passed_on.max(number);
        }
        self.read_configuration();
        self.poke();
    }

    /// A new session, which the postmaster lets in only after it has passed on what it was told before.
    pub(crate) async fn connect(&self) {
        while !self.is_stopped() && !self.state.lock().unwrap().is_passed_on() {
            sleep(Duration::from_millis(2)).await;
        }
    }

    /// What the startup process does between two tries, and where it waits for WAL: it ends a receiver of another upstream.
    fn read_configuration(&self) {
        let mut state = self.state.lock().unwrap();
        if state.is_passed_on() && state.upstream != state.configured.0 {
            state.upstream = state.configured.0.clone();
            state.following += 1;
            (state.receiver, state.receives) = (None, false);
        }
    }

    /// The startup process pauses between two tries to get WAL: no receiver runs, not even one that is connecting.
    pub(crate) fn is_between_tries(&self) -> bool {
        !self.state.lock().unwrap().receives
    }

    /// Promotes: waits for the replay, then opens a timeline and takes writes.
    pub(crate) async fn promote(self: &Arc<Self>) -> bool {
        sleep(Duration::from_millis(self.own.between(30, 400))).await;
        if self.is_stopped() || !self.state.lock().unwrap().in_recovery {
            return !self.is_stopped();
        }
        let occasion = self.world.next_number();
        let history = self.with(|data| {
            data.wal.truncate(data.flushed);
            let known = self.volume.find_known_timeline(data.history.timeline);
            data.switch_above(known.max(self.world.archive.find_highest()), occasion);
            data.history.clone()
        });
        self.volume.write_history(&history);
        let mut state = self.state.lock().unwrap();
        state.in_recovery = false;
        state.following += 1;
        (state.receiver, state.upstream) = (None, None);
        state.configured.0 = None;
        true
    }

    async fn keep_flushing(self: Arc<Self>) {
        let mut work = self.work.subscribe();
        while !self.is_stopped() {
            let due = self.with(|data| data.wal.len() - data.flushed);
            if due == 0 || self.halted.load(Ordering::SeqCst) {
                let _ = timeout(Duration::from_millis(500), work.changed()).await;
                continue;
            }
            let until = self.with(|data| data.wal.len());
            self.fsync(&self.flushing).await;
            if self.is_stopped() {
                return;
            }
            self.with(|data| data.flushed = data.flushed.max(until.min(data.wal.len())));
            self.poke();
        }
    }

    async fn fsync(&self, random: &Random) {
        let slow = self.volume.slow_ms.load(Ordering::SeqCst);
        let more = if slow > 0 { random.between(slow / 2, slow) } else { 0 };
        sleep(Duration::from_micros(random.between(500, 4_000) + 1_000 * more)).await;
        self.world.slowness.await_disk(ordinal_of(&self.pod)).await;
    }

    /// One transaction. The caller has a session.
    pub(crate) async fn insert(self: &Arc<Self>, id: u64) -> InsertOutcome {
        while self.halted.load(Ordering::SeqCst) && !self.is_stopped() {
            sleep(Duration::from_millis(100)).await;
        }
        if !self.answers() || !self.is_primary() || !self.admits.load(Ordering::SeqCst) {
            return InsertOutcome::Refused;
        }
        let bytes = match self.world.flushes_pages.load(Ordering::SeqCst) {
            true => PAGE_BYTES - self.with(|data| data.lsn_at(data.wal.len())).0 % PAGE_BYTES,
            false => self.world.random.fork(&format!("bytes of {id}")).between(64, 300),
        };
        let lsn = self.with(|data| data.append(What::Insert(id), bytes));
        self.world.sizes.lock().unwrap().insert(id, bytes);
        self.state.lock().unwrap().waiting.insert(id);
        let mut work = self.work.subscribe();
        self.poke();
        loop {
            if self.is_stopped() {
                return InsertOutcome::Unknown;
            }
            let flushed = self.with(|data| data.flushed_lsn() >= lsn);
            if flushed && !self.halted.load(Ordering::SeqCst) && self.is_acknowledged(lsn) {
                let mut state = self.state.lock().unwrap();
                state.waiting.remove(&id);
                let local = state.local.clone();
                let is_first = !std::mem::replace(&mut state.has_acknowledged, true);
                drop(state);
                if is_first {
                    let served = self.with(|data| data.ids());
                    check_first_commit(&self.world, &self.pod, &served);
                    check_not_stale(&self.world, &self.pod, &served);
                }
                if let Some(local) = local {
                    self.world.check_acknowledged(id, local.term, &local.member, &self.pod);
                }
                return InsertOutcome::Acknowledged;
            }
            work.changed().await;
        }
    }

    /// As many of the named standbys as asked for have flushed it.
    fn is_acknowledged(&self, lsn: Lsn) -> bool {
        let state = self.state.lock().unwrap();
        let Some((acks, members)) = parse_names(&state.names) else { return true };
        let flushed = state.senders.iter().filter(|(member, sender)| members.contains(*member) && sender.flush >= lsn);
        flushed.count() >= acks
    }

    /// A client is let in, and enough standbys are connected for its commit to be acknowledged.
    pub(crate) fn takes_commits(&self) -> bool {
        let (acks, members) = parse_names(&self.names()).unwrap_or_default();
        let connected = self.senders().keys().filter(|name| members.contains(*name)).count();
        let writes = !self.world.slowness.is_stalled(ordinal_of(&self.pod));
        writes && self.answers() && self.is_primary() && self.admits.load(Ordering::SeqCst) && connected >= acks
    }

    /// What a session sees of the newest records: everything that is committed and no longer waits. Older ones were read before.
    pub(crate) fn read(&self) -> Option<BTreeSet<u64>> {
        if !self.answers() || !self.is_primary() || !self.admits.load(Ordering::SeqCst) {
            return None;
        }
        let term = self.state.lock().unwrap().local.as_ref().map(|local| local.term);
        if let Some(term) = term {
            self.world.check_read(term, &self.pod);
        }
        let waiting = self.state.lock().unwrap().waiting.clone();
        let mut seen = self.with(|data| ids_of(&data.wal[data.flushed.saturating_sub(READ_RECORDS)..data.flushed]));
        seen.retain(|id| !waiting.contains(id));
        Some(seen)
    }

    async fn keep_receiving(self: Arc<Self>) {
        let mut work = self.work.subscribe();
        while !self.is_stopped() {
            self.read_configuration();
            let (upstream, following) = {
                let mut state = self.state.lock().unwrap();
                let upstream = state.upstream.clone().filter(|_| state.in_recovery && state.answers);
                state.receives = upstream.is_some();
                (upstream, state.following)
            };
            let Some(upstream) = upstream else {
                let _ = timeout(Duration::from_secs(1), work.changed()).await;
                continue;
            };
            self.receive(&upstream, following).await;
            self.forget_receiver(following);
            sleep(RETRY).await;
        }
    }

    fn forget_receiver(&self, following: u64) {
        let mut state = self.state.lock().unwrap();
        state.receives = false;
        if state.following == following {
            state.receiver = None;
        }
    }

    fn follows(&self, following: u64) -> bool {
        !self.is_stopped() && self.state.lock().unwrap().following == following
    }

    /// One replication session, until it breaks.
    async fn receive(self: &Arc<Self>, upstream: &Follow, following: u64) {
        let Some(source) = self.world.server_of(&upstream.pod) else { return };
        let (here, there) = (self.scope.node, source.scope.node);
        let (net, random) = (&self.world.net, &self.receiving);
        let connected = async {
            net.travel(random, here, there).await;
            net.travel(random, there, here).await;
        };
        if timeout(REPLICATION_TIMEOUT, connected).await.is_err() || !source.answers() || !self.follows(following) {
            return;
        }
        let Some(mut position) = self.begin_streaming(&source) else { return };
        let member = upstream.name.clone();
        let flushed = self.with(|data| data.flushed_lsn());
        let number = source.open_sender(&member, flushed);
        let session = Session { source: Arc::clone(&source), member, number };
        let mut work = source.work.subscribe();
        let pid = i32::try_from(self.world.next_number() % 30_000).unwrap();
        self.show_receiver(following, &upstream.pod, pid);
        loop {
            let _ = timeout(Duration::from_secs(1), work.changed()).await;
            let arrived = async {
                while !source.runs() && !source.is_stopped() {
                    sleep(Duration::from_millis(200)).await;
                }
                let sent = source.sent_after(position);
                net.travel(random, there, here).await;
                sent
            };
            let Ok(Some(sent)) = timeout(REPLICATION_TIMEOUT, arrived).await else { break };
            if !self.follows(following) {
                break;
            }
            while self.halted.load(Ordering::SeqCst) && !self.is_stopped() {
                sleep(Duration::from_millis(100)).await;
            }
            self.show_receiver(following, &upstream.pod, pid);
            if !sent.0.is_empty() {
                self.fsync(random).await;
                if !self.follows(following) {
                    break;
                }
                position += sent.0.len();
                self.take_in(sent);
            }
            let flushed = self.with(|data| data.flushed_lsn());
            if timeout(REPLICATION_TIMEOUT, net.travel(random, here, there)).await.is_err() {
                break;
            }
            source.acknowledge(&session.member, session.number, flushed);
            if source.is_stopped() {
                break;
            }
        }
    }

    /// Compares the branches as the protocol does: by timeline and position alone. The number of records that both have.
    fn begin_streaming(&self, source: &Arc<Self>) -> Option<usize> {
        let theirs = source.with(|data| data.clone());
        self.with(|mine| {
            // What was received and not flushed is asked for again.
            mine.wal.truncate(mine.flushed);
            let position = mine.flushed_lsn();
            if is_diverged(&mine.history, position, &theirs.history) {
                return None;
            }
            let count = theirs.wal.partition_point(|record| record.end <= position);
            (theirs.lsn_at(count) == position && count <= theirs.flushed).then_some(count)
        })
    }

    fn sent_after(&self, position: usize) -> Option<Sent> {
        if self.is_stopped() {
            return None;
        }
        self.with(|data| {
            let to = data.flushed.min(position + 64);
            Some((data.wal.get(position..to.max(position))?.to_vec(), data.history.clone()))
        })
    }

    pub(crate) fn take_in(&self, (records, history): Sent) {
        self.with(|data| {
            if records.last().is_some_and(|record| record.timeline > data.history.timeline.0) {
                self.volume.write_history(&history);
                data.history = history;
            }
            if records.iter().any(|record| matches!(record.what, What::Other(_))) {
                self.is_locked_out.store(false, Ordering::SeqCst);
            }
            data.wal.extend(records);
            data.flushed = data.wal.len();
            if !self.replay_is_blocked.load(Ordering::SeqCst) {
                data.replayed = data.flushed;
            }
        });
    }

    /// A query begins to block the replay, or ends. Returns whether one has blocked it until now.
    pub(crate) fn block_replay(&self, blocks: bool) -> bool {
        let was_blocked = self.replay_is_blocked.swap(blocks, Ordering::SeqCst);
        if was_blocked && !blocks {
            self.with(|data| data.replayed = data.flushed);
        }
        was_blocked
    }

    fn show_receiver(&self, following: u64, upstream: &str, pid: i32) {
        let mut state = self.state.lock().unwrap();
        if state.following == following {
            state.receiver =
                Some(Receiver { pid, streaming: true, last_message: Instant::now(), upstream: upstream.to_owned() });
        }
    }

    fn open_sender(&self, member: &str, flush: Lsn) -> u64 {
        let mut state = self.state.lock().unwrap();
        state.sessions += 1;
        let session = state.sessions;
        state.senders.insert(member.to_owned(), Sender { flush, session, last_reply: Instant::now() });
        drop(state);
        self.poke();
        session
    }

    fn acknowledge(&self, member: &str, session: u64, flush: Lsn) {
        let mut state = self.state.lock().unwrap();
        if let Some(sender) = state.senders.get_mut(member).filter(|sender| sender.session == session) {
            let moved = flush > sender.flush;
            sender.last_reply = Instant::now();
            sender.flush = sender.flush.max(flush);
            drop(state);
            if moved {
                self.poke();
            }
        }
    }

    fn close_sender(&self, member: &str, session: u64) {
        let mut state = self.state.lock().unwrap();
        if state.senders.get(member).is_some_and(|sender| sender.session == session) {
            state.senders.remove(member);
        }
    }
}

pub(crate) type Sent = (Vec<crate::data::Record>, pgherd_core::postgres::timeline::TimelineHistory);

/// `ANY n ("a", "b")`; none for an empty setting.
pub(crate) fn parse_names(names: &str) -> Option<(usize, BTreeSet<String>)> {
    let (count, list) = names.strip_prefix("ANY ")?.split_once(" (")?;
    let members = list.trim_end_matches(')').split(", ").map(|name| name.trim_matches('"').to_owned()).collect();
    Some((count.parse().unwrap(), members))
}
