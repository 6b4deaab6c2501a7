//! What whoever brings data from elsewhere has to know, and would not look for in a cluster that is Ready.

use pgherd_crds::{PostgresClusterStatus, v1alpha1::conditions::ACCESSIBLE};

use super::became;
use crate::condition::Status;

/// Reason and sentence of each; the details are in the status, since an Event holds 1 KiB.
pub(super) fn decide(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Vec<(&'static str, String)> {
    let mut events = Vec::new();
    for member in &new.members {
        let before =
            old.members.iter().find(|before| before.pod == member.pod).and_then(|before| before.source.as_ref());
        let known = before.map(|source| source.differences.as_slice()).unwrap_or_default();
        let now = member.source.as_ref().map(|source| source.differences.as_slice()).unwrap_or_default();
        if !now.is_empty() && now != known {
            let what = if now.len() == 1 { "1 difference".to_owned() } else { format!("{} differences", now.len()) };
            let note = format!(
                "{what} from the server that the data came from: see status.members[].source.differences of {}",
                member.pod
            );
            events.push(("SourceDiffers", note));
        }
    }
    let closed =
        became(old, new, ACCESSIBLE, Status::False).map(|condition| ("NotAccessible", condition.message.clone()));
    events.extend(closed);
    events
}

#[cfg(test)]
mod tests {
    use pgherd_crds::v1alpha1::postgres_cluster::{MemberSource, MemberStatus};

    use super::*;

    #[test]
    fn what_differs_is_told_once() {
        let source = MemberSource { differences: vec!["a".into(), "b".into()], ..MemberSource::default() };
        let member = MemberStatus { pod: "shop-0".into(), source: Some(source), ..MemberStatus::default() };
        let new = PostgresClusterStatus { members: vec![member], ..PostgresClusterStatus::default() };
        let told = decide(&PostgresClusterStatus::default(), &new);
        assert!(told.len() == 1 && told[0].0 == "SourceDiffers" && told[0].1.starts_with("2 differences"), "{told:?}");
        assert!(decide(&new, &new).is_empty());
    }
}
