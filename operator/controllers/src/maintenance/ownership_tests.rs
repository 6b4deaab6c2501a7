//! Random histories in which schedules are renamed, deleted and created again, and Backup objects vanish. Each run of retention goes
//! through the real decisions, from the Backup objects to the plan, and is compared with a ledger of who really made each backup.

use std::{collections::BTreeMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use pgherd_core::{
    backup::{
        maker::{Evidence, Maker, Makers, Ownership, StoredBackup, decide_ownership},
        retention::{BackupFact, plan_retention},
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use pgherd_crds::{Backup, names::keys};
use proptest::{
    prelude::*,
    sample::{Index, select},
    test_runner::{Config, TestCaseResult, TestRunner},
};
use serde_json::{Value, json};

use super::store_target_tests::{backup, schedule, target};
use crate::retention_rules::{find_maker, parse_policy};

type Name = &'static str;
type Rule = fn(&[StoredBackup], &Evidence) -> Ownership;

#[derive(Clone, Debug)]
enum Step {
    /// Creates or changes a schedule, with this `retention`.
    Apply(Name, Value),
    Delete(Name),
    Rename(Name, Name),
    /// A schedule or a user makes a backup. Releases up to 0.5.0 did not record who did.
    BackUp {
        schedule: Option<Name>,
        is_recorded: bool,
    },
    LoseObject(Index),
    /// The namespace is created again from Git, which has no Backup objects.
    LoseNamespace,
    Retain(Name),
}

fn draw_history() -> impl Strategy<Value = Vec<Step>> {
    let name = || select(vec!["nightly", "weekly", "monthly"]);
    let retention = select(vec![Value::Null, json!({"keepLast": 1}), json!({"keepLast": 3}), json!({"keepFor": "9h"})]);
    let step = prop_oneof![
        4 => (name(), retention).prop_map(|(name, retention)| Step::Apply(name, retention)),
        1 => name().prop_map(Step::Delete),
        1 => (name(), name()).prop_map(|(old, new)| Step::Rename(old, new)),
        10 => (prop::option::weighted(0.85, name()), prop::bool::weighted(0.7))
            .prop_map(|(schedule, is_recorded)| Step::BackUp { schedule, is_recorded }),
        4 => any::<Index>().prop_map(Step::LoseObject),
        1 => Just(Step::LoseNamespace),
        5 => name().prop_map(Step::Retain),
    ];
    prop::collection::vec(step, 1..80)
}

/// A backup in the store, and the truth about it.
struct Entry {
    hour: u32,
    stored: StoredBackup,
    object: Option<Backup>,
    schedule: Option<Name>,
    /// Its maker was recorded, or a run of retention has seen its object.
    is_provable: bool,
    /// Its object was deleted while the cluster stayed.
    is_given_up: bool,
}

fn at(hour: u32) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hour.into())
}

impl Entry {
    fn new(hour: u32, schedule: Option<Name>, is_recorded: bool) -> Self {
        let id = format!("backup-{hour}");
        let mut object = backup(hour, &id, json!({}));
        *object.labels_mut() = schedule.iter().map(|name| (keys::SCHEDULE.to_owned(), (*name).to_owned())).collect();
        let made_by = if is_recorded { find_maker(&object) } else { Maker::Unknown };
        let stored = StoredBackup { id, made_by, started_at: Some(at(hour)) };
        Self { hour, stored, object: Some(object), schedule, is_provable: is_recorded, is_given_up: false }
    }

    fn build_fact(&self, ownership: &Ownership) -> BackupFact {
        BackupFact {
            id: self.stored.id.clone(),
            stopped_at: at(self.hour),
            timeline: TimelineId(1),
            start_lsn: Lsn(self.hour.into()),
            stop_lsn: Lsn(self.hour.into()),
            parent: None,
            good: true,
            pinned: !ownership.deletable.contains(&self.stored.id),
            own_wal_only: false,
            extra: ownership.extra.contains(&self.stored.id),
            in_use: false,
            doomed: false,
        }
    }
}

#[derive(Default)]
struct World {
    cluster_created_at: Timestamp,
    schedules: BTreeMap<Name, Value>,
    entries: Vec<Entry>,
    note: Makers,
}

impl World {
    /// Takes one step each hour.
    fn play(history: Vec<Step>, rule: Rule) -> TestCaseResult {
        let mut world = Self::default();
        (1..).zip(history).try_for_each(|(hour, step)| world.take(step, hour, rule))
    }

    fn take(&mut self, step: Step, hour: u32, rule: Rule) -> TestCaseResult {
        match step {
            Step::Apply(name, retention) => drop(self.schedules.insert(name, retention)),
            Step::Delete(name) => drop(self.schedules.remove(name)),
            Step::Rename(old, new) => {
                let renamed = self.schedules.remove(old).map(|retention| (new, retention));
                self.schedules.extend(renamed);
            }
            Step::BackUp { schedule: Some(name), .. } | Step::Retain(name) if !self.schedules.contains_key(name) => {}
            Step::BackUp { schedule, is_recorded } => self.entries.push(Entry::new(hour, schedule, is_recorded)),
            Step::LoseObject(_) if self.entries.is_empty() => {}
            Step::LoseObject(index) => {
                let entry = index.get_mut(&mut self.entries);
                entry.is_given_up |= entry.object.take().is_some();
            }
            Step::LoseNamespace => {
                self.cluster_created_at = at(hour);
                self.entries.iter_mut().for_each(|entry| entry.object = None);
            }
            Step::Retain(name) => return self.retain(name, hour, rule),
        }
        Ok(())
    }

    fn sort(&mut self, name: Name, rule: Rule) -> Ownership {
        let mut target = target(self.entries.iter().filter_map(|entry| entry.object.clone()).collect());
        target.schedules = self.schedules.iter().map(|(name, retention)| schedule(name, retention)).collect();
        Arc::make_mut(&mut target.cluster).metadata.creation_timestamp = Some(Time(self.cluster_created_at));
        let stored: Vec<StoredBackup> = self.entries.iter().map(|entry| entry.stored.clone()).collect();
        let ownership = rule(&stored, &target.describe_schedule(name, &[].into()).build_evidence(self.note.clone()));
        self.note.clone_from(&ownership.note);
        self.entries.iter_mut().for_each(|entry| entry.is_provable |= entry.object.is_some());
        ownership
    }

    fn count_provable(&self, name: &str) -> usize {
        self.entries.iter().filter(|entry| entry.is_provable && entry.schedule == Some(name)).count()
    }

    fn retain(&mut self, name: Name, hour: u32, rule: Rule) -> TestCaseResult {
        let retention = schedule(name, &self.schedules[name]).spec.retention.clone();
        let Some(policy) = parse_policy(retention.as_ref()).unwrap() else { return Ok(()) };
        let ownership = self.sort(name, rule);
        let before = self.count_provable(name);
        let facts: Vec<BackupFact> = self.entries.iter().map(|entry| entry.build_fact(&ownership)).collect();
        for verdict in plan_retention(&facts, &policy, at(hour)).delete {
            let position = self.entries.iter().position(|entry| entry.stored.id == verdict.id).unwrap();
            let entry = self.entries.remove(position);
            let may_delete = entry.schedule.map_or(entry.is_given_up, |maker| maker == name);
            prop_assert!(may_delete, "{name} has deleted a foreign backup, of {:?}", entry.schedule);
        }
        if let Some(count) = policy.keep_last {
            prop_assert_eq!(self.count_provable(name), before.min(count as usize), "it keeps exactly its last ones");
        }
        for other in self.entries.iter().filter_map(|entry| entry.schedule).filter(|other| *other != name) {
            prop_assert_eq!(ownership.of_other_schedules.get(other).copied().unwrap_or(0), self.count_provable(other));
        }
        prop_assert!(ownership.in_doubt >= self.entries.iter().filter(|entry| !entry.is_provable).count());
        Ok(())
    }
}

proptest! {
    #[test]
    fn retention_deletes_its_own_expired_backups_and_reports_those_of_other_schedules(history in draw_history()) {
        World::play(history, decide_ownership)?;
    }
}

/// The control: the histories must catch a rule that deletes without proof.
#[test]
fn a_rule_that_takes_backups_without_an_object_for_its_own_is_caught() {
    let adopt: Rule = |backups, evidence| {
        let mut ownership = decide_ownership(backups, evidence);
        let orphans = backups.iter().map(|backup| &backup.id).filter(|id| !evidence.labelled.contains_key(*id));
        for id in orphans {
            if ownership.deletable.insert(id.clone()) {
                ownership.extra.insert(id.clone());
            }
        }
        ownership
    };
    let mut runner = TestRunner::new(Config { failure_persistence: None, max_shrink_iters: 0, ..Config::default() });
    let failure = runner.run(&draw_history(), |history| World::play(history, adopt)).unwrap_err();
    assert!(failure.to_string().contains("has deleted a foreign backup"), "{failure}");
}

#[test]
fn a_backup_that_was_labelled_for_another_schedule_stays_with_it_after_its_object_is_gone() {
    let mut world = World { entries: vec![Entry::new(1, Some("nightly"), true)], ..World::default() };
    world.entries[0].object.as_mut().unwrap().labels_mut().insert(keys::SCHEDULE.to_owned(), "monthly".to_owned());
    assert!(world.sort("nightly", decide_ownership).deletable.is_empty());
    world.entries[0].object = None;
    assert_eq!(["nightly", "monthly"].map(|name| world.sort(name, decide_ownership).deletable.len()), [0, 1]);
}

#[test]
fn a_maker_of_a_later_release_is_read_as_unknown() {
    assert_eq!(serde_json::from_value::<Maker>(json!({"kind": "policy", "name": "a"})).unwrap(), Maker::Unknown);
}
