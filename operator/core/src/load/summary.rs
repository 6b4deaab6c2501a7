//! The load of some time, added up. However many different statements run, a summary stays small.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
};

use serde::{Deserialize, Serialize};

use super::{
    Backend, LoadSample, WaitKind,
    counters::Counters,
    holders::{Holder, keep_oldest},
    is_zero,
    locks::LockQueue,
    tables::{TableFigures, keep_notable},
    text::{POOLER_RESET, is_pooler_reset},
};
use crate::agent_api::PoolName;

/// No statement is faster, in microseconds.
const LEAST_DURATION_US: u64 = 50;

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

    fn count(&mut self, kind: WaitKind, ms: u64) {
        if ms > 0 {
            *self.0.entry(kind).or_default() += ms;
        }
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The load of one statement, or of one application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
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
    /// The part of a statement's load in which it had already run for long.
    #[serde(skip_serializing_if = "is_zero")]
    pub long_ms: u64,
    /// The part in which it had large temporary files.
    #[serde(skip_serializing_if = "is_zero")]
    pub spilling_ms: u64,
    /// Its part of [`Summary::lock_roots`].
    #[serde(skip_serializing_if = "is_zero")]
    pub blocking_ms: u64,
    /// The sum over its samples of the microseconds that it had run, times the milliseconds that the sample stands for.
    #[serde(skip_serializing_if = "is_zero")]
    pub weighted_age: u64,
}

/// What an instance did during some time. The lists begin with their largest entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Summary {
    /// The whole load, including that of the statements which the list has dropped.
    #[serde(skip_serializing_if = "Load::is_empty")]
    pub load: Load,
    /// The part of it in statements that had already run for long.
    #[serde(skip_serializing_if = "Load::is_empty")]
    pub long_load: Load,
    /// The part of it that waited for the lock of a row.
    #[serde(skip_serializing_if = "is_zero")]
    pub row_lock_ms: u64,
    /// The waits for locks whose holders were looked at, by what those did. `Client` is a holder that was idle in its transaction, and
    /// `Other` one in a short statement.
    #[serde(skip_serializing_if = "Load::is_empty")]
    pub lock_roots: Load,
    /// The part of those waits whose holder was not seen to take over from another one.
    #[serde(skip_serializing_if = "is_zero")]
    pub unmoved_lock_ms: u64,
    /// The load by statement.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub statements: Vec<Share>,
    /// The load by application.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub applications: Vec<Share>,
    /// The time that sessions spent right after a short statement, which is no load.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub just_ended: Vec<Share>,
    /// None if the clients were idle, and in the first format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counters: Option<Counters>,
    /// For how many milliseconds commits waited for each replica.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub awaited: BTreeMap<String, u64>,
    /// What held back VACUUM, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<Holder>,
    /// The busiest tables, and some with dead rows or stale statistics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<TableFigures>,
    /// The lock queues at the moment with the longest wait.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub queues: Vec<LockQueue>,
    /// The large tables that were read whole, with only their rows and the rows read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scans: Vec<TableFigures>,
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

impl Share {
    /// About how long a call takes, in microseconds. On average, a sample meets a statement halfway.
    #[must_use]
    pub fn estimate_duration_us(&self) -> Option<u64> {
        Some(self.weighted_age.saturating_mul(2).checked_div(self.load.total())?.max(LEAST_DURATION_US))
    }

    fn amounts(&mut self) -> [&mut u64; 4] {
        [&mut self.long_ms, &mut self.spilling_ms, &mut self.blocking_ms, &mut self.weighted_age]
    }

    fn of_statement(session: &Backend, ms: u64) -> Self {
        let part = |applies: bool| if applies { ms } else { 0 };
        Self {
            name: session.statement.clone(),
            database: session.database.clone(),
            load: Load([(session.wait, ms)].into()),
            long_ms: part(session.is_long()),
            spilling_ms: part(session.spills()),
            blocking_ms: ms * session.followers,
            weighted_age: session.running_us.saturating_mul(ms),
            ..Self::default()
        }
    }

    fn of_application(session: &Backend, ms: u64) -> Self {
        let name = match &session.process {
            _ if is_pooler_reset(&session.statement) => "(the pooler)",
            Some(process) if session.application.is_empty() => process,
            _ => &session.application,
        };
        let (database, role, load) =
            (session.database.clone(), session.role.clone(), Load([(session.wait, ms)].into()));
        Self { name: name.to_owned(), database, role, load, ..Self::default() }
    }
}

impl Summary {
    /// These sessions count as active for `ms` milliseconds.
    #[must_use]
    pub fn of_sessions(active: &[Backend], ms: u64) -> Self {
        let mut summary = Self {
            statements: merge_shares(active.iter().map(|session| Share::of_statement(session, ms))),
            applications: merge_shares(active.iter().map(|session| Share::of_application(session, ms))),
            ..Self::default()
        };
        for session in active {
            summary.load.count(session.wait, ms);
            summary.long_load.count(session.wait, if session.is_long() { ms } else { 0 });
            summary.row_lock_ms += if session.waits_for_row { ms } else { 0 };
        }
        summary
    }

    /// All that the sample says about its sessions, which stands for `ms` milliseconds.
    #[must_use]
    pub fn of_sample(sample: &LoadSample, ms: u64) -> Self {
        let just_ended = sample.just_ended.iter().map(|session| Share::of_statement(session, ms));
        let awaited = sample.awaited.iter().map(|name| (name.clone(), ms)).collect();
        let mut summary =
            Self { just_ended: merge_shares(just_ended), awaited, ..Self::of_sessions(&sample.active, ms) };
        for LockQueue { root, waiting, .. } in sample.queues.iter().flatten().filter(|queue| queue.harmful_ms > 0) {
            let kind = match root.state.as_str() {
                "active" if root.is_long() => root.wait,
                "idle in transaction" => WaitKind::Client,
                _ => WaitKind::Other,
            };
            summary.lock_roots.count(kind, ms * *waiting as u64);
        }
        summary
    }

