//! Whether the volumes of an instance may go (I7, I11). They go when the operator deletes their claims. They also go when a pod ends whose
//! claim somebody else has deleted: Kubernetes keeps such a claim only for as long as the pod exists.

use super::{Lineage, RemovalError, commits::TailStorage, decide_removal};
use crate::{
    agent_api::{InstanceStatus, VolumeContent},
    cluster::view::ClusterView,
};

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
    /// A user has named this instance or has deleted its claim, so its volumes may go with data that the primary lacks.
    pub is_requested: bool,
}

/// Allows the volumes to go if [`decide_removal`] does, the primary's own volumes stay, and no other database, no commit and no unarchived WAL is lost.
///
/// # Errors
/// [`RemovalError`] says why they have to stay.
pub fn decide_volume_removal(input: &VolumeRemoval<'_>) -> Result<(), RemovalError> {
    let serving = input.view.primary().map(|primary| primary.pod.as_str());
    decide_removal(input.view.register, serving, input.pod)?;
    if let Some(primary) = serving.filter(|_| input.primary_is_deleted) {
        return Err(RemovalError::PrimaryDeleted(primary.to_owned()));
    }
    if !input.is_requested {
        validate_content(input.view, input.pod)?;
    }
    match (input.wal, count_unarchived(input.view, input.pod)) {
        (UnarchivedWal::Ignored, _) | (_, Some(0)) | (UnarchivedWal::KeptIfReported, None) => Ok(()),
        (UnarchivedWal::MustBeRuledOut, None) => Err(RemovalError::Uncounted),
        (_, Some(_)) => Err(RemovalError::Unarchived),
    }
}

/// Makes sure that the primary is a copy of all that the instance reports.
fn validate_content(view: &ClusterView<'_>, pod: &str) -> Result<(), RemovalError> {
    let Some(status) = view.pods.get(pod).and_then(|pod| pod.status) else { return Ok(()) };
    if status.is_agent_outdated() {
        return Err(RemovalError::AgentOutdated);
    }
    if may_hold_other_database(view, status) {
        return Err(RemovalError::OtherDatabase);
    }
    if let Some(folder) = &status.kept_folder {
        return Err(RemovalError::KeptFolder(folder.clone()));
    }
    if let Some(tail) = status.divergent_tails().find(|tail| tail.is_only_on_volume()) {
        return Err(match &tail.stored_in {
            Some(TailStorage::Copy { folder }) => RemovalError::KeptFolder(folder.clone()),
            _ => RemovalError::Unsaved,
        });
    }
    // An instance enters a term only after it has compared its WAL with that term's history.
    let is_proven = |term: u64| view.register.proven_ends.iter().any(|proof| proof.term.0 == term);
    let has_missed_a_loss = !(status.term.0 + 1..=view.register.term.0).all(is_proven);
    if status.volume_content() == VolumeContent::Data && has_missed_a_loss {
        return Err(RemovalError::Uncompared);
    }
    Ok(())
}

/// The instance's answer does not show that the primary serves the same database.
fn may_hold_other_database(view: &ClusterView<'_>, status: &InstanceStatus) -> bool {
    let upgraded_from = status.upgraded.as_ref().map(|report| report.former_system_id.clone());
    match status.volume_content() {
        VolumeContent::Empty | VolumeContent::Unfinished => false,
        VolumeContent::Unusable(defect) if defect.is_superseded() => false,
        _ => !Lineage { system_id: status.system_id.clone(), upgraded_from }.belongs_to(view.register),
    }
}

