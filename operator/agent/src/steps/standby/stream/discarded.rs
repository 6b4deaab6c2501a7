//! A source without a voter acknowledges commits that its failover can lose. A follower that has streamed them may have their last copy.

use std::future::ready;

use pgherd_backup::{
    lost::search_commits,
    store::ObjectStore,
    wal::{WalError, is_archived, names_restore},
};
use pgherd_core::{
    backup::{lost::Commits, record::ClusterLocation},
    postgres::{lsn::Lsn, segment::Segment},
};

use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, error::StepError, source_watch::SourceWatch},
    steps::standby::{locate_source, record::Followed},
    volume::{
        followed::list_discarded,
        wal_dir::{observe_history, observe_segment_bytes},
    },
};

/// Marks the data as one that stays for good, unless the archive has all its commits after `fork`, or a restore in place has discarded
/// them. The source archives those too, but may do so late.
pub(in crate::steps::standby) async fn note_fork(
    agent: &Agent,
    followed: &mut Followed,
    watch: &SourceWatch,
    fork: Lsn,
) -> Result<(), StepError> {
    if followed.discarded_after.is_some() || agent.config().stream_secret_dir().is_none() {
        return Ok(());
    }
    let source = locate_source(agent, Some(&followed.system_id))?.cluster;
    let newest = watch.found(&source).and_then(|look| look.as_ref().ok()?.history_files.first());
    if newest.is_some_and(|(_, text)| names_restore(&String::from_utf8_lossy(text), followed.reached.timeline)) {
        return Ok(());
    }
    let found = search_unarchived(agent, followed, &source, fork).await.map_err(|error| {
        StepError::NotYet(format!("the standby's WAL can't be compared with the archive: {}", describe_chain(&error)))
    })?;
    if found != Commits::ProvenAbsent {
        followed.discarded_after = Some(fork);
        followed.write(&agent.layout.pgdata)?;
    }
    Ok(())
}

async fn search_unarchived(
    agent: &Agent,
    followed: &Followed,
    source: &ClusterLocation,
    fork: Lsn,
) -> Result<Commits, WalError> {
    let Some(segment_bytes) = observe_segment_bytes(&agent.layout.pgdata) else { return Ok(Commits::Unknown) };
    let (end, history) = (followed.reached.lsn, observe_history(&agent.layout.pgdata, followed.reached.timeline));
    let name = |start: Lsn| Segment::on(&history, start, segment_bytes).to_string();
    let store = ObjectStore::connect(&source.store).await?.with_short_timeouts();
    let mut from = end;
    while from > fork {
        let start = Lsn((from.0 - 1) / segment_bytes * segment_bytes);
        if is_archived(&store, source, &name(start)).await? {
            break;
        }
        from = start.max(fork);
    }
    if from == end {
        return Ok(Commits::ProvenAbsent);
    }
    let read = |start| ready(Ok(agent.server.postgres.read_wal(&name(start), 0, segment_bytes)));
    search_commits(from..end, segment_bytes, read).await
}

/// Reports the folders with such commits, until a person deletes them.
pub(in crate::steps::standby) fn show_kept(agent: &Agent) -> Result<(), StepError> {
    let kept =
        Vec::from_iter(list_discarded(&agent.layout)?.iter().map(|(folder, time)| {
            format!("{} has commits up to {time} that the source has discarded", folder.display())
        }));
    let report = (!kept.is_empty()).then(|| kept.join(", and "));
    agent.board.update(|status| status.follower.get_or_insert_default().kept_commits = report);
    Ok(())
}
