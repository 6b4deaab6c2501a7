//! What happens while the source is closed, and what applications and other subscribers notice of a migration.

use super::*;

/// The last step of a move drops this table, so the lock holds the move up while the source is closed.
const HOLD: &str = "BEGIN; LOCK pgherd_migration.written IN ACCESS SHARE MODE";
const HELD: &str = "FROM pg_locks WHERE NOT granted AND relation = 'pgherd_migration.written'::regclass";
/// Closing or opening a database writes a new version of its row.
const VERSION: &str = "SELECT xmin FROM pg_database WHERE datname = 'app'";
const GRANTS: &str =
    "SELECT unnest(coalesce(datacl, acldefault('d', datdba)))::text FROM pg_database WHERE datname = 'app' ORDER BY 1";

#[tokio::test(flavor = "multi_thread")]
async fn after_a_failed_step_the_source_is_open_and_only_a_new_request_closes_it_again() {
    let mut it = Migration::begin(Login::Superuser, USERS).await;
    it.own.app.execute(HOLD).await.unwrap();
    let report = it.assert_stays("spec.migration.attempt").await;
    assert!(report.outlook.and_then(|it| it.error).is_some_and(|error| error.contains("lock")));
    it.own.app.execute("ROLLBACK").await.unwrap();

    let version = it.there(VERSION).await;
    it.own = restart(it.own).await;
    it.assert_stays("spec.migration.attempt").await;
    assert_eq!(it.there(VERSION).await, version);
    it.request.options.attempt = 1;
    it.arrive(MigrationGoal::Here).await;
    it.stop().await;
}

