//! The accidents that the random test draws.

use fastrand::Rng;

/// The only value that an accident writes into `a` or `b`, apart from negative ones.
pub(super) const WRONG: i32 = 77;
/// The size of a batch, and the limit of the list that shows batches and loops.
const BATCH: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Family {
    /// One or two transactions of any kind, on small tables.
    Transactions,
    /// Batches, whose last one is too small for the list.
    Batches,
    /// A loop with one transaction for each table, of which the list shows only one table.
    Loop,
}

pub(super) struct Drawn {
    /// The application may write between any two of them.
    pub steps: Vec<String>,
    pub min_rows: u64,
}

impl Family {
    pub(super) fn draw(self, random: &mut Rng) -> Drawn {
        match self {
            Self::Transactions => Drawn { steps: vec![draw_transactions(random)], min_rows: 1 },
            Self::Batches => Drawn { steps: draw_batches(random), min_rows: BATCH },
            Self::Loop => Drawn { steps: draw_loop(random), min_rows: BATCH },
        }
    }
}

/// A last batch of one row is not drawn, because nothing tells it from a write of the application.
fn draw_batches(random: &mut Rng) -> Vec<String> {
    let (table, deletes) = (random.choice(["teams", "seats"]).unwrap(), random.bool());
    let mut sizes = vec![BATCH; random.usize(1..4)];
    sizes.extend(random.choice([None, Some(2), Some(7), Some(30)]).unwrap());
    let build = |size: u64| {
        let rows = format!("id IN (SELECT id FROM {table} WHERE b IS DISTINCT FROM {WRONG} ORDER BY id LIMIT {size})");
        match deletes {
            true => format!("DELETE FROM {table} WHERE {rows};"),
            false => format!("UPDATE {table} SET a = {WRONG}, b = {WRONG} WHERE {rows};"),
        }
    };
    sizes.into_iter().map(build).collect()
}

/// Without its first statement, the cascade deletes the seats.
fn draw_loop(random: &mut Rng) -> Vec<String> {
    let deletes_seats = random.u8(..3) > 0;
    let build = |team: u32| {
        let seats = if deletes_seats { format!("DELETE FROM seats WHERE team = {team};") } else { String::new() };
        format!("{seats} DELETE FROM teams WHERE id = {team};")
    };
    (1..random.u32(105..130)).map(build).collect()
}

/// One or two transactions.
fn draw_transactions(random: &mut Rng) -> String {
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
