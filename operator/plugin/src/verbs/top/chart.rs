//! The load over time, in at most 80 columns. Each kind of wait has its own character, so the chart needs no colour. Pure.

use jiff::Zoned;
use pgherd_core::load::{
    WaitKind,
    history::{MINUTE_MS, Record},
    summary::{Load, Summary},
};

use super::overview::{ChartMark, LoadOverview, MarkKind, average, measure_union, select, to_time};
use crate::{screens::layout::wrap, time};

const ROWS: usize = 6;
/// The columns left of the bars.
const MARGIN: usize = 7;
const MAX_WIDTH: usize = 80;
/// The minutes that a bar can stand for.
const STEPS: [i64; 10] = [1, 2, 3, 5, 10, 15, 20, 30, 45, 60];
const MAX_BAR_WIDTH: usize = 4;
/// The newest marks are explained below the chart.
const LISTED_MARKS: usize = 6;

/// The character of a kind in the bars, and its name.
pub(super) fn present(kind: WaitKind) -> (char, &'static str) {
    match kind {
        WaitKind::Cpu => ('#', "CPU"),
        WaitKind::Lock => ('L', "lock"),
        WaitKind::Advisory => ('a', "advisory lock"),
        WaitKind::Disk => ('d', "disk"),
        WaitKind::Replica => ('r', "replica"),
        WaitKind::Client => ('c', "client"),
        WaitKind::Internal => ('i', "internal"),
        WaitKind::Other => ('o', "other"),
    }
}

/// What all instances did during one step.
struct Bar<'a> {
    from_ms: i64,
    records: Vec<&'a Record>,
    load: Load,
    watched_ms: u64,
}

impl Bar<'_> {
    fn sessions(&self) -> f64 {
        average(self.load.total(), self.watched_ms)
    }

    /// The character in a row, which counts from the bottom.
    fn draw(&self, row: usize, top: f64) -> char {
        let height = (self.sessions() / top * ROWS as f64).round() as usize;
        if row >= height {
            // A load below half a row still shows.
            return if row == 0 && self.load.total() > 0 { '.' } else { ' ' };
        }
        let (middle, mut below) = (self.load.total() as f64 * (row as f64 + 0.5) / height as f64, 0);
        let reached = self.load.0.iter().find(|(_, ms)| {
            below += **ms;
            below as f64 >= middle
        });
        reached.map_or(' ', |(kind, _)| present(*kind).0)
    }
}

