//! What the status says of commits that the present history lacks.

use pgherd_core::{
    agent_api::ArchiveScan,
    backup::lost::{BranchVerdict, KEPT_FOR, LostBranch},
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use super::*;

#[test]
fn lost_commits_are_shown_with_the_command_that_opens_them_until_they_are_dismissed() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let found_at = at(0).wall;
    let branch = LostBranch {
        timeline: TimelineId(2),
        from_lsn: Lsn(0x100),
        to_lsn: Lsn(0x200),
        last_commit: None,
        system_id: None,
        shared_after: None,
        found_at,
        classification: BranchVerdict::Lost,
    };
    let look = ArchiveScan { lost: vec![branch], ..ArchiveScan::default() };
    setup.observed.pods[0].answer.as_mut().unwrap().archive.look = Some(look);
    let status = setup.next();
    assert_eq!(value(&status, "HistoryComplete"), ("False", "CommitsLost"));
    assert_eq!(status.attention.as_deref(), Some("CommitsLost"));
    let message = &condition(&status, "HistoryComplete").message;
    assert!(message.contains("kubectl pgherd restore shop --to latest --timeline 2 --into shop-lost"), "{message}");
    assert!(message.starts_with("Timeline 2 may have commits after 0/100"), "{message}");
    let (_, dismissal) = message.rsplit_once("pgherd.dev/dismiss-lost-commits=").unwrap();
    setup.cluster.requests.dismissal = Some("yes".to_owned());
    assert_eq!(setup.next().attention.as_deref(), Some("CommitsLost"));
    setup.cluster.requests.dismissal = Some(dismissal.to_owned());
    assert_eq!(setup.next().attention, None);
}

#[test]
fn a_data_directory_with_unsaved_commits_is_reported_until_its_agent_has_let_it_go() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    // It was found more than 14 days ago, and a later tail has followed it.
    let found_at = at(0).wall - KEPT_FOR * 2;
    let mut tail = serde_json::json!({"timeline": 1, "fromLsn": "0/100", "toLsn": "0/200"});
    tail["lost"] = tail.clone();
    (tail["lost"]["fate"], tail["lost"]["foundAt"]) = ("lost".into(), found_at.to_string().into());
    tail["custody"] = "dataDirectory".into();
    setup.observed.pods[1].answer.as_mut().unwrap().earlier_divergent = vec![serde_json::from_value(tail).unwrap()];
    setup.cluster.requests.dismissal = Some(found_at.to_string());
    let message = condition(&setup.next(), "HistoryComplete").message.clone();
    assert!(message.contains("shop-1 keeps its old data directory"), "{message}");
    assert!(message.ends_with(&format!("dismiss-lost-commits={found_at}")), "{message}");
    let held = &mut setup.observed.pods[1].answer.as_mut().unwrap().earlier_divergent[0];
    held.lost.as_mut().unwrap().classification = BranchVerdict::Dismissed;
    assert_eq!(setup.next().attention, None);
}

#[test]
fn commits_that_no_copy_can_open_are_not_offered() {
    for (end, stored_in, expected) in [
        (
            "0/200",
            serde_json::json!({"copy": {"folder": "divergent-wal"}}),
            "there is no backup to replay their WAL on",
        ),
        ("0/100", serde_json::Value::Null, "destroyed on the volume of shop-1"),
    ] {
        let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
        let mut tail = serde_json::json!({"timeline": 1, "fromLsn": "0/100", "toLsn": end});
        tail["lost"] = tail.clone();
        (tail["lost"]["fate"], tail["lost"]["foundAt"]) = ("lost".into(), at(0).wall.to_string().into());
        tail["custody"] = stored_in;
        setup.observed.pods[1].answer.as_mut().unwrap().divergent = serde_json::from_value(tail).unwrap();
        let message = condition(&setup.next(), "HistoryComplete").message.clone();
        assert!(message.contains(expected) && !message.contains("pgherd restore"), "{message}");
    }
}
