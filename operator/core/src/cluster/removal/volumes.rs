//! Whether the volumes of an instance may go (I7, I11). They go when the operator deletes their claims. They also go when a pod ends whose
//! claim somebody else has deleted: Kubernetes keeps such a claim only for as long as the pod exists.

use super::{RemovalError, decide_removal};
use crate::cluster::view::ClusterView;

/// What to do about WAL that an instance wrote as a primary and that has not reached the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnarchivedWal {
    /// The volumes stay until the instance has reported that it holds none.
    MustBeRuledOut,
    /// The volumes stay only if the instance reports some. This is for a user's request, which must work when a node is lost.
    KeptIfReported,
    /// It does not count: there is no archive, or the user has given this WAL up.
    Ignored,
}

/// Everything that the decision depends on.
#[derive(Clone, Copy, Debug)]
pub struct VolumeRemoval<'a> {
    /// The register, and the answers of at least the holder and of `pod`.
    pub view: &'a ClusterView<'a>,
    /// The instance whose volumes would go.
    pub pod: &'a str,
    /// A volume claim of the holder is being deleted.
    pub primary_is_deleted: bool,
    /// How its unarchived WAL counts.
    pub wal: UnarchivedWal,
}

/// Allows the volumes to go if [`decide_removal`] does, the primary's own volumes stay, and no WAL is lost to the archive.
///
/// # Errors
/// [`RemovalError`] says why they have to stay.
pub fn decide_volume_removal(input: &VolumeRemoval<'_>) -> Result<(), RemovalError> {
    let serving = input.view.primary().map(|primary| primary.pod.as_str());
    decide_removal(input.view.register, serving, input.pod)?;
    if let Some(primary) = serving.filter(|_| input.primary_is_deleted) {
        return Err(RemovalError::PrimaryDeleted(primary.to_owned()));
    }
    match (input.wal, count_unarchived(input.view, input.pod)) {
        (UnarchivedWal::Ignored, _) | (_, Some(0)) | (UnarchivedWal::KeptIfReported, None) => Ok(()),
        (UnarchivedWal::MustBeRuledOut, None) => Err(RemovalError::Uncounted),
        (_, Some(_)) => Err(RemovalError::Unarchived),
    }
}

/// How many unarchived segments the instance holds; None where its answer does not prove that there are none.
#[must_use]
pub fn count_unarchived(view: &ClusterView<'_>, pod: &str) -> Option<u64> {
    let status = view.pods.get(pod)?.status?;
    let is_counted = match status.archive.left_over_term {
        // It writes no WAL of its own before it leads a later term.
        Some(term) => term == view.register.term,
        // Agents up to 0.3.0 count once they follow, and some seconds late. An archive that works makes their zero credible.
        None => view.streams(status) && view.primary().is_some_and(|primary| primary.archive.last_error.is_none()),
    };
    (is_counted || status.archive.left_over > 0).then_some(status.archive.left_over)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{UnarchivedWal::*, *};
    use crate::{
        agent_api::InstanceStatus,
        cluster::{register::Register, view::PodView},
    };

    /// c-0 serves in term 2, and c-1 streams from it. A null stands for a replica that does not answer.
    fn decide(archives: [Value; 2], primary_is_deleted: bool, wal: UnarchivedWal) -> Result<(), RemovalError> {
        let register = json!({"term": 2, "sealTerm": 2, "holder": {"pod": "c-0", "podUid": "u"}});
        let register: Register = serde_json::from_value(register).unwrap();
        let answer = |pod: &str, phase: &str, archive: &Value| -> Option<InstanceStatus> {
            let status = json!({"pod": pod, "podUid": "u", "bootNonce": "n", "member": pod, "phase": phase, "postgresUp": true,
                "isPrimary": phase == "Primary", "term": 2, "sealedTerm": 2, "archive": archive,
                "receiver": {"streaming": true, "silentMs": 1, "upstream": "c-0"},
                "standbys": [{"member": "c-1", "term": 2, "state": "streaming", "flushLsn": "0/1", "replayLsn": "0/1"}]});
            (!archive.is_null()).then(|| serde_json::from_value(status).unwrap())
        };
        let answers =
            [("c-0", answer("c-0", "Primary", &archives[0])), ("c-1", answer("c-1", "Replica", &archives[1]))];
        let pods = answers.iter().map(|(pod, status)| (*pod, PodView { uid: "u", status: status.as_ref() })).collect();
        let view = ClusterView { register: &register, pods };
        decide_volume_removal(&VolumeRemoval { view: &view, pod: "c-1", primary_is_deleted, wal })
    }

    #[test]
    fn a_primary_whose_claim_is_being_deleted_is_no_copy_to_rely_on() {
        assert_eq!(decide([json!({}), json!({})], false, Ignored), Ok(()));
        assert_eq!(decide([json!({}), json!({})], true, Ignored), Err(RemovalError::PrimaryDeleted("c-0".into())));
    }

    #[test]
    fn volumes_stay_while_they_hold_unarchived_wal_or_nobody_knows() {
        let (unarchived, uncounted) = (Err(RemovalError::Unarchived), Err(RemovalError::Uncounted));
        for (replica, by_itself, on_request) in [
            (json!({"leftOver": 0, "leftOverTerm": 2}), &Ok(()), &Ok(())),
            (json!({"leftOver": 8, "leftOverTerm": 2}), &unarchived, &unarchived),
            (json!({"leftOver": 8, "leftOverTerm": 1}), &unarchived, &unarchived),
            (json!({"leftOver": 0, "leftOverTerm": 1}), &uncounted, &Ok(())),
            (Value::Null, &uncounted, &Ok(())),
        ] {
            let ask = |wal| decide([json!({"lastError": "denied"}), replica.clone()], false, wal);
            assert_eq!((&ask(MustBeRuledOut), &ask(KeptIfReported)), (by_itself, on_request), "{replica}");
            assert_eq!(ask(Ignored), Ok(()));
        }
    }

    #[test]
    fn the_zero_of_an_older_agent_counts_only_while_the_archive_works() {
        let ask = |primary| decide([primary, json!({"leftOver": 0})], false, MustBeRuledOut);
        assert_eq!(ask(json!({})), Ok(()));
        assert_eq!(ask(json!({"lastError": "denied"})), Err(RemovalError::Uncounted));
    }
}
