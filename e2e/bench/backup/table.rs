//! The figures as tables for people, in Markdown.

use std::num::NonZero;

use crate::{
    archiving::Rate,
    figures::{Figures, Row, SetFigures},
    levels::Levels,
    meter::Cost,
    recovery::Recovery,
};

/// All tables.
pub(crate) fn render(figures: &Figures) -> String {
    let mut lines = Vec::new();
    for set in &figures.sets {
        lines.extend(render_set(set));
    }
    if !figures.archiving.is_empty() {
        let head =
            "| WAL | link | tool | segments/s | CPU s of tool + PostgreSQL + MinIO, for all | peak MB | segments |";
        lines.push(format!("\n{head}\n|---|---|---|---|---|---|---|"));
        lines.extend(figures.archiving.iter().map(render_rate));
    }
    if !figures.loaded.is_empty() {
        lines.push("\n| beside pgbench | transactions/s before | during | kept | backup s | held back by |".to_owned());
        lines.push("|---|---|---|---|---|---|".to_owned());
        lines.extend(figures.loaded.iter().map(|run| {
            format!(
                "| {} | {:.0} | {:.0} | {:.0} % | {:.1} | {} |",
                run.peer,
                run.tps_before,
                run.tps_during,
                100.0 * run.tps_during / run.tps_before,
                run.backup.seconds,
                run.limit
            )
        }));
    }
    lines.extend(figures.levels.iter().flat_map(render_levels));
    lines.extend((!figures.recoveries.is_empty()).then(|| Recovery::HEAD.to_owned()));
    lines.extend(figures.recoveries.iter().map(Recovery::render));
    lines.extend(Recovery::compare(&figures.recoveries));
    lines.push(String::new());
    lines.extend(figures.absent.iter().map(|(name, why)| format!("not measured: {name}: {why}")));
    lines.extend(figures.failures.iter().map(|failure| format!("FAILED: {failure}")));
    lines.join("\n")
}

/// What `archive_command` starts runs on PostgreSQL's account, so its memory is not known.
fn render_rate(rate: &Rate) -> String {
    let Rate { work, link, archiver, segments, segments_per_second, cost } = rate;
    let usage = if cost.peak_resident_bytes > 0 { usage(cost) } else { format!("{} | -", processor(cost)) };
    format!("| {work} | {link} | {archiver} | {segments_per_second:.1} | {usage} | {segments} |")
}

fn render_levels(levels: &Levels) -> Vec<String> {
    let mut lines = vec![
        format!(
            "\n| store {} | backup s | of the default's time | CPU s of tool + PostgreSQL + MinIO | stored MB |",
            levels.store
        ),
        "|---|---|---|---|---|".to_owned(),
    ];
    let summaries: Vec<_> = levels.rows.iter().map(|row| (row.name, row.summarise())).collect();
    let own = summaries.first().and_then(|(_, summary)| summary.backup).map_or(f64::NAN, |cost| cost.seconds);
    lines.extend(summaries.iter().filter_map(|(name, summary)| {
        let cost = summary.backup?;
        let (ratio, stored) = (cost.seconds / own, megabytes(summary.stored_bytes));
        Some(format!("| {name} | {:.1} | {ratio:.2} | {} | {stored:.0} |", cost.seconds, processor(&cost)))
    }));
    lines
}

fn render_set(set: &SetFigures) -> Vec<String> {
    let mut lines = vec![
        format!("\nData \"{}\": {:.0} MB in {} files. Link: {}.\n", set.set, megabytes(set.bytes), set.files, set.link),
        "| | backup s | MB/s | CPU s of tool + PostgreSQL + store | peak MB | CPU s of the instance | MB sent by it | \
         stored MB | restore s | with sync | MB/s | CPU s | peak MB | checked |"
            .to_owned(),
        "|---|---|---|---|---|---|---|---|---|---|---|---|---|---|".to_owned(),
    ];
    lines.extend(set.rows.iter().map(|row| render_row(row, set.bytes)));
    lines.push(String::new());
    lines.extend(set.rows.iter().flat_map(|row| render_limits(row, set)));
    lines.extend(set.ratios.iter().map(|ratio| {
        format!("The {} of {} takes {:.2} of the time of {}.", ratio.what, ratio.name, ratio.ratio, ratio.against)
    }));
    lines
}

