//! The WAL archive, as far as volumes depend on it. A primary completes segments as empty files, and the agent's own code keeps and counts
//! them. The uploads are restated here: the store takes a segment's name and the primary's WAL so far, unless it refuses.

use std::{
    collections::BTreeSet,
    fs,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pgherd_agent::archive::upload::retained_wal;
use pgherd_core::postgres::timeline::TimelineId;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{data::DataDir, instance::Instance, world::World};

/// What was written, and what the store has of it.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    pub(crate) refuses: AtomicBool,
    completed: Mutex<BTreeSet<String>>,
    stored: Mutex<BTreeSet<String>>,
    /// The WAL of the history with the highest timeline.
    newest: Mutex<Option<DataDir>>,
    /// The commits that it has beside that history.
    others: Mutex<BTreeSet<u64>>,
}

impl Archive {
    /// The commits on the newest history.
    pub(crate) fn ids(&self) -> BTreeSet<u64> {
        self.newest.lock().unwrap().as_ref().map(DataDir::ids).unwrap_or_default()
    }

    /// Takes the commits of a divergent tail.
    pub(crate) fn take_divergent(&self, commits: BTreeSet<u64>) {
        self.others.lock().unwrap().extend(commits);
    }

    /// The commits of all histories.
    pub(crate) fn all_ids(&self) -> BTreeSet<u64> {
        &self.ids() | &*self.others.lock().unwrap()
    }

    /// The newest history, if there is one. None while the store refuses.
    pub(crate) fn read(&self) -> Option<Option<DataDir>> {
        (!self.refuses.load(Ordering::SeqCst)).then(|| self.newest.lock().unwrap().clone())
    }

    /// The highest timeline, as far as the store tells it. A promotion takes a number above it.
    pub(crate) fn find_highest(&self) -> TimelineId {
        self.read().flatten().map_or(TimelineId(1), |newest| newest.history.timeline)
    }

    /// Nothing in the store is overwritten, so other WAL under the same timeline is refused.
    fn take(&self, wal: DataDir) {
        let mut newest = self.newest.lock().unwrap();
        let is_newer =
            |known: &DataDir| wal.history.timeline > known.history.timeline || wal.wal.starts_with(&known.wal);
        if newest.as_ref().is_none_or(is_newer) {
            let left = newest.as_ref().filter(|known| !wal.wal.starts_with(&known.wal));
            self.others.lock().unwrap().extend(left.map(DataDir::ids).unwrap_or_default());
            *newest = Some(wal);
        }
    }
}

/// `spec.backup`. No simulated pod has the file of this CA, so an agent that turns to the store fails before it opens a connection.
/// So a new cluster must not ask that store before it starts. No Jobs run here, so it gets no schedule either.
pub(crate) fn backup_spec() -> Value {
    json!({"objectStore": {"endpoint": "https://store.invalid", "bucket": "backups",
        "credentialsSecretRef": {"name": "store"}, "caSecretRef": {"name": "store-ca"}},
        "restoreOnCreate": "Never", "automatic": false})
}

/// The archiver of a container's PostgreSQL, and the agent's uploads of what it has kept.
pub(crate) async fn keep_archiving(instance: Arc<Instance>) {
    let (agent, archive) = (&instance.agent, &instance.world.archive);
    let pg_wal = agent.layout.pgdata.join("pg_wal");
    let marks = pg_wal.join("archive_status");
    loop {
        sleep(Duration::from_secs(3)).await;
        let Some(server) = instance.server().filter(|server| server.answers()) else { continue };
        let refuses = archive.refuses.load(Ordering::SeqCst);
        if server.is_primary() {
            // Its position is before all WAL of the simulation, so it lies on every history.
            let name = format!("{:08X}{:016X}", instance.world.next_number(), 0);
            fs::create_dir_all(&marks).unwrap();
            fs::write(pg_wal.join(&name), "").unwrap();
            fs::write(marks.join(format!("{name}.ready")), "").unwrap();
            archive.completed.lock().unwrap().insert(name.clone());
            agent.board.update(|status| {
                status.archive.last_error = refuses.then(|| "access denied".to_owned());
                status.archive.last_archived = Some(name);
            });
        }
        if refuses {
            continue;
        }
        if server.is_primary() && server.admits.load(Ordering::SeqCst) {
            archive.take(server.with(|data| DataDir::copied(data)));
        }
        for name in retained_wal::observe_ready(&pg_wal).unwrap().filter(|_| server.is_primary()) {
            fs::remove_file(marks.join(format!("{name}.ready"))).unwrap();
            fs::remove_file(pg_wal.join(&name)).unwrap();
            archive.stored.lock().unwrap().insert(name);
        }
        for name in retained_wal::observe(&agent.layout).unwrap() {
            retained_wal::forget(&agent.layout, &name).unwrap();
            archive.stored.lock().unwrap().insert(name);
        }
    }
}

/// I11: once the store works again, it gets every segment.
pub(crate) fn check_archive(world: &World) {
    let (completed, stored) = (world.archive.completed.lock().unwrap(), world.archive.stored.lock().unwrap());
    let missing = completed.difference(&stored).count();
    if missing > 0 && !world.past.has_replaced() && !world.archive.refuses.load(Ordering::SeqCst) {
        world.violate(format!("I11: {missing} of {} segments never reached the archive", completed.len()));
    }
}
