//! Two commands at a time against one cluster, which are paused, interrupted and repeated. Each either does what it says, or changes
//! nothing. `PGHERD_SEEDS=7..8` repeats one seed.

use std::ops::Range;

use fastrand::Rng;
use pgherd_core::agent_api::{RunKind, RunPhase};
use pgherd_loader::runner::record;
use pgherd_test_kit::wait_until;

use super::{
    kubernetes::{Ending, Kubernetes},
    pod::describe_site,
    postgres::Postgres,
    random::choose_seeds,
    site::{SETTINGS, Shop, Site},
};
use crate::json::Fields;

/// What the table `moment` has at each of the two moments, in the databases `shop` and `app`.
const MOMENTS: [&str; 2] = ["first", "second"];
/// The accident deletes so many rows of `orders`.
const ROWS: i64 = 1000;
const SESSIONS: &str = "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'pgherd%'";

struct History {
    site: Site,
    /// The ids of the two moments, and that of the accident.
    moments: [String; 2],
    accident: String,
}

#[derive(Clone, Copy, Debug)]
enum Verb {
    Restore(usize),
    Take(usize),
    Look(usize),
    End,
    Undo,
    TakeBack,
}

/// All that the commands can change.
#[derive(Clone, Debug, Default, PartialEq)]
struct Data {
    app: String,
    /// The moments of the replaced databases, and of the taken tables. Both lists are sorted.
    replaced: Vec<String>,
    taken: Vec<String>,
    orders: i64,
}

impl History {
    async fn new() -> Self {
        let tables = format!(
            "CREATE TABLE moment AS SELECT ''; CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders SELECT generate_series(1, {ROWS});
            CREATE DATABASE app;\n\\connect app\nCREATE TABLE moment AS SELECT ''"
        );
        let mut site = Site::with(&tables.replace("SELECT ''", "SELECT ''::text AS name")).await;
        site.live.stop("fast");
        Postgres::start(&mut site.live, &format!("{SETTINGS} -c archive_mode=on -c archive_command=true"));
        let mut moments = MOMENTS.map(String::from);
        for moment in &mut moments {
            let set = format!("UPDATE moment SET name = '{moment}';");
            site.live.run(&format!("{set}\n\\connect app\n{set}")).await;
            *moment = format!("1:{}", site.live.sql("SELECT pg_current_wal_insert_lsn()"));
            site.live.sql("SELECT pg_create_restore_point('test')");
        }
        site.live.run("DELETE FROM orders").await;
        let accident = site.list(ROWS as u64, None).await.pop().unwrap().id.to_string();
        Self { site, moments, accident }
    }

    fn render(&self, verb: Verb) -> String {
        match verb {
            Verb::Restore(at) => format!("restore shop --to {} --database app --confirm shop", self.moments[at]),
            Verb::Take(at) => format!("look shop --before {} --take moment -d shop --yes", self.moments[at]),
            Verb::Look(at) => format!("look shop --before {} --yes", self.moments[at]),
            Verb::End => "look shop --end".to_owned(),
            Verb::Undo => format!("undo shop {} --yes", self.accident),
            Verb::TakeBack => format!("undo shop {} --take-back --yes", self.accident),
        }
    }

    /// Gives `app` a value that no copy has, and removes what earlier commands have left beside the data.
    async fn reset(&self) -> Data {
        let script = r"SELECT format('DROP SCHEMA %I CASCADE', nspname) FROM pg_namespace WHERE nspname LIKE 'restored%' \gexec
            SELECT format('DROP DATABASE %I', datname) FROM pg_database WHERE datname LIKE 'app_replaced%' \gexec
            \connect app
            UPDATE moment SET name = 'present'";
        self.site.live.run(script).await;
        self.read().await
    }

