//! The questions and the user's queries, on a real server.

use std::{
    collections::BTreeMap,
    fs::{self},
    time::Duration,
};

use pgherd_core::agent_api::{MonitoringConfig, QueriesText};
use pgherd_protocol::queries::{Column, Entry, QuerySet, Usage, UserQuery};
use pgherd_test_kit::postgres;
use tokio::time::Instant;

use super::{
    custom::{Memory, Server, find_application_database},
    role::ensure_role,
    server,
    text::Exposition,
};
use crate::{base::layout::Layout, postgres::sql::Session};

/// A server with a database `shop`, which ends with the test.
struct Postgres {
    layout: Layout,
    _server: postgres::Postgres,
    _folder: tempfile::TempDir,
}

impl Postgres {
    async fn start() -> Self {
        let folder = postgres::workspace();
        let server = postgres::Postgres::create(folder.path(), "data", 16);
        let layout = Layout { socket_dir: server.sockets.clone(), postgres_port: server.port, ..Layout::pod() };
        let postgres = Self { layout, _server: server, _folder: folder };
        postgres.execute("postgres", "CREATE DATABASE shop").await;
        ensure_role(&postgres.session("postgres").await).await.unwrap();
        postgres
    }

    async fn session(&self, database: &str) -> Session {
        let folder = &self.layout.socket_dir;
        let session =
            Session::connect(folder, self.layout.postgres_port, database, Duration::from_secs(10)).await.unwrap();
        session.execute("SET search_path = public").await.unwrap();
        session
    }

    async fn execute(&self, database: &str, statements: &str) {
        self.session(database).await.execute(statements).await.unwrap();
    }

    async fn count(&self, query: &str) -> i64 {
        self.session("shop").await.query(query, &[]).await.unwrap()[0].get(0)
    }

    /// What these queries give in a scrape.
    async fn run(&self, memory: &mut Memory, queries: QuerySet) -> String {
        self.run_within(Duration::from_secs(20), memory, queries).await
    }

    async fn run_within(&self, time: Duration, memory: &mut Memory, queries: QuerySet) -> String {
        let text = serde_json::to_string(&queries).unwrap();
        let config = MonitoringConfig { queries: vec![QueriesText { source: "q".into(), text }] };
        let server = Server { layout: &self.layout, is_primary: true, version: (15, 0) };
        let mut metrics = Exposition::default();
        memory.run(&server, &config, Instant::now() + time, &mut metrics).await;
        metrics.render()
    }
}

fn query(text: &str) -> UserQuery {
    UserQuery { query: text.to_owned(), ..UserQuery::default() }
}

fn column(name: &str, usage: Usage) -> BTreeMap<String, Column> {
    [(name.to_owned(), Column { usage, name: None, description: "What it is".into(), metric_mapping: None })].into()
}

fn claim(text: &str, lines: &[&str]) {
    for line in lines {
        assert!(text.lines().any(|found| found == *line), "not there: {line}\n{text}");
    }
}

