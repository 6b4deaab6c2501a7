//! Settings without effect, and a migration that keeps failing, ask for attention.

mod indexes;

use pgherd_crds::v1alpha1::postgres_cluster::MigrationStatus;

use super::*;

#[test]
fn an_audit_setting_without_its_module_gets_a_warning_with_the_remedy() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.cluster.parameters.insert("pgaudit.log".into(), "ddl".into());
    let status = setup.next();
    assert_eq!(status.attention.as_deref(), Some("ModuleNotLoaded"));
    assert!(status.condition("SpecFollowed").unwrap().message.contains("add pgaudit to shared_preload_libraries"));
}

#[test]
fn a_migration_that_keeps_failing_fires_the_general_alert() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.cluster.migration = Some(Default::default());
    setup.cluster.status.migration.get_or_insert_default().failing = true;
    assert_eq!(setup.next().list_needs(at(1).wall), ["MigrationFailing"]);
}

#[test]
fn the_conditions_describe_the_migration_of_the_same_status() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.cluster.migration = Some(Default::default());
    let build_first_status = |migration: MigrationStatus| {
        let status = build_status(StatusInput { migration: Some(&migration), ..setup.input(&setup.observed) });
        assert_eq!(status.migration, Some(migration));
        status
    };
    let in_phase = |phase: &str| MigrationStatus { phase: phase.into(), ..MigrationStatus::default() };
    assert_eq!(build_first_status(in_phase("Refused")).attention.as_deref(), Some("MigrationRefused"));
    assert_eq!(build_first_status(in_phase("Following")).condition("Ready").unwrap().reason, "Following");
    let written = MigrationStatus { former_server_writes: Some("a table has changed".into()), ..in_phase("Leading") };
    assert_eq!(build_first_status(written).attention.as_deref(), Some("FormerServerWrites"));
}

#[test]
fn the_reason_of_ready_tells_which_cluster_of_a_migration_takes_no_writes() {
    let ready = |phase: &str, leads_to: Option<&str>| {
        let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
        setup.cluster.status.migration.get_or_insert_default().phase = phase.into();
        setup.observed.leads_to = leads_to.map(str::to_owned);
        let status = setup.next();
        assert!(status.is_true("Ready") && status.list_needs(at(1).wall).is_empty(), "{status:?}");
        status.condition("Ready").unwrap().reason.clone()
    };
    let reasons = ["Copying", "Following", "Leading", "Completed"].map(|phase| ready(phase, None));
    assert_eq!(reasons, ["Copying", "Following", "Ready", "Ready"]);
    assert_eq!(ready("", Some("new")), "WritesMoved");
}
