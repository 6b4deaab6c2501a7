//! Puts the answers of all instances together, and renders them as JSON. Pure.

use std::{collections::BTreeMap, time::Duration};

use jiff::{Timestamp, Zoned};
use pgherd_core::load::{
    cause::{Finding, find_cause},
    history::{HOUR_MS, KEPT_HOURS, MINUTE_MS, PRESENT_MS, Record, Saving},
    summary::{Load, Share, Summary},
};
use serde_json::{Value, json};

use super::{advice, conclusion, facts};
use crate::{
    error::{Error, Result},
    objects::{Cluster, Text},
    screens::{Style, failovers},
    time,
};

/// The chart of `--at` reaches this far to each side.
const AROUND_MS: i64 = 15 * MINUTE_MS;
/// A day has many different statements, and only the largest are shown.
const KEPT_STATEMENTS: usize = 200;
/// Shorter gaps are those of restarts, which have their own marks.
const NAMED_GAP_MS: i64 = 2 * MINUTE_MS;

/// Times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Period {
    Present,
    Since { from_ms: i64, to_ms: i64 },
    At { minute_ms: i64, now_ms: i64 },
}

impl Period {
    pub(super) fn choose(since: Option<Duration>, at: Option<Timestamp>, now: &Zoned) -> Result<Self> {
        let now_ms = now.timestamp().as_millisecond();
        let minute = |ms: i64| ms - ms.rem_euclid(MINUTE_MS);
        Ok(match (since, at) {
            (_, Some(at)) if now_ms - at.as_millisecond() > (KEPT_HOURS + 1) * HOUR_MS => {
                let at = time::in_full(at, now);
                return Err(Error::WrongCall(format!(
                    "--at {at} is too long ago: the history covers {KEPT_HOURS} hours."
                )));
            }
            (_, Some(at)) => Self::At { minute_ms: minute(at.as_millisecond()), now_ms },
            (Some(since), None) => {
                Self::Since { from_ms: minute(now_ms - since.as_secs().cast_signed() * 1_000), to_ms: now_ms }
            }
            (None, None) => Self::Present,
        })
    }

    /// What the chart covers. The present has no chart.
    pub(super) fn bounds(self) -> Option<(i64, i64)> {
        match self {
            Self::Present => None,
            Self::Since { from_ms, to_ms } => Some((from_ms, to_ms)),
            Self::At { minute_ms, now_ms } => Some((minute_ms - AROUND_MS, now_ms.min(minute_ms + AROUND_MS))),
        }
    }

    /// What the tables cover.
    pub(super) fn focus(self) -> Option<(i64, i64)> {
        match self {
            Self::At { minute_ms, now_ms } => Some((minute_ms - MINUTE_MS, now_ms.min(minute_ms + 2 * MINUTE_MS))),
            other => other.bounds(),
        }
    }
}

pub(super) enum Answer {
    Records(Vec<Record>, Saving),

    Failed(String),
}

pub(super) struct InstanceLoad {
    pub pod: String,
    /// Those of the chart, the oldest first.
    pub records: Vec<Record>,
    /// The sum of those in the focus.
    pub summary: Summary,
    /// For how long it was watched in the focus.
    pub watched_ms: u64,
    /// Release 0.11 has written some of the records in the focus.
    has_old_records: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MarkKind {
    Start,
    Switchover,
    Failover,
}

pub(super) struct ChartMark {
    pub at_ms: i64,
    pub kind: MarkKind,
    pub text: String,
}

pub(super) struct LoadOverview<'a> {
    pub cluster: &'a Cluster,
    pub period: Period,
    /// Those that have answered.
    pub instances: Vec<InstanceLoad>,
    /// The sum of all instances in the focus.
    pub total: Summary,
    /// For how long at least one instance was watched in the focus.
    pub watched_ms: u64,
    pub marks: Vec<ChartMark>,
    /// A sentence for each part that is missing.
    pub notes: Vec<String>,
}

impl<'a> LoadOverview<'a> {
    pub(super) fn new(cluster: &'a Cluster, period: Period, answers: Vec<(String, Answer)>, now: &Zoned) -> Self {
        let (mut instances, mut notes) = (Vec::new(), Vec::new());
        let created_ms = cluster.created_at().map_or(0, Timestamp::as_millisecond);
        for (pod, answer) in answers {
            match answer {
                Answer::Failed(why) => notes.push(format!("{pod} is missing: {}.", why.trim_end_matches('.'))),
                Answer::Records(mut records, saving) => {
                    records.iter_mut().filter(|_| period == Period::Present).for_each(|record| align(record, now));
                    let instance = InstanceLoad::new(pod, records, period);
                    notes.extend(instance.describe_missing(&saving, period, created_ms, now));
                    notes.extend((!instance.has_evidence()).then(|| {
                        format!("Figures of {} are from release 0.11, which finds fewer causes.", instance.pod)
                    }));
                    instances.push(instance);
                }
            }
        }
        let mut total = Summary::default();
        instances.iter().for_each(|instance| total.add(&instance.summary));
        let in_focus = instances.iter().flat_map(|instance| select(&instance.records, period.focus()));
        let (watched_ms, marks) = (measure_union(in_focus), list_marks(cluster, &instances, period));
        Self { cluster, period, instances, total, watched_ms, marks, notes }
    }

