//! The set of hard databases comes back equal by a database restore, and by the undo of a drop.

use pgherd_test_kit::hard::{self, Case, Description, Way};

use super::{
    database_restores::{end_loads, open_look, restore_database},
    postgres::Postgres,
    scene::{Flags, Planned, Scene},
    site::Site,
};
use crate::error::{Error, Result};

/// The others take seconds together.
const SLOW: &str = "many_tables";

/// Returns all that the user was told.
async fn bring_back(way: Way, site: &Site, look: &Postgres, case: &Case) -> Result<String> {
    if way == Way::DatabaseRestore {
        let report = restore_database(site, look, &case.database).await?.report;
        return Ok([report.left, report.notes].concat().join(" "));
    }
    let drop = site.list(u64::MAX, None).await.remove(0);
    let accident = Scene::without_copy(site, drop.id).find_accident().await;
    let (undo, outcome) = Planned::new(site, (look, None), accident, Flags::default()).await?.apply().await?;
    Ok([outcome.left, undo.notes].concat().join(" "))
}

async fn list_faults(way: Way, site: &Site, look: &Postgres, case: &Case, before: &Description) -> Vec<String> {
    let live = |name: &str| site.live.client(name);
    case.run_later(&live).await.unwrap();
    if way == Way::Undo {
        site.skip_the_past();
        case.drop_database(&live).await.unwrap();
    }
    let mut outcome = bring_back(way, site, look, case).await;
    if let Err(Error::Refused(why)) = &outcome
        && case.accepts_refusal(way, why)
    {
        if !case.apply_remedy(way, &live).await.unwrap() {
            return Vec::new();
        }
        outcome = bring_back(way, site, look, case).await;
    }
    end_loads(site).await;
    let told = match outcome {
        Ok(told) => told,
        Err(error) => return vec![error.to_string()],
    };
    let untold = case.list_named(way).into_iter().filter(|words| !told.contains(words));
    let mut faults = Vec::from_iter(untold.map(|words| format!("nothing has named {words}")));
    faults.extend(case.list_differences(way, before, &case.describe(&live).await.unwrap()));
    faults
}

async fn check_all(way: Way, is_wanted: fn(&Case) -> bool) {
    let site = Site::with("").await;
    let live = |name: &str| site.live.client(name);
    site.live.sql("DROP DATABASE shop");
    let mut cases = hard::list_cases(&live).await.unwrap();
    cases.retain(|case| case.applies_to(way) && is_wanted(case));
    for case in &cases {
        case.build(&live).await.unwrap();
    }
    let (look, mut faults) = (open_look(&site).await, Vec::new());
    for case in &cases {
        let before = case.describe(&|name: &str| look.client(name)).await.unwrap();
        let found = list_faults(way, &site, &look, case, &before).await;
        faults.extend(found.into_iter().map(|fault| format!("{}: {fault}", case.name)));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_hard_database_is_equal_after_its_restore() {
    check_all(Way::DatabaseRestore, |case| case.name != SLOW).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_each_hard_database_is_equal_after_the_undo_of_its_drop() {
    check_all(Way::Undo, |_| true).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_more_tables_than_the_primary_has_locks_for_are_restored() {
    check_all(Way::DatabaseRestore, |case| case.name == SLOW).await;
}
