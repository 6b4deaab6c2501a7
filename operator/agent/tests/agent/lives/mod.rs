//! Lives of an archive, drawn from a seed and lived by real agents, PostgreSQL and MinIO. What the status shows in the end must restore
//! to what the ledger says, and after each step a replica must have its primary's rows. A seed fixes the steps, not their timing.
//!
//! `PGHERD_LIVES` and `PGHERD_FIRST` choose the seeds. `PGHERD_MUTANT` names a mutant to search seeds for.

mod ledger;
mod life;
mod script;
mod site;
mod stage;

use std::{env, sync::Mutex, thread};

use self::{
    life::Life,
    script::Mutant,
    stage::{SharedSetup, ran_on_stage},
};

/// A life waits most of the time.
const AT_ONCE: usize = 4;

/// Each mutant, a seed that catches it, and words of the failure.
const MUTANTS: [(Mutant, u64, &str); 5] = [
    (Mutant::NewestTimeline, 4, "goes back"),
    (Mutant::HistoriesOnce, 13, ".history"),
    (Mutant::WindowKept, 5, "the store has no backup"),
    (Mutant::TimeToPostgres, 5, "invalid database"),
    (Mutant::PresentTimeline, 4, "left == right"),
];

/// Runs the lives, each on a runtime that takes its agents along when it fails. Gives the failures.
fn run(lives: impl Iterator<Item = (u64, Option<Mutant>)> + Send) -> Vec<(u64, Option<Mutant>, String)> {
    let runtime = || tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let stage = runtime().block_on(SharedSetup::build());
    let (lives, failures) = (Mutex::new(lives), Mutex::new(Vec::new()));
    let next = || lives.lock().unwrap().next();
    let work = || {
        while let Some((seed, mutant)) = next() {
            let live = || runtime().block_on(Box::pin(Life::live(&stage, seed, mutant)));
            match std::panic::catch_unwind(std::panic::AssertUnwindSafe(live)) {
                Ok(()) => println!("life {seed} passed"),
                Err(panic) => {
                    let why = panic.downcast_ref::<String>().cloned().unwrap_or_default();
                    println!("life {seed} failed: {why}");
                    failures.lock().unwrap().push((seed, mutant, why));
                }
            }
        }
    };
    thread::scope(|scope| (0..AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    failures.into_inner().unwrap()
}

#[test]
fn what_the_status_shows_restores() {
    if ran_on_stage() {
        return;
    }
    let number = |name, usual: u64| env::var(name).map_or(usual, |text| text.parse().expect(name));
    let find = |name| MUTANTS.iter().map(|(mutant, ..)| *mutant).find(|mutant| format!("{mutant:?}") == name);
    let mutant = env::var("PGHERD_MUTANT").ok().map(|name| find(name).expect("PGHERD_MUTANT names no mutant"));
    let first = number("PGHERD_FIRST", 1);
    let failures = run((first..first + number("PGHERD_LIVES", 3)).map(|seed| (seed, mutant)));
    let seeds: Vec<u64> = failures.iter().map(|(seed, ..)| *seed).collect();
    assert!(seeds.is_empty(), "the lives {seeds:?} failed; repeat one by `make lives LIVES=1 FIRST=seed`");
}

#[test]
fn each_mutant_is_caught() {
    if ran_on_stage() {
        return;
    }
    let failures = run(MUTANTS.into_iter().map(|(mutant, seed, _)| (seed, Some(mutant))));
    for (mutant, seed, words) in MUTANTS {
        let is_caught = failures.iter().any(|(_, failed, why)| *failed == Some(mutant) && why.contains(words));
        assert!(is_caught, "life {seed} does not catch {mutant:?} with \"{words}\"");
    }
}
