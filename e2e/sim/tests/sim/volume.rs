//! An instance's volume, which outlives its pods. The agent's own files on it are real; PostgreSQL's are not: a file in PGDATA names what is in
//! memory, and goes wherever the agent moves the directory.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use pgherd_agent::{
    base::layout::Layout,
    volume::{aside::observe_aside, local_state::LocalState},
};
use pgherd_core::{
    postgres::timeline::{TimelineHistory, TimelineId},
    quantity::parse_bytes,
};

use crate::{data::DataDir, scope::elapsed};

/// In PGDATA: the number of its content.
const CONTENT: &str = "content";

/// In a copy of divergent WAL: the commits that it has.
pub(crate) const SAVED_COMMITS: &str = "commits";

/// Bytes of a data directory.
const DATA_BYTES: u64 = 6 << 30;

/// Whether a data directory fits beside those that were moved aside.
pub(crate) fn has_room(layout: &Layout) -> bool {
    let size = parse_bytes(&fs::read_to_string(layout.volume.with_extension("size")).unwrap()).unwrap();
    (observe_aside(layout).unwrap().len() as u64 + 1) * DATA_BYTES <= size
}

fn read_number(directory: &Path) -> Option<u64> {
    fs::read_to_string(directory.join(CONTENT)).ok()?.parse().ok()
}

/// None unless the folder is a copy of divergent WAL.
pub(crate) fn read_saved_commits(folder: &Path) -> Option<BTreeSet<u64>> {
    Some(serde_json::from_slice(&fs::read(folder.join(SAVED_COMMITS)).ok()?).unwrap())
}

/// What a server works on.
pub(crate) type Content = Arc<Mutex<DataDir>>;

/// What a snapshot of a volume holds: its files, and what PostgreSQL had flushed.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) at: Duration,
    /// By their paths on the volume.
    files: Vec<(PathBuf, Vec<u8>)>,
    data: DataDir,
}

/// All files in and below a folder.
fn list_files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { list_files(&path) } else { vec![path] }).collect()
}

#[derive(Debug)]
pub(crate) struct Volume {
    pub(crate) folder: PathBuf,
    contents: Mutex<BTreeMap<u64, Content>>,
    /// The container that uses it (its number), 0 for none.
    user: AtomicU64,
    /// A write takes up to so many milliseconds more.
    pub(crate) slow_ms: AtomicU64,
    /// A server on it answers only once it follows a primary.
    pub(crate) needs_wal: AtomicBool,
    /// So many faults keep it full.
    fillings: AtomicU64,
    was_full: AtomicBool,
}

impl Volume {
    pub(crate) fn at(folder: PathBuf) -> Self {
        Self {
            folder,
            contents: Mutex::default(),
            user: AtomicU64::new(0),
            slow_ms: AtomicU64::new(0),
            needs_wal: AtomicBool::new(false),
            fillings: AtomicU64::new(0),
            was_full: AtomicBool::new(false),
        }
    }

    pub(crate) fn fill(&self) {
        self.fillings.fetch_add(1, Ordering::SeqCst);
        self.was_full.store(true, Ordering::SeqCst);
    }

    /// Ends what one call of [`Self::fill`] has begun.
    pub(crate) fn grow(&self) {
        self.fillings.fetch_sub(1, Ordering::SeqCst);
    }

    pub(crate) fn was_full(&self) -> bool {
        self.was_full.load(Ordering::SeqCst)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.fillings.load(Ordering::SeqCst) > 0
    }

    pub(crate) fn pgdata(&self) -> PathBuf {
        self.folder.join("pgdata")
    }

    /// What PostgreSQL has in PGDATA.
    pub(crate) fn content(&self) -> Option<Content> {
        self.content_of(&self.pgdata())
    }

    /// The same for any data directory.
    pub(crate) fn content_of(&self, directory: &Path) -> Option<Content> {
        self.contents.lock().unwrap().get(&read_number(directory)?).cloned()
    }

    /// The folders with a copy of divergent WAL.
    pub(crate) fn list_saved_tails(&self) -> Vec<PathBuf> {
        let folders = fs::read_dir(&self.folder).into_iter().flatten().map(|entry| entry.unwrap().path());
        folders.filter(|folder| folder.join(SAVED_COMMITS).exists()).collect()
    }

    /// The last one in the row of timelines after `own` that have a history file. PostgreSQL takes the next number.
    pub(crate) fn find_known_timeline(&self, own: TimelineId) -> TimelineId {
        let has_file = |timeline: &TimelineId| self.pgdata().join(format!("pg_wal/{timeline}.history")).exists();
        (own.0 + 1..u32::MAX).map(TimelineId).take_while(has_file).last().unwrap_or(own)
    }

    /// What is there now; None where there is nothing whole.
    pub(crate) fn data(&self) -> Option<DataDir> {
        self.local()?;
        Some(self.content()?.lock().unwrap().clone())
    }

