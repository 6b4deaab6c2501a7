//! The application of the random test. The accident and the undo happen in the schema `hit`, and `spared` gets only these writes.
//!
//! Each write sets constants by key. One that finds no row or breaks a constraint has not happened, so `spared` does not get it.

use fastrand::Rng;

use super::accidents::{Family, WRONG};
use crate::verbs::look::with_postgres::site::{Shop, Site};

#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Set(&'static str, i32),
    /// The other column has this value.
    Insert(i32),
    Delete,
}

#[derive(Clone, Copy)]
struct Write {
    table: &'static str,
    key: i32,
    effect: Effect,
}

pub(super) struct Writes {
    family: Family,
    /// The application chooses the keys, so it may insert and delete a row with the key of an old one.
    has_natural_keys: bool,
    /// The writes that have taken effect, and that no later one has replaced.
    done: Vec<Write>,
    transactions: Vec<u32>,
    /// The rows that an undo has repaired.
    repaired: Vec<(&'static str, i32)>,
}

impl Writes {
    pub(super) fn new(family: Family, has_natural_keys: bool) -> Self {
        Self { family, has_natural_keys, done: Vec::new(), transactions: Vec::new(), repaired: Vec::new() }
    }

    fn count_rows(&self) -> i32 {
        if self.family == Family::Transactions { 12 } else { 400 }
    }

    pub(super) fn build_tables(&self) -> String {
        let (key, rows) = (if self.has_natural_keys { "int" } else { "serial" }, self.count_rows());
        let team =
            if self.family == Family::Transactions { "nullif(n % 7, 0)" } else { "CASE n % 5 WHEN 0 THEN n END" };
        format!(
            "CREATE TABLE teams (id {key} PRIMARY KEY, code text UNIQUE, a int, b int);
            CREATE TABLE seats (id {key} PRIMARY KEY, team int REFERENCES teams ON UPDATE CASCADE ON DELETE CASCADE, a int, b int);
            INSERT INTO teams SELECT n, 'c' || n, n, n % 3 FROM generate_series(1, {rows}) n;
            INSERT INTO seats SELECT n, {team}, n, nullif(n % 3, 0) FROM generate_series(1, {rows}) n;"
        )
    }

    pub(super) fn has_made(&self, transactions: &[u32]) -> bool {
        transactions.iter().any(|id| self.transactions.contains(id))
    }

    /// Runs the steps of an accident with a few writes between them, and returns the script.
    pub(super) async fn run_among(&mut self, site: &Site, random: &mut Rng, steps: &[String]) -> String {
        let (mut script, mut writes) = (String::new(), Vec::new());
        for (number, step) in steps.iter().enumerate() {
            if number > 0 && random.usize(..steps.len()) < 3 {
                let write = self.draw(random, true);
                // Nothing tells a delete from those of the loop, unless its transaction does something else too.
                let more = if self.family == Family::Loop { "UPDATE teams SET a = a WHERE id = 400;" } else { "" };
                let returning = format!("RETURNING {}, pg_current_xact_id()", writes.len());
                script += &format!("\nBEGIN; {more} {} {returning}; COMMIT;\n", write.build());
                writes.push(write);
            }
            script += step;
        }
        let output = site.live.run(&format!("\\set ON_ERROR_STOP off\nSET search_path = hit; {script}\nSELECT")).await;
        for (number, transaction) in output.lines().filter_map(|line| line.split_once('|')) {
            self.note(site, writes[number.parse::<usize>().unwrap()], transaction).await;
        }
        script
    }

    /// Returns the statements that have taken effect.
    pub(super) async fn run_one(&mut self, site: &Site, random: &mut Rng, will_merge: bool) -> String {
        let mut writes = vec![self.draw(random, will_merge)];
        if matches!(writes[0].effect, Effect::Insert(_)) && self.has_natural_keys && random.u8(..3) == 0 {
            writes.push(Write { effect: Effect::Delete, ..writes[0] });
        }
        let mut story = String::new();
        for write in writes {
            let transaction = write.run(site, "hit").await;
            if transaction.is_empty() {
                break;
            }
            self.note(site, write, &transaction).await;
            story += &format!("\n{};", write.build());
        }
        story
    }

    /// A merge can't tell a later write of the accident's own value from the damage, except in a row that was repaired before.
    fn draw(&self, random: &mut Rng, will_merge: bool) -> Write {
        if !self.repaired.is_empty() && random.u8(..3) == 0 {
            let (table, key) = self.repaired[random.usize(..self.repaired.len())];
            return Write { table, key, effect: Effect::Set("a", WRONG) };
        }
        let table = random.choice(["teams", "seats"]).unwrap();
        let key = random.i32(1..self.count_rows() + 3) + random.choice([0, 0, 0, 60]).unwrap();
        let value = if !will_merge && random.u8(..4) == 0 { WRONG } else { random.i32(1000..2000) };
        let is_new = self
            .done
            .iter()
            .any(|done| (done.table, done.key) == (table, key) && matches!(done.effect, Effect::Insert(_)));
        let effect = match random.u8(..6) {
            0..3 => Effect::Set(random.choice(["a", "b"]).unwrap(), value),
            // If a sequence makes the keys, a new row with the key of an old one is another thing.
            3 if self.has_natural_keys || !is_new => Effect::Delete,
            _ => Effect::Insert(
                random.i32(1..if table == "teams" { 3 * self.count_rows() } else { self.count_rows() + 3 }),
            ),
        };
        Write { table, key, effect }
    }

