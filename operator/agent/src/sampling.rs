//! The small tasks that feed the agent: sampling PostgreSQL, proving the disk, copying certificates. They observe and
//! publish; none of them changes what the server is.

use std::{
    fs::File,
    io::{self, Seek, SeekFrom, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use tokio::{sync::watch, time::sleep};

use crate::{
    agent::Agent,
    api::tls::apply_certificates,
    clock::Boottime,
    file_work,
    postgres::{interface::LocalSession, probe::Sample},
    server::{SAMPLE_MAX_AGE, Server},
    status, volume,
};

/// PostgreSQL is asked this often.
const SAMPLE_EVERY: Duration = Duration::from_millis(400);
/// While it starts, or its primary is silent: who waits for it is told at once.
const SAMPLE_SOON: Duration = Duration::from_millis(100);
/// An idle primary is heard at half of `wal_sender_timeout`.
const KEEPALIVE_MS: u64 = 2_600;
/// A start that takes longer than so many questions is a recovery.
const STARTING_TRIES: u32 = 50;

/// Samples PostgreSQL and keeps the status current; never ends.
pub async fn keep_sampling(agent: Arc<Agent>) {
    let server = &agent.server;
    let mut session: Option<Box<dyn LocalSession>> = None;
    let (mut answered, mut tries) = (0, (0, 0_u32));
    loop {
        let generation = server.postgres.generation();
        let mut pause = SAMPLE_EVERY;
        status::show_config(&agent);
        if session.as_ref().is_some_and(|open| open.generation() != generation) {
            session = None;
        }
        match sample(server, &mut session).await {
            Some(sample) => {
                status::show_sample(&agent, &sample);
                if sample.receiver.as_ref().is_some_and(|receiver| receiver.silent_ms > KEEPALIVE_MS) {
                    pause = SAMPLE_SOON;
                }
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
                tries = if tries.0 == generation { (generation, tries.1.saturating_add(1)) } else { (generation, 0) };
                if answered != generation && server.role().is_some() && tries.1 < STARTING_TRIES {
                    pause = SAMPLE_SOON;
                }
            }
        }
        sleep(pause).await;
    }
}

async fn sample(server: &Server, session: &mut Option<Box<dyn LocalSession>>) -> Option<Sample> {
    server.role()?;
    if session.is_none() {
        // A slow answer is waited for as long as it would count: a new session costs a busy server more.
        *session = Some(server.postgres.connect(SAMPLE_MAX_AGE).await.ok()?);
    }
    let open = session.as_ref()?;
    open.sample().await.inspect_err(|error| tracing::debug!(error = %error, "no sample")).ok()
}

/// Proves once a second that the volume takes a write to the platter, and looks how much room there is; never ends. A write that hangs is not joined by
/// another one.
pub async fn keep_proving_the_disk(agent: Arc<Agent>) {
    let path = agent.layout.volume.join("pgherd.probe");
    loop {
        let started = Boottime::now();
        let target = path.clone();
        match file_work::run(move || prove_disk(&target)).await {
            Ok(Ok(())) => agent.server.note_disk_proof(started),
            Ok(Err(error)) => tracing::warn!(error = %error, "the volume did not take a write"),
            Err(error) => tracing::warn!(error = %error, "the test write to the volume did not finish"),
        }
        // Also while PostgreSQL is down because there is none.
        let room = volume::observe_room(&agent.layout.volume);
        let wal_room = agent.layout.wal_volume.as_deref().and_then(volume::observe_room);
        agent.board.update(|status| (status.volume, status.wal_volume) = (room, wal_room));
        sleep(Duration::from_secs(1)).await;
    }
}

/// Overwrites the same 4 KiB, so that a full disk is not taken for a dead one.
fn prove_disk(path: &Path) -> io::Result<()> {
    let mut file = File::options().create(true).truncate(false).write(true).open(path)?;
    file.seek(SeekFrom::Start(0))?;
    file.write_all(&[0x5A; 4096])?;
    file.sync_data()
}

/// Copies changed certificates, tells PostgreSQL and whoever watches `changed`; never ends.
pub async fn keep_certificates(agent: Arc<Agent>, changed: watch::Sender<u64>) {
    loop {
        let changed_at_ms = [&agent.layout.app, &agent.layout.tls_source].map(|mount| observe_change(mount));
        agent.board.update(|status| status.secrets_changed_at_ms = changed_at_ms.into_iter().max().flatten());
        sleep(Duration::from_secs(5)).await;
        match apply_certificates(&agent.layout.tls_source, &agent.layout.tls()) {
            Ok(true) => {
                tracing::info!("the certificates changed");
                agent.server.postgres.reload().await;
                changed.send_modify(|version| *version += 1);
            }
            Ok(false) => {}
            Err(error) => tracing::warn!(error = %error, "failed to read the new certificates; keeping the last ones"),
        }
    }
}

/// The kubelet changes a mounted Secret by a new link `..data`. The mount's own time also moves when nothing changes.
fn observe_change(mount: &Path) -> Option<i64> {
    let changed_at = mount.join("..data").symlink_metadata().ok()?.modified().ok()?;
    Some(jiff::Timestamp::try_from(changed_at).ok()?.as_millisecond())
}
