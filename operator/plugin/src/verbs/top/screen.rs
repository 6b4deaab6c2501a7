//! The screen of `top`. Pure.

use pgherd_core::load::{
    locks::LockQueue,
    summary::Share,
    text::{abridge, make_printable},
};

use super::{
    advice, chart,
    conclusion::{Tense, describe},
    facts::list_facts,
    overview::{InstanceLoad, LoadOverview, Period, to_time},
};
use crate::{
    screens::{
        Style,
        layout::{table, wrap},
    },
    time,
};

const STATEMENTS: usize = 5;
const APPLICATIONS: usize = 3;
/// A smaller load would be shown as 0.0.
const LEAST_SESSIONS: f64 = 0.05;

pub(super) fn draw(overview: &LoadOverview<'_>, style: &Style) -> Vec<String> {
    let sentence = |text: &str| wrap(text, "", "  ", style.width);
    let facts = overview.instances.iter().flat_map(|instance| list_facts(instance, Tense::of(overview.period)));
    let facts = facts.chain(list_pools(overview)).chain(overview.notes.iter().cloned());
    let parts = [
        chart::draw(overview, &style.now, style.width),
        [draw_title(overview, style), draw_waits(overview)]
            .into_iter()
            .flatten()
            .flat_map(|text| sentence(&text))
            .collect(),
        draw_shares(overview, "STATEMENT", &overview.total.statements, STATEMENTS, style, |share| share.name.clone()),
        draw_shares(overview, "APPLICATION", &overview.total.applications, APPLICATIONS, style, name_application),
        overview.instances.iter().flat_map(|instance| draw_queues(instance, overview.period, style)).collect(),
        facts.flat_map(|fact| sentence(&fact)).collect(),
        draw_conclusion(overview, style),
    ];
    let lines = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(&String::new());
    // The agent has cleaned its texts, but a superuser can write into the history's files.
    lines.iter().map(|line| line.chars().map(make_printable).collect()).collect()
}

fn draw_title(overview: &LoadOverview<'_>, style: &Style) -> Option<String> {
    let when = match overview.period.focus() {
        None => format!("at {}", time::second(style.now.timestamp(), &style.now)),
        Some((from, to)) => {
            format!("from {} to {}", time::minute(to_time(from), &style.now), time::minute(to_time(to), &style.now))
        }
    };
    let busy =
        overview.instances.iter().map(|instance| (&instance.pod, overview.sessions(instance.summary.load.total())));
    let busy = Vec::from_iter(busy.filter(|(_, sessions)| *sessions >= LEAST_SESSIONS));
    let places = match busy.as_slice() {
        [] => String::new(),
        [(pod, _)] => format!(", on {pod}"),
        all => format!(
            " ({})",
            Vec::from_iter(all.iter().map(|(pod, sessions)| format!("{pod} {sessions:.1}"))).join(", ")
        ),
    };
    let load = match overview.total.load.total() {
        _ if overview.watched_ms == 0 => "nothing is known".to_owned(),
        0 => "no session was seen active".to_owned(),
        ms => format!("{} active sessions on average{places}", render(overview.sessions(ms))),
    };
    Some(format!("{} {when}: {load}.", overview.cluster.name()))
}

fn draw_waits(overview: &LoadOverview<'_>) -> Option<String> {
    let mut kinds = Vec::from_iter(&overview.total.load.0);
    kinds.sort_by_key(|(_, ms)| std::cmp::Reverse(**ms));
    let parts = Vec::from_iter(
        kinds.into_iter().map(|(kind, ms)| format!("{} {}", chart::present(*kind).1, render(overview.sessions(*ms)))),
    );
    (!parts.is_empty()).then(|| format!("By kind of wait: {}.", parts.join(", ")))
}

fn render(sessions: f64) -> String {
    if sessions < LEAST_SESSIONS { "<0.1".to_owned() } else { format!("{sessions:.1}") }
}

