//! The screen of `status`: the verdict first, and short enough for a phone.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{ARCHIVING, READY, READY_TO_TAKE_OVER},
        postgres_cluster::StandbyWay,
    },
};

use super::{
    describe, failovers,
    layout::{abridge, size, wrap},
    members, migration, moving_in,
    style::{Style, mark},
};
use crate::{
    diagnosis::{Diagnosis, Doubt, State, describe_missing_backups, describe_waits, is_standby},
    objects::{Cluster, Text},
    time,
};

const MAX_TROUBLES: usize = 3;

pub(crate) fn status(diagnosis: &Diagnosis<'_>, style: &Style) -> Vec<String> {
    let Diagnosis { cluster, troubles, .. } = diagnosis;
    let mut lines = draw_verdict(diagnosis, style);
    // The lines of the instances already say which one does not stream.
    let shown = troubles.iter().filter(|trouble| trouble.needs_you() || trouble.reason != Reason::NotStreaming);
    for trouble in shown.take(MAX_TROUBLES) {
        let text = format!("{} {}: {}", mark(trouble), trouble.reason, describe(cluster, trouble, style));
        lines.extend(abridge(&text, style.width).iter().map(|line| style.paint_trouble(line, trouble)));
    }
    lines.extend(members::draw(cluster, style.width));
    for (label, fact) in [
        ("PostgreSQL", describe_server(cluster)),
        ("last backup", describe_last_backup(cluster, &style.now)),
        ("reached", describe_progress(cluster, &style.now).filter(|_| is_standby(cluster))),
        ("follows", describe_way(cluster)),
        ("lag", cluster.standby().lag_bytes.map(|bytes| format!("{} of WAL", size(bytes)))),
        ("take-over", describe_readiness(cluster)),
        ("clients", moving_in::describe_clients(cluster)),
        ("old server", moving_in::describe_former_server(cluster)),
        ("way back", moving_in::describe_failback(cluster).or_else(|| moving_in::describe_outside_replica(cluster))),
        ("writes", describe_cutover(cluster)),
        ("restorable", describe_window(cluster, style).filter(|_| !is_standby(cluster))),
        ("mirror", describe_mirror(cluster, style)),
        ("failover", failovers::summarise(cluster, style)),
    ] {
        lines.extend(fact.iter().flat_map(|fact| wrap(fact, &format!("{label:12}"), &" ".repeat(12), style.width)));
    }
    for (label, fact) in migration::list_facts(cluster) {
        lines.extend(wrap(&fact, &format!("{label:12}"), &" ".repeat(12), style.width));
    }
    // The verdict already says that there are no backups.
    for hint in diagnosis.hints.iter().filter(|hint| hint.reason != Reason::NotConfigured) {
        lines.extend(wrap(&hint.message, &format!("{:12}", "hint"), &" ".repeat(12), style.width));
    }
    lines.extend(find_next(diagnosis).map(|command| format!("{:12}{}", "next", style.command(&command))));
    lines
}

pub(super) fn draw_verdict(diagnosis: &Diagnosis<'_>, style: &Style) -> Vec<String> {
    let since = time::since(diagnosis.since, &style.now);
    let ready =
        diagnosis.cluster.status.ready_instances.given().map(|ready| format!(", {ready} ready")).unwrap_or_default();
    let state = match diagnosis.state {
        State::Stopped if is_demoted(diagnosis.cluster) => format!("is demoted{since}"),
        State::Standby => format!("is a standby{ready}"),
        State::Stopped => format!("is stopped on purpose{since}"),
        State::New => format!("has no database yet{ready}"),
        State::NoWrites => format!("TAKES NO WRITES{since}{ready}"),
        State::CommitsWait => format!("HOLDS UP COMMITS{since}{ready}"),
        State::Writes if diagnosis.doubt == Some(Doubt::SilentPrimary) => {
            format!("took writes until a moment ago{ready}")
        }
        State::Writes => format!("takes writes{ready}"),
        State::Follows => format!("follows its source and admits no clients{ready}"),
        State::Moved => format!("has passed its writes on{ready}"),
    };
    let verdict = match diagnosis.state {
        _ if diagnosis.needs_you() => "Needs you.",
        State::Stopped if diagnosis.is_well() => "",
        State::Standby if diagnosis.is_well() => "It follows its source.",
        State::Writes | State::Follows | State::Moved if diagnosis.is_well() => match diagnosis.doubt {
            Some(Doubt::SilentPrimary) => "Its primary is silent.",
            Some(Doubt::UnreadSpec) => "Its last change has not been read yet.",
            None => describe_waits(diagnosis.cluster)
                .or(migration::find_verdict(diagnosis.cluster))
                .or(describe_missing_backups(diagnosis.cluster))
                .unwrap_or("All is well."),
        },
        _ => "Goes on by itself.",
    };
    let state = format!("{} {state}.", diagnosis.cluster.name());
    let mut lines = wrap(&format!("{state} {verdict}"), "", "", style.width);
    if lines.len() > 1 && !verdict.is_empty() {
        lines = [wrap(&state, "", "", style.width), vec![verdict.to_owned()]].concat();
    }
    lines.iter().map(|line| style.paint(line, diagnosis.exit_code())).collect()
}