/// Cuts the agent off from both servers while the source is closed, as its own end would.
async fn interrupt(it: &mut Migration) {
    it.arrive(MigrationGoal::Source).await;
    let holder = session(&it.own.instance, "app").await;
    holder.execute(HOLD).await.unwrap();
    it.request.goal = MigrationGoal::Here;
    let cut = async {
        wait_while("the move is not held up", async || {
            ask(&it.own.app, &format!("SELECT count(*)::text {HELD}")).await == "0"
        })
        .await;
        it.source.app.execute("ALTER ROLE mover NOLOGIN").await.unwrap();
        it.own.app.execute(&format!("SELECT pg_terminate_backend(pid) {HELD}")).await.unwrap();
    };
    let request = wait_while("the move is not interrupted", async || {
        let outcome = migrate(&it.own.instance.agent, it.request.clone()).await;
        !outcome.is_err_and(|error| error.to_string().contains("was interrupted"))
    });
    tokio::join!(cut, request);
    assert_eq!(it.there("ALTER ROLE mover LOGIN; SELECT has_database_privilege('web', 'app', 'CONNECT')").await, "f");
    assert_eq!(it.own.limit().await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_move_can_be_taken_back_or_cancelled_and_otherwise_finishes_by_itself() {
    let passed_on = "RESET ROLE; CREATE ROLE web; GRANT CONNECT ON DATABASE app TO web WITH GRANT OPTION";
    let mut it = Migration::prepare(Login::Ordinary, &format!("{USERS}; {passed_on}")).await;
    let grants = it.there(GRANTS).await;
    interrupt(&mut it).await;
    it.arrive(MigrationGoal::Source).await;
    assert_eq!(it.there(GRANTS).await, grants);

    interrupt(&mut it).await;
    it.request.goal = MigrationGoal::Apart;
    await_report(&it.own, &it.request, |report| report.phase == MigrationPhase::Cancelled).await;
    assert_eq!(
        (it.there(GRANTS).await, it.there("TABLE pg_publication; TABLE pg_replication_slots").await),
        (grants.clone(), String::new())
    );
    session(&it.own.instance, "postgres").await.execute("DROP DATABASE app WITH (FORCE)").await.unwrap();
    it.arrive(MigrationGoal::Source).await;
    it.own.app = session(&it.own.instance, "app").await;

    interrupt(&mut it).await;
    it.arrive(MigrationGoal::Here).await;
    assert_eq!(it.here("INSERT INTO users DEFAULT VALUES RETURNING id").await, "101");
    it.request.goal = MigrationGoal::Apart;
    let end = await_report(&it.own, &it.request, |report| report.phase == MigrationPhase::Completed).await;
    let message = end.message.unwrap();
    it.there(&format!("SET SESSION AUTHORIZATION mover; {}", message.split_once("open it: ").unwrap().1)).await;
    assert_eq!(it.there(GRANTS).await, grants);
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn more_sequences_move_than_one_statement_or_the_table_of_locks_could_hold() {
    let sequences = "SELECT format('CREATE SEQUENCE s%s', n) FROM generate_series(1, 15000) n \\gexec";
    let many_locks = [("max_locks_per_transaction", "400")];
    let (source, own) = tokio::join!(Server::start(), Server::start_with(&many_locks));
    let mut it = Migration::between(source, own, Login::Superuser, sequences).await;
    it.arrive(MigrationGoal::Source).await;
    it.there("SELECT nextval('s1'), setval('s15000', 7, false)").await;
    it.arrive(MigrationGoal::Here).await;
    assert_eq!(it.here("SELECT nextval('s1'), nextval('s2'), nextval('s15000')").await, "2|1|7");
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_that_change_nothing_pass_the_guard() {
    let start = [
        "ALTER TABLE users ADD COLUMN IF NOT EXISTS note text",
        "ALTER TABLE users ALTER note SET DEFAULT 'none', ENABLE ROW LEVEL SECURITY, DROP CONSTRAINT IF EXISTS old",
        "CREATE INDEX IF NOT EXISTS by_name ON users (name)",
        "CREATE OR REPLACE FUNCTION one() RETURNS int RETURN 1",
        "CREATE OR REPLACE VIEW names AS SELECT name FROM users WHERE id > 1",
        "GRANT SELECT ON users TO PUBLIC",
        "COMMENT ON TABLE users IS 'one'",
    ];
    let mut it = Migration::begin(Login::Superuser, &format!("{USERS}; {}", start.join("; "))).await;
    for goal in [MigrationGoal::Source, MigrationGoal::Here] {
        it.arrive(goal).await;
        let leader = if goal == MigrationGoal::Here { &it.own } else { &it.source };
        let run = |statement: &str| {
            leader.try_as_client(&format!("SET client_min_messages = warning; SET ROLE app; {statement}"))
        };
        for statement in start {
            assert_eq!(run(statement), "", "{statement}");
            let other =
                statement.replace("note text", "more text").replace("'none'", "'n'").replace("by_name", "again");
            let other = other.replace('1', "2").replace("GRANT SELECT", "GRANT DELETE").replace("'one'", "'two'");
            assert!(run(&other).contains("is refused while"), "{other}");
        }
        assert!(run("ALTER TABLE users ALTER note TYPE text USING upper(note)").contains("is refused while"));
    }
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_of_all_tables_of_the_source_keeps_working() {
    for login in [Login::Superuser, Login::Ordinary] {
        let trigger = "CREATE TRIGGER quiet BEFORE UPDATE ON users FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger(); \
            ALTER TABLE users ENABLE ALWAYS TRIGGER quiet; RESET ROLE; CREATE PUBLICATION everything FOR ALL TABLES";
        let mut it = Migration::prepare(login, &format!("{USERS}; {trigger}")).await;
        it.there("SELECT pg_create_logical_replication_slot('other', 'pgoutput')").await;
        it.arrive(MigrationGoal::Here).await;
        let sent = "SELECT count(*) FROM pg_logical_slot_get_binary_changes('other', NULL, NULL, 'proto_version', '1', 'publication_names', 'everything')";
        assert_eq!(it.there(sent).await, "0");
        assert_eq!(it.there("SELECT tablename FROM pg_publication_tables WHERE pubname = 'everything'").await, "users");
        it.stop().await;
    }
}