    /// What the agent wrote into a data directory that is complete.
    pub(crate) fn local(&self) -> Option<LocalState> {
        let is_complete = !self.folder.join("pgdata.building").exists();
        LocalState::read(&self.pgdata()).unwrap().filter(|_| is_complete)
    }

    /// Fills PGDATA.
    pub(crate) fn put(&self, data: DataDir) {
        let mut contents = self.contents.lock().unwrap();
        let number = contents.last_key_value().map_or(1, |(last, _)| last + 1);
        let pgdata = self.pgdata();
        // As a copy of another instance's brings its files along.
        let _ = fs::remove_dir_all(pgdata.join("pg_wal"));
        fs::create_dir_all(pgdata.join("pg_wal")).unwrap();
        fs::write(pgdata.join(CONTENT), number.to_string()).unwrap();
        // The agent reads the system identifier of a data directory that can't start from this file.
        fs::create_dir_all(pgdata.join("global")).unwrap();
        fs::write(pgdata.join("global/pg_control"), data.system_id.parse::<u64>().unwrap().to_le_bytes()).unwrap();
        self.write_history(&data.history);
        contents.insert(number, Arc::new(Mutex::new(data)));
    }

    /// The agent reads the histories of timelines from their files.
    pub(crate) fn write_history(&self, history: &TimelineHistory) {
        if !history.ancestors.is_empty() {
            let name = format!("{}.history", history.timeline);
            fs::write(self.pgdata().join("pg_wal").join(name), history.render()).unwrap();
        }
    }

    /// None while there is no complete data directory. Data directories that were moved aside are left out.
    pub(crate) fn take_snapshot(&self) -> Option<Snapshot> {
        let mut data = self.data()?;
        data.crash();
        let mut paths = list_files(&self.folder);
        paths.retain(|path| path.starts_with(self.pgdata()) || path.parent() == Some(&self.folder));
        let read = |path: PathBuf| (path.strip_prefix(&self.folder).unwrap().to_owned(), fs::read(&path).unwrap());
        Some(Snapshot { at: elapsed(), files: paths.into_iter().map(read).collect(), data })
    }

    /// Replaces all of it by a snapshot.
    pub(crate) fn put_back(&self, snapshot: &Snapshot) {
        self.wipe();
        self.put(snapshot.data.clone());
        for (path, bytes) in snapshot.files.iter().filter(|(path, _)| !path.ends_with(CONTENT)) {
            let path = self.folder.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
    }

    /// All of it is lost.
    pub(crate) fn wipe(&self) {
        // What is not there need not be removed.
        let _ = fs::remove_dir_all(&self.folder);
    }

    /// Where the instance's volume for WAL is, mounted or not.
    fn wal_disk(&self) -> PathBuf {
        self.folder.with_extension("wal-disk")
    }

    /// Where a pod finds it.
    pub(crate) fn wal_mount(&self) -> PathBuf {
        self.folder.with_extension("wal")
    }

    pub(crate) fn mount_wal(&self, is_mounted: bool) {
        match (self.wal_mount().is_symlink(), is_mounted) {
            (false, true) => std::os::unix::fs::symlink(self.wal_disk(), self.wal_mount()).unwrap(),
            (true, false) => fs::remove_file(self.wal_mount()).unwrap(),
            _ => {}
        }
    }

    /// A claim gets its volume.
    pub(crate) fn provide(&self, claim: &str, size: &str) {
        match claim.starts_with("wal") {
            true => fs::create_dir_all(self.wal_disk()).unwrap(),
            false => fs::write(self.folder.with_extension("size"), size).unwrap(),
        }
    }

    /// A claim takes its volume along, if it had one.
    pub(crate) fn remove(&self, claim: &str) {
        match claim.starts_with("wal") {
            true => _ = fs::remove_dir_all(self.wal_disk()),
            false => self.wipe(),
        }
    }

    /// The data directories that still have their WAL, by number; also those that were moved aside.
    pub(crate) fn copies(&self) -> Vec<(u64, Content)> {
        let has_wal = |directory: &PathBuf| {
            let link = fs::read_link(directory.join("pg_wal")).ok();
            link.is_none_or(|link| self.wal_disk().join(link.file_name().unwrap()).exists())
        };
        let directories = fs::read_dir(&self.folder).into_iter().flatten().map(|entry| entry.unwrap().path());
        let numbers = directories.filter(has_wal).filter_map(|directory| read_number(&directory));
        numbers.map(|number| (number, Arc::clone(&self.contents.lock().unwrap()[&number]))).collect()
    }

    pub(crate) fn lock(&self, container: u64) -> bool {
        self.user.compare_exchange(0, container, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }

    pub(crate) fn unlock(&self, container: u64) {
        let _ = self.user.compare_exchange(container, 0, Ordering::SeqCst, Ordering::SeqCst);
    }
}
