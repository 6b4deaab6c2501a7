//! Judges one record. Each possible cause claims the part of the load that it explains, and the largest claim wins if it is large enough.
//!
//! The limits are numbers of sessions and ratios, because the speed of a machine says little while other programs use it too.

use super::{
    Cause,
    statement::{Statement, work_of},
};
use crate::load::{
    WaitKind::{self, Advisory, Client, Disk, Lock, Other, Replica},
    history::Record,
    locks::LONG_WAIT_MS,
    shape::Shape,
    summary::{Share, Summary},
    tables::TableFigures,
    text::is_pooler_reset,
};

/// A few samples prove nothing, so a shorter record needs as much load as one of this length.
const LEAST_RECORD_MS: u64 = 7_000;
/// In hundredths of a session: enough for a fault that is plain to see, such as a missing index.
const ONE_CLIENT: u64 = 50;
/// More than one session. A single one that works hard is a report or a batch job, and may hold up nobody.
const SEVERAL_CLIENTS: u64 = 130;
/// The time that connections take is an estimate, which is rather too low.
const CONNECTING_CLIENTS: u64 = 40;
const STORM_CONNECTIONS_PER_SECOND: u64 = 5;
/// Scans that read so many rows a millisecond take a good part of a core, even if few samples have met them.
const MANY_ROWS_PER_MS: u64 = 1_500;

/// A possible cause, with the load that it explains, and the part of that in long statements.
#[derive(Clone, Copy)]
struct CandidateCause<'a> {
    cause: Cause<'a>,
    ms: u64,
    long_ms: u64,
}

struct Court<'a> {
    record: &'a Record,
    summary: &'a Summary,
    /// The load that clients wait for, without pauses that they have asked for and without PostgreSQL's own work.
    total_ms: u64,
    /// The part of it in long statements.
    long_ms: u64,
    /// The long work of the heaviest statement that nothing explains. A smaller claim would only distract from it.
    unexplained_ms: u64,
    /// The part of [`Summary::lock_roots`] behind statements that have a cause of their own.
    explained_roots_ms: u64,
}

/// A cause comes before those that it can bring about: locks and slow statements fill a pool, and slow statements use up the CPU.
pub(super) fn judge(record: &Record) -> Option<Cause<'_>> {
    let (mut court, summary) = (Court::new(record), &record.summary);
    let idle_pool = || summary.full_pools.iter().find(|pool| court.is_idle(&pool.role, &pool.database));
    if let Some(cause) = court.find_blocker().or_else(|| idle_pool().map(Cause::PoolFull)) {
        return Some(cause);
    }
    let mut claims = court.explain_statements();
    claims.extend(court.claim_connections());
    // A paused process holds its locks longer, and answers its replicas and clients late.
    let throttled = record.find_throttling();
    if throttled.is_none() {
        claims
            .extend([court.claim_replica(), court.claim_contention(), court.claim_waits(Client)].into_iter().flatten());
    }
    // Of equal claims the first wins.
    let best = claims.into_iter().filter(|claim| court.upholds(claim)).rev().max_by_key(|claim| claim.ms);
    best.map(|claim| claim.cause)
        .or(throttled.map(Cause::Throttled))
        .or_else(|| court.claim_waits(Disk).filter(|claim| court.upholds(claim)).map(|claim| claim.cause))
        .or(summary.full_pools.first().map(Cause::PoolFull))
        .or_else(|| court.find_small_calls())
}

/// Whether it can be the reason for a throttled CPU.
pub(super) fn uses_cpu(cause: &Cause<'_>) -> bool {
    cause.table().is_some() || matches!(cause, Cause::TemporaryFiles(_) | Cause::ConnectionStorm(_))
}

fn is_own(share: &Share) -> bool {
    share.name.starts_with("autovacuum:") || is_pooler_reset(&share.name)
}

/// The statement of a client that has the most load.
#[must_use]
pub fn find_heaviest(summary: &Summary) -> Option<&Share> {
    summary.statements.iter().filter(|share| !is_own(share)).rev().max_by_key(|share| share.load.total())
}

/// The tables of the summary that the statement can read.
#[must_use]
pub fn list_tables_of<'a>(summary: &'a Summary, share: &Share) -> Vec<&'a TableFigures> {
    let shape = Shape::new(&share.name);
    summary.list_tables().iter().filter(|it| it.table.database == share.database && shape.reaches(it)).collect()
}

