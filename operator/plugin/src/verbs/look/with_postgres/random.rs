//! Draws an accident and later writes, and compares the undo's result with tables that got only the later writes.
//!
//! A result without damage must have the same rows as those tables, and no result may lose a later write. `PGHERD_SEEDS=7..8` repeats
//! one seed.

use std::ops::Range;

use fastrand::Rng;

use super::site::Site;
use crate::{entry_id::EntrySpan, error::Error, verbs::look::loss::list_shown};

/// The accident and the undo happen in the schema `hit`, and the schema `spared` gets only the later writes.
const TABLES: &str = "
    CREATE TABLE teams (id int PRIMARY KEY, code text UNIQUE, a int, b int);
    CREATE TABLE seats (id int PRIMARY KEY, team int REFERENCES teams ON UPDATE CASCADE ON DELETE CASCADE, a int, b int);
    INSERT INTO teams SELECT n, 'c' || n, n, n % 3 FROM generate_series(1, 12) n;
    INSERT INTO seats SELECT n, nullif(n % 7, 0), n, nullif(n % 3, 0) FROM generate_series(1, 12) n;";

/// The only value that an accident writes into `a` or `b`, apart from negative ones.
const WRONG: i32 = 77;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_result_without_damage_is_exact_and_none_loses_a_later_write() {
    try_seeds(0..4).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_many_more_accidents_are_drawn() {
    let chosen = std::env::var("PGHERD_SEEDS").ok();
    let chosen = chosen.as_ref().map(|text| text.split_once("..").expect("PGHERD_SEEDS is a range such as 7..8"));
    try_seeds(chosen.map_or(4..52, |(first, end)| first.parse().unwrap()..end.parse().unwrap())).await;
}

async fn try_seeds(seeds: Range<u64>) {
    let (mut results, is_many) = (Vec::new(), seeds.end - seeds.start > 5);
    // Each copy replays all WAL since the site's backup.
    for some in seeds.collect::<Vec<_>>().chunks(6) {
        let site = Site::with("").await;
        for seed in some {
            results.extend(try_seed(&site, *seed).await);
        }
    }
    let [whole, partial, refused] =
        [Some(true), Some(false), None].map(|kind| results.iter().filter(|result| **result == kind).count());
    println!("{whole} undos left no damage, {partial} left some, and {refused} were refused.");
    assert!(!is_many || whole > 0 && partial > 0, "the seeds must reach both results");
}

/// Returns for each undo whether it left no damage, or None if it was refused.
async fn try_seed(site: &Site, seed: u64) -> Vec<Option<bool>> {
    let mut random = Rng::with_seed(seed);
    let reset = ["hit", "spared"].map(|schema| {
        format!("DROP SCHEMA IF EXISTS {schema} CASCADE; CREATE SCHEMA {schema}; SET search_path = {schema}; {TABLES}")
    });
    site.live.run(&reset.concat()).await;
    let earlier = site.list(1, None).await.last().map(|loss| loss.position());
    let accident = draw_accident(&mut random);
    site.live
        .run(&format!("SELECT pg_logical_emit_message(true, 'pgherd.undo', '0/0'); SET search_path = hit; {accident}"))
        .await;
    let list = site.list(1, None).await;
    let entries: Vec<_> = list_shown(&list, 1)
        .into_iter()
        .filter(|loss| Some(loss.position()) > earlier)
        .map(|loss| loss.id.first)
        .collect();
    let (Some(&first), Some(&last)) = (entries.first(), entries.last()) else { return Vec::new() };
    let scene = site.open_scene(EntrySpan { first, last: (first != last).then_some(last) }, 1).await;

    let (mut story, mut writes, mut results) = (format!("seed {seed}: {accident}"), Writes::default(), Vec::new());
    let merges: &[bool] = random.choice([&[false][..], &[true], &[false, true], &[true, true]]).unwrap();
    for &merge in merges {
        for _ in 0..random.usize(..5) {
            // A merge can't tell a later write of the accident's own value from the damage.
            story += &writes.draw(site, &mut random, !merges.contains(&true)).await;
        }
        story += if merge { "\n-- undo --merge" } else { "\n-- undo" };
        let damaged = read_rows(site, "hit").await;
        let result = scene.undo_as_predicted(merge).await;
        let rows = read_rows(site, "hit").await;
        match &result {
            Ok(outcome) if outcome.left.is_empty() => assert_eq!(rows, read_rows(site, "spared").await, "{story}"),
            Ok(_) => {}
            Err(Error::Refused(_)) => assert_eq!(rows, damaged, "{story}"),
            Err(error) => panic!("{story}: {error}"),
        }
        assert_eq!(writes.list_lost(site).await, "", "{story}");
        results.push(result.ok().map(|outcome| outcome.left.is_empty()));
    }
    results
}

async fn read_rows(site: &Site, schema: &str) -> String {
    site.live.run(&format!("TABLE {schema}.teams ORDER BY id; TABLE {schema}.seats ORDER BY id")).await
}

/// One or two transactions.
fn draw_accident(random: &mut Rng) -> String {
    let mut script = String::new();
    for transaction in 0..random.choice([1, 1, 2]).unwrap() {
        let first = draw_loss(random);
        let (table, key) = (random.choice(["teams", "seats"]).unwrap(), random.i32(1..16));
        let second = match random.u8(..5) {
            // A later transaction may find no rows to change. If it then only inserted some, it would be in no list.
            0 if transaction == 0 => format!(
                "INSERT INTO {table} (id, a) VALUES ({key}, {WRONG}), ({key} + 40, {WRONG}) ON CONFLICT DO NOTHING;"
            ),
            1 => format!("SAVEPOINT s; {};", draw_loss(random)),
            2 => format!("SELECT FROM {table} WHERE id % 2 = 0 FOR UPDATE;"),
            _ => String::new(),
        };
        script += &format!("BEGIN; {first}; {second} COMMIT; ");
    }
    script
}

fn draw_loss(random: &mut Rng) -> String {
    let table = random.choice(["teams", "seats"]).unwrap();
    let some = format!("WHERE id % {} = 0", random.u8(1..4));
    match random.u8(..10) {
        0..3 => format!("DELETE FROM {table} {some}"),
        3..6 => format!("UPDATE {table} SET a = {WRONG} {some}"),
        6 => format!("UPDATE {table} SET a = -abs(a), b = {WRONG} {some}"),
        7 => format!("UPDATE {table} SET id = id + 60 {some} AND id < 60 AND id + 60 NOT IN (SELECT id FROM {table})"),
        8 => format!("UPDATE seats SET team = NULL {some}"),
        _ => format!("TRUNCATE {table} CASCADE"),
    }
}

/// The later writes that have taken effect. Each is a condition that holds as long as it is not lost.
#[derive(Default)]
struct Writes(Vec<(String, String)>);

impl Writes {
    /// Sets constants by key. A write that finds no row or breaks a constraint has not happened, so the spared tables don't get it.
    async fn draw(&mut self, site: &Site, random: &mut Rng, may_repeat_accident: bool) -> String {
        let table = random.choice(["teams", "seats"]).unwrap();
        let key = random.i32(1..15) + random.choice([0, 0, 0, 60]).unwrap();
        let value = if may_repeat_accident && random.u8(..4) == 0 { WRONG } else { random.i32(100..1000) };
        let (row, column) = (format!("{table} WHERE id = {key}"), random.choice(["a", "b"]).unwrap());
        let (statement, subject, condition) = match random.u8(..6) {
            0..3 => (
                format!("UPDATE {table} SET {column} = {value} WHERE id = {key}"),
                column,
                format!("EXISTS (SELECT FROM {row} AND {column} = {value})"),
            ),
            // To delete a row that has taken the key of an old one says nothing about the old one.
            3 if !self.0.iter().any(|(known, _)| *known == format!("{row}: row")) => {
                let is_free =
                    if table == "teams" { "AND id NOT IN (SELECT team FROM seats WHERE team > 0)" } else { "" };
                (format!("DELETE FROM {row} {is_free}"), "", format!("NOT EXISTS (SELECT FROM {row})"))
            }
            _ => {
                let other =
                    if table == "teams" { format!("'c{}'", random.u8(1..40)) } else { random.u8(1..15).to_string() };
                let condition = format!(
                    "EXISTS (SELECT FROM {row} AND {} = {other})",
                    if table == "teams" { "code" } else { "team" }
                );
                (format!("INSERT INTO {table} VALUES ({key}, {other}, {value}, {value})"), "row", condition)
            }
        };
        if !try_write(site, "hit", &statement).await {
            return String::new();
        }
        try_write(site, "spared", &statement).await;
        self.0.retain(|(known, _)| !known.starts_with(&format!("{row}: {subject}")) && *known != format!("{row}: "));
        self.0.push((format!("{row}: {subject}"), condition));
        format!("\n{statement};")
    }

    async fn list_lost(&self, site: &Site) -> String {
        let checks: String =
            self.0.iter().map(|(subject, condition)| format!("SELECT '{subject}' WHERE NOT {condition};")).collect();
        site.live.run(&format!("SET search_path = hit; {checks}")).await
    }
}

/// Returns whether the statement has changed a row.
async fn try_write(site: &Site, schema: &str, statement: &str) -> bool {
    site.live
        .run(&format!("\\set ON_ERROR_STOP off\nSET search_path = {schema}; {statement} RETURNING 'written';\nSELECT"))
        .await
        == "written"
}
