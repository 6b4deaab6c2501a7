//! `pgherd list-losses`: what was dropped, truncated, or deleted and updated in bulk. `kubectl pgherd look` runs it in an instance, so
//! the names in its output never change.

use std::{
    io::{BufWriter, Write},
    process::ExitCode,
};

use pgherd_backup::{
    catalog::resolve_system,
    losses::{self, Loss, LossList, LossQuestion},
    store::ObjectStore,
};
use pgherd_controllers::telemetry::error_chain;
use pgherd_core::postgres::timeline::TimelineId;
use serde::Serialize;
use serde_json::json;

use super::{CommandResult, LossesArgs, Unused};
use crate::commands::process::build_runtime;

/// The line of one loss.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Entry<'a> {
    /// That of a run is a range, such as `1:0/E02858..1:0/E13A70`.
    id: String,
    /// A recovery to this id has the data from right after the loss.
    after_id: String,
    burst_id: Option<String>,
    timeline: TimelineId,
    #[serde(flatten)]
    loss: &'a Loss,
}

/// Prints one JSON object for each loss, and then one that says which times the list covers. It ends with 1 if the list has a gap.
///
/// # Errors
/// What failed, for standard error.
pub fn list_losses(args: &LossesArgs) -> CommandResult {
    args.store.location.warn_of("list-losses", &[Unused::BackupId, Unused::Recipients]);
    let location = args.store.read_location()?;
    args.store.lower_priority()?;
    let question = LossQuestion {
        since: args.since,
        min_rows: args.min_rows,
        include: args.include,
        include_until: args.include_until,
        with_spans: args.spans,
        with_neighbours: args.neighbours,
        timeline: args.timeline.map(TimelineId),
    };
    build_runtime()?.block_on(async {
        let store = ObjectStore::connect(&location.store).await?;
        let location = resolve_system(&store, &location).await?;
        print(&losses::list_losses(&store, &location, question).await?)
    })
}

fn print(list: &LossList) -> CommandResult {
    let mut out = BufWriter::new(std::io::stdout().lock());
    let build_id = |lsn| format!("{}:{lsn}", list.history.timeline_at(lsn).0);
    for loss in &list.losses {
        let timeline = list.history.timeline_at(loss.lsn);
        let end = loss.run.map(|run| format!("..{}", build_id(run.last_lsn))).unwrap_or_default();
        let (id, after_id) = (build_id(loss.lsn) + &end, build_id(loss.commit_lsn));
        let entry = Entry { id, after_id, burst_id: loss.burst_lsn.map(build_id), timeline, loss };
        writeln!(out, "{}", serde_json::to_string(&entry)?)?;
    }
    let mut gaps = Vec::new();
    for gap in &list.gaps {
        let cause = error_chain(&gap.cause);
        eprintln!("pgherd: the list is incomplete after {}: {cause}", gap.from);
        gaps.push(json!({"from": gap.from, "to": gap.to, "cause": cause}));
    }
    let mut covered = json!({"from": list.from, "to": list.to, "endLsn": list.end, "gaps": gaps});
    if let Some(surroundings) = &list.surroundings {
        covered["surroundings"] = json!(surroundings);
    }
    writeln!(out, "{}", json!({"covered": covered}))?;
    out.flush()?;
    Ok(if list.gaps.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