/// How far a standby is. The time stands still while the source is idle, so an old one is no trouble.
pub(crate) fn describe_progress(cluster: &Cluster, now: &Zoned) -> Option<String> {
    let reached = cluster.standby().reached_time.time()?;
    Some(format!("all commits up to {} ({} ago)", time::second(reached, now), time::span(time::age(reached, now))))
}

/// Only for a standby that names both an archive and a server.
fn describe_way(cluster: &Cluster) -> Option<String> {
    let standby = cluster.standby();
    let risk = match standby.seconds_at_risk? {
        0 => "less than a second".to_owned(),
        seconds => format!("up to {} s", seconds.saturating_add(1)),
    };
    let way = match standby.via.as_ref()? {
        StandbyWay::Stream => "the stream",
        _ => "only the archive",
    };
    Some(format!("{way}. A promotion would lose {risk} of commits."))
}

fn describe_cutover(cluster: &Cluster) -> Option<String> {
    cluster.condition(READY, "True").filter(|ready| ready.reason == Reason::WritesMoved).map(|it| it.message.clone())
}

/// A blocker is shown as a trouble instead.
fn describe_readiness(cluster: &Cluster) -> Option<String> {
    let describe = |status, word| Some(format!("{word}: {}", cluster.condition(READY_TO_TAKE_OVER, status)?.message));
    describe("True", "ready").or_else(|| describe("Unknown", "not yet"))
}

fn describe_server(cluster: &Cluster) -> Option<String> {
    let mode = cluster.words.synchronous.mode.given().or(cluster.words.effective.synchronous_mode.given());
    let mode = mode.map(|mode| format!(", synchronous mode {mode}")).unwrap_or_default();
    Some(format!("{}{mode}", cluster.status.version.given()?))
}

fn describe_last_backup(cluster: &Cluster, now: &Zoned) -> Option<String> {
    let last = cluster.status.last_backup.as_ref()?;
    let age = time::span(time::age(last.completed_at.time()?, now));
    Some(format!("{}, {age} ago", last.name))
}

fn is_demoted(cluster: &Cluster) -> bool {
    cluster.spec.retired == Some(true)
}

fn describe_window(cluster: &Cluster, style: &Style) -> Option<String> {
    let window = cluster.status.backup.as_ref()?;
    let Some(earliest) = window.earliest_time.time() else {
        return (window.backups == Some(0)).then(|| "NOTHING".to_owned());
    };
    let latest = window.latest_time.time().unwrap_or(earliest).max(earliest);
    let mut parts = vec![time::window(earliest, latest, &style.now)];
    parts.extend(cluster.condition(ARCHIVING, "False").map(|_| "NOTHING SINCE".to_owned()));
    parts.extend(window.gap_count.filter(|gaps| *gaps > 0).map(|gaps| format!("{gaps} WAL file(s) missing")));
    Some(parts.join(", "))
}

fn describe_mirror(cluster: &Cluster, style: &Style) -> Option<String> {
    let mirror = cluster.status.backup.as_ref()?.mirror.as_ref()?;
    let window = mirror.earliest_time.time().zip(mirror.latest_time.time());
    Some(window.map_or("nothing yet".to_owned(), |(earliest, latest)| time::window(earliest, latest, &style.now)))
}

fn find_next(diagnosis: &Diagnosis<'_>) -> Option<String> {
    let name = diagnosis.cluster.name();
    if diagnosis.needs_you() || diagnosis.state == State::CommitsWait || diagnosis.troubles.len() > MAX_TROUBLES {
        return Some(format!("kubectl pgherd explain {name}"));
    }
    if describe_waits(diagnosis.cluster).is_some() {
        return Some(format!("kubectl pgherd explain {name}"));
    }
    if is_demoted(diagnosis.cluster) {
        let show_token = format!("kubectl get pgc {name} -o jsonpath={{.status.handover}}");
        return diagnosis.cluster.status.handover.given().map(|_| show_token);
    }
    let instances = diagnosis.cluster.status.hibernated_instances.map_or("N".to_owned(), |count| count.to_string());
    let wake = (diagnosis.state == State::Stopped).then(|| format!("kubectl scale pgc {name} --replicas={instances}"));
    wake.or_else(|| migration::find_next(diagnosis.cluster))
}