    /// With `--at`, that minute counts before its neighbours.
    pub(super) fn find_cause(&self) -> Option<Finding<'_>> {
        let within = |bounds| {
            find_cause(
                self.instances
                    .iter()
                    .flat_map(move |it| select(&it.records, bounds).map(|record| (it.pod.as_str(), record))),
            )
        };
        let exact = match self.period {
            Period::At { minute_ms, .. } => within(Some((minute_ms, minute_ms + MINUTE_MS))),
            _ => None,
        };
        exact.filter(|finding| finding.cause.is_specific()).or_else(|| within(self.period.focus()))
    }

    /// The average number of sessions that this time stands for.
    pub(super) fn sessions(&self, ms: u64) -> f64 {
        average(ms, self.watched_ms)
    }

    /// Fields are only ever added. A load is an average number of active sessions.
    pub(super) fn to_json(&self, style: &Style) -> Value {
        let load = |load: &Load, ms| -> Value {
            load.0.iter().map(|(kind, own)| (kind.as_str(), round(average(*own, ms)))).collect()
        };
        let sessions = |of: &Load| round(self.sessions(of.total()));
        let share = |key: &str, share: &Share| {
            let mut entry = json!({key: share.name, "database": share.database, "sessions": sessions(&share.load), "waits": load(&share.load, self.watched_ms)});
            if !share.role.is_empty() {
                entry["role"] = json!(share.role);
            }
            entry
        };
        let instance = |instance: &InstanceLoad| {
            let step = |it: &Record| json!({"from": to_time(it.from_ms), "to": to_time(it.to_ms), "waits": load(&it.summary.load, it.ms())});
            let entry = json!({
                "pod": instance.pod,
                "sessions": sessions(&instance.summary.load),
                "throttledPercent": instance.throttled_percent(),
                "cpuLimitMillicores": instance.summary.throttled.map(|it| it.limit_millicores),
                "lockQueues": instance.summary.queues,
                "history": Vec::from_iter(instance.records.iter().map(step)),
            });
            facts::add_to_json(instance, entry)
        };
        let mark = |mark: &ChartMark| json!({"at": to_time(mark.at_ms), "kind": format!("{:?}", mark.kind).to_lowercase(), "message": mark.text});
        let cause = self.find_cause().map(|finding| {
            let message = conclusion::describe(&finding, self, style);
            json!({"kind": finding.cause.kind(), "pod": finding.pod, "from": to_time(finding.from_ms), "to": to_time(finding.to_ms), "message": message, "next": advice::advise(&finding.cause)})
        });
        let observation = advice::observe(self).filter(|_| cause.is_none());
        let records = || self.instances.iter().flat_map(|instance| &instance.records);
        let present = || records().map(|it| it.from_ms).min().zip(records().map(|it| it.to_ms).max());
        let (from, to) = self.period.focus().or_else(present).map(|(from, to)| (to_time(from), to_time(to))).unzip();
        json!({
            "cluster": self.cluster.name(),
            "from": from,
            "to": to,
            "sessions": sessions(&self.total.load),
            "waits": load(&self.total.load, self.watched_ms),
            "statements": Vec::from_iter(self.total.statements.iter().map(|it| share("statement", it))),
            "applications": Vec::from_iter(self.total.applications.iter().map(|it| share("application", it))),
            "fullPools": self.total.full_pools,
            "instances": Vec::from_iter(self.instances.iter().map(instance)),
            "marks": Vec::from_iter(self.marks.iter().map(mark)),
            "notes": self.notes,
            "cause": cause,
            "observation": observation.map(|(message, next)| json!({"message": message, "next": next})),
        })
    }
}

impl InstanceLoad {
    fn new(pod: String, mut records: Vec<Record>, period: Period) -> Self {
        // A record that was saved during the answer comes twice.
        records.sort_by_key(|record| (record.from_ms, -record.to_ms));
        records.dedup_by_key(|record| record.from_ms);
        let records = Vec::from_iter(select(&records, period.bounds()).cloned());
        let mut summary = Summary::default();
        for record in select(&records, period.focus()) {
            summary.add(&record.summary);
            summary.trim(KEPT_STATEMENTS);
        }
        let has_old_records = select(&records, period.focus()).any(|record| !record.has_evidence());
        Self { watched_ms: measure_union(select(&records, period.focus())), has_old_records, pod, records, summary }
    }

