//! An undo that leaves damage says so, and a merge repairs what can be repaired.

use pgherd_loader::{entry_id::EntrySpan, undo::plan::UndoOutcome};

use super::{
    site::{Shop, Site},
    undos::expect_refusal,
};

pub(super) fn expect_left(outcome: &UndoOutcome, words: &[&str]) {
    let left = outcome.left.join("\n");
    assert!(outcome.left.len() == words.len() && words.iter().all(|words| left.contains(words)), "{words:?}: {left}");
}

/// Counts the saved rows of a table by their reasons.
async fn count_saved(site: &Site, outcome: &UndoOutcome, table: &str) -> String {
    let schema = outcome.saved_in.as_ref().unwrap();
    let find = format!(
        "SELECT format('SELECT pgherd_reason, count(*) FROM {schema}.{table}_%s GROUP BY 1 ORDER BY 1', '{table}'::regclass::oid)"
    );
    site.live.run(&format!("{find} \\gexec")).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_merge_reverts_the_columns_of_rows_that_are_in_use() {
    let site = Site::new().await;
    let scene = site.stage("UPDATE users SET phone = 'same', score = score * 100").await;
    site.live
        .run("UPDATE users SET profile = '[]' WHERE id <= 50; UPDATE users SET score = score + 1 WHERE id = 200")
        .await;
    expect_left(&scene.undo_as_predicted(false).await.unwrap(), &["may still have the accident's values in 51 rows"]);
    assert!(scene.find_accident().await.newest.is_partly_undone);

    let outcome = scene.undo_as_predicted(true).await.unwrap();
    expect_left(&outcome, &["newer values in 1 row, which may be computed from the accident's: (id)=(200)."]);
    let facts = "SELECT count(*) FILTER (WHERE phone = '555-' || id), count(*) FILTER (WHERE profile::text = '[]'),
        string_agg(score::text, ' ') FILTER (WHERE score <> id) FROM users";
    assert_eq!(site.live.run(facts).await, "599|50|20001");
    assert_eq!(count_saved(&site, &outcome, "users").await, "before the merge|51\nbefore the undo|548\nnot repaired|1");
    // The default privileges of the shop would give it to others.
    let readers = "SELECT DISTINCT has_table_privilege('reader', oid, 'SELECT'), has_schema_privilege('clerk', relnamespace, 'CREATE')
        FROM pg_class WHERE relkind = 'r' AND relnamespace::regnamespace::text LIKE 'pgherd_saved%' AND relname <> 'pgherd_undos'";
    assert_eq!(site.live.run(readers).await, "f|f");

    site.live.run("UPDATE users SET score = 200 WHERE id = 200").await;
    expect_left(&scene.merge().await.unwrap().1, &[]);
    assert!(scene.find_accident().await.newest.is_undone);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_same_wrong_update_twice_is_undone_by_a_merge_or_as_a_range() {
    let site = Site::new().await;
    let (before, update) = (site.live.dump(), "UPDATE comments SET body = 'lost'");
    let scene = site.stage(update).await;
    site.live.run(update).await;
    let second = "left out: public.comments had 1,900 rows updated";
    expect_left(&scene.undo().await.unwrap().1, &["values in 1,900 rows", second]);
    expect_left(&scene.merge().await.unwrap().1, &["written the accident's values again to 1,900 rows", second]);
    site.live.dump().assert_same(&before, "the merge");
    drop(scene);

    site.forget_the_past();
    let first = site.stage(update).await.id.first;
    let last = site.stage(&format!("{update}; DELETE FROM comments WHERE id < 9")).await;
    assert!(last.find_accident().await.warnings[0].contains("had 1,900 rows updated. If the accident began there"));
    let range = EntrySpan { first, last: Some(last.id.first) };
    drop(last);
    expect_left(&site.open_scene(range, 1).await.undo_as_predicted(false).await.unwrap(), &[]);
    site.live.dump().assert_same(&before, "the range");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_merge_sets_a_row_whose_key_is_taken_aside_with_all_that_refers_to_it() {
    let site = Site::new().await;
    let before = site.live.dump();
    let scene = site.stage("TRUNCATE users RESTART IDENTITY CASCADE").await;
    site.live.run("INSERT INTO users (email) VALUES ('newcomer')").await;
    let outcome = scene.undo_as_predicted(true).await.unwrap();
    assert!(outcome.left[0].ends_with("the key is now in use by another row: (id)=(1)."), "{outcome:?}");
    let facts =
        "SELECT count(*), (SELECT string_agg(team, ' ') FROM memberships), (SELECT count(*) FROM comments) FROM users";
    assert_eq!(site.live.run(facts).await, "599|guests|0");
    assert_eq!(count_saved(&site, &outcome, "memberships").await, "not restored|1");

    site.live.run("DELETE FROM users WHERE id = 1").await;
    expect_left(&scene.undo_as_predicted(false).await.unwrap(), &[]);
    site.live.dump().assert_same(&before, "the repeated undo");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn rows_that_the_accident_added_are_never_doubled_and_stay_if_they_are_in_use() {
    let site = Site::new().await;
    let scene = site.stage("BEGIN; DELETE FROM posts; INSERT INTO posts (id) VALUES (201), (202), (203); COMMIT").await;
    site.live.run("INSERT INTO comments (post) VALUES (201); UPDATE posts SET author = 9 WHERE id = 202").await;
    expect_refusal(&site, &scene, "has also added 3 rows to public.posts").await;
    let outcome = scene.undo_as_predicted(true).await.unwrap();
    expect_left(
        &outcome,
        &["refers to it by comments_post_fkey: (id)=(201).", "added and somebody changed since: (id)=(202)."],
    );
    assert_eq!(
        site.live.run("SELECT count(*), max(id), (SELECT count(*) FROM comments) FROM posts").await,
        "102|202|1901"
    );
    assert_eq!(count_saved(&site, &outcome, "posts").await, "removed|1");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn all_else_that_the_accident_did_is_named() {
    let site = Site::new().await;
    site.live
        .run("CREATE TABLE files (id int PRIMARY KEY, content oid); INSERT INTO files VALUES (1, 4711), (2, 99)")
        .await;
    let script = "BEGIN; DELETE FROM files; SELECT lo_unlink(4711); INSERT INTO visits (page) VALUES ('marker');
        CREATE TABLE extra (); REVOKE SELECT ON notes FROM reader; COMMIT";
    let outcome = site.stage(script).await.undo_as_predicted(false).await.unwrap();
    let left = [
        "don't come back: 4711.",
        "public.visits still has 1 row",
        "stay: table public.extra.",
        "table public.notes stays as it is",
    ];
    expect_left(&outcome, &left);

    let script = "DELETE FROM comments WHERE id <= 60; UPDATE comments SET body = 'new' WHERE id = 70; DELETE FROM comments WHERE id <= 120";
    let scene = site.stage_with(script, 100).await;
    expect_left(&scene.undo().await.unwrap().1, &["Others updated 1 row of public.comments during the accident"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_undo_beside_the_damaged_database_can_be_repeated_in_place() {
    let site = Site::new().await;
    let before = site.live.dump();
    let scene = site.stage("DROP TABLE memberships").await;
    site.live.run("CREATE TABLE memberships AS SELECT 1 AS member").await;
    expect_left(&scene.undo().await.unwrap().1, &["only in shop_restored"]);
    site.live.run("DROP TABLE memberships").await;
    expect_left(&scene.undo().await.unwrap().1, &[]);
    site.live.dump().assert_same(&before, "the second undo");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_table_that_was_created_again_is_filled_and_its_orphans_wait_for_their_parents() {
    let seats = "CREATE TABLE seats (id int PRIMARY KEY, team int REFERENCES teams)";
    let site = Site::with(&format!("CREATE TABLE teams (id int PRIMARY KEY); {seats}; INSERT INTO teams VALUES (1), (2); INSERT INTO seats VALUES (1, 1), (2, 2)")).await;
    let before = site.live.dump();
    let scene = site.stage("DROP TABLE seats").await;
    site.live.run(&format!("{seats}; DELETE FROM teams WHERE id = 2")).await;
    for _ in 0..2 {
        expect_left(&scene.merge().await.unwrap().1, &["seats_team_fkey refers is missing: (id)=(2)."]);
    }
    site.live.run("INSERT INTO teams VALUES (2)").await;
    expect_left(&scene.undo().await.unwrap().1, &[]);
    site.live.dump().assert_same(&before, "the repeated undo");
}

#[tokio::test]
#[ignore = "needs PostgreSQL 18: make test-parts PARTS=postgres-18"]
async fn on_request_a_key_without_overlaps_is_a_key() {
    let site = Site::with(
        "CREATE TABLE rates (room int4range, days daterange, price int, PRIMARY KEY (room, days WITHOUT OVERLAPS));
        INSERT INTO rates VALUES ('[1,2)', '[2026-01-01,2026-02-01)', 1), ('[1,2)', '[2026-02-01,2026-03-01)', 2)",
    )
    .await;
    let before = site.live.dump();
    expect_left(&site.stage("UPDATE rates SET price = 0").await.undo().await.unwrap().1, &[]);
    site.live.dump().assert_same(&before, "the update");
    let scene = site.stage("DELETE FROM rates").await;
    site.live.run("INSERT INTO rates VALUES ('[1,2)', '[2026-01-10,2026-01-20)', 3)").await;
    expect_refusal(&site, &scene, "rates_pkey allows only once").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_partition_that_comes_back_detached_is_only_partly_undone() {
    let site = Site::new().await;
    drop(site.stage("ALTER TABLE events DETACH PARTITION events_2026; DROP TABLE events_2026").await);
    let list = site.list(1, None).await;
    let table = list.iter().find(|loss| loss.table.as_deref() == Some("events_2026")).unwrap();
    expect_left(&site.open_scene(table.id, 1).await.undo().await.unwrap().1, &["part of the burst"]);

    drop(site.stage("DROP TABLE visits; DROP TABLE memberships").await);
    let list = site.list(1, None).await;
    let table = list.iter().find(|loss| loss.table.as_deref() == Some("memberships")).unwrap();
    expect_left(&site.open_scene(table.id, 1).await.undo().await.unwrap().1, &[]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_undo_of_a_migration_says_how_to_tell_the_tool_that_has_applied_it() {
    let site = Site::with("CREATE TABLE django_migrations (name text); CREATE TABLE polls AS SELECT 1 AS id").await;
    for (accident, has_advice) in [
        ("DELETE FROM polls", false),
        ("BEGIN; DROP TABLE polls; INSERT INTO django_migrations VALUES ('0002'); COMMIT", true),
    ] {
        let notes = site.stage(accident).await.undo().await.unwrap().0.notes.concat();
        assert_eq!(notes.contains("migrate --fake"), has_advice, "{accident}: {notes}");
    }
}
