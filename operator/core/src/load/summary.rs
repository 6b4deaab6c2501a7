//! The load of some time, added up. However many different statements run, a summary stays small.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Backend, WaitKind, locks::LockQueue, scans::TableScans};
use crate::agent_api::PoolName;

/// The time that sessions were active, in milliseconds by kind of wait. Two sessions for one second make 2,000.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load(pub BTreeMap<WaitKind, u64>);

impl Load {
    /// Of all kinds.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.values().sum()
    }

    /// Of one kind.
    #[must_use]
    pub fn of(&self, kind: WaitKind) -> u64 {
        self.0.get(&kind).copied().unwrap_or_default()
    }

    /// The kind with the most time.
    #[must_use]
    pub fn main_kind(&self) -> Option<WaitKind> {
        self.0.iter().max_by_key(|(_, ms)| **ms).map(|(kind, _)| *kind)
    }

    /// Adds the other's time.
    pub fn add(&mut self, other: &Self) {
        for (kind, ms) in &other.0 {
            *self.0.entry(*kind).or_default() += ms;
        }
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The load of one statement, or of one application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Share {
    /// The statement's text, or the application's name.
    pub name: String,
    /// Its database.
    pub database: String,
    /// The role of an application.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub role: String,
    /// Its part of the load.
    pub load: Load,
}

/// What an instance did during some time. The lists begin with their largest entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Summary {
    /// The whole load, including that of the statements which the list has dropped.
    #[serde(skip_serializing_if = "Load::is_empty")]
    pub load: Load,
    /// The load by statement.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub statements: Vec<Share>,
    /// The load by application.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub applications: Vec<Share>,
    /// The lock queues at the moment with the longest wait.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub queues: Vec<LockQueue>,
    /// The large tables that were read whole.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scans: Vec<TableScans>,
    /// The pools of the cluster's poolers that were full.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub full_pools: BTreeSet<PoolName>,
    /// Set if the CPU was throttled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttled: Option<Throttled>,
    /// A backup was read from the instance.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_backup: bool,
}

/// How much the CPU limit has held an instance back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Throttled {
    /// The length of all periods in which the container reached its limit, in milliseconds.
    pub ms: u64,
    /// The limit, in thousandths of a core.
    pub limit_millicores: u64,
}

impl Summary {
    /// These sessions count as active for `ms` milliseconds.
    #[must_use]
    pub fn of_sessions(active: &[Backend], ms: u64) -> Self {
        let load_of = |session: &Backend| Load([(session.wait, ms)].into());
        let share = |session: &Backend, name: &str, role: &str| Share {
            name: name.to_owned(),
            database: session.database.clone(),
            role: role.to_owned(),
            load: load_of(session),
        };
        let application = |session: &Backend| match &session.process {
            Some(process) if session.application.is_empty() => share(session, process, &session.role),
            _ => share(session, &session.application, &session.role),
        };
        let mut load = Load::default();
        active.iter().for_each(|session| load.add(&load_of(session)));
        Self {
            load,
            statements: merge_shares(active.iter().map(|session| share(session, &session.statement, ""))),
            applications: merge_shares(active.iter().map(application)),
            ..Self::default()
        }
    }

    /// Adds another summary. The lists can grow, so call [`Self::trim`] afterwards.
    pub fn add(&mut self, other: &Self) {
        self.load.add(&other.load);
        for (own, more) in [(&mut self.statements, &other.statements), (&mut self.applications, &other.applications)] {
            *own = merge_shares(std::mem::take(own).into_iter().chain(more.iter().cloned()));
        }
        if other.queues.first().map(LockQueue::severity) > self.queues.first().map(LockQueue::severity) {
            self.queues.clone_from(&other.queues);
        }
        for more in &other.scans {
            match self.scans.iter_mut().find(|own| own.table == more.table) {
                Some(own) => own.add(more),
                None => self.scans.push(more.clone()),
            }
        }
        self.scans.sort_by_key(|scans| std::cmp::Reverse(scans.rows_read));
        self.full_pools.extend(other.full_pools.iter().cloned());
        if let Some(more) = other.throttled {
            self.throttled = Some(Throttled { ms: self.throttled.unwrap_or_default().ms + more.ms, ..more });
        }
        self.has_backup |= other.has_backup;
    }

    /// Makes a summary of `from_ms` milliseconds stand for `to_ms`, with the same averages.
    pub fn stretch(&mut self, from_ms: u64, to_ms: u64) {
        let shares = self.statements.iter_mut().chain(&mut self.applications).map(|share| &mut share.load);
        let loads = shares.chain([&mut self.load]).flat_map(|load| load.0.values_mut());
        for ms in loads.chain(self.throttled.as_mut().map(|throttled| &mut throttled.ms)) {
            *ms = ms.saturating_mul(to_ms) / from_ms.max(1);
        }
    }

    /// Keeps this many statements, and half as many entries of the other lists.
    pub fn trim(&mut self, statements: usize) {
        self.statements.truncate(statements);
        self.applications.truncate(statements / 2);
        self.scans.truncate(statements / 2);
        self.full_pools = std::mem::take(&mut self.full_pools).into_iter().take(statements / 2).collect();
    }
}

fn merge_shares(shares: impl Iterator<Item = Share>) -> Vec<Share> {
    let mut loads = BTreeMap::<_, Load>::new();
    for Share { name, database, role, load } in shares {
        loads.entry((name, database, role)).or_default().add(&load);
    }
    let mut merged =
        Vec::from_iter(loads.into_iter().map(|((name, database, role), load)| Share { name, database, role, load }));
    merged.sort_by_cached_key(|share| std::cmp::Reverse(share.load.total()));
    merged
}