impl<'a> Court<'a> {
    fn new(record: &'a Record) -> Self {
        let summary = &record.summary;
        let own = || summary.statements.iter().filter(|share| is_own(share));
        let [all_ms, long_ms] =
            [&summary.load, &summary.long_load].map(|it| it.total() - it.of(Other) - it.of(Advisory));
        let connecting_ms = summary.counters.unwrap_or_default().connecting_ms;
        Self {
            record,
            summary,
            total_ms: all_ms.saturating_sub(own().map(|share| share.load.total()).sum()) + connecting_ms,
            long_ms: long_ms.saturating_sub(own().map(|share| share.long_ms).sum()),
            unexplained_ms: 0,
            explained_roots_ms: 0,
        }
    }

    /// Whether this load is that of at least so many hundredths of a session.
    fn reaches(&self, ms: u64, hundredths: u64) -> bool {
        ms * 100 >= self.record.ms().max(LEAST_RECORD_MS) * hundredths
    }

    /// A pool whose sessions hardly run anything is not full because of slow statements.
    fn is_idle(&self, role: &str, database: &str) -> bool {
        let own = self.summary.applications.iter().filter(|it| it.role == role && it.database == database);
        own.map(|it| it.load.total()).sum::<u64>() * 100 < self.record.ms() * ONE_CLIENT
    }

    fn upholds(&self, claim: &CandidateCause<'_>) -> bool {
        let is_plain = match claim.cause {
            Cause::Scans(_, _, index) => index.is_some(),
            Cause::TemporaryFiles(_) | Cause::Contention(..) | Cause::Waits(..) => false,
            _ => true,
        };
        let is_large = match claim.cause {
            Cause::Scans(_, table, Some(_)) if table.rows_read >= MANY_ROWS_PER_MS * self.record.ms() => true,
            Cause::ConnectionStorm(_) => self.reaches(claim.ms, CONNECTING_CLIENTS),
            _ if is_plain || self.record.find_throttling().is_some() => self.reaches(claim.ms, ONE_CLIENT),
            _ => self.reaches(claim.ms, SEVERAL_CLIENTS),
        };
        // Many short statements of other clients are load too, but nobody waits long for them.
        let leads_the_long = claim.long_ms * 2 >= self.long_ms.max(claim.ms) && claim.ms * 5 >= self.total_ms;
        is_large && claim.ms > self.unexplained_ms && (claim.ms * 5 >= self.total_ms * 2 || leads_the_long)
    }

