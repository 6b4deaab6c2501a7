//! Only one server takes writes, or the report says that both do.

use super::*;

const THINGS: &str =
    "CREATE TABLE public.things (id serial PRIMARY KEY, name text); CREATE TABLE public.other (id int PRIMARY KEY)";

async fn observe_writes(own: &Server, request: &MigrationRequest) -> Option<String> {
    await_report(own, request, |report| report.watch.is_some()).await.watch.unwrap().follower_writes
}

#[tokio::test(flavor = "multi_thread")]
async fn the_move_waits_for_a_superuser_unless_the_user_accepts_it_and_its_writes_are_then_reported() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let feed = "CREATE SUBSCRIPTION feed CONNECTION 'host=/nowhere' PUBLICATION feed WITH (connect = false)";
    for statements in [THINGS, feed, "ALTER SUBSCRIPTION feed ENABLE"] {
        source.app.execute(statements).await.unwrap();
    }
    let client = source.log_in("postgres").await;
    let named = ["acceptedSuperusers): postgres in the database app", "does not wait for them: the subscription feed"];
    await_differences(&own, &request(&own, &source, MigrationGoal::Source), &named).await;

    let mut request = request(&own, &source, MigrationGoal::Here);
    // Closing the database writes a new version of its row.
    let version = "SELECT xmin::text FROM pg_database WHERE datname = 'app'";
    let before = ask(&source.app, version).await;
    assert_eq!(await_failure(&own, &request, "superusers are connected").await.phase, MigrationPhase::Following);
    assert_eq!((ask(&source.app, version).await, own.limit().await), (before, "0".into()));

    request.options.accepted_superusers = vec!["postgres".into()];
    repeat(&own, &request, |report| report.phase == MigrationPhase::Leading && report.message.is_none()).await;
    own.instance.psql("app", "INSERT INTO things DEFAULT VALUES; UPDATE things SET name = 'y'; TRUNCATE other; INSERT INTO other VALUES (1)").await;
    wait_while("the rows have not gone back", async || {
        ask(&source.app, "SELECT count(*)::text FROM public.other").await == "0"
    })
    .await;
    let harmless =
        "DELETE FROM things WHERE false; CREATE TEMP TABLE t AS TABLE things; BEGIN; TRUNCATE other; ROLLBACK";
    client.execute(harmless).await.unwrap();
    assert_eq!(
        observe_writes(&own, &request).await,
        None,
        "replicated rows and statements without an effect raise no alarm"
    );

    client.execute("INSERT INTO things VALUES (100), (101)").await.unwrap();
    let writes = observe_writes(&own, &request).await.unwrap();
    assert!(
        writes.ends_with("this cluster lacks these writes: public.things in the database app, by postgres"),
        "{writes}"
    );
    assert_eq!((client.execute("SELECT").await.is_ok(), own.limit().await), (true, "-1".into()), "nothing is stopped");
    client.execute("TRUNCATE pgherd_migration.written").await.unwrap();
    assert_eq!(observe_writes(&own, &request).await, None);
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_failback_and_an_old_address_that_leads_here_raise_no_alarm() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    source.app.execute(THINGS).await.unwrap();
    let triggers = "SELECT count(*)::text FROM pg_trigger";
    for (goal, phase, leader) in [
        (MigrationGoal::Here, MigrationPhase::Leading, &own),
        (MigrationGoal::Source, MigrationPhase::Following, &source),
        (MigrationGoal::Here, MigrationPhase::Leading, &own),
    ] {
        reach(&own, &source, goal, phase).await;
        leader.instance.psql("app", "INSERT INTO things DEFAULT VALUES").await;
        assert_eq!(ask(&leader.app, triggers).await, "0", "the server that takes the writes is not slowed down");
        assert_eq!(observe_writes(&own, &request(&own, &source, goal)).await, None);
    }
    let redirected = |goal| request(&own, &own, goal);
    let report = migrate(&own.instance.agent, redirected(MigrationGoal::Here)).await.unwrap();
    assert_eq!((report.phase, report.is_failing, report.watch), (MigrationPhase::Leading, false, None));
    source.instance.terminate().await;
    repeat(&own, &redirected(MigrationGoal::Apart), |report| report.phase == MigrationPhase::Completed).await;
    assert_eq!(own.insert().await, ("4".into(), "4".into()));
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_autovacuum_neither_delays_the_move_nor_leaves_a_table_unwatched() {
    let eager = [("autovacuum_naptime", "1s")];
    let (source, own) = tokio::join!(Server::start_with(&eager), Server::start_with(&eager));
    let slow = "ALTER TABLE public.things SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1, fillfactor = 10)";
    source.app.execute(&format!("{THINGS}; {slow}")).await.unwrap();
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    // Autovacuum needs several minutes for these 2,500 pages.
    source.app.execute("INSERT INTO public.things (name) SELECT 'x' FROM generate_series(1, 50000)").await.unwrap();
    let vacuums = "SELECT count(*)::text FROM pg_stat_activity WHERE query ~ '^autovacuum: .* public.things'";
    for server in [&source, &own] {
        wait_while("autovacuum has not begun", async || ask(&server.app, vacuums).await == "0").await;
    }

    reach(&own, &source, MigrationGoal::Here, MigrationPhase::Leading).await;
    assert_eq!(source.try_as_client("DELETE FROM things WHERE id = 1"), "");
    let writes = observe_writes(&own, &request(&own, &source, MigrationGoal::Here)).await.unwrap();
    assert!(writes.contains("public.things in the database app"), "{writes}");
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}
