//! The condition `HistoryComplete`.

use pgherd_core::backup::lost::{LostBranch, find_dismissed};
use pgherd_crds::{Reason, names::keys, v1alpha1::conditions::HISTORY_COMPLETE};

use super::{Draft, StatusInput};

/// So many branches are described.
const DESCRIBED: usize = 3;

/// Lost commits, and the pod that has set them aside if the archive lacks them.
type Finding<'a> = (&'a LostBranch, Option<&'a str>);

/// Only there while the archive or an instance has commits that the present history lacks (I21).
pub(super) fn history_complete(input: &StatusInput<'_>) -> Option<Draft> {
    let look = input.holder_status().and_then(|status| status.archive.look.as_ref());
    let of_instances = input.observed.pods.iter().filter_map(|pod| {
        let tail = pod.status()?.divergent.as_ref()?;
        Some((tail.lost.as_ref()?, (!tail.is_archived).then_some(pod.name.as_str())))
    });
    let of_archive = look.into_iter().flat_map(|look| &look.lost).map(|branch| (branch, None));
    let mut findings: Vec<Finding<'_>> = of_archive.chain(of_instances).collect();
    let dismissed =
        find_dismissed(findings.iter().map(|(branch, _)| *branch), input.cluster.requests.dismissal.as_deref());
    findings.retain(|(branch, _)| branch.is_kept(input.now.wall) && Some(branch.found_at) > dismissed);
    let Some(newest) = findings.iter().map(|(branch, _)| branch.found_at).max() else {
        // A primary that has just started has not looked at the store yet.
        let is_unseen = look.is_none() && input.cluster.store.is_some();
        return input.published(HISTORY_COMPLETE).filter(|_| is_unseen).map(Draft::kept);
    };
    // A branch that has grown was noted again.
    findings.sort_by_key(|(branch, _)| std::cmp::Reverse((branch.timeline, branch.from_lsn, branch.to_lsn)));
    findings.dedup_by_key(|(branch, _)| (branch.timeline, branch.from_lsn, branch.system_id.clone()));
    let name = &input.cluster.name;
    let sentences: Vec<String> = findings.into_iter().take(DESCRIBED).map(|finding| describe(name, finding)).collect();
    let message = format!(
        "{}. To dismiss this, run kubectl annotate --overwrite pgc {name} {}={newest}",
        sentences.join(". "),
        keys::DISMISS_LOST_COMMITS
    );
    Some(Draft::new(HISTORY_COMPLETE, "False", Reason::CommitsLost, message))
}

fn describe(cluster: &str, (branch, pod): Finding<'_>) -> String {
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
    match pod {
        Some(pod) => format!("{found}. The entry of {pod} in status.members says where their WAL is"),
        None => format!(
            "{found}. They are kept until {}. To open them in a copy, run kubectl pgherd restore {cluster} --to latest --timeline \
             {timeline} --into {cluster}-lost",
            branch.kept_until()
        ),
    }
}