fn draw_shares(
    overview: &LoadOverview<'_>,
    heading: &str,
    shares: &[Share],
    count: usize,
    style: &Style,
    name: fn(&Share) -> String,
) -> Vec<String> {
    let shown = shares.get(..count).unwrap_or(shares);
    let kind = |share: &Share| share.load.main_kind().map_or("", |kind| chart::present(kind).1);
    let margin = "SESSIONS    ".len() + shown.iter().map(|share| kind(share).len()).fold("MOSTLY".len(), usize::max);
    let row = |share: &Share| {
        let name = abridge(&name(share), style.width.map_or(usize::MAX, |width| width - margin));
        vec![format!("{:>8}", render(overview.sessions(share.load.total()))), kind(share).to_owned(), name]
    };
    let mut rows = Vec::from_iter(shown.iter().map(row));
    if !rows.is_empty() {
        rows.insert(0, ["SESSIONS", "MOSTLY", heading].map(String::from).to_vec());
    }
    let rest =
        overview.sessions(overview.total.load.total().saturating_sub(shown.iter().map(|it| it.load.total()).sum()));
    rows.extend(
        (rest >= LEAST_SESSIONS).then(|| vec![format!("{rest:>8.1}"), String::new(), "(all others)".to_owned()]),
    );
    table(&rows, style.width)
}

fn name_application(share: &Share) -> String {
    let name = if share.name.is_empty() { "(no name)" } else { &share.name };
    let role = if share.role.is_empty() { String::new() } else { format!(", role {}", share.role) };
    format!("{name}{role}, database {}", share.database)
}

/// The past has the queues of its worst moment.
fn draw_queues(instance: &InstanceLoad, period: Period, style: &Style) -> Vec<String> {
    let Some(first) = instance.summary.queues.first() else { return Vec::new() };
    let when =
        if period == Period::Present { String::new() } else { format!(" at {}", time::second(first.at, &style.now)) };
    let trees = instance.summary.queues.iter().flat_map(|queue| draw_queue(queue, style));
    [format!("Lock queues on {}{when}:", instance.pod)].into_iter().chain(trees).collect()
}

fn draw_queue(queue: &LockQueue, style: &Style) -> Vec<String> {
    let root = &queue.root;
    let mut title = vec![root.describe()];
    title.extend(Some(root.state.clone()).filter(|state| !state.is_empty()));
    title.extend(
        root.transaction_start
            .map(|at| format!("transaction open for {}", time::span(queue.at.duration_since(at).as_secs()))),
    );
    let mut lines = wrap(&title.join(", "), "", "  ", style.width);
    let fit = |label: String, statement: &str| {
        let room = style.width.map_or(usize::MAX, |width| width.saturating_sub(label.chars().count()).max(10));
        label + &abridge(statement, room)
    };
    if !root.statement.is_empty() {
        lines.push(fit(format!("  {}: ", if root.state == "active" { "runs" } else { "ran last" }), &root.statement));
    }
    for waiter in &queue.waiters {
        let who = if waiter.sessions == 1 {
            format!("process {} waits", waiter.pid)
        } else {
            format!("{} sessions wait", waiter.sessions)
        };
        let waited = time::span((waiter.waited_ms / 1_000).cast_signed());
        lines.push(fit(
            format!("  {}`- {who} {waited}: ", "   ".repeat(waiter.depth.clamp(1, 8) - 1)),
            &waiter.statement,
        ));
    }
    let more = queue.waiting.saturating_sub(queue.waiters.iter().map(|waiter| waiter.sessions).sum());
    match (more, queue.is_exact) {
        (0, true) => {}
        (_, true) => lines.push(format!("  `- {more} more")),
        (0, false) => lines.push("  `- perhaps more".to_owned()),
        (_, false) => lines.push(format!("  `- at least {more} more")),
    }
    lines
}

/// The cause and its remedy, or else what was seen and what to look at next.
fn draw_conclusion(overview: &LoadOverview<'_>, style: &Style) -> Vec<String> {
    const NO_CAUSE: &str = "These figures point to no single cause.";
    let finding = overview.find_cause();
    let sentences = match (&finding, advice::observe(overview)) {
        (Some(finding), _) => {
            vec![describe(finding, overview, style), format!("Next: {}.", advice::advise(&finding.cause))]
        }
        (None, Some((seen, next))) => vec![format!("{NO_CAUSE} {seen}."), format!("Next: {next}.")],
        (None, None) => Vec::from_iter((overview.total.load.total() > 0).then(|| NO_CAUSE.to_owned())),
    };
    // A command stays on one line, so that it can be pasted.
    let command =
        finding.and_then(|finding| advice::find_command(&finding, overview, style)).map(|it| format!("  {it}"));
    sentences.iter().flat_map(|text| wrap(text, "", "  ", style.width)).chain(command).collect()
}

fn list_pools<'a>(overview: &'a LoadOverview<'_>) -> impl Iterator<Item = String> + 'a {
    overview
        .total
        .full_pools
        .iter()
        .map(|pool| format!("Clients waited for the pool of role {} in database {}.", pool.role, pool.database))
}
