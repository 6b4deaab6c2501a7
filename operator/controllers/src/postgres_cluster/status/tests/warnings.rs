//! Settings without effect, and a migration that keeps failing, ask for attention.

mod indexes;

use pgherd_core::agent_api::HbaEntry;

use super::*;

#[test]
fn a_rule_with_a_group_is_named_only_while_an_earlier_agent_runs() {
    let mut round = Round::new(MINIMAL, settled(at(1), "1", 1));
    let [database, user, address, method] = ["all", "+staff", "all", "reject"].map(str::to_owned);
    round.cluster.hba.push(HbaEntry { database, user, address, method });
    assert_eq!(round.next().attention, None);
    round.observed.pods[1].answer.as_mut().unwrap().agent_version = None;
    let status = round.next();
    assert_eq!(status.attention.as_deref(), Some("RulesAwaitRestart"));
    assert!(status.condition("SpecFollowed").unwrap().message.ends_with("spec.postgresql.pgHba[0]"));
}

#[test]
fn an_audit_setting_without_its_module_gets_a_warning_with_the_remedy() {
    let mut round = Round::new(MINIMAL, settled(at(1), "1", 1));
    round.cluster.parameters.insert("pgaudit.log".into(), "ddl".into());
    let status = round.next();
    assert_eq!(status.attention.as_deref(), Some("ModuleNotLoaded"));
    assert!(status.condition("SpecFollowed").unwrap().message.contains("add pgaudit to shared_preload_libraries"));
}

#[test]
fn a_migration_that_keeps_failing_fires_the_general_alert() {
    let mut round = Round::new(MINIMAL, settled(at(1), "1", 1));
    round.cluster.migration = Some(Default::default());
    round.cluster.status.migration.get_or_insert_default().failing = true;
    assert_eq!(needs_user::list_needs(&round.next(), at(1).wall), ["MigrationFailing"]);
}