    async fn read(&self) -> Data {
        let live = &self.site.live;
        let list = async |script: &str| {
            let mut values = Vec::from_iter(live.run(script).await.lines().map(String::from));
            values.sort();
            values
        };
        let databases = list("SELECT datname FROM pg_database WHERE datname LIKE 'app_replaced%'").await;
        Data {
            app: live.run("\\connect app\nTABLE moment").await,
            replaced: list(&String::from_iter(databases.iter().map(|it| format!("\\connect {it}\nTABLE moment;\n"))))
                .await,
            taken: list(
                r"SELECT format('TABLE %I.moment', nspname) FROM pg_namespace WHERE nspname LIKE 'restored%' \gexec",
            )
            .await,
            orders: live.run("SELECT count(*) FROM orders").await.parse().unwrap(),
        }
    }

    /// A runner may be committing for a command that was killed. A load goes on, but changes no data.
    async fn await_runners(&self) {
        let folder = describe_site(&self.site.live).folder;
        wait_until("no run works", async || {
            record::list(&folder).unwrap().iter().all(|run| run.phase != RunPhase::Running)
        })
        .await;
    }
}

/// The states that the data may have after this command. There are two if it was ended before it knew.
fn list_outcomes(before: &Data, verb: Verb, ending: &Ending) -> Vec<Data> {
    let (mut after, is_cut_off) = (before.clone(), matches!(ending.code, None | Some(130)));
    let count = |field: &str| ending.result.items("tables").iter().filter_map(|table| table.number(field)).sum::<i64>();
    match verb {
        Verb::Restore(at) => after.replaced.push(std::mem::replace(&mut after.app, MOMENTS[at].to_owned())),
        Verb::Take(at) => after.taken.push(MOMENTS[at].to_owned()),
        Verb::Undo => after.orders = ROWS,
        Verb::TakeBack if is_cut_off => after.orders = 0,
        Verb::TakeBack => after.orders -= count("removed"),
        Verb::Look(_) | Verb::End => {}
    }
    after.replaced.sort();
    after.taken.sort();
    match (verb, ending.code) {
        _ if is_cut_off => vec![before.clone(), after],
        // It has seen the other command's undo, or that of an earlier round.
        (Verb::Undo, Some(0)) if ending.result["result"] == "AlreadyUndone" => vec![before.clone()],
        (Verb::Undo, Some(0)) => Vec::from_iter((before.orders + count("inserted") == ROWS).then_some(after)),
        (_, Some(0 | 7)) => vec![after],
        _ => vec![before.clone()],
    }
}

/// The commands must have taken effect one after the other, in either order.
fn assert_serial(before: &Data, calls: &[(Verb, Ending)], found: &Data, story: &str) {
    let apply = |states: Vec<Data>, (verb, ending): &(Verb, Ending)| {
        states.iter().flat_map(|state| list_outcomes(state, *verb, ending)).collect()
    };
    let orders = [calls.iter().fold(vec![before.clone()], apply), calls.iter().rfold(vec![before.clone()], apply)];
    assert!(orders.concat().contains(found), "{story}: the data was {before:?}, and is {found:?} after {calls:#?}");
}