/// No run can be faster than its processor time on all cores, or than its bytes on the link.
fn render_limits(row: &Row, set: &SetFigures) -> Vec<String> {
    let summary = row.summarise();
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get) as f64;
    let render = |what: &str, cost: Option<Cost>, more_seconds: f64| {
        let cost = cost?;
        let computing = (cost.client_cpu_seconds + cost.postgres_cpu_seconds + cost.store_cpu_seconds) / cores;
        let sending =
            set.link_bytes_per_second.map_or(0.0, |rate| cost.wire_bytes.max(summary.stored_bytes) as f64 / rate);
        let (limit, name) = (computing.max(sending), row.name);
        Some(format!(
            "The {what} of {name} takes {:.2} times its limit ({computing:.1} s on the processors, {sending:.1} s on the link).",
            (cost.seconds + more_seconds) / limit
        ))
    };
    let restore = render("restore", summary.restore, summary.sync_seconds.unwrap_or(0.0));
    render("backup", summary.backup, 0.0).into_iter().chain(restore).collect()
}

fn render_row(row: &Row, bytes: u64) -> String {
    let summary = row.summarise();
    let backup = summary.backup.map_or_else(
        || "- | - | - | - | - | -".to_owned(),
        |cost| {
            let (instance, sent) = (cost.instance_cpu_seconds, megabytes(cost.wire_bytes));
            format!("{} | {} | {instance:.1} | {sent:.0}", timing(cost.seconds, bytes), usage(&cost))
        },
    );
    let stored =
        if summary.stored_bytes > 0 { format!("{:.0}", megabytes(summary.stored_bytes)) } else { "-".to_owned() };
    let restore = summary.restore.map_or_else(
        || "- | - | - | - | -".to_owned(),
        |cost| {
            let synced = cost.seconds + summary.sync_seconds.unwrap_or(0.0);
            format!("{:.1} | {} | {}", cost.seconds, timing(synced, bytes), usage(&cost))
        },
    );
    let checked = row.runs.iter().find_map(|run| run.verified.as_deref()).unwrap_or("-");
    format!("| {} | {backup} | {stored} | {restore} | {checked} |", row.name)
}

fn timing(seconds: f64, bytes: u64) -> String {
    format!("{seconds:.1} | {:.0}", megabytes(bytes) / seconds)
}

fn usage(cost: &Cost) -> String {
    format!("{} | {:.0}", processor(cost), megabytes(cost.peak_resident_bytes))
}

fn processor(cost: &Cost) -> String {
    format!("{:.1} + {:.1} + {:.1}", cost.client_cpu_seconds, cost.postgres_cpu_seconds, cost.store_cpu_seconds)
}

fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figures::Run;

    #[test]
    fn a_row_has_a_cell_for_each_column() {
        let cost = Cost { seconds: 2.0, peak_resident_bytes: 40_000_000, ..Cost::default() };
        let run = Run { backup: Some(cost), stored_bytes: 5_000_000, ..Run::default() };
        let restored =
            Run { restore: Some(cost), sync_seconds: Some(1.0), verified: Some("all".into()), ..Run::default() };
        let row = Row { name: "x", runs: vec![run, restored] };
        let set = SetFigures {
            set: "tables",
            link: "",
            link_bytes_per_second: Some(1e6),
            bytes: 60_000_000,
            files: 3,
            rows: vec![row],
            ratios: Vec::new(),
        };
        let lines = render_set(&set);
        assert!(lines[5].starts_with("The backup of x takes 0.40 times its limit"), "{}", lines[5]);
        let cells = |line: &String| line.matches('|').count();
        assert_eq!([cells(&lines[1]), cells(&lines[2]), cells(&lines[3])], [15, 15, 15]);
        assert_eq!(
            lines[3],
            "| x | 2.0 | 30 | 0.0 + 0.0 + 0.0 | 40 | 0.0 | 0 | 5 | 2.0 | 3.0 | 20 | 0.0 + 0.0 + 0.0 | 40 | all |"
        );
    }
}
