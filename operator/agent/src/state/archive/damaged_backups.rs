//! The backups that this agent has failed to restore because they are damaged. The next attempt begins with an older backup, from which
//! the WAL leads to the same commit. A new agent finds the damage again, which costs one attempt.

use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};

use pgherd_backup::restore::RestoreError;

use crate::base::causes::describe_chain;

#[derive(Debug, Default)]
pub struct DamagedBackups(Mutex<BTreeSet<String>>);

impl DamagedBackups {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Their ids.
    #[must_use]
    pub fn list(&self) -> BTreeSet<String> {
        self.lock().clone()
    }

    /// Notes why the restore of the backup `id` has failed, and returns that in words.
    pub fn note_failure(&self, id: &str, error: &RestoreError) -> String {
        let why = describe_chain(error);
        if !error.lies_in_backup() {
            return why;
        }
        let mut ids = self.lock();
        // A damaged backup is tried again only if no other is left. Somebody may have repaired any of them since.
        if ids.contains(id) {
            ids.clear();
        }
        ids.insert(id.to_owned());
        format!("{why}. Unless the backup {id} was asked for, pgherd tries an older backup that leads to the same data")
    }

    /// What the user has to know after the backup `restored` has served.
    #[must_use]
    pub fn describe(&self, restored: &str) -> Vec<String> {
        let describe = |id: &String| format!("the backup {id} is damaged, so the backup {restored} was restored");
        self.lock().iter().filter(|id| *id != restored).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_damage_counts_and_all_backups_get_another_turn_when_none_is_left() {
        let (backups, damage) = (DamagedBackups::default(), RestoreError::MissingObject("base".to_owned()));
        let after = |id: &str, error: &RestoreError| {
            backups.note_failure(id, error);
            Vec::from_iter(backups.list()).join(" ")
        };
        assert_eq!(after("b2", &RestoreError::NoSpace { needed: 2, free: 1 }), "");
        assert_eq!([after("b2", &damage), after("b1", &damage), after("b2", &damage)], ["b2", "b1 b2", "b2"]);
    }
}
