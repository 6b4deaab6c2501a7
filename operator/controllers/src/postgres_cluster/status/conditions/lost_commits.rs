//! The condition `HistoryComplete`.

use pgherd_core::{
    backup::lost::{BranchVerdict, LostBranch, find_dismissed},
    cluster::removal::commits::{TailStorage, Whereabouts},
    message::render_command,
};
use pgherd_crds::{Reason, consent::Consent, v1alpha1::conditions::HISTORY_COMPLETE};

use super::{Draft, StatusInput};
use crate::condition::Status;

/// So many branches are described.
const DESCRIBED: usize = 3;

/// Where lost commits are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CommitsLocation<'a> {
    /// Their WAL on the volume of this pod is destroyed.
    DestroyedOn(&'a str),
    /// This pod has saved their WAL, but not in the archive.
    SavedBy(&'a str),
    Archive,
    /// Only the old data directory of this pod has them.
    DataDirectoryOf(&'a str),
}

type Finding<'a> = (&'a LostBranch, CommitsLocation<'a>);

/// Only there while the archive or an instance has commits that the present history lacks (I21).
pub(super) fn history_complete(input: &StatusInput<'_>) -> Option<Draft> {
    let look = input.holder_status().and_then(|status| status.archive.look.as_ref());
    let of_instances = input.observed.pods.iter().flat_map(|pod| {
        pod.status().into_iter().flat_map(|status| status.divergent_tails()).filter_map(|tail| {
            let place = match tail.stored_in {
                Some(TailStorage::DataDirectory) => CommitsLocation::DataDirectoryOf(&pod.name),
                _ if tail.locate_commits() == Whereabouts::Destroyed => CommitsLocation::DestroyedOn(&pod.name),
                _ if tail.is_archived => CommitsLocation::Archive,
                _ => CommitsLocation::SavedBy(&pod.name),
            };
            Some((tail.lost.as_ref()?, place))
        })
    });
    let of_archive = look.into_iter().flat_map(|look| &look.lost).map(|branch| (branch, CommitsLocation::Archive));
    let mut findings: Vec<Finding<'_>> = of_archive.chain(of_instances).collect();
    let dismissed =
        find_dismissed(findings.iter().map(|(branch, _)| *branch), input.cluster.requests.dismissal.as_deref());
    findings.retain(|(branch, place)| match place {
        // The report lasts as long as the data directory, whose agent carries out the dismissal.
        CommitsLocation::DataDirectoryOf(_) => branch.classification == BranchVerdict::Lost,
        CommitsLocation::Archive | CommitsLocation::SavedBy(_) | CommitsLocation::DestroyedOn(_) => {
            branch.is_kept(input.now.wall) && Some(branch.found_at) > dismissed
        }
    });
    let Some(newest) = findings.iter().map(|(branch, _)| branch.found_at).max() else {
        // A primary that has just started has not looked at the store yet.
        let is_unseen = look.is_none() && input.cluster.store.is_some();
        return input.published(HISTORY_COMPLETE).filter(|_| is_unseen).map(Draft::kept);
    };
    // A branch that has grown was noted again.
    let holds = |place: &CommitsLocation<'_>| matches!(place, CommitsLocation::DataDirectoryOf(_));
    findings.sort_by_key(|(it, place)| std::cmp::Reverse((holds(place), it.timeline, it.from_lsn, it.to_lsn, *place)));
    findings.dedup_by_key(|(branch, _)| (branch.timeline, branch.from_lsn, branch.system_id.clone()));
    let name = &input.cluster.name;
    let sentences: Vec<String> = findings
        .into_iter()
        .take(DESCRIBED)
        .map(|finding| describe(name, input.cluster.store.is_some(), finding))
        .collect();
    let command = Consent::LostCommits.offer(newest).render_command(name, &input.cluster.namespace);
    let message = format!("{}. To dismiss this, annotate the cluster{}", sentences.join(". "), render_command(command));
    Some(Draft::new(HISTORY_COMPLETE, Status::False, Reason::CommitsLost, message))
}

fn describe(cluster: &str, has_store: bool, (branch, place): Finding<'_>) -> String {
    if let Some(system_id) = &branch.system_id {
        return format!(
            "The rollback of a major upgrade has discarded what was written after the upgrade. To open that in a copy, create a \
             PostgresCluster of the newer version whose bootstrap.recovery.from has cluster: {cluster} and systemId: \"{system_id}\""
        );
    }
    let timeline = branch.timeline.0;
    let lacking = format!("commits after {} that the present database lacks", branch.from_lsn);
    let found = match branch.last_commit {
        Some(time) => format!("Timeline {timeline} has {lacking}, the last of them from {time:.0}"),
        None => format!("Timeline {timeline} may have {lacking}, because some of its WAL could not be read"),
    };
    let saved = if has_store { "once the object store has all WAL of these commits, or " } else { "" };
    match place {
        CommitsLocation::DataDirectoryOf(pod) => format!(
            "{found}. They are saved nowhere else, so {pod} keeps its old data directory, and can't rejoin unless its volume has room for a \
             second one. That directory is deleted {saved}when you dismiss this report"
        ),
        CommitsLocation::DestroyedOn(pod) => {
            format!("{found}. That WAL was destroyed on the volume of {pod}, so they can't be restored")
        }
        CommitsLocation::SavedBy(pod) if !has_store => format!(
            "{found}. They can't be restored, because there is no backup to replay their WAL on. The entry of {pod} in status.members \
             says where that WAL is kept until {}",
            branch.kept_until()
        ),
        CommitsLocation::SavedBy(pod) => format!(
            "{found}. No copy can open them before the archive has them. The entry of {pod} in status.members says where their WAL is"
        ),
        CommitsLocation::Archive => format!(
            "{found}. They are kept until {}. To open them, restore a copy{}",
            branch.kept_until(),
            render_command(format!(
                "kubectl pgherd restore {cluster} --to latest --timeline {timeline} --into {cluster}-lost"
            ))
        ),
    }
}
