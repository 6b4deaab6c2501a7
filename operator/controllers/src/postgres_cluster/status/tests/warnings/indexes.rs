//! What the status says while indexes don't fit the image.

use pgherd_core::agent_api::{IndexRepair, IndexReport};

use super::*;

fn tell(setup: &mut StatusSetup, ordinal: usize, report: IndexReport) -> Option<(String, String)> {
    setup.observed.pods[ordinal].answer.as_mut().unwrap().health.indexes = Some(report);
    let found = setup.next().conditions.into_iter().find(|condition| condition.type_ == "CollationsCurrent");
    found.map(|condition| (condition.reason, condition.message))
}

fn of_primary(repair: IndexRepair) -> IndexReport {
    IndexReport { repair: Some(repair), ..IndexReport::default() }
}

#[test]
fn a_rebuild_names_what_is_not_enforced_and_needs_the_user_only_for_what_has_failed() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.observed.pods[0].answer.as_mut().unwrap().stale_collations = Some(vec!["app (made with 1, now 2)".into()]);
    let unenforced = vec!["public.mail in app".to_owned(), "public.code in app".to_owned()];
    let mut repair = IndexRepair { databases: vec!["app".into()], invalid: 3, unenforced, ..IndexRepair::default() };
    let told = tell(&mut setup, 0, of_primary(repair.clone())).unwrap();
    assert!(
        told.0 == "Reindexing" && told.1.ends_with("meanwhile: public.mail in app, public.code in app"),
        "{told:?}"
    );
    assert_eq!(tell(&mut setup, 0, IndexReport::default()), Some(told), "while a new primary has not looked yet");

    repair.problems.push("the index public.mail in app is not enforced".into());
    let (reason, message) = tell(&mut setup, 0, of_primary(repair)).unwrap();
    assert_eq!(reason, "ReindexNeeded");
    assert!(
        message.starts_with("the index public.mail") && message.ends_with("meanwhile: public.code in app"),
        "{message}"
    );
    assert_eq!(tell(&mut setup, 0, of_primary(IndexRepair::default())), None);
}

#[test]
fn a_replica_whose_image_does_not_fit_the_indexes_is_named() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    assert_eq!(tell(&mut setup, 0, of_primary(IndexRepair::default())), None);
    let (reason, message) =
        tell(&mut setup, 1, IndexReport { repair: None, unfitting_databases: vec!["app".into()] }).unwrap();
    assert!(reason == "ReindexNeeded" && message.starts_with("shop-1 has another sort order"), "{message}");
    assert_eq!(tell(&mut setup, 1, IndexReport::default()), None);
}
