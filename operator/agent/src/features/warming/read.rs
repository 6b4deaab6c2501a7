//! Reads the listed pages into the kernel's cache. The kernel takes that memory back whenever PostgreSQL needs it.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use pgherd_backup::memory::LimitedGroup;
use pgherd_core::{
    agent_api::Warming,
    cluster::switchover::MAX_REPLAY_LAG,
    postgres::buffered_pages::{BufferedPages, Extent},
};
use tokio::{
    sync::{Mutex, oneshot},
    time::{sleep, timeout},
};

use super::{LOOK_EVERY, MOMENT, STALL_TIMEOUT, WarmingError, is_calm, show};
use crate::{base::os::read_ahead, state::agent::Agent};

/// After reading for this long, the agent looks whether more urgent work needs the disk.
const SLICE: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Reader {
    /// The reading thread holds this lock, so a disk that hangs costs only one thread.
    turn: Arc<Mutex<()>>,
}

impl Reader {
    pub(super) async fn read_listed(&self, agent: &Agent) -> Result<(), WarmingError> {
        let list = agent.warming.list.lock().await.bytes.clone();
        if list.is_empty() {
            return Ok(());
        }
        // The node's memory does not count, because other pods need its cache too.
        let config = agent.config();
        let memory = config.transfer_budget(LimitedGroup::observe().map(|group| group.limit)).memory;
        let plan = Arc::new(
            BufferedPages::parse(&list).ok_or(WarmingError::Format)?.plan_reads(memory, config.size.has_huge_pages),
        );
        let (began, mut done) = (Instant::now(), 0);
        while done < plan.len() {
            if agent.config().skips_warming {
                return Ok(());
            }
            if is_calm(agent) && !is_replay_behind(agent) {
                let slice = self.read_on_thread(&agent.layout.pgdata, Arc::clone(&plan), done);
                done += timeout(STALL_TIMEOUT, slice).await.map_err(|_| WarmingError::Stalled)??;
            } else {
                sleep(LOOK_EVERY).await;
            }
            if began.elapsed() >= MOMENT {
                // Each change makes the operator write the cluster's status.
                show(agent, Some(Warming::Reading { percent: (done * 10 / plan.len() * 10) as u8 }));
            }
        }
        let bytes: u64 = plan.iter().flat_map(Extent::ranges).map(|range| range.end - range.start).sum();
        tracing::info!(bytes, took = ?began.elapsed(), "the cache is warm");
        Ok(())
    }

    /// The thread is not one of the runtime's, because the end of the agent would wait for that.
    async fn read_on_thread(&self, pgdata: &Path, plan: Arc<Vec<Extent>>, first: usize) -> io::Result<usize> {
        let (turn, pgdata) = (Arc::clone(&self.turn).lock_owned().await, pgdata.to_owned());
        let (sender, outcome) = oneshot::channel();
        thread::Builder::new().name("warming".into()).spawn(move || {
            let _nobody_waits = sender.send(read_slice(&pgdata, &plan[first..]));
            drop(turn);
        })?;
        outcome.await.map_err(io::Error::other)?
    }
}

fn is_replay_behind(agent: &Agent) -> bool {
    let sample = agent.server.sample();
    sample.is_some_and(|it| it.in_recovery && it.received.bytes_since(it.replayed) > MAX_REPLAY_LAG / 4)
}

/// Reads the first extents, and returns their number.
fn read_slice(pgdata: &Path, extents: &[Extent]) -> io::Result<usize> {
    // Linux sends pages to this device without copying them, so a warm cache is checked quickly.
    let mut nowhere = File::options().write(true).open("/dev/null")?;
    let (began, mut done) = (Instant::now(), 0);
    for extent in extents.iter().take_while(|_| began.elapsed() < SLICE) {
        done += 1;
        let Some(path) = extent.path() else { continue };
        let mut file = match File::open(pgdata.join(path)) {
            // The table has been dropped, or it is unlogged.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            opened => opened?,
        };
        extent.ranges().for_each(|range| read_ahead(&file, &range));
        for range in extent.ranges() {
            file.seek(SeekFrom::Start(range.start))?;
            io::copy(&mut (&file).take(range.end - range.start), &mut nowhere)?;
        }
    }
    Ok(done)
}
