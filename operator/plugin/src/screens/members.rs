//! A line for each instance.

use pgherd_crds::names;
use serde_json::Value;

use super::layout::{size, table};
use crate::{json::Fields, time};

/// A volume is called full from this many percent on.
const FULL: i64 = 90;

/// Also those that should exist and have no pod.
pub(super) fn draw(cluster: &Value, width: Option<usize>) -> Vec<String> {
    let row = |pod: String| {
        let member = cluster.member(&pod);
        let state = match member.text("phase") {
            "" => "no pod",
            // An instance that is cut off may not know yet that it has a successor.
            "Primary" if cluster.given("status.primary").is_some_and(|primary| primary != pod) => "replaced",
            "Primary" | "Replica" if member["role"] != "unknown" => member.text("role"),
            phase => phase,
        };
        let volumes = [("volume", "disk"), ("walVolume", "WAL disk")].into_iter().filter_map(|(field, name)| {
            let used = member[field].number("usedPercent")?;
            Some((used >= FULL, format!("{name} {used}% {}", if used >= FULL { "full" } else { "used" })))
        });
        // The end of a line may be cut, so a volume with room comes last.
        let (full, with_room): (Vec<_>, Vec<_>) = volumes.partition(|(is_full, _)| *is_full);
        let [full, with_room] = [full, with_room].map(|volumes| volumes.into_iter().map(|(_, text)| text));
        let damage = member.number("checksumFailures").map(|count| format!("{count} CHECKSUM FAILURE(S)"));
        let notes: Vec<String> = damage
            .into_iter()
            .chain(describe_lag(member))
            .chain(full)
            .chain(describe_work(member))
            .chain(with_room)
            .collect();
        vec![format!("  {pod}"), state.to_owned(), member.text("node").to_owned(), notes.join(", ")]
    };
    table(&list_pods(cluster).into_iter().map(row).collect::<Vec<_>>(), width)
}

/// The operator reports a lag below five seconds as 0.
fn describe_lag(member: &Value) -> Option<String> {
    Some(match (member.number("lagSeconds")?, member.number("lagBytes")) {
        (0, _) => "lag under 5 s".to_owned(),
        (seconds, None) => format!("lag {}", time::span(seconds)),
        (seconds, Some(bytes)) => format!("lag {} ({})", time::span(seconds), size(bytes)),
    })
}

/// The pods that exist or are asked for, by ordinal.
pub(crate) fn list_pods(cluster: &Value) -> Vec<String> {
    let wanted = cluster.number("spec.instances").and_then(|count| u32::try_from(count).ok()).unwrap_or_default();
    let present = cluster.items("status.members").iter().map(|member| member.text("pod").to_owned());
    let mut pods: Vec<String> = (0..wanted).map(|ordinal| names::pod(cluster.name(), ordinal)).chain(present).collect();
    pods.sort_by_key(|pod| names::ordinal(cluster.name(), pod));
    pods.dedup();
    pods
}

/// What an instance does or waits for. Progress comes first, because the end may be cut.
pub(crate) fn describe_work(member: &Value) -> Option<String> {
    let percent = member.number("progress.percent").map(|percent| format!("{percent}%"));
    let parts = [
        percent.or_else(|| member.number("progress.bytesDone").map(size)),
        member.number("progress.secondsLeft").map(|left| format!("{} left", time::span(left))),
        member.given("progress.replayedLsn").map(|lsn| format!("at {lsn}")),
        member.given("message").map(String::from),
    ];
    parts.into_iter().flatten().reduce(|all, part| format!("{all}, {part}"))
}
