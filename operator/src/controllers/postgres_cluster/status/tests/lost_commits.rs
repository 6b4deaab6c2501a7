//! What the status says of commits that the present history lacks.

use pgherd_core::{
    agent_api::ArchiveLook,
    backup::lost::{Fate, LostBranch},
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use super::*;

#[test]
fn lost_commits_are_shown_with_the_command_that_opens_them_until_they_are_dismissed() {
    let mut round = Round::new(MINIMAL, settled(at(1), "1", 0));
    let found_at = at(0).wall;
    let branch = LostBranch {
        timeline: TimelineId(2),
        from_lsn: Lsn(0x100),
        to_lsn: Lsn(0x200),
        last_commit: None,
        system_id: None,
        shared_after: None,
        found_at,
        fate: Fate::Lost,
    };
    let look = ArchiveLook { lost: vec![branch], ..ArchiveLook::default() };
    round.observed.pods[0].answer.as_mut().unwrap().archive.look = Some(look);
    let status = round.next();
    assert_eq!(value(&status, "HistoryComplete"), ("False", "CommitsLost"));
    assert_eq!(status.attention.as_deref(), Some("CommitsLost"));
    let message = &condition(&status, "HistoryComplete").message;
    assert!(message.contains("kubectl pgherd restore shop --to latest --timeline 2 --into shop-lost"), "{message}");
    assert!(message.starts_with("Timeline 2 may have commits after 0/100"), "{message}");
    let (_, dismissal) = message.rsplit_once("pgherd.dev/dismiss-lost-commits=").unwrap();
    round.cluster.requests.dismissal = Some("yes".to_owned());
    assert_eq!(round.next().attention.as_deref(), Some("CommitsLost"));
    round.cluster.requests.dismissal = Some(dismissal.to_owned());
    assert_eq!(round.next().attention, None);
}