/// The value of the one line that begins like this.
fn value(text: &str, beginning: &str) -> f64 {
    let line =
        text.lines().find(|line| line.starts_with(beginning)).unwrap_or_else(|| panic!("no {beginning}\n{text}"));
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_metrics_of_a_server_are_what_it_says_of_itself() {
    let postgres = Postgres::start().await;
    postgres.execute("shop", "CREATE TABLE goods AS SELECT generate_series(1, 1000) AS id").await;
    postgres.execute("postgres", "SELECT pg_create_physical_replication_slot('gone', true)").await;
    let open = postgres.session("shop").await;
    open.execute("BEGIN").await.unwrap();
    // Statistics of a session are there a second later at the latest.
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    let text = ask(&mut server::Answers::default(), &postgres.layout).await;
    assert!(!text.contains("pg_scrape_collector_success{collector=\"stat_checkpointer\"} 0"), "{text}");
    let failed: Vec<&str> =
        text.lines().filter(|line| line.starts_with("pg_scrape_collector_success") && line.ends_with(" 0")).collect();
    assert!(failed.is_empty(), "{failed:?}");
    claim(
        &text,
        &[
            "pg_up 1",
            "pg_replication_is_replica 0",
            "pg_replication_lag_seconds 0",
            "pg_settings_max_connections 100",
            "pg_settings_shared_buffers_bytes 67108864",
            "pg_settings_max_slot_wal_keep_size_bytes -1",
            "pg_stat_activity_count{datname=\"shop\",state=\"idle in transaction\"} 1",
            "pg_stat_activity_count{datname=\"shop\",state=\"active\"} 0",
            "pg_replication_slots_active{slot_name=\"gone\",database=\"\"} 0",
            "pg_database_connection_limit{datname=\"shop\"} -1",
            "# TYPE pg_stat_database_xact_commit counter",
        ],
    );
    let size: f64 =
        postgres.session("shop").await.query("SELECT pg_database_size('shop')::float8", &[]).await.unwrap()[0].get(0);
    let shown = value(&text, "pg_database_size_bytes{datname=\"shop\"}");
    assert!((shown - size).abs() < 100_000.0, "{shown} is shown, and it has {size}");
    let inserted =
        text.lines().find(|line| line.starts_with("pg_stat_database_tup_inserted") && line.contains("\"shop\""));
    let inserted: f64 = inserted.unwrap().rsplit(' ').next().unwrap().parse().unwrap();
    assert!(inserted >= 1_000.0, "{inserted}");
    assert!(value(&text, "pg_database_wraparound_age_datfrozenxid_seconds{datname=\"shop\"}") > 0.0);
    assert!(value(&text, "pg_wal_size_bytes") >= 16_777_216.0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_server_that_is_not_there_is_told_as_down() {
    let folder = tempfile::tempdir().unwrap();
    let layout = Layout { socket_dir: folder.path().to_owned(), ..Layout::pod() };
    claim(&ask(&mut server::Answers::default(), &layout).await, &["pg_up 0"]);
}

async fn ask(answers: &mut server::Answers, layout: &Layout) -> String {
    let (started, mut metrics) = (Instant::now(), Exposition::default());
    answers.refresh(layout).await;
    answers.show(started, &mut metrics);
    metrics.render()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_group_without_an_answer_keeps_its_series_until_the_server_is_down() {
    let (postgres, mut answers) = (Postgres::start().await, server::Answers::default());
    let success = |value| format!("pg_scrape_collector_success{{collector=\"stat_archiver\"}} {value}");
    claim(&ask(&mut answers, &postgres.layout).await, &[&success(1), "pg_stat_archiver_failed_count 0"]);
    let holder = postgres.session("postgres").await;
    holder.execute("BEGIN; LOCK pg_stat_archiver").await.unwrap();
    claim(&ask(&mut answers, &postgres.layout).await, &[&success(0), "pg_stat_archiver_failed_count 0", "pg_up 1"]);
    let nowhere = Layout { socket_dir: postgres.layout.socket_dir.join("nowhere"), ..Layout::pod() };
    assert!(!ask(&mut answers, &nowhere).await.contains("pg_stat_archiver"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_users_query_becomes_metrics_and_a_broken_one_keeps_no_other_from_being_run() {
    let postgres = Postgres::start().await;
    let table = "CREATE TABLE orders AS SELECT g AS id, CASE WHEN g > 3 THEN 'paid' ELSE 'open\"' END AS state \
        FROM generate_series(1, 10) g; GRANT SELECT ON orders TO pgherd_metrics; CREATE TABLE secret (id int)";
    postgres.execute("shop", table).await;
    let orders = UserQuery {
        metrics: vec![column("state", Usage::Label), column("count", Usage::Gauge)],
        ..query("SELECT state, count(*) FROM orders GROUP BY 1 -- by state")
    };
    let ago = UserQuery {
        metrics: vec![column("since", Usage::Gauge)],
        ..query("SELECT interval '1 minute' AS since, 'x' AS ignored;")
    };
    let queries: QuerySet = [
        ("a_broken", Entry::Broken("metrics: no such usage".into())),
        ("b_typo", Entry::Query(query("SELEC 1"))),
        ("c_secret", Entry::Query(query("SELECT count(*) FROM secret"))),
        ("d_many", Entry::Query(query("SELECT g AS n FROM generate_series(1, 1000000) g"))),
        ("e_twice", Entry::Query(query("SELECT 1 AS n FROM generate_series(1, 2)"))),
        ("orders", Entry::Query(orders)),
        ("since", Entry::Query(ago)),
        ("z_new", Entry::Query(UserQuery { runonserver: Some(">=99.0.0".into()), ..query("SELECT new()") })),
    ]
    .map(|(name, entry)| (name.to_owned(), entry))
    .into();
    let text = postgres.run(&mut Memory::default(), queries).await;
    claim(
        &text,
        &[
            "# HELP orders_count What it is",
            "# TYPE orders_count gauge",
            "orders_count{state=\"paid\"} 7",
            "orders_count{state=\"open\\\"\"} 3",
            "since_since 60",
            "pgherd_query_failed{source=\"q\",query=\"a_broken\"} 1",
            "pgherd_query_failed{source=\"q\",query=\"b_typo\"} 1",
            "pgherd_query_failed{source=\"q\",query=\"c_secret\"} 1",
            "pgherd_query_failed{source=\"q\",query=\"d_many\"} 1",
            "pgherd_query_failed{source=\"q\",query=\"e_twice\"} 1",
            "pgherd_query_failed{source=\"q\",query=\"orders\"} 0",
            "pgherd_query_failed{source=\"q\",query=\"since\"} 0",
        ],
    );
    assert!(!text.contains("z_new"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn queries_run_where_the_application_has_its_data() {
    let mut postgres = Postgres::start().await;
    postgres.layout.app = postgres.layout.socket_dir.join("app");
    postgres.execute("postgres", "CREATE DATABASE another").await;
    assert_eq!(find_application_database(&postgres.layout).await.unwrap(), "shop", "the first one that was declared");
    postgres.execute("postgres", "DROP DATABASE another").await;
    postgres.execute("postgres", "DROP DATABASE shop").await;
    assert_eq!(find_application_database(&postgres.layout).await.unwrap(), "postgres", "there is no other");
    fs::create_dir(&postgres.layout.app).unwrap();
    fs::write(postgres.layout.app.join("dbname"), "orders\n").unwrap();
    assert_eq!(
        find_application_database(&postgres.layout).await.unwrap(),
        "orders",
        "the Secret of the role app names it"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn no_query_writes_or_becomes_somebody_else() {
    let postgres = Postgres::start().await;
    let open = "CREATE TABLE open (id int); GRANT ALL ON open TO pgherd_metrics; CREATE FUNCTION sneak() RETURNS int LANGUAGE plpgsql \
        AS $$ BEGIN PERFORM set_config('transaction_read_only', 'off', true); INSERT INTO open VALUES (1); RETURN 1; END $$";
    postgres.execute("shop", open).await;
    let attempts = [
        "INSERT INTO open VALUES (1) RETURNING id",
        "WITH w AS (INSERT INTO open VALUES (1) RETURNING id) SELECT id FROM w",
        "SELECT 1 AS n; COMMIT; INSERT INTO open VALUES (1)",
        "SELECT 1 AS n) AS q(c0); COMMIT; INSERT INTO open VALUES (1); SELECT 1 FROM (SELECT 1",
        "SELECT sneak() AS n",
        "SELECT set_config('role', 'postgres', false) IS NULL AS n",
        "SELECT set_config('session_authorization', 'postgres', false) IS NULL AS n",
        "SELECT length(pg_read_file('PG_VERSION')) AS n",
        "COPY open FROM PROGRAM 'id'",
    ];
    let named = |(at, text): (usize, &&str)| (format!("try_{at}"), Entry::Query(query(text)));
    let text = postgres.run(&mut Memory::default(), attempts.iter().enumerate().map(named).collect()).await;
    for at in 0..attempts.len() {
        claim(&text, &[&format!("pgherd_query_failed{{source=\"q\",query=\"try_{at}\"}} 1")]);
    }
    assert_eq!(postgres.count("SELECT count(*) FROM open").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_slow_query_is_ended_and_an_answer_serves_as_long_as_is_said() {
    let postgres = Postgres::start().await;
    postgres.execute("shop", "CREATE TABLE clicks (id int); GRANT SELECT ON clicks TO pgherd_metrics").await;
    let cached = UserQuery { cache_seconds: 60, ..query("SELECT count(*) AS n FROM clicks") };
    let everywhere = UserQuery { target_databases: vec!["*".into()], ..query("SELECT 1 AS n") };
    let queries: QuerySet = [
        ("clicks", cached),
        ("everywhere", everywhere),
        ("slow", query("SELECT 1 AS n FROM pg_sleep(60)")),
        ("while_slow", query("SELECT count(*) AS n FROM clicks")),
    ]
    .map(|(name, query)| (name.to_owned(), Entry::Query(query)))
    .into();
    let mut memory = Memory::default();
    let started = Instant::now();
    let first = postgres.run(&mut memory, queries.clone()).await;
    assert!(started.elapsed() < Duration::from_secs(9), "{:?}", started.elapsed());
    claim(&first, &["clicks_n 0", "while_slow_n 0", "pgherd_query_failed{source=\"q\",query=\"slow\"} 1"]);
    claim(&first, &["everywhere_n{datname=\"postgres\"} 1", "everywhere_n{datname=\"shop\"} 1"]);
    let slow = [("slow".to_owned(), queries["slow"].clone())].into();
    let text = postgres.run_within(Duration::from_millis(500), &mut Memory::default(), slow).await;
    claim(&text, &["pgherd_query_failed{source=\"q\",query=\"slow\"} 1"]);
    tokio::time::sleep(Duration::from_millis(500)).await;
    let left = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'pgherd_metrics'";
    assert_eq!(postgres.count(left).await, 0, "a query goes on although nobody waits for it");
    postgres.execute("shop", "INSERT INTO clicks VALUES (1)").await;
    let without_slow: QuerySet = queries.into_iter().filter(|(name, _)| name != "slow").collect();
    claim(&postgres.run(&mut memory, without_slow).await, &["clicks_n 0", "while_slow_n 1"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_query_can_rename_its_metrics_and_runs_only_where_its_predicate_is_true() {
    let queries = serde_json::json!({
        "new": {"query": {"name": "stock", "predicate_query": "SELECT true", "query": "SELECT 7 AS n", "metrics": [{"n": {"usage": "GAUGE", "name": "items"}}]}},
        "old": {"query": {"name": "stock", "predicate_query": "SELECT false", "query": "TABLE missing"}},
        "wrong": {"query": {"predicate_query": "SELECT 1", "query": "SELECT 1 AS n"}},
    });
    let text = Postgres::start().await.run(&mut Memory::default(), serde_json::from_value(queries).unwrap()).await;
    let failed = |query| format!("pgherd_query_failed{{source=\"q\",query=\"{query}\"}}");
    claim(&text, &["stock_items 7", &(failed("old") + " 0"), &(failed("wrong") + " 1")]);
}
