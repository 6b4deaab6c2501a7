//! The sentence of `top` that names the cause. Pure.

use pgherd_core::load::{
    WaitKind,
    cause::{Cause, Finding, MissingIndex},
    locks::{LockQueue, count_sessions},
    summary::{Share, Summary},
    tables::TableFigures,
    text::abridge,
};

use super::{
    facts::describe_age,
    overview::{LoadOverview, Period, to_time},
};
use crate::{screens::Style, time};

const STATEMENT_CHARS: usize = 80;

/// Chooses the words for the present or the past.
#[derive(Clone, Copy)]
pub(super) struct Tense(bool);

impl Tense {
    pub(super) fn of(period: Period) -> Self {
        Self(period == Period::Present)
    }

    pub(super) fn pick(self, present: &'static str, past: &'static str) -> &'static str {
        if self.0 { present } else { past }
    }
}

pub(super) fn describe(finding: &Finding<'_>, overview: &LoadOverview<'_>, style: &Style) -> String {
    let tense = Tense::of(overview.period);
    let mut what = describe_cause(finding, tense);
    if let Some(throttled) = finding.throttled {
        let uses = tense.pick("uses", "used");
        what = format!("{what}. That also {uses} up the CPU limit of {}m", throttled.limit_millicores);
    }
    if !finding.summary.full_pools.is_empty() && !matches!(finding.cause, Cause::PoolFull(_)) {
        what = format!("{what}. That also {} a pool", tense.pick("fills", "filled"));
    }
    if overview.period == Period::Present {
        return format!("Most likely cause: {what}.");
    }
    // The end is rounded up, so that a single minute has two different ends.
    let [from, to] = [finding.from_ms, finding.to_ms + 59_999].map(|ms| time::minute(to_time(ms), &style.now));
    format!("Most likely cause, between {from} and {to}: {what}.")
}

fn describe_cause(finding: &Finding<'_>, tense: Tense) -> String {
    let pod = finding.pod;
    let [is, wait, reads] =
        [("is", "was"), ("wait", "waited"), ("reads", "read")].map(|(now, then)| tense.pick(now, then));
    let dead_rows = |share, table: &TableFigures| {
        format!("{} {reads} through the {} dead rows of {}", quote(share), table.dead_rows, name_table(table))
    };
    match finding.cause {
        Cause::Blocked(queue) => describe_queue(queue, pod, tense),
        Cause::VacuumHeldBack(share, table, holder) => {
            let (has, age) = (tense.pick("has", "had"), describe_age(holder));
            format!("{} {has} held back VACUUM on {pod} for {age}, so {}", holder.describe(), dead_rows(share, table))
        }
        Cause::DeadRows(share, table) => format!("{} on {pod}", dead_rows(share, table)),
        Cause::StaleStatistics(share, table) => format!(
            "the planner statistics of {} {} stale, and {} {} the work of a bad plan on {pod}",
            name_table(table),
            tense.pick("are", "were"),
            quote(share),
            tense.pick("does", "did")
        ),
        Cause::TemporaryFiles(share) => format!(
            "{} {} temporary files on {pod}, because its sort or hash {} not fit into work_mem",
            quote(share),
            tense.pick("writes", "wrote"),
            tense.pick("does", "did")
        ),
        Cause::Scans(share, table, index) => {
            let whole = format!("{} {reads} all of {} again and again on {pod}", quote(share), name_table(table));
            match index {
                Some(MissingIndex::Column(column)) => {
                    format!("{whole}, because the column {column} {} no index", tense.pick("has", "had"))
                }
                Some(MissingIndex::ForeignKey(key)) => {
                    format!("{whole}, because its foreign key ({}) {} no index", key.columns, tense.pick("has", "had"))
                }
                None => whole,
            }
        }
        Cause::SlowReplica(summary) => {
            let locks = if summary.load.of(WaitKind::Lock) > 0 { ", and other sessions for their locks" } else { "" };
            format!("commits on {pod} {wait} for {}{locks}", summary.describe_awaited())
        }
        Cause::Contention(share, summary) => describe_contention(share, summary, pod, tense),
        Cause::ConnectionStorm(rate) => {
            format!("clients {} their time on {rate} new connections a second to {pod}", tense.pick("spend", "spent"))
        }
        Cause::SmallCalls(share, rate) => {
            format!(
                "clients {} rows one by one from {pod}, with about {rate} calls a second of {}",
                tense.pick("fetch", "fetched"),
                quote(share)
            )
        }
        Cause::Throttled(throttled) => {
            let backup = if finding.summary.has_backup { ", which a backup shared" } else { "" };
            format!("{pod} {is} throttled at its CPU limit of {}m{backup}", throttled.limit_millicores)
        }
        Cause::PoolFull(pool) => {
            format!("clients {wait} because the pool of role {} in database {} {is} full", pool.role, pool.database)
        }
        Cause::Waits(kind, share) => {
            let what = if kind == WaitKind::Disk { "the disk" } else { "clients to send or take data" };
            format!("most of the load on {pod} {is} waiting for {what}, above all in {}", quote(share))
        }
    }
}

fn describe_queue(queue: &LockQueue, pod: &str, tense: Tense) -> String {
    let (sessions, is) = (count_sessions(queue.waiting, queue.is_exact), tense.pick("is", "was"));
    let wait = tense.pick(if queue.waiting == 1 { "waits" } else { "wait" }, "waited");
    let state = Some(&queue.root.state).filter(|state| !state.is_empty()).map(|state| format!(", which {is} {state}"));
    format!("{sessions} {wait} for a lock on {pod}, behind {}{}", queue.root.describe(), state.unwrap_or_default())
}

fn describe_contention(share: &Share, summary: &Summary, pod: &str, tense: Tense) -> String {
    let what = if summary.row_lock_ms * 2 > summary.load.of(WaitKind::Lock) { "rows" } else { "locks" };
    let is_most = |ms: u64| ms * 2 > summary.lock_roots.total();
    let holders = match summary.statements.iter().find(|it| is_most(it.blocking_ms)) {
        Some(holding) => format!(". The holders mostly {} {}", tense.pick("run", "ran"), quote(holding)),
        None if is_most(summary.lock_roots.of(WaitKind::Client)) => {
            format!(". The holders {} mostly idle in their transactions", tense.pick("are", "were"))
        }
        None => String::new(),
    };
    format!(
        "sessions on {pod} {} turns at the same {what}, above all in {}{holders}",
        tense.pick("take", "took"),
        quote(share)
    )
}

pub(super) fn quote(share: &Share) -> String {
    format!("\"{}\"", abridge(&share.name, STATEMENT_CHARS))
}

pub(super) fn name_table(figures: &TableFigures) -> String {
    let table = &figures.table;
    format!("{}.{} in database {} ({} rows)", table.schema, table.name, table.database, figures.rows)
}
