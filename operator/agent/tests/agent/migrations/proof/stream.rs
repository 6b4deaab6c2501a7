//! Gaps in the stream of changes, and values that change without a row being sent.

use super::*;

const MORE: &str = "INSERT INTO users (name) SELECT 'more' FROM generate_series(1, 100)";
pub(super) const DROP_SLOT: &str =
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_type = 'logical'";
pub(super) const MAKE_SLOT: &str = "SELECT pg_create_logical_replication_slot('pgherd_migration_' || oid, 'pgoutput') FROM pg_database WHERE datname = 'app'";
const COPIES: &str = "SELECT pg_relation_filenode('users'), min(xmin::text::int8) FROM users";

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_slot_stays_lost_after_a_restart_until_the_user_forces_the_move() {
    let mut it = Migration::begin(Login::Ordinary, USERS).await;
    it.while_cut(&format!("{DROP_SLOT}; {MORE}")).await;
    await_failure(&it.own, &it.request, "has lost the migration's replication slot").await;
    it.there(&format!("{MAKE_SLOT}; {MORE}")).await;
    it.own = restart(it.own).await;
    it.assert_stays("has lost the migration's replication slot").await;

    it.request.options.force = true;
    let report = await_report(&it.own, &it.request, |report| report.phase == MigrationPhase::Leading).await;
    assert!(report.missing.iter().any(|missing| missing.contains("replication slot")), "{report:?}");
    assert_eq!(it.here("INSERT INTO users DEFAULT VALUES RETURNING id").await, "301");
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_that_nobody_has_seen_is_closed_by_a_second_copy_of_its_table() {
    let mut it = Migration::begin(
        Login::Superuser,
        &format!("{USERS}; CREATE TABLE post (author int PRIMARY KEY REFERENCES users)"),
    )
    .await;
    let first_copy = it.here(COPIES).await;
    it.while_cut("SELECT").await;
    it.arrive(MigrationGoal::Source).await;
    assert_eq!(it.here(COPIES).await, first_copy, "a mere reconnection copies nothing");

    it.while_cut(&format!("{DROP_SLOT}; {MORE}; {MAKE_SLOT}; {MORE}")).await;
    it.arrive(MigrationGoal::Here).await;
    assert_eq!(it.here("SELECT count(*) FROM users").await, "300");
    it.assert_equal(ALL_USERS).await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn values_that_each_server_has_computed_for_itself_are_copied_again() {
    let mut it = Migration::begin(Login::Ordinary, USERS).await;
    let change = format!(
        "{UNGUARDED}; ALTER TABLE users ADD token uuid NOT NULL DEFAULT gen_random_uuid(), ADD since timestamptz DEFAULT now()"
    );
    tokio::join!(it.there(&change), it.here(&change));
    it.arrive(MigrationGoal::Here).await;
    it.assert_equal(ALL_USERS).await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_the_source_rewrites_right_after_its_second_copy_is_copied_once_more() {
    let mut it = Migration::begin(Login::Ordinary, USERS).await;
    let rewrite = format!("{UNGUARDED}; ALTER TABLE users ALTER name TYPE text USING name || '!'");
    it.there(&rewrite).await;
    it.request.goal = MigrationGoal::Here;
    await_report(&it.own, &it.request, |report| report.message.iter().any(|it| it.contains("copied again"))).await;
    // The agent compares nothing until it is asked again.
    wait_while("the second copy is not done", async || it.here(ALL_USERS).await != it.there(ALL_USERS).await).await;
    it.there(&rewrite).await;
    it.arrive(MigrationGoal::Here).await;
    it.assert_equal(ALL_USERS).await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_a_client_has_written_here_is_named_and_keeps_its_rows() {
    let mut it = Migration::begin(Login::Superuser, USERS).await;
    it.here("INSERT INTO users VALUES (-1, 'only here')").await;
    it.assert_stays("public.users").await;
    assert_eq!(it.here("SELECT name FROM users WHERE id = -1").await, "only here");
    it.here("TRUNCATE pgherd_migration.written").await;
    it.arrive(MigrationGoal::Here).await;
    it.assert_equal(ALL_USERS).await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_changes_all_the_time_neither_blocks_the_move_nor_hides_a_difference() {
    let mut it = Migration::begin(Login::Superuser, harm::SHOP).await;
    let _writer = harm::start_writer(&it.source);
    wait_while("nobody writes", async || it.here("SELECT n > 10 FROM counter").await != "t").await;
    it.here(&format!("{UNGUARDED}; DELETE FROM counter")).await;
    it.arrive(MigrationGoal::Here).await;
    it.assert_equal("TABLE counter").await;
    it.assert_equal(ALL_USERS).await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_in_the_stream_of_the_failback_is_named_and_the_source_is_not_overwritten() {
    let mut it = Migration::begin(Login::Superuser, USERS).await;
    it.arrive(MigrationGoal::Here).await;
    std::mem::swap(&mut it.source, &mut it.own);
    it.while_cut(&format!("{DROP_SLOT}; {MORE}; {MAKE_SLOT}")).await;
    std::mem::swap(&mut it.source, &mut it.own);
    it.request.goal = MigrationGoal::Source;
    let has_ended = |report: &MigrationReport| report.is_failing || report.phase == MigrationPhase::Following;
    let report = await_report(&it.own, &it.request, has_ended).await;
    assert!(
        report.phase == MigrationPhase::Leading && report.message.iter().any(|it| it.contains("public.users")),
        "{report:?}"
    );
    assert_eq!(it.there("SELECT count(*) FROM users").await, "100");
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_its_source_only_a_forced_move_opens_the_cluster_and_no_number_is_given_twice() {
    let it = Migration::begin(Login::Superuser, USERS).await;
    it.there(MORE).await;
    wait_while("the rows have not arrived", async || it.here("SELECT count(*) FROM users").await != "200").await;
    let Migration { source, own, mut request } = it;
    source.instance.terminate().await;
    request.goal = MigrationGoal::Here;
    assert!(migrate(&own.instance.agent, request.clone()).await.is_err());
    assert_eq!(own.limit().await, "0");

    request.options.force = true;
    for _ in 0..2 {
        let report = migrate(&own.instance.agent, request.clone()).await.unwrap();
        assert_eq!((report.phase, report.is_failing), (MigrationPhase::Leading, false));
        assert!(report.missing.iter().any(|missing| missing.contains("did not answer")), "{report:?}");
    }
    assert_eq!(own.instance.psql("app", "INSERT INTO users DEFAULT VALUES RETURNING id").await, "201");
    assert_eq!(own.make_table(), "", "a final move needs no guard");
    own.instance.terminate().await;
}