    fn find_blocker(&self) -> Option<Cause<'a>> {
        let queue = self.summary.queues.first().filter(|queue| queue.lasted_ms() >= LONG_WAIT_MS)?;
        let matters = self.summary.load.of(Lock) * 4 >= self.total_ms.min(4 * self.record.ms());
        matters.then_some(match queue.root.wait {
            Replica => Cause::SlowReplica(self.summary),
            _ => Cause::Blocked(queue),
        })
    }

    /// The waits for locks that count for their holders, if those have this part of [`Summary::lock_roots`].
    fn measure_followers(&self, part_ms: u64) -> u64 {
        self.summary.load.of(Lock).saturating_mul(part_ms) / self.summary.lock_roots.total().max(1)
    }

    /// Statements with the same cause make one claim.
    fn explain_statements(&mut self) -> Vec<CandidateCause<'a>> {
        let (mut claims, summary) = (Vec::<CandidateCause<'a>>::new(), self.summary);
        for share in summary.statements.iter().filter(|share| !is_own(share) && work_of(share) > 0) {
            let (work_ms, followers_ms) = (work_of(share), self.measure_followers(share.blocking_ms));
            let long_ms = share.long_ms.saturating_mul(work_ms) / share.load.total();
            let Some(cause) = Statement::new(self.record, share).explain() else {
                // The disk and the replicas have claims of their own.
                self.unexplained_ms = self.unexplained_ms.max(long_ms.saturating_sub(share.load.of(Disk)));
                continue;
            };
            self.explained_roots_ms += share.blocking_ms;
            let (ms, long_ms) = (work_ms + followers_ms, long_ms + followers_ms);
            match claims.iter_mut().find(|known| known.cause.is_like(&cause)) {
                Some(known) => (known.ms, known.long_ms) = (known.ms + ms, known.long_ms + long_ms),
                None => claims.push(CandidateCause { cause, ms, long_ms }),
            }
        }
        claims
    }

    /// Every commit waits for something, so a kind of wait counts only if the statements are long.
    fn claim_kind(&self, kind: WaitKind, cause: Cause<'a>) -> Option<CandidateCause<'a>> {
        let (own_ms, long_ms) = (self.summary.load.of(kind), self.summary.long_load.of(kind));
        // A holder that is idle in its transaction counts as waiting for its client, but that is no slow reader.
        let followers_ms = if kind == Client { 0 } else { self.measure_followers(self.summary.lock_roots.of(kind)) };
        let is_long =
            if self.record.has_evidence() { long_ms * 2 >= own_ms } else { self.reaches(own_ms, SEVERAL_CLIENTS) };
        (own_ms > 0 && is_long).then_some(CandidateCause {
            cause,
            ms: own_ms + followers_ms,
            long_ms: long_ms + followers_ms,
        })
    }

    fn find_most(&self, kind: WaitKind) -> Option<&'a Share> {
        self.summary
            .statements
            .iter()
            .filter(|it| !is_own(it) && it.load.of(kind) > 0)
            .max_by_key(|it| it.load.of(kind))
    }

    fn claim_replica(&self) -> Option<CandidateCause<'a>> {
        self.claim_kind(Replica, Cause::SlowReplica(self.summary))
    }

    fn claim_waits(&self, kind: WaitKind) -> Option<CandidateCause<'a>> {
        self.claim_kind(kind, Cause::Waits(kind, self.find_most(kind)?))
    }

    /// The part of [`Summary::lock_roots`] behind statements that work on tables which no look has covered yet.
    fn measure_unexamined_roots(&self) -> u64 {
        let is_examined = |share: &Share| list_tables_of(self.summary, share).iter().any(|table| table.work() > 0);
        let holders = self.summary.statements.iter().filter(|share| share.blocking_ms > 0 && !is_examined(share));
        // A short statement may have no table, or a table that is never among the busiest. So such a statement counts as unexamined
        // only until a look has found any busy table.
        let has_look = self.summary.list_tables().iter().any(|table| table.work() > 0);
        let open_work = |share: &Share| if has_look { work_of(share).min(share.long_ms) } else { work_of(share) };
        holders.map(|share| share.blocking_ms.saturating_mul(open_work(share)) / share.load.total().max(1)).sum()
    }

    /// It leaves out the waits that have another root, or may still turn out to have one.
    fn claim_contention(&self) -> Option<CandidateCause<'a>> {
        let roots = &self.summary.lock_roots;
        let others_ms = roots.of(Replica) + roots.of(Disk) + self.explained_roots_ms + self.measure_unexamined_roots();
        let others_ms = (others_ms + self.summary.unmoved_lock_ms).min(roots.total());
        let ms = self.summary.load.of(Lock) - self.measure_followers(others_ms);
        let cause = Cause::Contention(self.find_most(Lock)?, self.summary);
        Some(CandidateCause { cause, ms, long_ms: self.summary.long_load.of(Lock).min(ms) })
    }

    fn claim_connections(&self) -> Option<CandidateCause<'a>> {
        let counters = self.summary.counters?;
        let rate = counters.connections * 1_000 / self.record.ms();
        // The first statement of a session is slow too, because it must fill the session's caches.
        let is_mostly_first = counters.transactions <= counters.connections * 4;
        let short_ms = self.total_ms.saturating_sub(counters.connecting_ms + self.long_ms);
        let ms = counters.connecting_ms + if is_mostly_first { short_ms.min(counters.connecting_ms) } else { 0 };
        (rate >= STORM_CONNECTIONS_PER_SECOND).then_some(CandidateCause {
            cause: Cause::ConnectionStorm(rate),
            ms,
            long_ms: ms,
        })
    }

    /// Such clients spend most of their time between two statements, where they are no load.
    fn find_small_calls(&self) -> Option<Cause<'a>> {
        let summary = self.summary;
        let all_ms = self.total_ms + summary.just_ended.iter().map(|it| it.load.total()).sum::<u64>();
        summary.just_ended.iter().filter(|share| !is_own(share)).find_map(|share| {
            let running = summary.statements.iter().find(|it| it.name == share.name && it.database == share.database);
            let ms = share.load.total() + running.map_or(0, |it| it.load.total().saturating_sub(it.long_ms));
            let is_crowd = self.reaches(ms, SEVERAL_CLIENTS);
            let matters = self.reaches(ms, ONE_CLIENT) && ms * 4 >= all_ms && ms > self.unexplained_ms;
            matters.then(|| Statement::new(self.record, share).find_small_calls(is_crowd)).flatten()
        })
    }
}
