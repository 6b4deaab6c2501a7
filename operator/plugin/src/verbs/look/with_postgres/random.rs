//! Draws an accident and other writes, and compares the undo's result with tables that got only the other writes.
//!
//! A result without damage must have the same rows as those tables. Each other write must be in its table or among the saved rows.
//! `PGHERD_SEEDS=7..8` repeats one seed.

mod accidents;
mod writes;

use std::ops::Range;

use fastrand::Rng;
use pgherd_loader::{accident::loss::list_shown, entry_id::EntrySpan};

use self::{
    accidents::{Drawn, Family},
    writes::Writes,
};

use super::site::{Scene, Shop, Site};
use crate::{cli::Inclusion, error::Error};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_result_without_damage_is_exact_and_none_loses_a_later_write() {
    try_seeds(0..4).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_many_more_accidents_are_drawn() {
    try_seeds(choose_seeds(4..52)).await;
}

pub(super) fn choose_seeds(usual: Range<u64>) -> Range<u64> {
    let chosen = std::env::var("PGHERD_SEEDS").ok();
    let chosen = chosen.as_ref().map(|text| text.split_once("..").expect("PGHERD_SEEDS is a range such as 7..8"));
    chosen.map_or(usual, |(first, end)| first.parse().unwrap()..end.parse().unwrap())
}

/// How the last undo of one accident has ended.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    Undone,
    /// The rows are right, but the undo could not know that.
    ExactWithDoubts,
    PartlyUndone,
    Refused,
}

async fn try_seeds(seeds: Range<u64>) {
    let (mut endings, is_many) = (Vec::new(), seeds.end - seeds.start >= 40);
    // Each copy replays all WAL since the site's backup.
    for some in seeds.collect::<Vec<_>>().chunks(6) {
        let site = Site::with("").await;
        for seed in some {
            endings.extend(try_seed(&site, *seed).await);
        }
    }
    let [undone, doubted, partly, refused] =
        [Ending::Undone, Ending::ExactWithDoubts, Ending::PartlyUndone, Ending::Refused]
            .map(|kind| endings.iter().filter(|ending| **ending == kind).count());
    println!(
        "Of {} accidents, {undone} were undone exactly, {doubted} exactly but with doubts, {partly} partly, and {refused} not at all.",
        endings.len()
    );
    assert!(!is_many || 3 * undone > endings.len() && partly > 0, "caution must not replace repair");
}

/// None if the accident has changed no rows.
async fn try_seed(site: &Site, seed: u64) -> Option<Ending> {
    let mut random = Rng::with_seed(seed);
    let family = [Family::Transactions, Family::Batches, Family::Transactions, Family::Loop][(seed % 4) as usize];
    let mut writes = Writes::new(family, random.bool());
    let reset = ["hit", "spared"].map(|schema| {
        let tables = writes.build_tables();
        format!("DROP SCHEMA IF EXISTS {schema} CASCADE; CREATE SCHEMA {schema}; SET search_path = {schema}; {tables}")
    });
    site.live.run(&reset.concat()).await;
    site.forget_the_past();
    let Drawn { steps, min_rows } = family.draw(&mut random);
    let mut story = format!("seed {seed}: {}", writes.run_among(site, &mut random, &steps).await);
    writes.forget_destroyed(site).await;
    let list = site.list(min_rows, None).await;
    let ids = list_shown(&list, min_rows).into_iter().map(|loss| loss.id);
    let first = ids.clone().map(|id| id.first).min_by_key(|id| id.position)?;
    let last = ids.map(|id| id.last.unwrap_or(id.first)).max_by_key(|id| id.position).filter(|last| *last != first);
    let scene = site.open_scene(EntrySpan { first, last }, min_rows).await;

    let mut merges: Vec<bool> = random.choice([&[false][..], &[true], &[false, true], &[true, true]]).unwrap().into();
    let (mut ending, mut neighbours, will_merge) = (Ending::Refused, None, merges.contains(&true));
    while !merges.is_empty() {
        let merge = merges.remove(0);
        for _ in 0..random.usize(..5) {
            story += &writes.run_one(site, &mut random, will_merge).await;
        }
        story += &format!("\n-- undo with merge: {merge}, neighbours: {neighbours:?}");
        ending = undo_and_check(site, &scene, (merge, neighbours), &mut writes, &story).await;
        if neighbours.is_none() && ending != Ending::Undone && wants_similar(&scene, &writes).await {
            neighbours = Some(Inclusion::Similar);
            merges.insert(0, merge);
        }
    }
    println!("seed {seed}, {family:?}: {ending:?}");
    Some(ending)
}

/// The user includes the similar neighbours if there are some, and if none of them is a write of the application.
async fn wants_similar(scene: &Scene<'_>, writes: &Writes) -> bool {
    let (chosen, more) = (scene.find_accident().await, scene.with_neighbours(Some(Inclusion::Similar)).await);
    more.losses.len() > chosen.losses.len() && !more.losses.iter().any(|loss| writes.has_made(&loss.transactions))
}

async fn undo_and_check(
    site: &Site,
    scene: &Scene<'_>,
    (merge, neighbours): (bool, Option<Inclusion>),
    writes: &mut Writes,
    story: &str,
) -> Ending {
    let damaged = read_rows(site, "hit").await;
    let result = scene.run_as_predicted(merge, neighbours).await;
    let (rows, spared) = (read_rows(site, "hit").await, read_rows(site, "spared").await);
    writes.note_repaired(&damaged, &rows, &spared);
    let has_doubts = result.as_ref().is_ok_and(|outcome| !outcome.doubts.is_empty());
    assert_eq!(writes.list_lost(site, has_doubts).await, "", "{story}\n{result:?}");
    match result {
        Ok(outcome) if outcome.left.is_empty() => {
            assert_eq!(rows, spared, "{story}");
            Ending::Undone
        }
        Ok(outcome) => {
            println!("  {}", outcome.left.join("\n  "));
            if rows == spared { Ending::ExactWithDoubts } else { Ending::PartlyUndone }
        }
        Err(Error::Refused(why)) => {
            println!("  {why}");
            assert_eq!(rows, damaged, "{story}");
            Ending::Refused
        }
        Err(error) => panic!("{story}: {error}"),
    }
}

/// Each line begins with the table and the key.
async fn read_rows(site: &Site, schema: &str) -> String {
    let read = ["teams", "seats"].map(|table| format!("SELECT '{table}', * FROM {schema}.{table} ORDER BY id;"));
    site.live.run(&read.concat()).await
}
