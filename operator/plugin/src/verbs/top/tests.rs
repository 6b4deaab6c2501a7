//! The screen and the JSON of made-up histories. The tests on Kubernetes have real ones.

mod causes;

use pgherd_core::load::{
    Backend, WaitKind,
    history::{MINUTE_MS, Saving},
    locks::{LockQueue, Waiter},
    summary::Summary,
};
use serde_json::{Value, json};

use super::*;
use crate::{
    objects::tests::typed,
    screens::{
        Style,
        tests::{cluster, now, with},
    },
};

fn style() -> Style {
    Style { width: Some(80), has_colours: false, now: now(), flags: Vec::new() }
}

/// The minute that began so many minutes ago.
fn minute(ago: i64, sessions: usize, wait: WaitKind) -> Record {
    let (statement, application, database) = ("SELECT a FROM orders".to_owned(), "web".to_owned(), "app".to_owned());
    let active =
        vec![Backend { wait, statement, application, database, running_us: 100_000, ..Backend::default() }; sessions];
    let from_ms = now().timestamp().as_millisecond() - ago * MINUTE_MS;
    Record { summary: Summary::of_sessions(&active, 60_000), ..Record::new(from_ms, from_ms + MINUTE_MS) }
}

/// Eleven sessions were blocked from 02:40 to 02:50, and the server was restarted at 02:53.
fn blocked_day() -> Vec<Record> {
    let build = |ago| match ago {
        11..=20 => {
            let mut record = minute(ago, 11, WaitKind::Lock);
            let [role, database, state] = ["app", "app", "idle in transaction"].map(String::from);
            let root = Backend {
                pid: 7,
                role,
                database,
                state,
                statement: "SELECT \u{1b}[2J\u{202e}".into(),
                ..Backend::default()
            };
            let row = |depth, sessions| Waiter {
                depth,
                sessions,
                pid: 9,
                statement: "x".repeat(120),
                waited_ms: 70_000,
                ..Waiter::default()
            };
            let at = overview::to_time(record.from_ms);
            record.summary.queues = vec![LockQueue {
                at,
                root,
                waiting: 11,
                is_exact: true,
                harmful_ms: 70_000,
                held_ms: 0,
                waiters: vec![row(1, 1), row(2, 10)],
            }];
            record
        }
        _ => Record { follows_start: ago == 7, ..minute(ago, 2, WaitKind::Cpu) },
    };
    (1..=1_440).filter(|ago| !(8..=10).contains(ago)).map(build).collect()
}

fn overview_of<'a>(cluster: &'a Value, since: Option<u64>, at: Option<&str>, others: Vec<Answer>) -> LoadOverview<'a> {
    let at = at.map(|text| time::parse_moment("--at", "", text, &now()).unwrap());
    let period = Period::choose(since.map(Duration::from_mins), at, &now()).unwrap();
    let answers = [Answer::Records([blocked_day(), blocked_day()].concat(), Saving::Works)].into_iter().chain(others);
    LoadOverview::new(
        typed(cluster),
        period,
        answers.enumerate().map(|(index, it)| (format!("old-{index}"), it)).collect(),
        &now(),
    )
}