    async fn note(&mut self, site: &Site, write: Write, transaction: &str) {
        write.run(site, "spared").await;
        self.transactions.push(transaction.parse().unwrap());
        self.done.retain(|done| match (done.effect, write.effect) {
            _ if (done.table, done.key) != (write.table, write.key) => true,
            (Effect::Set(one, _), Effect::Set(other, _)) => one != other,
            (Effect::Insert(_), Effect::Set(..)) => true,
            _ => false,
        });
        self.done.push(write);
    }

    /// Forgets the writes that the accident itself has destroyed.
    pub(super) async fn forget_destroyed(&mut self, site: &Site) {
        let mut lasting = Vec::new();
        for write in &self.done {
            if site.live.run(&format!("SELECT {}", write.build_check(&format!("hit.{}", write.table)))).await == "t" {
                lasting.push(*write);
            }
        }
        self.done = lasting;
    }

    /// The texts have the rows before an undo, after it, and in `spared`.
    pub(super) fn note_repaired(&mut self, damaged: &str, rows: &str, spared: &str) {
        let has = |text: &str, row: &str| text.lines().any(|line| line == row);
        for row in rows.lines().filter(|row| !has(damaged, row) && has(spared, row)) {
            let table = if row.starts_with("teams") { "teams" } else { "seats" };
            self.repaired.push((table, row.split('|').nth(1).unwrap().parse().unwrap()));
        }
    }

    /// The writes that are neither in their table nor saved. No saved row can show a delete, so the undo must say that it `has_doubts`.
    pub(super) async fn list_lost(&mut self, site: &Site, has_doubts: bool) -> String {
        self.done.retain(|write| !(has_doubts && write.effect == Effect::Delete));
        let saved = "SELECT oid::regclass FROM pg_class WHERE relnamespace::regnamespace::text LIKE 'pgherd_saved%'
            AND relname IN ('teams_' || 'hit.teams'::regclass::oid, 'seats_' || 'hit.seats'::regclass::oid)";
        let saved = site.live.run(saved).await;
        let build = |write: &Write| {
            let own = format!("hit.{}", write.table);
            let saved = saved.lines().filter(|name| name.contains(write.table) && write.effect != Effect::Delete);
            let checks: Vec<String> = saved.chain([own.as_str()]).map(|table| write.build_check(table)).collect();
            format!("SELECT $${}$$ WHERE NOT ({});", write.build(), checks.join(" OR "))
        };
        site.live.run(&self.done.iter().map(build).collect::<String>()).await
    }
}

impl Write {
    /// The column besides the key that an insert fills, with the value.
    fn name_other(&self, value: i32) -> (&'static str, String) {
        if self.table == "teams" { ("code", format!("'c{value}'")) } else { ("team", value.to_string()) }
    }

    fn build(&self) -> String {
        let Self { table, key, .. } = *self;
        match self.effect {
            Effect::Set(column, value) => format!("UPDATE {table} SET {column} = {value} WHERE id = {key}"),
            Effect::Insert(value) => {
                format!("INSERT INTO {table} VALUES ({key}, {}, 999, 999)", self.name_other(value).1)
            }
            Effect::Delete if table == "teams" => {
                format!("DELETE FROM teams WHERE id = {key} AND id NOT IN (SELECT team FROM seats WHERE team > 0)")
            }
            Effect::Delete => format!("DELETE FROM seats WHERE id = {key}"),
        }
    }

    /// The condition that this table shows the write.
    fn build_check(&self, table: &str) -> String {
        let row = format!("SELECT FROM {table} WHERE id = {}", self.key);
        match self.effect {
            Effect::Set(column, value) => format!("EXISTS ({row} AND {column} = {value})"),
            Effect::Insert(value) => {
                let (column, value) = self.name_other(value);
                format!("EXISTS ({row} AND {column} = {value})")
            }
            Effect::Delete => format!("NOT EXISTS ({row})"),
        }
    }

    /// Returns the number of its transaction, or nothing if it has changed no row.
    async fn run(&self, site: &Site, schema: &str) -> String {
        let statement = format!("{} RETURNING pg_current_xact_id()", self.build());
        site.live.run(&format!("\\set ON_ERROR_STOP off\nSET search_path = {schema}; {statement};\nSELECT")).await
    }
}