async fn try_seed(history: &History, kubernetes: &mut Kubernetes<'_>, seed: u64) {
    let mut random = Rng::with_seed(seed);
    let mut draw = || {
        let (at, verbs) = (random.usize(..2), [Verb::Restore, Verb::Take, Verb::Restore, Verb::Look]);
        let all = [verbs.map(|verb| verb(at)), [Verb::End, Verb::Undo, Verb::Undo, Verb::TakeBack]].concat();
        all[random.usize(..all.len())]
    };
    let (verb, drawn) = (draw(), draw());
    let other = if random.u8(..3) == 0 { verb } else { drawn };
    // That is about how many steps the command has.
    let most = if matches!(verb, Verb::Restore(_) | Verb::Take(_) | Verb::Undo) { 20 } else { 7 };
    let (steps, signal) =
        (random.usize(..most), random.choice(["STOP", "STOP", "STOP", "CONT", "INT", "KILL"]).unwrap());
    let story = format!("seed {seed}: {verb:?} gets SIG{signal} after {steps} steps, and {other:?} begins");
    let before = history.reset().await;

    let mut first = kubernetes.start(&history.render(verb)).await;
    for _ in 0..=steps {
        kubernetes.step(&mut [&mut first]).await;
    }
    first.signal(signal);
    let mut second = kubernetes.start(&history.render(other)).await;
    if signal == "STOP" {
        while kubernetes.step(&mut [&mut second]).await.is_some() {}
        first.signal("CONT");
    }
    while kubernetes.step(&mut [&mut first, &mut second]).await.is_some() {}
    history.await_runners().await;
    let (calls, between) = ([(verb, first.ending.unwrap()), (other, second.ending.unwrap())], history.read().await);
    println!("{story}: they end with {:?}", calls.each_ref().map(|(_, ending)| ending.code));
    let has_crashed = |(_, ending): &(Verb, Ending)| !matches!(ending.code, Some(0 | 1 | 5 | 7));
    assert!(!calls[usize::from(["INT", "KILL"].contains(&signal))..].iter().any(has_crashed), "{story}: {calls:#?}");
    assert_serial(&before, &calls, &between, &story);

    // Alone, the same command reaches its goal. Only the load of another moment, or the lack of an undo, can be in its way.
    let again = kubernetes.run(&history.render(verb)).await;
    let has_reason =
        ["another command is loading app", "No database has an undo"].iter().any(|it| again.said.contains(it));
    assert!(matches!(again.code, Some(0 | 7)) || has_reason, "{story}, and the first is repeated: {again:?}");
    assert_serial(&between, &[(verb, again)], &history.read().await, &story);
    assert_eq!(kubernetes.run(&history.render(Verb::End)).await.code, Some(0), "{story}");
    history.site.live.await_answer(SESSIONS, "0").await;
    assert_eq!(history.site.live.sql("SELECT count(*) FROM pg_database WHERE datname LIKE 'pgherd%'"), "0", "{story}");
}

async fn try_seeds(seeds: Range<u64>) {
    let history = History::new().await;
    let mut kubernetes = Kubernetes::new(&history.site);
    for seed in seeds {
        try_seed(&history, &mut kubernetes, seed).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_of_two_commands_does_what_it_says_or_changes_nothing() {
    try_seeds(3..5).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_many_more_pairs_of_commands_are_drawn() {
    try_seeds(choose_seeds(5..50)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_restore_refuses_a_copy_that_another_command_has_replaced_and_reports_its_run() {
    let history = History::new().await;
    let (mut kubernetes, before) = (Kubernetes::new(&history.site), history.reset().await);
    // It stands still while it waits for the copy, and then just before it makes its login there.
    for request in ["POST /apis/pgherd.dev", "/pods/shop-look-0"] {
        let mut restore = kubernetes.start(&history.render(Verb::Restore(0))).await;
        kubernetes.run_until(&mut restore, request).await;
        assert_eq!(kubernetes.run(&history.render(Verb::Look(1))).await.code, Some(0));
        let ending = kubernetes.finish(restore).await;
        assert!(ending.code == Some(5) && ending.said.contains("has replaced shop-look"), "{ending:?}");
        assert_eq!(history.read().await, before);
    }

    let list_runs = || record::list(&describe_site(&history.site.live).folder).unwrap();
    let mut restore = kubernetes.start(&history.render(Verb::Restore(0))).await;
    kubernetes.run_until(&mut restore, "loading app").await;
    kubernetes.run_until(&mut restore, "GET /apis/pgherd.dev").await;
    wait_until("the load waits", async || list_runs()[0].phase == RunPhase::Loaded).await;
    let (id, refusal) = (list_runs().remove(0).id, kubernetes.run(&history.render(Verb::Restore(1))).await);
    assert!(refusal.said.contains(&format!("with --to {}.", history.moments[0])), "{refusal:?}");
    let attached = kubernetes.run(&history.render(Verb::Restore(0))).await;
    assert_eq!(attached.result["moment"], format!("the moment before {}", history.moments[0]), "{attached:?}");
    let late = kubernetes.finish(restore).await;
    assert!(late.code == Some(1) && !late.said.contains("stays for a day"), "{late:?}");
    assert_eq!(history.read().await, Data { app: "first".to_owned(), replaced: vec![before.app], ..Data::default() });
    let runs = Vec::from_iter(list_runs().into_iter().map(|run| (run.id, run.kind, run.phase)));
    assert_eq!(runs, [(id, RunKind::DatabaseRestore, RunPhase::Succeeded)]);
}
