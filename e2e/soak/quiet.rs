//! Measures a quiet period, in which the writers pause and no event happens. Only the time without a Job counts.

use std::{
    fs,
    time::{Duration, Instant},
};

use jiff::{SignedDuration, Timestamp};
use pgherd_e2e::{
    Result,
    cluster::{OPERATOR_NAMESPACE, TIMEOUT},
    containers::{self, Kind},
    requests::{Counters, Requests},
};

use crate::{
    scene::Scene,
    usage::{Measure, Usage, summarize},
};

const SAMPLE_EVERY: Duration = Duration::from_secs(10);
/// The operator and the agents take in the result of a Job for about this long.
const AFTERMATH: SignedDuration = SignedDuration::from_secs(10);

/// Measures for `length` without a Job. If Jobs leave too little time for that, it returns what it has.
pub(crate) async fn measure(scene: &Scene, length: Duration) -> Result<Usage> {
    scene.note("a quiet period begins");
    let (deadline, mut samples) = (Instant::now() + length * 3 + TIMEOUT / 2, Vec::new());
    let observe_counters = async || Counters::observe(&scene.backed.client).await.map(|it| (it, Timestamp::now()));
    let (mut before, mut since) = observe_counters().await?;
    while SAMPLE_EVERY * u32::try_from(samples.len())? < length && Instant::now() < deadline {
        // A span to watch, not a wait for something.
        tokio::time::sleep(SAMPLE_EVERY).await;
        let (after, now) = observe_counters().await?;
        let mut sample = observe_processes(scene)?;
        sample.extend(count_requests(scene, &before, &after, now.duration_since(since))?);
        scene.record().await?;
        let is_over = |ended| since.duration_since(ended) > AFTERMATH;
        if scene.history.borrow().jobs.iter().all(|job| job.ended().is_some_and(is_over)) {
            samples.push(sample);
        }
        (before, since) = (after, now);
    }
    scene.note(&format!("the quiet period ends, with {} samples without a Job", samples.len()));
    Ok(summarize(&samples))
}

fn count_requests(scene: &Scene, before: &Counters, after: &Counters, span: SignedDuration) -> Result<Usage> {
    let mut usage = Usage::new();
    let mut add = |subject: String, before: u64, after: u64| {
        usage.insert((Measure::Requests, subject), after.saturating_sub(before) as f64 * 60.0 / span.as_secs_f64());
    };
    for cluster in scene.clusters() {
        let (before, Requests { renewals, writes, reads }) =
            (before.of(&cluster.namespace)?, after.of(&cluster.namespace)?);
        add(format!("{}: writes of Leases", cluster.name), before.renewals, renewals);
        add(format!("{}: other writes", cluster.name), before.writes, writes);
        add(format!("{}: reads", cluster.name), before.reads, reads);
    }
    add("outside both namespaces".to_owned(), before.elsewhere()?, after.elsewhere()?);
    Ok(usage)
}

/// Roles move between pods, so each value is the highest among the processes of one kind.
fn observe_processes(scene: &Scene) -> Result<Usage> {
    // The operator is the first process of its container, as a supervisor is.
    let mut subjects = vec![("operator".to_owned(), OPERATOR_NAMESPACE, Kind::Supervisor)];
    for cluster in scene.clusters() {
        for (name, kind) in [("supervisor", Kind::Supervisor), ("agent", Kind::Agent), ("postmaster", Kind::Postmaster)]
        {
            subjects.push((format!("{}: {name}", cluster.name), &cluster.namespace, kind));
        }
    }
    let mut usage = Usage::new();
    for (subject, namespace, kind) in subjects {
        let pids: Vec<u32> =
            containers::observe(namespace)?.iter().flat_map(|container| container.pids(&[kind])).collect();
        // A process that has just forked looks like its parent, and may be gone by now.
        let measured: Vec<_> = pids.into_iter().filter_map(observe_process).collect();
        if measured.is_empty() {
            return Err(format!("there is no process to measure for {subject}").into());
        }
        for (measure, value) in measured.into_iter().flatten() {
            let highest = usage.entry((measure, subject.clone())).or_insert(value);
            *highest = highest.max(value);
        }
    }
    Ok(usage)
}

fn observe_process(pid: u32) -> Option<[(Measure, f64); 3]> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let field = |name: &str| -> Option<f64> {
        status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
    };
    let files = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count();
    Some([
        (Measure::Memory, field("RssAnon:")? / 1024.0),
        (Measure::OpenFiles, files as f64),
        (Measure::Threads, field("Threads:")?),
    ])
}
