//! What to do about a cause, and what to look at where the figures support none. Pure.

use pgherd_core::load::{
    Backend, WaitKind,
    cause::{Cause, Finding, MissingIndex, find_heaviest, list_tables_of},
    holders::{Holder, HolderKind},
    summary::{Share, Summary},
};

use super::{
    conclusion::{Tense, name_table, quote},
    overview::{LoadOverview, Period},
};
use crate::{diagnosis::render_termination, screens::Style};

/// A statement with less load is not worth a look.
const LEAST_SESSIONS: f64 = 0.3;
const EXPLAIN: &str = "Run EXPLAIN (ANALYZE, BUFFERS) on that statement, and look for the step that takes the time";

/// A sentence, without its full stop.
pub(super) fn advise(cause: &Cause<'_>) -> String {
    let table = cause.table().map(|it| format!("{}.{}", it.table.schema, it.table.name)).unwrap_or_default();
    match cause {
        Cause::Blocked(queue) if queue.root.pid == 0 => {
            "Find it in pg_prepared_xacts, and commit it or roll it back".to_owned()
        }
        Cause::Blocked(queue) if !queue.root.may_be_ended() => {
            "Wait for that process, or cancel the first waiting statement".to_owned()
        }
        Cause::Blocked(_) => "End that transaction, if it may be rolled back".to_owned(),
        Cause::VacuumHeldBack(.., holder) => format!("{}. Then run VACUUM on {table}", advise_on_holder(holder)),
        Cause::DeadRows(..) => format!("Run VACUUM (VERBOSE) on {table}, and check why autovacuum has not kept up"),
        Cause::StaleStatistics(..) => format!("Run ANALYZE on {table}"),
        Cause::TemporaryFiles(_) => {
            "Let that statement handle fewer rows or columns, or raise work_mem for its role".to_owned()
        }
        Cause::Scans(.., Some(MissingIndex::Column(column))) => {
            format!("Create an index on {table} ({column}), with CONCURRENTLY")
        }
        Cause::Scans(.., Some(MissingIndex::ForeignKey(key))) => {
            format!("Create an index on {table} ({}), with CONCURRENTLY", key.columns)
        }
        Cause::Scans(.., None) => {
            "Run EXPLAIN ANALYZE on that statement. If it needs most of the rows, run it less often or keep its result"
                .to_owned()
        }
        Cause::SlowReplica(_) => "Check the disk, the CPU limit and the network of that replica's node".to_owned(),
        Cause::Contention(..) => {
            "Take that lock last in each transaction, or spread the changes over more rows".to_owned()
        }
        Cause::ConnectionStorm(_) => "Keep connections open in the application, or use the pooler".to_owned(),
        Cause::SmallCalls(..) => "Fetch those rows with one statement, by a join or with = ANY".to_owned(),
        Cause::Throttled(_) => "Raise or remove the CPU limit, or make the statements above cheaper".to_owned(),
        Cause::PoolFull(_) => {
            "Look for clients that keep their transactions open, or raise default_pool_size".to_owned()
        }
        Cause::Waits(WaitKind::Disk, _) => {
            "Let that statement read or write less, or use more memory or a faster volume".to_owned()
        }
        Cause::Waits(..) => "Fetch fewer rows, and check the client's CPU and network".to_owned(),
    }
}

fn advise_on_holder(holder: &Holder) -> &'static str {
    match holder.kind {
        HolderKind::Prepared => "Find it in pg_prepared_xacts, and commit it or roll it back",
        HolderKind::Replica => "End the oldest transaction on that replica",
        HolderKind::Slot | HolderKind::CatalogSlot => {
            "Bring the slot's consumer back, or drop the slot if it is gone for good"
        }
        _ => "End that transaction, if it may be rolled back",
    }
}

/// The command that ends the transaction at the root of the present cause, where that is safe.
pub(super) fn find_command(finding: &Finding<'_>, overview: &LoadOverview<'_>, style: &Style) -> Option<String> {
    let root: &Backend = match finding.cause {
        Cause::Blocked(queue) => &queue.root,
        Cause::VacuumHeldBack(.., holder) => holder.session.as_ref()?,
        _ => return None,
    };
    let statement = render_termination(root.pid, root.backend_start?, root.transaction_start);
    let command = format!("kubectl pgherd psql {} {} -- -c \"{statement}\"", overview.cluster.name(), finding.pod);
    (overview.period == Period::Present && root.may_be_ended()).then(|| style.command(&command))
}

/// What was seen where no cause was found, and what to look at next. None if there was hardly any load.
pub(super) fn observe(overview: &LoadOverview<'_>) -> Option<(String, String)> {
    let (summary, tense) = (&overview.total, Tense::of(overview.period));
    let matters = |share: &&Share| overview.sessions(share.load.total()) >= LEAST_SESSIONS;
    let stands_out = |share: &&Share| share.load.total() * 3 >= summary.load.total();
    if let Some(share) = find_heaviest(summary).filter(matters).filter(stands_out) {
        let is_known = overview.instances.iter().all(|instance| instance.has_evidence());
        let duration_ms = share.estimate_duration_us().filter(|_| is_known).map(|us| us / 1_000);
        return Some((describe_heaviest(share, summary, duration_ms, tense), advise_on_heaviest(share, is_known)));
    }
    if let Some(share) = summary.just_ended.first().filter(matters) {
        let seen = format!(
            "Clients {} short statements in quick succession, above all {}",
            tense.pick("send", "sent"),
            quote(share)
        );
        return Some((seen, "Count how many statements one slow request sends".to_owned()));
    }
    let seen = format!("The load {} spread over many statements", tense.pick("is", "was"));
    let next = "Rank them by their total time with pg_stat_statements".to_owned();
    (overview.sessions(summary.load.total()) >= 1.0).then_some((seen, next))
}

fn describe_heaviest(share: &Share, summary: &Summary, duration_ms: Option<u64>, tense: Tense) -> String {
    let [has, takes, is] = [("has", "had"), ("takes", "took"), ("is", "was")].map(|(now, then)| tense.pick(now, then));
    let mut text = format!("{} {has} the most load", quote(share));
    text.extend(duration_ms.map(|ms| format!(", and {takes} about {} ms a call", ms.max(1))));
    if share.spilling_ms > 0 {
        text = format!("{text}. It {} temporary files", tense.pick("writes", "wrote"));
    }
    for table in list_tables_of(summary, share) {
        let trait_ = match () {
            () if table.has_many_dead_rows() => format!("{has} many dead rows"),
            () if table.stale_rows > 0 => format!("{has} stale statistics"),
            () if summary.scans.iter().any(|it| it.table == table.table && it.is_often()) => {
                format!("{is} often read whole")
            }
            () => continue,
        };
        return format!("{text}. It {} {}, which {trait_}", tense.pick("uses", "used"), name_table(table));
    }
    text
}

fn advise_on_heaviest(share: &Share, knows_duration: bool) -> String {
    let advice = match share.load.main_kind() {
        Some(WaitKind::Advisory) => "Find out in pg_locks which session holds its advisory lock",
        Some(WaitKind::Other) => "Find out whether it sleeps or waits on purpose",
        Some(WaitKind::Lock) => "Find out with pg_blocking_pids which session holds its lock",
        Some(WaitKind::Replica) => "Compare flush_lag in pg_stat_replication with its usual value",
        Some(WaitKind::Client) => "Check how fast its client sends and takes data",
        _ if knows_duration && share.long_ms * 2 < share.load.total() => {
            "Count how many statements one slow request sends"
        }
        _ => EXPLAIN,
    };
    advice.to_owned()
}
