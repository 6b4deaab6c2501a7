//! An undo claims only what it knows, and guesses in the safe direction. The accidents happen in a newsletter's database.

use pgherd_loader::{accident::loss::list_shown, entry_id::EntrySpan};

use super::{
    leftovers::expect_left,
    site::{Scene, Shop, Site},
};
use crate::cli::Inclusion;

pub(super) const NEWSLETTER: &str = "SET ROLE app;
    CREATE TABLE members (id serial PRIMARY KEY, email text, is_active bool);
    CREATE TABLE subscriptions (member int REFERENCES members ON DELETE CASCADE, list int, status text, seen int, PRIMARY KEY (member, list));
    CREATE TABLE bounces (id serial PRIMARY KEY, member int REFERENCES members ON DELETE CASCADE);
    INSERT INTO members (email) SELECT n || '@example.org' FROM generate_series(1, 340) n;
    INSERT INTO subscriptions SELECT id, 1, 'unconfirmed', 0 FROM members;
    INSERT INTO bounces (member) SELECT id FROM members WHERE id % 11 = 0;";
pub(super) const MIN_ROWS: u64 = 100;

/// Runs the statements for each `n`, and commits after each of them.
pub(super) fn build_loop(numbers: &str, statements: &[&str]) -> String {
    format!("DO $$ BEGIN FOR n IN {numbers} LOOP {}; COMMIT; END LOOP; END $$;", statements.join("; COMMIT; "))
}

