//! The schemas that applications really have move in both directions, and stay equal.

use pgherd_core::postgres::comparison::TableVerdict;
use pgherd_test_kit::realistic::{self, Contents};

use super::*;

/// What the refusal of the fixture asks for.
pub(super) const REMEDIES: &str = r#"ALTER SCHEMA pgherd_migration RENAME TO lookalike; DROP PUBLICATION pgherd_migration;
    ALTER TABLE event ADD id serial PRIMARY KEY, REPLICA IDENTITY DEFAULT; ALTER TABLE event_of_2015 ADD PRIMARY KEY (id);
    ALTER TABLE "Room; ""booking""" REPLICA IDENTITY FULL; ALTER TABLE without_columns REPLICA IDENTITY FULL; ALTER ROLE shop BYPASSRLS"#;

async fn compare(source: &Server, own: &Server) -> Vec<String> {
    let read =
        async |server: &Server| Contents::read(&server.instance.clients(), &["postgres", "template1"]).await.unwrap();
    for server in [source, own] {
        server.app.execute("UPDATE pg_database SET datconnlimit = -1").await.unwrap();
        // Both values mean that a password never expires, and no ALTER ROLE sets NULL.
        server.app.execute("UPDATE pg_authid SET rolvaliduntil = NULL WHERE rolvaliduntil = 'infinity'").await.unwrap();
    }
    read(source).await.compare(&read(own).await)
}

/// Moves the writes here, back and here again, and runs `write` with a new number wherever they are. Returns the differences that were
/// named beforehand.
async fn move_twice(source: &Server, own: &Server, database: &str, write: &str) -> String {
    // Tables in the database `postgres` stay behind only if the databases are chosen by name.
    let databases = source
        .instance
        .psql("app", "SELECT datname FROM pg_database WHERE NOT datistemplate AND datname <> 'postgres'")
        .await;
    let reach = async |own, source, goal, phase| {
        let request = MigrationRequest {
            databases: databases.lines().map(str::to_owned).collect(),
            ..request(own, source, goal)
        };
        repeat(own, &request, |report| report.phase == phase && report.message.is_none()).await
    };
    let named = reach(own, source, MigrationGoal::Source, MigrationPhase::Following).await.join("\n");
    for (number, leader, goal, phase) in [
        (101, source, MigrationGoal::Here, MigrationPhase::Leading),
        (102, own, MigrationGoal::Source, MigrationPhase::Following),
        (103, source, MigrationGoal::Here, MigrationPhase::Leading),
    ] {
        leader.instance.psql(database, &format!("\\set n {number}\n{write}")).await;
        reach(own, source, goal, phase).await;
    }
    assert_eq!(
        comparison::list_tables(own, &[TableVerdict::Differs, TableVerdict::Changing, TableVerdict::Unchecked]).await,
        [""; 0]
    );
    let mut objects = comparison::list_objects(own).await;
    // The differences have named that database beforehand.
    objects.retain(|name| name != "postgres" || !named.contains("databases stay behind"));
    assert_eq!(objects, [""; 0], "{named}");
    reach(own, source, MigrationGoal::Apart, MigrationPhase::Completed).await;
    named
}

async fn assert_moves(schema: &str, write: &str) {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    source.instance.psql("app", &format!("SET ROLE app; {schema}")).await;
    move_twice(&source, &own, "app", write).await;
    assert_eq!(compare(&source, &own).await, [""; 0]);
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_that_always_fires_doubles_no_rows() {
    let schema = "CREATE TABLE audit (id uuid PRIMARY KEY DEFAULT gen_random_uuid()); CREATE TABLE payment (id int PRIMARY KEY);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit DEFAULT VALUES; RETURN NULL; END';
        CREATE TRIGGER note AFTER INSERT ON payment FOR EACH ROW EXECUTE FUNCTION note(); ALTER TABLE payment ENABLE ALWAYS TRIGGER note";
    assert_moves(schema, "INSERT INTO payment VALUES (:n)").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_rows_that_break_a_check_which_is_not_valid_are_copied() {
    let schema =
        "CREATE DOMAIN size AS int; CREATE TABLE b (id int PRIMARY KEY, price int, size size) PARTITION BY LIST (id);
        CREATE TABLE rest PARTITION OF b DEFAULT; INSERT INTO b VALUES (1, 0, 0), (2, 0, 1);
        ALTER TABLE b ADD CONSTRAINT paid CHECK (price > 0) NOT VALID; COMMENT ON CONSTRAINT paid ON b IS 'it''s new';
        ALTER DOMAIN size ADD CHECK (VALUE > 0) NOT VALID";
    assert_moves(schema, "UPDATE b SET price = :n WHERE id = 1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_materialized_view_is_filled_after_the_one_that_it_reads() {
    let schema = "CREATE TABLE sale (id int PRIMARY KEY); CREATE MATERIALIZED VIEW daily AS TABLE sale;
        CREATE MATERIALIZED VIEW a_total AS SELECT count(*) FROM daily; GRANT SELECT ON daily TO PUBLIC;
        CREATE MATERIALIZED VIEW unfilled AS TABLE sale WITH NO DATA";
    assert_moves(schema, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_is_loaded_with_its_owners_rights_also_where_a_superuser_has_helped() {
    assert_moves(include_str!("owners.sql"), "").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_realistic_fixture_differs_only_in_what_was_named_beforehand() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    realistic::load(&source.instance.clients()).await.unwrap();
    source.instance.psql("shop", REMEDIES).await;
    let write = "SET ROLE shop; INSERT INTO payment VALUES (:n, 1, 1); INSERT INTO subscriber VALUES (:n || '@a'); \
        INSERT INTO product (price, weight) VALUES (:n, 1 / 3.0); UPDATE tenant_note SET note = :n";
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    realistic::deploy(&source.instance.clients()).await.unwrap();
    let changed = [
        "index by_price on sales.product (only on the source)",
        "index product_watched_idx on sales.product (only here)",
    ];
    await_differences(&own, &request(&own, &source, MigrationGoal::Source), &changed).await;
    let same = "SET pgherd.migration_guard = off; SET ROLE shop; DROP INDEX product_watched_idx; CREATE UNIQUE INDEX by_price ON product (price, id)";
    own.instance.psql("shop", same).await;
    let named = move_twice(&source, &own, "shop", write).await;
    for part in ["sales.daily", "rename.postgresDatabase): postgres"] {
        assert!(named.contains(part), "{part} is not in {named}");
    }
    for server in [&source, &own] {
        let runs = realistic::list_superuser_runs(&server.instance.clients()).await.unwrap();
        // SECURITY.md names this exception: before version 16, PostgreSQL applies replicated rows as the superuser.
        assert!(runs.is_empty() || pgherd_test_kit::postgres::major_version() < 16, "{runs:?}");
    }
    let mut differences = compare(&source, &own).await;
    differences.retain(|text| !text.contains("superuser_runs has") || pgherd_test_kit::postgres::major_version() >= 16);
    assert_eq!(differences, [""; 0]);
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}
