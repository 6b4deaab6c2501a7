//! The small tasks that feed the agent: sampling PostgreSQL, and proving the disk. They observe and
//! publish; none of them changes what the server is.

use std::{
    fs::File,
    io::{self, Seek, SeekFrom, Write},
    path::Path,
    pin::pin,
    sync::Arc,
    time::{Duration, SystemTime},
};

use nix::errno::Errno;
use pgherd_core::agent_api::VolumeFault;
use tokio::time::timeout;

use crate::{
    base::{file_work, layout::Layout},
    observe::{
        health::{own_access::AccessWatch, replay::LagWatch},
        load::LoadWatch,
    },
    postgres::{interface::LocalSession, own_access::OwnAccess, probe::Sample, sql::SqlError},
    state::{agent::Agent, calm::Calm, server::Server, status},
    volume,
    volume::folders::read_entries,
};

/// PostgreSQL is asked this often.
const SAMPLE_EVERY: Duration = Duration::from_millis(400);
/// An idle server is asked this often. The test write to the disk comes at the same moment, so the agent wakes up only once.
const SAMPLE_IDLE_EVERY: Duration = Duration::from_secs(1);
/// After a longer silence of the primary, that pause would delay the news that it is silent.
const IDLE_SILENCE_MS: u64 = 2_000;
/// While it starts, or its primary is silent: who waits for it is told at once.
const SAMPLE_SOON: Duration = Duration::from_millis(100);
/// An idle primary is heard at half of the timeout between the instances.
const KEEPALIVE_MS: u64 = 2_600;
/// A start that takes longer than so many questions is a recovery.
const STARTING_TRIES: u32 = 50;
/// The first timeout of a sample. It doubles after each timeout, because a new session costs a busy server more than an answer does.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);
const LONGEST_TIMEOUT: Duration = Duration::from_secs(80);
/// A sample that has taken this long is late.
const LATE: Duration = Duration::from_secs(1);

/// Samples PostgreSQL and keeps the status current; never ends.
pub async fn keep_sampling(agent: Arc<Agent>) {
    let server = &agent.server;
    let mut session: Option<Box<dyn LocalSession>> = None;
    let (mut lag, mut access) = (LagWatch::default(), AccessWatch::default());
    let (mut answered, mut tries) = (0, (0, 0_u32));
    let (mut bound, mut load) = (FIRST_TIMEOUT, LoadWatch::new(&agent));
    let mut calm = Calm::default();
    loop {
        let generation = server.postgres.generation();
        let (mut pause, mut is_idle) = (agent.pace(SAMPLE_EVERY), false);
        status::show_config(&agent);
        if session.as_ref().is_some_and(|open| open.generation() != generation) {
            session = None;
        }
        let asked = await_sample(&agent, sample(server, &mut session, bound)).await;
        bound = if matches!(asked, Err(SqlError::Timeout)) { (bound * 2).min(LONGEST_TIMEOUT) } else { FIRST_TIMEOUT };
        access.note(&agent, &asked);
        load.note(&agent, asked.as_ref().ok().and_then(Option::as_ref));
        match asked.inspect_err(|error| tracing::debug!(error = %error, "no sample")).ok().flatten() {
            Some(sample) => {
                session.take_if(|_| sample.access == OwnAccess::InTheWay);
                lag.note(&agent, &sample);
                status::show_sample(&agent, &sample);
                if sample.receiver.as_ref().is_some_and(|receiver| receiver.silent_ms > KEEPALIVE_MS) {
                    pause = SAMPLE_SOON;
                }
                is_idle = load.is_asleep() && is_still(server.last_sample().as_ref(), &sample);
                server.publish_sample(sample);
                if answered != generation {
                    answered = generation;
                    agent.wake.notify_one();
                }
            }
            None => {
                session = None;
                if server.sample().is_none() {
                    status::show_silence(&agent.board);
                }
                if answered != generation && server.postgres.log().lacks_checkpoint() {
                    agent.board.update(|status| status.health.is_wal_destroyed = true);
                }
                tries = if tries.0 == generation { (generation, tries.1.saturating_add(1)) } else { (generation, 0) };
                if answered != generation && server.role().is_some() && tries.1 < STARTING_TRIES {
                    pause = SAMPLE_SOON;
                }
            }
        }
        if is_idle && pause == SAMPLE_EVERY {
            calm.rest(&agent, pause, SAMPLE_IDLE_EVERY).await;
            continue;
        }
        let next = agent.tick(pause);
        // A short pause means that a failover may be waiting for the next sample.
        if let Some(session) = session.as_deref().filter(|_| pause == SAMPLE_EVERY && load.is_due()) {
            await_sample(&agent, load.look(&agent, session)).await;
        }
        next.await;
    }
}