#[test]
fn the_chart_shows_the_load_the_gap_the_restart_and_the_failover() {
    let failover = json!({"at": "2026-12-18T01:50:10Z", "from": "old-0", "to": "old-1", "planned": false});
    let mut cluster = with(cluster(), json!({"lastFailover": failover}));
    cluster["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
    let screen = screen::draw(&overview_of(&cluster, Some(30), None, Vec::new()), &style());
    let expected = [
        "Active sessions, on average per minute:",
        "   11 |                    LLLLLLLLLLLLLLLLLLLL",
        "      |                    LLLLLLLLLLLLLLLLLLLL",
        "      |                    LLLLLLLLLLLLLLLLLLLL",
        "      |                    LLLLLLLLLLLLLLLLLLLL",
        "      |                    LLLLLLLLLLLLLLLLLLLL",
        "      |####################LLLLLLLLLLLLLLLLLLLL      ##############",
        "    0 +----------------------------------------??????--------------",
        "       02:30     02:35     02:40     02:45     02:50     02:55",
        "                                               F     R",
        "# CPU, L lock, ? no history",
        "F 02:50:10 failover from old-0 to old-1",
        "R 02:53:00 PostgreSQL started on old-0",
        "",
        "old from 02:30 to 03:00: 5.3 active sessions on average, on old-0.",
        "By kind of wait: lock 4.1, CPU 1.3.",
    ];
    assert_eq!(screen[..expected.len()], expected, "{}", screen.join("\n"));
    assert!(screen.contains(&"old-0 has no history from 02:50 to 02:53.".to_owned()));
}

#[test]
fn every_period_fits_80_columns_names_the_lock_and_cannot_steer_the_terminal() {
    let cluster = cluster();
    let sinces = [21, 72, 73, 74, 120, 146, 700, 1_440].map(|minutes| (Some(minutes), None));
    for (since, at) in sinces.into_iter().chain([(None, Some("02:45"))]) {
        let screen = screen::draw(&overview_of(&cluster, since, at, Vec::new()), &style());
        let is_safe = |line: &String| line.chars().count() <= 80 && !line.contains(['\u{1b}', '\u{202e}']);
        assert!(screen.iter().all(is_safe), "{}", screen.join("\n"));
        let words = screen.join(" ").split_whitespace().collect::<Vec<_>>().join(" ");
        let cause = ": 11 sessions waited for a lock on old-0, behind process 7 (role app, database app), which was idle in transaction.";
        assert!(words.contains(cause), "{words}");
    }
}

#[test]
fn the_json_has_the_figures_of_the_chosen_minutes_and_names_what_is_missing() {
    let cluster = cluster();
    let others =
        vec![Answer::Failed("gone".to_owned()), Answer::Records(vec![minute(15, 3, WaitKind::Disk)], Saving::NoRoom)];
    let json = overview_of(&cluster, None, Some("02:45"), others).to_json(&style());
    assert_eq!(
        (&json["waits"], &json["cause"]["kind"]),
        (&json!({"lock": 11.0, "disk": 1.0}), &json!("sessionsBlocked"))
    );
    let notes = json["notes"].to_string();
    assert!(
        ["old-1 is missing: gone", "old-2 keeps only the last hour"].iter().all(|it| notes.contains(it)),
        "{notes}"
    );
    assert_eq!(overview_of(&cluster, None, Some("02:20"), Vec::new()).to_json(&style())["cause"], Value::Null);
}

#[test]
fn the_present_adds_up_instances_whose_last_seconds_differ() {
    let (cluster, mut short) = (cluster(), minute(2, 3, WaitKind::Cpu));
    short.summary.stretch(60_000, 4_000);
    short.to_ms = short.from_ms + 4_000;
    let answers =
        [minute(1, 11, WaitKind::Lock), short].map(|it| ("old-0".to_owned(), Answer::Records(vec![it], Saving::Works)));
    let json = LoadOverview::new(typed(&cluster), Period::Present, answers.into(), &now()).to_json(&style());
    assert_eq!(json["waits"], json!({"lock": 11.0, "cpu": 3.0}));
}

#[test]
fn an_answer_without_its_last_line_is_not_taken_for_an_idle_instance() {
    let record = serde_json::to_string(&minute(1, 1, WaitKind::Cpu)).unwrap();
    assert!(
        matches!(parse_answer(format!("{record}\n{{\"saving\":\"works\"}}\n").as_bytes()), Answer::Records(it, _) if it.len() == 1)
    );
    for incomplete in ["", &record] {
        assert!(matches!(parse_answer(incomplete.as_bytes()), Answer::Failed(_)));
    }
}