/// Runs the script, and opens the range over all new entries of the list.
pub(super) async fn stage_range<'a>(site: &'a Site, script: &str) -> Scene<'a> {
    site.live.run(script).await;
    let list = site.list(MIN_ROWS, None).await;
    let mut shown = list_shown(&list, MIN_ROWS);
    shown.retain(|loss| !loss.has_had_undo());
    let first = shown.iter().map(|loss| loss.id.first).min_by_key(|id| id.position).unwrap();
    let last = shown.iter().map(|loss| loss.id.last.unwrap_or(loss.id.first)).max_by_key(|id| id.position);
    site.open_scene(EntrySpan { first, last: last.filter(|last| *last != first) }, MIN_ROWS).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_last_batch_is_named_and_can_be_included() {
    let site = Site::with(NEWSLETTER).await;
    let before = site.live.dump();
    let scene =
        stage_range(&site, &build_loop("0..3", &["UPDATE members SET email = NULL WHERE (id - 1) / 100 = n"])).await;
    expect_left(&scene.undo().await.unwrap().1, &["left out: public.members had 40 rows updated in the transaction"]);
    expect_left(&scene.undo_with_similar().await, &[]);
    expect_left(&scene.run_as_predicted(true, Some(Inclusion::Similar)).await.unwrap(), &[]);
    site.live.dump().assert_same(&before, "the batches");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_third_table_of_a_loop_is_named_and_can_be_included() {
    let site = Site::with(NEWSLETTER).await;
    let before = site.live.dump();
    let steps = [
        "DELETE FROM bounces WHERE member = n",
        "DELETE FROM subscriptions WHERE member = n",
        "DELETE FROM members WHERE id = n",
    ];
    let scene = stage_range(&site, &build_loop("1..120", &steps)).await;
    expect_left(&scene.undo().await.unwrap().1, &["left out: public.bounces had 10 rows deleted in 10 transactions"]);
    expect_left(&scene.undo_with_similar().await, &[]);
    site.live.dump().assert_same(&before, "the loop");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_merge_touches_only_the_rows_that_the_earlier_undo_left() {
    let site = Site::with(NEWSLETTER).await;
    let scene = stage_range(&site, "UPDATE subscriptions SET status = 'confirmed'").await;
    site.live.run("UPDATE subscriptions SET seen = 1 WHERE member <= 7").await;
    expect_left(&scene.undo().await.unwrap().1, &["values in 7 rows"]);
    site.live.run("UPDATE subscriptions SET status = 'confirmed' WHERE member IN (20, 21, 22)").await;
    expect_left(&scene.merge().await.unwrap().1, &[]);
    let facts = "SELECT string_agg(member::text, ' ' ORDER BY member) FILTER (WHERE status = 'confirmed'), sum(seen) FROM subscriptions";
    assert_eq!(site.live.run(facts).await, "20 21 22|7");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_undo_of_a_run_keeps_what_a_member_did_during_and_after_it() {
    let site = Site::with(NEWSLETTER).await;
    let purge = |numbers| build_loop(numbers, &["DELETE FROM subscriptions WHERE member = n"]);
    let leave = |member| {
        format!(
            "BEGIN; UPDATE members SET email = 'new' WHERE id = {member}; DELETE FROM subscriptions WHERE member = {member}; COMMIT;"
        )
    };
    let scene = stage_range(&site, &[purge("1..60"), leave(125), purge("61..120"), leave(300)].concat()).await;
    let outcome = scene.undo().await.unwrap().1;
    let facts = "SELECT string_agg(concat(id, email), ' ' ORDER BY id) FROM members WHERE id NOT IN (SELECT member FROM subscriptions)";
    assert_eq!(site.live.run(facts).await, "125new 300new");
    expect_left(&outcome, &[]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unlogged_table_that_has_lost_rows_is_named() {
    let views = "CREATE UNLOGGED TABLE views (member int REFERENCES members ON DELETE CASCADE); INSERT INTO views VALUES (1), (200)";
    let site = Site::with(&format!("{NEWSLETTER} {views}; CREATE UNLOGGED TABLE cache ()")).await;
    let scene = stage_range(&site, "DELETE FROM members WHERE id <= 101").await;
    expect_left(&scene.undo().await.unwrap().1, &["The delete may have cascaded to public.views."]);
    drop(scene);
    let scene = stage_range(&site, "TRUNCATE members CASCADE; TRUNCATE cache").await;
    let entries: Vec<String> = scene.find_accident().await.losses.iter().map(|loss| loss.describe()).collect();
    assert!(entries.contains(&"public.views was truncated, and is unlogged".to_owned()), "{entries:?}");
    expect_left(&scene.undo().await.unwrap().1, &["public.views was truncated too."]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn deleted_rows_of_a_table_without_a_key_come_back() {
    let media = "CREATE TABLE media (member int REFERENCES members ON DELETE CASCADE, file int, UNIQUE (member, file));
        INSERT INTO media VALUES (1, 1), (1, NULL), (1, NULL), (2, 1), (300, 1), (300, NULL)";
    let site = Site::with(&format!("{NEWSLETTER} {media}")).await;
    let before = site.live.dump();
    // The loop needs both copies. Its transactions have different cascades.
    for script in
        ["DELETE FROM members WHERE id <= 101".to_owned(), build_loop("1..120", &["DELETE FROM members WHERE id = n"])]
    {
        let scene = stage_range(&site, &script).await;
        expect_left(&scene.undo_as_predicted(false).await.unwrap(), &[]);
        site.live.dump().assert_same(&before, &script);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn later_writes_that_the_rows_do_not_show_make_the_result_inexact() {
    let site = Site::with(NEWSLETTER).await;
    let scene = stage_range(&site, "DELETE FROM subscriptions WHERE member <= 101").await;
    site.live.run("INSERT INTO subscriptions VALUES (5, 1); DELETE FROM subscriptions WHERE member = 5").await;
    for _ in 0..2 {
        expect_left(&scene.undo().await.unwrap().1, &["inserted into public.subscriptions and deleted again"]);
    }
    drop(scene);
    let scene = site.stage("DELETE FROM bounces").await;
    site.live.run("TRUNCATE bounces").await;
    expect_left(&scene.undo().await.unwrap().1, &["public.bounces was truncated again later"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn ordinary_traffic_between_batches_keeps_the_result_exact() {
    let site = Site::with(NEWSLETTER).await;
    let steps = [
        "UPDATE subscriptions SET status = NULL WHERE (member - 1) / 100 = n",
        "UPDATE subscriptions SET seen = seen + 1 WHERE member = 320",
        "INSERT INTO subscriptions VALUES (330, 2 + n, 'new')",
        "DELETE FROM subscriptions WHERE member = 335 + n",
    ];
    let scene = stage_range(&site, &build_loop("0..2", &steps)).await;
    expect_left(&scene.undo_as_predicted(false).await.unwrap(), &[]);
    assert_eq!(site.live.run("SELECT count(*), count(status), sum(seen) FROM subscriptions").await, "340|340|3");
}
