//! What a live application does during a migration harms neither the source nor the copy.

use super::*;

const PARTITIONED: &str = "CREATE TABLE batch (id int PRIMARY KEY); \
    CREATE TABLE line (id int PRIMARY KEY, batch int REFERENCES batch) PARTITION BY RANGE (id); \
    CREATE TABLE line_1 PARTITION OF line FOR VALUES FROM (0) TO (10); CREATE TABLE line_2 PARTITION OF line FOR VALUES FROM (10) TO (20)";

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_is_either_refused_without_a_trace_or_passes_whole() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let users =
        "CREATE TABLE users (id int PRIMARY KEY, mail text, name text); CREATE UNIQUE INDEX by_mail ON users (mail)";
    source.instance.psql("app", &format!("{users}; {PARTITIONED}")).await;
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    // The guard of 0.10.0 lacks this trigger, and the next call replaces it.
    source.app.execute("DROP EVENT TRIGGER pgherd_migration_start").await.unwrap();
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;

    for statement in
        ["DROP INDEX by_mail", "CREATE INDEX ON users (name)", "DO 'BEGIN COMMIT; DROP INDEX by_mail; END'"]
    {
        assert!(source.try_as_client(statement).contains("is refused while"), "{statement}");
    }
    assert_eq!(comparison::list_objects(&own).await, [""; 0]);
    assert_eq!(source.try_as_client("REINDEX TABLE CONCURRENTLY users"), "");
    for statement in [
        "DROP INDEX CONCURRENTLY by_mail",
        "CREATE INDEX CONCURRENTLY by_both ON users (mail, name)",
        "ALTER TABLE line DETACH PARTITION line_2 CONCURRENTLY",
    ] {
        let said = source.try_as_client(statement);
        assert!(said.contains("does not reach the server") && !said.contains("ERROR"), "{statement}: {said}");
    }
    let damaged = "SELECT indexrelid FROM pg_index WHERE NOT indisvalid UNION ALL SELECT inhrelid FROM pg_inherits WHERE inhdetachpending";
    assert_eq!(source.instance.psql("app", damaged).await, "");
    let named = [
        "by_both on public.users (only on the source)",
        "by_mail on public.users (only here)",
        "public.line_2 (different)",
    ];
    await_differences(&own, &request(&own, &source, MigrationGoal::Source), &named).await;
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncate_that_would_stop_the_migration_is_named_beforehand_and_has_a_remedy() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let harmless = "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY REFERENCES a)";
    let unlogged = "CREATE TABLE item (id int PRIMARY KEY); CREATE UNLOGGED TABLE cart (item int REFERENCES item)";
    source.instance.psql("app", &format!("{PARTITIONED}; {harmless}; {unlogged}; INSERT INTO batch VALUES (1)")).await;
    let named = reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await.join("\n");
    let tables = "public.batch (foreign key line_batch_fkey of public.line); public.item (foreign key cart_item_fkey of public.cart)";
    assert!(named.ends_with(&format!("(use DELETE): {tables}")), "{named}");

    source.instance.psql("app", "TRUNCATE a, b; TRUNCATE batch, line").await;
    assert_eq!(
        own.try_as_client("SET pgherd.migration_guard = off; ALTER TABLE line DROP CONSTRAINT line_batch_fkey"),
        ""
    );
    wait_while("the rows are still here", async || {
        ask(&own.app, "SELECT count(*)::text FROM public.batch").await != "0"
    })
    .await;
    assert_eq!(
        own.try_as_client(
            "SET pgherd.migration_guard = off; ALTER TABLE line ADD FOREIGN KEY (batch) REFERENCES batch"
        ),
        ""
    );
    assert_eq!(comparison::list_objects(&own).await, [""; 0]);
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_database_postgres_is_named_until_it_is_copied_under_another_name() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    source
        .instance
        .psql("postgres", "CREATE TABLE note (id serial PRIMARY KEY); INSERT INTO note DEFAULT VALUES")
        .await;
    let mut request = request(&own, &source, MigrationGoal::Source);
    await_differences(&own, &request, &["spec.migration.databases): postgres"]).await;
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    assert_eq!(comparison::list_objects(&own).await, ["postgres"]);

    request.databases = vec!["app".into(), "postgres".into()];
    let refusal = migrate(&own.instance.agent, request.clone()).await.unwrap_err().to_string();
    assert!(refusal.contains("set spec.migration.rename.postgresDatabase"), "{refusal}");
    request.options.postgres_database = Some("notes".into());
    for (goal, phase) in
        [(MigrationGoal::Source, MigrationPhase::Following), (MigrationGoal::Here, MigrationPhase::Leading)]
    {
        let request = MigrationRequest { goal, ..request.clone() };
        assert_eq!(repeat(&own, &request, |report| report.phase == phase && report.message.is_none()).await, [""; 0]);
    }
    assert_eq!(own.instance.psql("notes", "INSERT INTO note DEFAULT VALUES RETURNING id").await, "2");
    wait_while("the row has not gone back", async || {
        source.instance.psql("postgres", "SELECT max(id) FROM note").await != "2"
    })
    .await;
    // The spec is gone at the end, and with it the new name.
    reach(&own, &source, MigrationGoal::Apart, MigrationPhase::Completed).await;
    assert_eq!(source.instance.psql("postgres", "TABLE pg_publication; TABLE pg_subscription").await, "");
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failback_that_would_fail_is_named_before_the_cutover() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let mut request = request(&own, &source, MigrationGoal::Here);
    request.options.failback = Some(("127.0.0.1".into(), pgherd_test_kit::free_port()));
    let report = await_failure(&own, &request, "there would be no failback").await;
    assert_eq!((report.phase, source.limit().await), (MigrationPhase::Following, "-1".into()));
    request.options.failback = Some(("127.0.0.1".into(), own.instance.agent.layout.postgres_port));
    repeat(&own, &request, |report| report.phase == MigrationPhase::Leading && report.message.is_none()).await;
    assert!(ask(&source.app, "SELECT subconninfo FROM pg_subscription").await.contains("host='127.0.0.1'"));
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}