/// How many unarchived segments the instance holds; None where its answer does not prove that there are none.
#[must_use]
pub fn count_unarchived(view: &ClusterView<'_>, pod: &str) -> Option<u64> {
    let status = view.pods.get(pod)?.status?;
    // It writes no WAL of its own before it leads a later term.
    let is_counted = status.archive.left_over_term == Some(view.register.term);
    (is_counted || status.archive.left_over > 0).then_some(status.archive.left_over)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{UnarchivedWal::*, *};
    use crate::cluster::{register::Register, view::PodView};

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
        decide_volume_removal(&VolumeRemoval { view: &view, pod: "c-1", primary_is_deleted, wal, is_requested: true })
    }

    #[test]
    fn a_volume_with_another_database_a_kept_folder_or_unknown_content_goes_only_on_request() {
        let register = json!({"term": 2, "sealTerm": 2, "holder": {"pod": "c-0", "podUid": "u"}, "systemId": "7"});
        let register: Register = serde_json::from_value(register).unwrap();
        let primary = json!({"pod": "c-0", "podUid": "u", "bootNonce": "n", "member": "m", "phase": "Primary",
            "postgresUp": true, "isPrimary": true, "term": 2, "sealedTerm": 2, "systemId": "7", "agentVersion": "0.12.0"});
        let primary: InstanceStatus = serde_json::from_value(primary).unwrap();
        for (content, system_id, kept_folder, may_go) in [
            (VolumeContent::Data, Some("7"), None, true),
            (VolumeContent::Empty, None, None, true),
            (VolumeContent::Data, Some("8"), None, false),
            (VolumeContent::Data, Some("7"), Some("pgdata.former-1".to_owned()), false),
            (VolumeContent::Unknown, None, None, false),
        ] {
            let own = InstanceStatus {
                content: Some(content),
                system_id: system_id.map(Into::into),
                kept_folder,
                ..primary.clone()
            };
            let pods =
                [("c-0", &primary), ("c-1", &own)].map(|(pod, it)| (pod, PodView { uid: "u", status: Some(it) }));
            let view = &ClusterView { register: &register, pods: pods.into() };
            let removal =
                VolumeRemoval { view, pod: "c-1", primary_is_deleted: false, wal: Ignored, is_requested: false };
            assert_eq!(decide_volume_removal(&removal).is_ok(), may_go, "{content:?} {system_id:?}");
            assert_eq!(decide_volume_removal(&VolumeRemoval { is_requested: true, ..removal }), Ok(()));
        }
    }

    #[test]
    fn a_volume_that_may_have_the_last_copy_of_a_commit_goes_only_on_request() {
        let decide = |proven_terms: &[u64], term: u64, stored_in: Value| {
            let proofs: Vec<Value> =
                proven_terms.iter().map(|term| json!({"term": term, "timeline": 1, "lsn": "0/1"})).collect();
            let register = json!({"term": 3, "sealTerm": 3, "holder": {"pod": "c-0", "podUid": "u"}, "systemId": "7",
                "provenEnds": proofs});
            let register: Register = serde_json::from_value(register).unwrap();
            let lost = json!({"timeline": 1, "fromLsn": "0/1", "toLsn": "0/2", "foundAt": "2026-12-01T10:00:00Z", "fate": "lost"});
            let tail = json!({"timeline": 1, "fromLsn": "0/1", "toLsn": "0/2", "lost": lost, "custody": stored_in});
            let own = json!({"pod": "c-1", "podUid": "u", "bootNonce": "n", "member": "m", "phase": "Failed", "postgresUp": false,
                "isPrimary": false, "term": term, "sealedTerm": term, "systemId": "7", "content": "data", "earlierDivergent": [tail],
                "agentVersion": "0.12.0"});
            let own: InstanceStatus = serde_json::from_value(own).unwrap();
            let pods = [("c-1", PodView { uid: "u", status: Some(&own) })].into();
            validate_content(&ClusterView { register: &register, pods }, "c-1")
        };
        assert_eq!(decide(&[], 3, json!("store")), Ok(()));
        assert_eq!(decide(&[2, 3], 1, json!("store")), Ok(()));
        assert_eq!(decide(&[3], 1, json!("store")), Err(RemovalError::Uncompared));
        assert_eq!(decide(&[], 3, json!("dataDirectory")), Err(RemovalError::Unsaved));
        assert_eq!(decide(&[], 3, json!({"copy": {"folder": "f"}})), Err(RemovalError::KeptFolder("f".into())));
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
            (json!({"leftOver": 0}), &uncounted, &Ok(())),
            (Value::Null, &uncounted, &Ok(())),
        ] {
            let ask = |wal| decide([json!({"lastError": "denied"}), replica.clone()], false, wal);
            assert_eq!((&ask(MustBeRuledOut), &ask(KeptIfReported)), (by_itself, on_request), "{replica}");
            assert_eq!(ask(Ignored), Ok(()));
        }
    }

    #[test]
    fn a_count_without_its_term_proves_nothing_although_the_archive_works() {
        assert_eq!(decide([json!({}), json!({"leftOver": 0})], false, MustBeRuledOut), Err(RemovalError::Uncounted));
    }

    #[test]
    fn the_report_of_an_outdated_agent_lets_no_volume_go() {
        let register = json!({"term": 2, "sealTerm": 2, "holder": {"pod": "c-0", "podUid": "u"}, "systemId": "7"});
        let register: Register = serde_json::from_value(register).unwrap();
        let decide = |version: Option<&str>| {
            let own = json!({"pod": "c-1", "podUid": "u", "bootNonce": "n", "member": "m", "phase": "Replica", "postgresUp": true,
                "isPrimary": false, "term": 2, "sealedTerm": 2, "systemId": "7", "content": "data", "agentVersion": version});
            let own: InstanceStatus = serde_json::from_value(own).unwrap();
            let pods = [("c-1", PodView { uid: "u", status: Some(&own) })].into();
            validate_content(&ClusterView { register: &register, pods }, "c-1")
        };
        assert_eq!(
            [None, Some("0.11.0")].map(decide),
            [Err(RemovalError::AgentOutdated), Err(RemovalError::AgentOutdated)]
        );
        assert_eq!(decide(Some("0.12.0")), Ok(()));
    }
}