/// No WAL was written or replayed between the samples, and a replica has heard of its primary a moment ago.
fn is_still(before: Option<&Sample>, now: &Sample) -> bool {
    before.is_some_and(|before| before.replayed == now.received)
        && now.receiver.as_ref().is_none_or(|receiver| receiver.silent_ms <= IDLE_SILENCE_MS)
}

/// None while no server is meant to run.
async fn sample(
    server: &Server,
    session: &mut Option<Box<dyn LocalSession>>,
    bound: Duration,
) -> Result<Option<Sample>, SqlError> {
    if server.role().is_none() {
        return Ok(None);
    }
    let open = match session {
        Some(open) => open,
        None => session.insert(server.postgres.connect(bound).await?),
    };
    open.sample().await.map(Some)
}

/// Waits for the answer. While it is late, the status says so and busy clients have to yield.
async fn await_sample<T>(agent: &Agent, answer: impl Future<Output = T>) -> T {
    let mut answer = pin!(answer);
    loop {
        if let Ok(answer) = timeout(LATE, &mut answer).await {
            return answer;
        }
        agent.server.postgres.slow_down_busy_clients().await;
        if agent.server.sample().is_none() {
            status::show_silence(&agent.board);
        }
    }
}

/// Proves once a second that the volumes take a write to the platter, and looks how much room there is; never ends. A write that hangs is not joined by
/// another one.
pub async fn keep_proving_the_disk(agent: Arc<Agent>) {
    let mut wal_written_at = None;
    loop {
        let shared = Arc::clone(&agent);
        match file_work::run(move || check_volumes(&shared, wal_written_at)).await {
            Ok(written_at) => wal_written_at = written_at,
            Err(error) => tracing::warn!(error = %error, "the test write to the volume did not finish"),
        }
        agent.tick(Duration::from_secs(1)).await;
    }
}

/// Blocks for as long as the disk does. Takes and returns the time of the newest WAL file, which is read only while PostgreSQL is silent.
fn check_volumes(agent: &Agent, wal_written_before: Option<SystemTime>) -> Option<SystemTime> {
    let (layout, vitals) = (&agent.layout, &agent.server.vitals);
    let mut volumes = [Some(&layout.volume), layout.wal_volume.as_ref()].into_iter().flatten();
    let written = volumes.try_for_each(|volume| prove_disk(&volume.join("pgherd.probe")));
    match &written {
        Ok(()) => vitals.disk.note(),
        Err(error) => tracing::warn!(error = %error, "the volume did not take a write"),
    }
    // Also while PostgreSQL is down because there is none.
    let room = volume::observe_room(&layout.volume);
    let wal_room = layout.wal_volume.as_deref().and_then(volume::observe_room);
    let is_full = agent.server.sample().is_none() && volume::validate_room(layout).is_err();
    let fault = written.err().as_ref().and_then(name_fault).or(is_full.then_some(VolumeFault::Full));
    agent.board.update(|status| {
        (status.volume, status.wal_volume, status.health.volume_fault) = (room, wal_room, fault);
        status.health.volume_usage.take_if(|_| !is_full);
        // Only a sample of the running server ends this.
        status.volume_nearly_full |= is_full;
    });
    let is_silent = agent.server.role().is_some() && agent.server.sample().is_none();
    let wal_written_at = is_silent.then(|| observe_last_wal_write(layout)).flatten();
    if wal_written_before.is_some() && wal_written_at > wal_written_before {
        vitals.wal.note();
    }
    wal_written_at
}

fn name_fault(error: &io::Error) -> Option<VolumeFault> {
    match error.raw_os_error().map(Errno::from_raw)? {
        Errno::EROFS => Some(VolumeFault::ReadOnly),
        Errno::EIO => Some(VolumeFault::Failing),
        _ => None,
    }
}

fn observe_last_wal_write(layout: &Layout) -> Option<SystemTime> {
    let files = read_entries(layout.pgdata.join("pg_wal")).ok()?.into_iter().filter_map(|entry| entry.metadata().ok());
    files.filter(|file| file.is_file()).filter_map(|file| file.modified().ok()).max()
}

/// Overwrites the same 4 KiB, so that a full disk is not taken for a dead one.
fn prove_disk(path: &Path) -> io::Result<()> {
    let mut file = File::options().create(true).truncate(false).write(true).open(path)?;
    file.seek(SeekFrom::Start(0))?;
    file.write_all(&[0x5A; 4096])?;
    file.sync_data()
}