    /// The figures of the tables. The first format has only the whole reads.
    #[must_use]
    pub fn list_tables(&self) -> &[TableFigures] {
        if self.tables.is_empty() { &self.scans } else { &self.tables }
    }

    /// The statements of this database that a sample has met while they ran, or right afterwards.
    pub fn list_seen_statements(&self, database: &str) -> impl Iterator<Item = &Share> {
        self.statements.iter().chain(&self.just_ended).filter(move |share| share.database == database)
    }

    /// The replicas that commits have waited for most.
    #[must_use]
    pub fn list_awaited(&self) -> Vec<&str> {
        let most = self.awaited.values().copied().max().unwrap_or_default();
        self.awaited.iter().filter(|(_, ms)| **ms * 2 >= most).map(|(name, _)| name.as_str()).collect()
    }

    /// A phrase that names them.
    #[must_use]
    pub fn describe_awaited(&self) -> String {
        match self.list_awaited()[..] {
            [] => "a replica".to_owned(),
            [name] => format!("the replica {name}"),
            ref names => format!("the replicas {}", names.join(" and ")),
        }
    }

    /// Adds a later summary. The lists can grow, so call [`Self::trim`] afterwards.
    pub fn add(&mut self, other: &Self) {
        self.load.add(&other.load);
        self.long_load.add(&other.long_load);
        self.lock_roots.add(&other.lock_roots);
        self.row_lock_ms += other.row_lock_ms;
        self.unmoved_lock_ms += other.unmoved_lock_ms;
        let own = [&mut self.statements, &mut self.applications, &mut self.just_ended];
        for (own, more) in own.into_iter().zip([&other.statements, &other.applications, &other.just_ended]) {
            *own = merge_shares(take(own).into_iter().chain(more.iter().cloned()));
        }
        if other.queues.first().map(LockQueue::severity) > self.queues.first().map(LockQueue::severity) {
            self.queues.clone_from(&other.queues);
        }
        add_tables(&mut self.scans, &other.scans);
        self.scans.sort_by_key(|scans| std::cmp::Reverse(scans.rows_read));
        add_tables(&mut self.tables, &other.tables);
        self.holders.retain(|own| !other.holders.iter().any(|later| later.is_same(own)));
        self.holders.extend(other.holders.iter().cloned());
        keep_oldest(&mut self.holders);
        for (name, ms) in &other.awaited {
            *self.awaited.entry(name.clone()).or_default() += ms;
        }
        if let Some(more) = other.counters {
            self.counters.get_or_insert_default().add(more);
        }
        self.full_pools.extend(other.full_pools.iter().cloned());
        if let Some(more) = other.throttled {
            self.throttled = Some(Throttled { ms: self.throttled.unwrap_or_default().ms + more.ms, ..more });
        }
        self.has_backup |= other.has_backup;
    }

    /// Makes a summary of `from_ms` milliseconds stand for `to_ms`, with the same averages. The counts of whole reads stay as they are.
    pub fn stretch(&mut self, from_ms: u64, to_ms: u64) {
        let scale = |amount: &mut u64| *amount = amount.saturating_mul(to_ms) / from_ms.max(1);
        for share in self.statements.iter_mut().chain(&mut self.applications).chain(&mut self.just_ended) {
            share.load.0.values_mut().for_each(scale);
            share.amounts().into_iter().for_each(scale);
        }
        let loads = [&mut self.load, &mut self.long_load, &mut self.lock_roots];
        loads.into_iter().flat_map(|load| load.0.values_mut()).for_each(scale);
        self.tables.iter_mut().flat_map(TableFigures::amounts).for_each(scale);
        self.counters.iter_mut().flat_map(Counters::amounts).for_each(scale);
        self.awaited.values_mut().chain([&mut self.row_lock_ms, &mut self.unmoved_lock_ms]).for_each(scale);
        self.throttled.iter_mut().map(|throttled| &mut throttled.ms).for_each(scale);
    }

    /// Keeps this many statements, and about half as many entries of the other lists.
    pub fn trim(&mut self, statements: usize) {
        self.statements.truncate(statements);
        self.applications.truncate(statements / 2);
        self.just_ended.truncate(statements / 3);
        self.scans.truncate(statements / 2);
        keep_notable(&mut self.tables, statements / 2 + 1, |table| table);
        self.full_pools = take(&mut self.full_pools).into_iter().take(statements / 2).collect();
    }
}

fn add_tables(own: &mut Vec<TableFigures>, later: &[TableFigures]) {
    for more in later {
        match own.iter_mut().find(|own| own.table == more.table) {
            Some(own) => own.add(more),
            None => own.push(more.clone()),
        }
    }
}

fn merge_shares(shares: impl Iterator<Item = Share>) -> Vec<Share> {
    let mut merged = BTreeMap::<_, Share>::new();
    for mut share in shares {
        let name = if is_pooler_reset(&share.name) { POOLER_RESET.to_owned() } else { take(&mut share.name) };
        let sum = merged.entry((name, take(&mut share.database), take(&mut share.role))).or_default();
        sum.load.add(&share.load);
        sum.amounts().into_iter().zip(share.amounts()).for_each(|(own, more)| *own = own.saturating_add(*more));
    }
    let mut merged =
        Vec::from_iter(merged.into_iter().map(|((name, database, role), sum)| Share { name, database, role, ..sum }));
    merged.sort_by_cached_key(|share| std::cmp::Reverse(share.load.total()));
    merged
}
