//! What is said of a store that was never of use.

use super::*;

#[test]
fn a_store_that_never_worked_is_told_before_the_first_segment_and_an_outage_after_a_restart_is_not() {
    let mut setup = StatusSetup::new(FULL, settled(at(1), "1", 2));
    let mut with = |edit: &dyn Fn(&mut ArchiveStatus)| {
        let Some(status) = &mut setup.observed.pods[0].answer else { panic!("it answers") };
        status.archive = ArchiveStatus::default();
        edit(&mut status.archive);
        setup.next()
    };
    assert_eq!(value(&with(&|_| {}), "Archiving"), ("Unknown", "NothingArchivedYet"));
    let wrong = |archive: &mut ArchiveStatus| archive.first_look_error = Some("the bucket does not exist".into());
    let status = with(&wrong);
    assert_eq!(value(&status, "Archiving"), ("False", "ArchiveFailing"));
    assert!(condition(&status, "Archiving").message.ends_with("the bucket does not exist"));
    assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", Some("ArchiveFailing,NoBackup")));
    let works = with(&|archive| archive.last_archived = Some("000000010000000000000003".into()));
    assert_eq!((value(&works, "Archiving").0, works.attention.as_deref()), ("True", Some("NoBackup")));
    assert_eq!(with(&wrong), works, "its agent has just started");
    let away = with(&|archive| (archive.last_error, archive.left_over) = (Some("no route".into()), 2));
    assert!(condition(&away, "Archiving").message.contains("no route; keep the volumes of shop-0"));
}

#[test]
fn the_cause_of_a_failure_is_a_word_of_its_own_and_a_ca_is_named_by_its_secret() {
    use pgherd_core::backup::fault::StoreFault;
    let mut setup = StatusSetup::new(FULL, settled(at(1), "1", 2));
    let mut with = |archive: ArchiveStatus| {
        setup.observed.pods[0].answer.as_mut().unwrap().archive = archive;
        let status = setup.next();
        (
            condition(&status, "Archiving").message.clone(),
            status.condition("StoreUsable").map(|found| found.reason.clone()),
        )
    };
    let (first_look_error, look_fault) = (Some("no CA".to_owned()), Some(StoreFault::Settings));
    let looked = ArchiveStatus { first_look_error, look_fault, ..ArchiveStatus::default() };
    let (message, reason) = with(looked.clone());
    assert!(message.ends_with("caSecretRef names the Secret minio-ca"), "{message}");
    assert_eq!(reason.as_deref(), Some("StoreConfig"));
    let pushed = ArchiveStatus { last_error: Some("none".into()), last_fault: Some(StoreFault::NoBucket), ..looked };
    assert_eq!(with(pushed).1.as_deref(), Some("NoSuchBucket"));
    assert_eq!(with(ArchiveStatus::default()).1, None);
}