    /// Whether its summary has all the figures of this release.
    pub(super) fn has_evidence(&self) -> bool {
        !self.has_old_records
    }

    /// The part of the time in which its CPU limit was reached.
    pub(super) fn throttled_percent(&self) -> u64 {
        (self.summary.throttled.unwrap_or_default().ms * 100 / self.watched_ms.max(1)).min(100)
    }

    fn describe_missing(&self, saving: &Saving, period: Period, created_ms: i64, now: &Zoned) -> Option<String> {
        let pod = &self.pod;
        let Some((from_ms, to_ms)) = period.bounds() else {
            return self.records.is_empty().then(|| format!("{pod} is missing: its PostgreSQL does not answer."));
        };
        match saving {
            Saving::Works => {}
            Saving::Disabled => {
                return Some(format!("{pod} keeps no history, because spec.postgresql.activityHistory is Disabled."));
            }
            Saving::NoRoom => {
                return Some(format!("{pod} keeps only the last hour, because its volume is nearly full."));
            }
            Saving::Failing(why) => return Some(format!("{pod} can't use the files of its history: {why}.")),
        }
        let ends = [from_ms.max(created_ms)].into_iter().chain(self.records.iter().map(|record| record.to_ms));
        let beginnings = self.records.iter().map(|record| record.from_ms).chain([to_ms]);
        let gaps = Vec::from_iter(ends.zip(beginnings).filter(|(from, to)| to - from >= NAMED_GAP_MS));
        let (from, to) = gaps.iter().max_by_key(|(from, to)| to - from)?;
        let more = if gaps.len() > 1 { ", and for shorter times" } else { "" };
        let [from, to] = [from, to].map(|ms| time::minute(to_time(*ms), now));
        Some(format!("{pod} has no history from {from} to {to}{more}."))
    }
}

/// Each instance's present covers slightly different seconds, and they could not be added up like that.
fn align(record: &mut Record, now: &Zoned) {
    record.summary.stretch(record.ms(), PRESENT_MS.unsigned_abs());
    record.to_ms = now.timestamp().as_millisecond();
    record.from_ms = record.to_ms - PRESENT_MS;
}

/// The records that reach into these bounds, or all records.
pub(super) fn select(records: &[Record], bounds: Option<(i64, i64)>) -> impl Iterator<Item = &Record> {
    records.iter().filter(move |record| bounds.is_none_or(|(from, to)| record.to_ms > from && record.from_ms < to))
}

/// The time that at least one of the records covers, in milliseconds.
pub(super) fn measure_union<'a>(records: impl Iterator<Item = &'a Record>) -> u64 {
    let mut spans = BTreeMap::<i64, i64>::new();
    for record in records {
        spans.entry(record.from_ms).and_modify(|to| *to = record.to_ms.max(*to)).or_insert(record.to_ms);
    }
    let (mut ms, mut reached) = (0, i64::MIN);
    for (from, to) in spans {
        ms += (to - from.max(reached)).max(0).unsigned_abs();
        reached = reached.max(to);
    }
    ms
}

fn list_marks(cluster: &Cluster, instances: &[InstanceLoad], period: Period) -> Vec<ChartMark> {
    let Some((from_ms, to_ms)) = period.bounds() else { return Vec::new() };
    let moves = failovers::list_all(cluster).filter_map(|failover| {
        let (kind, word) =
            if failover.is_planned { (MarkKind::Switchover, "switchover") } else { (MarkKind::Failover, "failover") };
        let text = format!("{word} from {} to {}", failover.record.from, failover.record.to);
        Some(ChartMark { at_ms: failover.record.at.time()?.as_millisecond(), kind, text })
    });
    let starts = instances.iter().flat_map(|instance| {
        let mark = |record: &Record| ChartMark {
            at_ms: record.from_ms,
            kind: MarkKind::Start,
            text: format!("PostgreSQL started on {}", instance.pod),
        };
        instance.records.iter().filter(|record| record.follows_start).map(mark)
    });
    let mut marks = Vec::from_iter(moves.chain(starts).filter(|mark| (from_ms..to_ms).contains(&mark.at_ms)));
    marks.sort_by_key(|mark| mark.at_ms);
    marks
}

pub(super) fn average(session_ms: u64, watched_ms: u64) -> f64 {
    session_ms as f64 / watched_ms.max(1_000) as f64
}

pub(super) fn round(sessions: f64) -> f64 {
    (sessions * 100.0).round() / 100.0
}

pub(super) fn to_time(ms: i64) -> Timestamp {
    Timestamp::from_second(ms.div_euclid(1_000)).unwrap_or_default()
}
