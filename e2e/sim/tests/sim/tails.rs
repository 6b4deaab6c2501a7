//! The divergent WAL of an instance, as the simulation reads and saves it. A saved tail is the list of its commits. Whether a data
//! directory may go afterwards is decided by the agent's own code.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;
use pgherd_agent::{
    archive::divergent::look_after_tails,
    postgres::branch::OwnEnd,
    state::{
        agent::Agent,
        archive::tails::{FoundEnd, Tail, TailStorage, TailUpload},
    },
    volume::VolumeError,
};
use pgherd_core::{
    backup::lost::{BranchVerdict, LostBranch, classify_branch},
    postgres::{
        lsn::Lsn,
        rewind::{DiscardedCommits, DiscardedWal},
        version::VersionLayout,
    },
};

use crate::{
    control::second,
    data::{SEGMENT_BYTES, ids_of},
    mutants::Mutant,
    random::mix,
    trace::note,
    volume::{SAVED_COMMITS, Volume, read_saved_commits},
    world::World,
};

/// The part of the agent's loop over owed WAL that needs no real segments; never ends.
pub(crate) async fn keep_saving(agent: Arc<Agent>) {
    loop {
        if let Err(error) = look_after_tails(&agent).await {
            note(format!("{}: {error}", agent.identity.pod));
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
}

/// The tails on the volume of one container.
pub(crate) struct Tails {
    pub(crate) world: Arc<World>,
    pub(crate) volume: Arc<Volume>,
}

impl Tails {
    /// The commits of a tail. `wal` is the pg_wal of a data directory, or a copy of the tail.
    fn read(&self, wal: &Path, tail: &Tail) -> Result<BTreeSet<u64>, String> {
        let of_data = || {
            let content = self.volume.content_of(wal.parent()?)?;
            let mut records = content.lock().unwrap().wal.clone();
            records.retain(|record| tail.fork < record.end && record.end <= tail.end);
            Some(ids_of(&records))
        };
        read_saved_commits(wal).or_else(of_data).ok_or_else(|| "its WAL is gone".to_owned())
    }

    fn store(&self, agent: &Agent, wal: &Path, tail: &Tail) -> Result<(), String> {
        if agent.config().store.is_none() || self.world.archive.refuses.load(Ordering::SeqCst) {
            return Err("no object store takes it".to_owned());
        }
        self.world.archive.take_divergent(self.read(wal, tail)?);
        Ok(())
    }
}

#[async_trait]
impl TailStorage for Tails {
    fn is_truncated(&self, _directory: &Path) -> Result<bool, VolumeError> {
        Ok(false)
    }

    async fn observe_end(&self, directory: &Path) -> Option<FoundEnd> {
        let data = self.volume.content_of(directory)?.lock().unwrap().clone();
        let lsn = data.flushed_lsn();
        Some(FoundEnd::At(OwnEnd { history: data.history, lsn, known_to: lsn, segment_bytes: SEGMENT_BYTES }))
    }

    /// The simulation has no pages that could keep a hint.
    async fn observe_discarded(&self, _: &Agent, _: &OwnEnd, fork: Lsn, _: VersionLayout) -> Option<DiscardedWal> {
        Some(DiscardedWal { checkpoint: fork, commits: DiscardedCommits::None })
    }

    async fn find_lost(&self, agent: &Agent, wal: &Path, tail: &Tail) -> Option<LostBranch> {
        let timeline = tail.history.timeline;
        let classification =
            agent.lease.known().map_or(BranchVerdict::Lost, |register| classify_branch(&register, timeline, tail.fork));
        let may_have_commits = !self.read(wal, tail).is_ok_and(|commits| commits.is_empty());
        (classification == BranchVerdict::Lost && may_have_commits).then(|| LostBranch {
            timeline,
            from_lsn: tail.fork,
            to_lsn: tail.end,
            last_commit: None,
            system_id: None,
            shared_after: None,
            found_at: second().parse().unwrap(),
            classification,
        })
    }

    async fn upload(&self, agent: &Agent, wal: &Path, tail: &Tail) -> Result<TailUpload, String> {
        self.store(agent, wal, tail).map(|()| TailUpload { prefix: "divergent/".to_owned(), is_complete: true })
    }

    async fn archive(
        &self,
        agent: &Agent,
        wal: &Path,
        tail: &Tail,
        lost: &LostBranch,
        _timeout: Duration,
    ) -> Result<Option<LostBranch>, String> {
        self.store(agent, wal, tail).map(|()| Some(lost.clone()))
    }

    /// A tail that has filled its volume never fits, and neither does every fifth of the others.
    async fn copy(&self, _agent: &Agent, wal: &Path, tail: &Tail, folder: &Path) -> Result<(), String> {
        let fits = !self.volume.was_full() && !mix(&tail.end).is_multiple_of(5);
        if !fits && self.world.mutant != Mutant::TakesFailedCopyForSaved {
            return Err("the volume has no room for a copy".to_owned());
        }
        let commits = if fits { self.read(wal, tail)? } else { BTreeSet::new() };
        fs::create_dir(folder).unwrap();
        fs::write(folder.join(SAVED_COMMITS), serde_json::to_vec(&commits).unwrap()).unwrap();
        Ok(())
    }
}
