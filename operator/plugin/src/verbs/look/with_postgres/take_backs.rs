//! An undo can be taken back, and works with a schema of saved rows that has no record.

use pgherd_loader::{
    runner::messages::Request,
    undo::{Counts, take_back::TakeBackPlan},
};

use super::{
    claims::{NEWSLETTER, build_loop, stage_range},
    database_restores::assert_refused,
    leftovers::expect_left,
    pod::ignore,
    site::{Flags, Scene, Shop, Site},
};
use crate::{
    cli::Inclusion,
    error::{Error, Result},
    verbs::look::runner::Runner,
};

async fn plan_take_back(site: &Site, scene: &Scene<'_>) -> Result<Runner> {
    let mut runner = Runner::start(&site.live, &[]).await?;
    runner.ask::<TakeBackPlan>(&Request::TakeBack { id: scene.id }, &ignore).await.map(|_| runner)
}

pub(super) async fn try_take_back(site: &Site, scene: &Scene<'_>) -> Result<Vec<(String, Counts)>> {
    plan_take_back(site, scene).await?.proceed(true, &ignore).await
}

/// Returns the number of the rows that stay.
async fn take_back(site: &Site, scene: &Scene<'_>) -> i64 {
    let tables = try_take_back(site, scene).await.unwrap();
    tables.iter().map(|(_, counts)| counts.changed_since).sum()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_undo_and_a_merge_are_taken_back_and_can_be_done_again() {
    let site = Site::new().await;
    let before = site.live.dump();
    let scene = site
        .stage("BEGIN; DELETE FROM users WHERE id = 1; UPDATE users SET phone = NULL; TRUNCATE visits; COMMIT")
        .await;
    let damaged = site.live.dump();
    for _ in 0..2 {
        expect_left(&scene.undo().await.unwrap().1, &[]);
        site.live.dump().assert_same(&before, "the undo");
        assert_eq!(take_back(&site, &scene).await, 0);
        site.live.dump().assert_same(&damaged, "the undo that was taken back");
    }
    assert!(matches!(try_take_back(&site, &scene).await, Err(Error::NotFound(_))));
    drop(scene);

    let scene =
        site.stage("BEGIN; UPDATE comments SET body = 'wrong'; INSERT INTO comments (post) VALUES (1); COMMIT").await;
    site.live.run("UPDATE comments SET post = 1 WHERE id = 1").await;
    let damaged = site.live.dump();
    expect_left(&scene.merge().await.unwrap().1, &[]);
    assert_eq!(take_back(&site, &scene).await, 0);
    site.live.dump().assert_same(&damaged, "the merge that was taken back");
    assert!(!scene.find_accident().await.newest.has_had_undo());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn to_take_an_undo_back_reverses_no_later_write_and_publishes_no_saved_row() {
    let site = Site::with(&format!("{NEWSLETTER} RESET ROLE; CREATE PUBLICATION everything FOR ALL TABLES")).await;
    let scene = stage_range(&site, "DELETE FROM members WHERE id <= 101").await;
    assert_eq!(scene.undo().await.unwrap().1.publication.unwrap(), "everything");
    assert_eq!(site.live.run("SELECT count(*) FROM pg_publication_tables").await, "3");
    let since = "ALTER TABLE members ADD note text; UPDATE members SET note = 'new' WHERE id = 1;
        INSERT INTO subscriptions VALUES (2, 9); DELETE FROM members WHERE id = 3";
    site.live.run(since).await;
    assert_eq!(take_back(&site, &scene).await, 4);
    let facts = "SELECT string_agg(id::text, ' ' ORDER BY id) FROM members WHERE id <= 101; SELECT member, list FROM subscriptions WHERE member <= 101";
    assert_eq!(site.live.run(facts).await, "1 2\n2|9");

    expect_left(&scene.undo().await.unwrap().1, &[]);
    let facts = "SELECT count(*), bool_or(id = 3), count(*) FILTER (WHERE note = 'new'), (SELECT count(*) FROM subscriptions) FROM members";
    assert_eq!(site.live.run(facts).await, "339|f|1|340");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn without_the_record_of_the_earlier_undo_a_repeated_one_is_not_exact() {
    let site = Site::with(NEWSLETTER).await;
    let scene =
        stage_range(&site, "BEGIN; UPDATE subscriptions SET status = 'confirmed'; DELETE FROM bounces; COMMIT").await;
    site.live.run("UPDATE subscriptions SET seen = 1 WHERE member = 1").await;
    let schema = scene.undo().await.unwrap().1.saved_in.unwrap();
    site.live.run(&format!("DROP SCHEMA {schema} CASCADE; DELETE FROM bounces WHERE id = 1")).await;
    let left = ["public.bounces lacks the old values of 1 row: (id)=(1).", "An earlier undo has left no record"];
    expect_left(&scene.merge().await.unwrap().1, &left);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_list_shows_the_last_batch_and_a_key_that_was_used_again() {
    let site = Site::with(NEWSLETTER).await;
    let before = site.live.dump();
    let scene =
        stage_range(&site, &build_loop("0..3", &["DELETE FROM subscriptions WHERE (member - 1) / 100 = n"])).await;
    let flags = Flags::default();
    expect_left(&scene.run(flags).await.unwrap().1, &["left out: public.subscriptions had 40 rows deleted"]);
    site.live.run("INSERT INTO subscriptions VALUES (333, 1); DELETE FROM subscriptions WHERE member = 333").await;
    let outcome = scene.run(Flags { neighbours: Some(Inclusion::Similar), ..flags }).await.unwrap().1;
    expect_left(&outcome, &["inserted into public.subscriptions and deleted again"]);
    site.live.dump().assert_same(&before, "the batches");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_plan_waits_for_the_user_without_a_session_and_is_refused_once_it_is_out_of_date() {
    let site = Site::with("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1), (2)").await;
    let scene = site.stage("DELETE FROM orders").await;
    let late = scene.plan(Flags::default()).await.unwrap();
    site.live.await_answer("SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'pgherd%'", "0").await;
    scene.undo().await.unwrap();
    assert_refused(late.apply().await, "another command has undone");

    let late = plan_take_back(&site, &scene).await.unwrap();
    take_back(&site, &scene).await;
    scene.undo().await.unwrap();
    assert_refused(late.proceed::<Vec<(String, Counts)>>(true, &ignore).await, "or taken that back");
    assert_eq!(site.live.run("SELECT count(*) FROM orders").await, "2");

    take_back(&site, &scene).await;
    let late = scene.plan(Flags::default()).await.unwrap();
    site.live
        .run("\\connect postgres\nALTER DATABASE shop RENAME TO former; CREATE DATABASE shop TEMPLATE former")
        .await;
    assert_refused(late.apply().await, "shop was replaced");
    assert_eq!(site.live.run("SELECT count(*) FROM orders").await, "0");
}
