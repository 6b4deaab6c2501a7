//! The condition `CollationsCurrent`.

use pgherd_core::{
    agent_api::{IndexRepair, InstanceStatus},
    message::join_findings,
};
use pgherd_crds::{Reason, v1alpha1::conditions::COLLATIONS_CURRENT};

use super::{Draft, StatusInput, name_some};
use crate::condition::Status;

/// None where nothing is known to differ: it is worth no line then.
pub(super) fn collations_current(input: &StatusInput<'_>) -> Option<Draft> {
    let primary = input.holder_status().filter(|status| status.is_primary);
    // The outer None means that the primary has not looked yet.
    let of_primary = primary.and_then(|primary| primary.health.indexes.as_ref()?.repair.as_ref()).map(describe_repair);
    // A standby cluster has no primary, so only its replicas can tell.
    let is_following =
        input.observed.pods.iter().filter_map(|pod| pod.status()).any(|it| it.follower.is_some() && it.postgres_up);
    if of_primary.is_none() && (primary.is_some() || !is_following) {
        return input.published(COLLATIONS_CURRENT).map(Draft::kept);
    }
    let found =
        of_primary.flatten().or_else(|| input.observed.pods.iter().find_map(|pod| describe_instance(pod.status()?)));
    found.map(|(reason, message)| Draft::new(COLLATIONS_CURRENT, Status::False, reason, message))
}

fn describe_repair(repair: &IndexRepair) -> Option<(Reason, String)> {
    let IndexRepair { databases, invalid, in_use, unenforced, partitions, problems } = repair;
    if databases.is_empty() && problems.is_empty() {
        return None;
    }
    let mut sentences = Vec::from_iter((!problems.is_empty()).then(|| join_findings(problems)));
    if problems.is_empty() {
        let named = name_some(databases);
        sentences.push(format!("pgherd rebuilds the indexes of {named} for this image's sort order and processor"));
    }
    sentences.extend(
        (*invalid > 0).then(|| format!("queries and pg_dump ignore {invalid} of the indexes until they are rebuilt")),
    );
    sentences.extend(
        (*in_use > 0)
            .then(|| format!("queries still use {in_use} of the indexes, and may miss rows until they are rebuilt")),
    );
    for (names, what) in
        [(unenforced, "these may let duplicates in meanwhile"), (partitions, "these partitions are not checked yet")]
    {
        let is_untold = |name: &&String| !problems.iter().any(|problem| problem.contains(&format!(" {name} ")));
        let untold: Vec<String> = names.iter().filter(is_untold).cloned().collect();
        sentences.extend((!untold.is_empty()).then(|| format!("{what}: {}", name_some(&untold))));
    }
    Some((if problems.is_empty() { Reason::Reindexing } else { Reason::ReindexNeeded }, sentences.join("; ")))
}

/// A replica counts too, because clients read from it.
fn describe_instance(status: &InstanceStatus) -> Option<(Reason, String)> {
    let report = status.health.indexes.as_ref()?;
    let message = format!(
        "{} has another sort order or kind of processor than the one that built the indexes of {}, so its queries may miss rows. Give \
         it the image and the processor of the primary, or make it the primary, which then rebuilds them",
        status.pod,
        name_some(&report.unfitting_databases)
    );
    (!report.unfitting_databases.is_empty()).then_some((Reason::ReindexNeeded, message))
}