pub(super) fn draw(overview: &LoadOverview<'_>, now: &Zoned, width: Option<usize>) -> Vec<String> {
    let Some((from_ms, to_ms)) = overview.period.bounds() else { return Vec::new() };
    let width = width.unwrap_or(MAX_WIDTH).min(MAX_WIDTH);
    let count = |minutes: i64| {
        ((to_ms - 1).div_euclid(minutes * MINUTE_MS) - from_ms.div_euclid(minutes * MINUTE_MS) + 1).max(1) as usize
    };
    let minutes = STEPS.into_iter().find(|minutes| count(*minutes) <= width - MARGIN).unwrap_or(60);
    let (step_ms, bar_width) = (minutes * MINUTE_MS, ((width - MARGIN) / count(minutes)).clamp(1, MAX_BAR_WIDTH));
    let build = |from_ms: i64| {
        let records = Vec::from_iter(
            overview.instances.iter().flat_map(|it| select(&it.records, Some((from_ms, from_ms + step_ms)))),
        );
        let mut load = Load::default();
        records.iter().for_each(|record| load.add(&record.summary.load));
        Bar { from_ms, watched_ms: measure_union(records.iter().copied()), records, load }
    };
    let first_ms = from_ms - from_ms.rem_euclid(step_ms);
    let bars = Vec::from_iter((0..count(minutes) as i64).map(|index| build(first_ms + index * step_ms)));
    let line = |margin: &str, draw: &dyn Fn(&Bar<'_>) -> char| {
        let cells: String = bars.iter().flat_map(|bar| std::iter::repeat_n(draw(bar), bar_width)).collect();
        format!("{margin:>MARGIN$}{cells}").trim_end().to_owned()
    };
    let top = bars.iter().map(Bar::sessions).fold(1.0, f64::max).ceil();
    let mut lines = Vec::from_iter((0..ROWS).rev().map(|row| {
        let margin = if row == ROWS - 1 { format!("{top} |") } else { "|".to_owned() };
        line(&margin, &|bar| bar.draw(row, top))
    }));
    let mut legend = list_kinds(&lines);
    lines.push(line("0 +", &|bar| if bar.records.is_empty() { '?' } else { '-' }));
    lines.push(draw_times(&bars, bar_width, now));
    let is_throttled = |it: &Record| it.summary.throttled.is_some_and(|throttled| throttled.ms * 2 > it.ms());
    let has_full_pool = |Record { summary: Summary { full_pools, .. }, .. }: &Record| !full_pools.is_empty();
    for (sign, meaning, has) in
        [('T', "CPU throttled", &is_throttled as &dyn Fn(&Record) -> bool), ('P', "pool full", &has_full_pool)]
    {
        let band = line("", &|bar| if bar.records.iter().any(|record| has(record)) { sign } else { ' ' });
        if !band.is_empty() {
            lines.push(band);
            legend.push(format!("{sign} {meaning}"));
        }
    }
    legend.extend(bars.iter().any(|bar| bar.records.is_empty()).then(|| "? no history".to_owned()));
    lines.extend(draw_marks(&overview.marks, |at_ms| (at_ms - first_ms) as usize * bar_width / step_ms as usize));
    let unit = if minutes == 1 { "minute".to_owned() } else { format!("{minutes} minutes") };
    lines.insert(0, format!("Active sessions, on average per {unit}:"));
    // An entry must not be broken across lines.
    let legend = Vec::from_iter(legend.iter().map(|entry| entry.replace(' ', "_"))).join(", ");
    let wrapped = wrap(&legend, "", "", Some(width)).into_iter().filter(|line| !line.is_empty());
    lines.extend(wrapped.map(|line| line.replace('_', " ")));
    for mark in overview.marks.iter().skip(overview.marks.len().saturating_sub(LISTED_MARKS)) {
        let text = format!("{} {} {}", sign_of(mark.kind), time::second(to_time(mark.at_ms), now), mark.text);
        lines.extend(wrap(&text, "", "  ", Some(width)));
    }
    lines
}

/// The legend's entries for the characters that the bars have.
fn list_kinds(rows: &[String]) -> Vec<String> {
    let signs = WaitKind::ALL.map(present).into_iter().chain([('.', "little")]);
    let used = signs.filter(|(sign, _)| rows.iter().any(|row| row.contains(*sign)));
    used.map(|(sign, name)| format!("{sign} {name}")).collect()
}

/// Each time begins below its bar.
fn draw_times(bars: &[Bar<'_>], bar_width: usize, now: &Zoned) -> String {
    let (mut line, end) = (String::new(), MARGIN + bars.len() * bar_width);
    for (index, bar) in bars.iter().enumerate().step_by(10_usize.div_ceil(bar_width)) {
        let (column, time) = (MARGIN + index * bar_width, to_time(bar.from_ms).to_zoned(now.time_zone().clone()));
        if index == 0 || column + "00:00".len() <= end {
            line = format!("{line:column$}{}", time.strftime("%H:%M"));
        }
    }
    line
}

/// Where marks share a column, the gravest shows.
fn draw_marks(marks: &[ChartMark], locate: impl Fn(i64) -> usize) -> Option<String> {
    let at = |column: usize| marks.iter().filter(|mark| locate(mark.at_ms) == column).map(|mark| mark.kind).max();
    let signs = (0..=locate(marks.last()?.at_ms)).map(|column| at(column).map_or(' ', sign_of));
    Some(std::iter::repeat_n(' ', MARGIN).chain(signs).collect())
}

fn sign_of(kind: MarkKind) -> char {
    match kind {
        MarkKind::Start => 'R',
        MarkKind::Switchover => 'S',
        MarkKind::Failover => 'F',
    }
}
