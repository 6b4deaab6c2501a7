//! What an administrator would look at besides the sessions. These sentences state figures, and blame nothing. Pure.

use pgherd_core::{
    load::{
        WaitKind,
        holders::{Holder, HolderKind},
        tables::TableFigures,
    },
    quantity::render_bytes,
};
use serde_json::{Value, json};

use super::{
    conclusion::{Tense, name_table},
    overview::{InstanceLoad, average, round},
};
use crate::time;

const TABLES: usize = 3;
/// A few throttled periods are usual under any limit.
const LEAST_THROTTLED_PERCENT: u64 = 5;
/// A smaller rate would be shown as 0.0.
const LEAST_RATE: f64 = 0.05;

pub(super) fn list_facts(instance: &InstanceLoad, tense: Tense) -> Vec<String> {
    let (pod, summary, percent) = (&instance.pod, &instance.summary, instance.throttled_percent());
    let mut facts = Vec::from_iter(describe_rates(instance));
    let temp_bytes = summary.counters.unwrap_or_default().temp_bytes;
    facts.extend((temp_bytes > 0).then(|| format!("{pod} wrote {} of temporary files.", render_bytes(temp_bytes))));
    let awaits = summary.load.of(WaitKind::Replica) > 0 && !summary.awaited.is_empty();
    facts.extend(awaits.then(|| format!("Commits on {pod} waited for {}.", summary.describe_awaited())));
    let throttled = summary.throttled.filter(|_| percent >= LEAST_THROTTLED_PERCENT);
    facts
        .extend(throttled.map(|it| {
            format!("{pod} reached its CPU limit of {}m in {percent}% of the periods.", it.limit_millicores)
        }));
    let often = summary.scans.iter().filter(|scans| scans.is_often()).take(TABLES);
    facts.extend(often.map(|scans| format!("{pod} read all of {} {} times.", name_table(scans), scans.times())));
    let has = tense.pick("has", "had");
    facts.extend(summary.holders.iter().map(|holder| {
        let part = if holder.kind == HolderKind::CatalogSlot { " of the system catalogs" } else { "" };
        let state = holder.session.as_ref().map(|it| format!(" It {} {}.", tense.pick("is", "was"), it.state));
        let (who, age) = (holder.describe(), describe_age(holder));
        format!("On {pod}, {who} {has} held back VACUUM{part} for {age}.{}", state.unwrap_or_default())
    }));
    facts.extend(list_dead(instance).map(|it| format!("{} {has} about {} dead rows.", name_table(it), it.dead_rows)));
    facts.extend(list_stale(instance).map(|it| {
        format!("{} {has} stale statistics, after {} changes without ANALYZE.", name_table(it), it.stale_rows)
    }));
    facts
}

fn per_second(count: u64, instance: &InstanceLoad) -> f64 {
    average(count.saturating_mul(1_000), instance.watched_ms)
}

fn describe_rates(instance: &InstanceLoad) -> Option<String> {
    let counters = instance.summary.counters.filter(|_| instance.has_evidence())?;
    let render = |rate: f64| if rate < 10.0 { format!("{rate:.1}") } else { format!("{rate:.0}") };
    let rates = [counters.transactions, counters.connections].map(|count| per_second(count, instance));
    let [transactions, connections] = rates.map(render);
    (rates[0] >= LEAST_RATE).then(|| {
        format!("{} had {transactions} transactions and {connections} new connections a second.", instance.pod)
    })
}

pub(super) fn describe_age(holder: &Holder) -> String {
    match holder.age_ms() / 1_000 {
        seconds if holder.tells_its_age() => time::span(seconds),
        0 => format!("{} transactions", holder.transactions),
        seconds => format!("at least {} and {} transactions", time::span(seconds), holder.transactions),
    }
}

fn list_dead(instance: &InstanceLoad) -> impl Iterator<Item = &TableFigures> {
    instance.summary.tables.iter().filter(|it| it.has_many_dead_rows()).take(TABLES)
}

fn list_stale(instance: &InstanceLoad) -> impl Iterator<Item = &TableFigures> {
    instance.summary.tables.iter().filter(|it| it.stale_rows > 0).take(TABLES)
}

/// Adds the same facts to the instance's JSON. What a record of the first format lacks is null.
pub(super) fn add_to_json(instance: &InstanceLoad, mut entry: Value) -> Value {
    let (summary, counters) = (&instance.summary, instance.summary.counters.unwrap_or_default());
    let table = |it: &TableFigures, key: &str, count: u64| json!({"database": it.table.database, "schema": it.table.schema, "table": it.table.name, "rows": it.rows, key: count});
    let holder = |it: &Holder| {
        json!({
            "kind": it.kind, "name": it.name, "session": it.session, "since": it.since, "isSinceExact": it.tells_its_age(),
            "seconds": it.age_ms() / 1_000, "transactions": it.transactions,
        })
    };
    let often = summary.scans.iter().filter(|it| it.is_often());
    entry["tablesReadWhole"] = often.map(|it| table(it, "times", it.times())).collect();
    let facts = [
        ("transactionsPerSecond", json!(round(per_second(counters.transactions, instance)))),
        ("connectionsPerSecond", json!(round(per_second(counters.connections, instance)))),
        ("temporaryFileBytes", json!(counters.temp_bytes)),
        ("awaitedReplicas", json!(summary.list_awaited())),
        ("vacuumHolders", summary.holders.iter().map(holder).collect()),
        ("tablesWithDeadRows", list_dead(instance).map(|it| table(it, "deadRows", it.dead_rows)).collect()),
        ("tablesWithStaleStatistics", list_stale(instance).map(|it| table(it, "changedRows", it.stale_rows)).collect()),
    ];
    for (key, value) in facts {
        entry[key] = if instance.has_evidence() { value } else { Value::Null };
    }
    entry
}
