//! The last sentence of `top`: the most likely cause. Pure.

use pgherd_core::load::{
    WaitKind,
    cause::{Cause, Finding},
    scans::TableScans,
    text::abridge,
};

use super::survey::{Period, Survey, select, to_time};
use crate::{screens::Style, time};

const STATEMENT_CHARS: usize = 80;

/// As `-o json` names it.
pub(super) fn name_kind(cause: &Cause<'_>) -> &'static str {
    match cause {
        Cause::Blocked(_) => "sessionsBlocked",
        Cause::Scans(..) => "tableReadWhole",
        Cause::Throttled(_) => "cpuThrottled",
        Cause::PoolFull(_) => "poolFull",
        Cause::Waits(..) => "waits",
    }
}

pub(super) fn describe(finding: &Finding<'_>, survey: &Survey<'_>, style: &Style) -> String {
    let Finding { cause, pod, from_ms, to_ms } = *finding;
    let is_present = survey.period == Period::Present;
    let [is, waits, wait] = if is_present { ["is", "waits", "wait"] } else { ["was", "waited", "waited"] };
    let what = match cause {
        Cause::Blocked(queue) => {
            let sessions = if queue.waiting == 1 {
                format!("1 session {waits}")
            } else {
                format!("{} sessions {wait}", queue.waiting)
            };
            let state =
                Some(&queue.root.state).filter(|state| !state.is_empty()).map(|state| format!(", which {is} {state}"));
            format!("{sessions} for a lock on {pod}, behind {}{}", queue.root.describe(), state.unwrap_or_default())
        }
        Cause::Scans(scans, throttled) => {
            let limit = throttled.map(|it| {
                format!(
                    ", which {} up the CPU limit of {}m",
                    if is_present { "uses" } else { "used" },
                    it.limit_millicores
                )
            });
            format!(
                "an index may be missing, because {} {is} read whole again and again on {pod}{}",
                name_table(scans),
                limit.unwrap_or_default()
            )
        }
        Cause::Throttled(throttled) => {
            let own = survey.instances.iter().filter(|instance| instance.pod == pod);
            let has_backup =
                own.flat_map(|it| select(&it.records, Some((from_ms, to_ms)))).any(|it| it.summary.has_backup);
            let backup = if has_backup { ", which a backup shared" } else { "" };
            format!("{pod} {is} throttled at its CPU limit of {}m{backup}", throttled.limit_millicores)
        }
        Cause::PoolFull(pool) => {
            format!("clients {wait} because the pool of role {} in database {} {is} full", pool.role, pool.database)
        }
        Cause::Waits(kind, share) => {
            let load = match kind {
                WaitKind::Cpu => "work on the CPU",
                WaitKind::Lock => "waiting for short locks",
                WaitKind::Disk => "waiting for the disk",
                WaitKind::Replica => "waiting for replicas to confirm commits",
                WaitKind::Client => "waiting for clients to send or take data",
                WaitKind::Internal | WaitKind::Advisory | WaitKind::Other => "waiting inside PostgreSQL",
            };
            format!("most of the load on {pod} {is} {load}, above all in \"{}\"", abridge(&share.name, STATEMENT_CHARS))
        }
    };
    if is_present {
        return format!("Most likely cause: {what}.");
    }
    // The end is rounded up, so that a single minute has two different ends.
    let [from, to] = [from_ms, to_ms + 59_999].map(|ms| time::minute(to_time(ms), &style.now));
    format!("Most likely cause, between {from} and {to}: {what}.")
}

pub(super) fn name_table(scans: &TableScans) -> String {
    let table = &scans.table;
    format!("{}.{} in database {} ({} rows)", table.schema, table.name, table.database, scans.rows)
}
