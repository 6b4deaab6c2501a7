//! Compares the objects of the copy with those of the running cluster, and decides which to create. Pure.
//!
//! The copy is a physical one, so an object that has survived has the same OID on both sides.

use std::collections::{BTreeSet, HashMap};

use super::{archive::Entry, catalog::Catalog};

/// The numbers of entries of the copy.
pub(crate) type Ids = BTreeSet<i64>;

/// What has become of an object in the running cluster.
#[derive(Clone, Copy)]
pub(crate) enum ObjectState<'a> {
    Survives(&'a Entry),
    /// Another object has its name now.
    Replaced(&'a Entry),
    Missing,
}

pub(crate) struct Comparison<'a> {
    pub past: &'a Catalog,
    pub present: &'a Catalog,
    by_id: HashMap<i64, &'a Entry>,
    dependents: HashMap<i64, Vec<i64>>,
    /// Attributes have none.
    states: HashMap<i64, ObjectState<'a>>,
}

pub(crate) struct Selection {
    /// The lost objects, and all that was lost with them.
    pub affected: Ids,
    /// Those of them that can be created, and the missing objects that these need.
    pub created: Ids,
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(past: &'a Catalog, present: &'a Catalog) -> Self {
        let name = |entry: &'a Entry| {
            let schema = if entry.kind == "EXTENSION" { "" } else { &entry.schema };
            // Default privileges have one name for all roles.
            (entry.catalog, schema, &entry.name, (entry.kind == "DEFAULT ACL").then_some(&entry.owner))
        };
        let by_oid: HashMap<_, _> = present.entries.iter().map(|entry| ((entry.catalog, entry.oid), entry)).collect();
        let by_name: HashMap<_, _> = present.entries.iter().map(|entry| (name(entry), entry)).collect();
        let decide_state = |entry: &'a Entry| match (by_oid.get(&(entry.catalog, entry.oid)), by_name.get(&name(entry)))
        {
            (Some(&same), _) => ObjectState::Survives(same),
            (None, Some(&other)) => ObjectState::Replaced(other),
            (None, None) => ObjectState::Missing,
        };
        let objects = past.entries.iter().filter(|entry| !entry.is_attribute());
        let states = objects.map(|entry| (entry.id, decide_state(entry))).collect();
        let mut dependents = HashMap::<i64, Vec<i64>>::new();
        for entry in &past.entries {
            for dependency in &entry.dependencies {
                dependents.entry(*dependency).or_default().push(entry.id);
            }
        }
        Self { past, present, by_id: past.entries.iter().map(|entry| (entry.id, entry)).collect(), dependents, states }
    }

    pub(crate) fn state_of(&self, entry: &Entry) -> Option<ObjectState<'a>> {
        self.states.get(&entry.id).copied()
    }

    pub(crate) fn is_missing(&self, entry: &Entry) -> bool {
        matches!(self.state_of(entry), Some(ObjectState::Missing))
    }

    pub(crate) fn survives(&self, entry: &Entry) -> bool {
        matches!(self.state_of(entry), Some(ObjectState::Survives(_)))
    }

    pub(crate) fn find(&self, is_wanted: impl Fn(&Entry) -> bool) -> Ids {
        self.past.entries.iter().filter(|entry| is_wanted(entry)).map(|entry| entry.id).collect()
    }

    /// Lists the entries in the order of the dump.
    pub(crate) fn list(&self, ids: &Ids) -> Vec<&'a Entry> {
        self.past.entries.iter().filter(|entry| ids.contains(&entry.id)).collect()
    }

    /// Selects what was `lost`, with its dependents. A missing table or column that is not `required` stays missing, because somebody
    /// may have dropped it on purpose. So does all that needs it, unless that is `required`.
    pub(crate) fn select(&self, lost: &Ids, required: &Ids) -> Selection {
        let affected = self.add_dependents(lost.clone(), |entry| !self.survives(entry));
        let is_optional =
            |entry: &Entry| !required.contains(&entry.id) && (entry.is_attribute() || self.is_missing(entry));
        let blocked = self.find(|entry| is_optional(entry) && (entry.kind == "TABLE" || self.uses_lost_column(entry)));
        let blocked = self.add_dependents(blocked, is_optional);
        let can_create = |entry: &Entry| self.is_missing(entry) && !blocked.contains(&entry.id);
        let objects =
            self.add_dependencies(self.find(|entry| affected.contains(&entry.id) && can_create(entry)), can_create);
        let created = self.add_dependents(objects, |entry| entry.is_attribute() && !blocked.contains(&entry.id));
        Selection { affected, created }
    }

    /// Adds the wanted entries that depend on these, directly or through other wanted ones.
    pub(crate) fn add_dependents(&self, ids: Ids, is_wanted: impl Fn(&Entry) -> bool) -> Ids {
        self.spread(ids, |id| self.dependents.get(&id), is_wanted)
    }

    /// Adds the wanted entries on which these depend, directly or through other wanted ones.
    pub(crate) fn add_dependencies(&self, ids: Ids, is_wanted: impl Fn(&Entry) -> bool) -> Ids {
        self.spread(ids, |id| self.by_id.get(&id).map(|entry| &entry.dependencies), is_wanted)
    }

    /// Whether a table that survives has lost the column with this number.
    pub(crate) fn is_lost_column(&self, table_oid: i64, number: i64) -> bool {
        self.present
            .find_table(table_oid)
            .is_some_and(|table| table.columns.iter().all(|column| column.number != number))
    }

    fn uses_lost_column(&self, entry: &Entry) -> bool {
        entry.facts.used_columns.iter().any(|column| self.is_lost_column(column.table, column.number))
    }

    fn spread<'b>(
        &self,
        mut found: Ids,
        neighbours: impl Fn(i64) -> Option<&'b Vec<i64>>,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> Ids {
        let mut open: Vec<i64> = found.iter().copied().collect();
        while let Some(id) = open.pop() {
            for &next in neighbours(id).into_iter().flatten() {
                if self.by_id.get(&next).is_some_and(|entry| is_wanted(entry)) && found.insert(next) {
                    open.push(next);
                }
            }
        }
        found
    }

    pub(crate) fn describe_missing(&self, ids: &Ids) -> Vec<String> {
        self.list_missing(ids).into_iter().map(Entry::describe).collect()
    }

    /// The missing objects among these. A table stands for its own indexes, constraints and triggers.
    pub(crate) fn list_missing(&self, ids: &Ids) -> Vec<&'a Entry> {
        let mut missing = self.list(ids);
        missing.retain(|entry| self.is_missing(entry));
        let tables: BTreeSet<i64> =
            missing.iter().filter(|entry| entry.kind == "TABLE").map(|entry| entry.oid).collect();
        missing.retain(|entry| entry.kind == "TABLE" || entry.facts.table.is_none_or(|oid| !tables.contains(&oid)));
        missing
    }
}
