//! A migration from a server on which its login is no superuser.

mod realistic;
mod services;
mod vendor;

use pgherd_core::postgres::comparison::TableVerdict;
use pgherd_test_kit::postgres::major_version;

use self::vendor::{MOVER, Vendor};
use super::*;

/// `lead` has passed its grant on, so restoring the grants needs that role too.
const SHOP: &str = "CREATE ROLE owner LOGIN; CREATE ROLE web LOGIN; CREATE ROLE lead; CREATE ROLE report LOGIN; CREATE DATABASE shop OWNER owner;
    REVOKE CONNECT ON DATABASE shop FROM PUBLIC; GRANT CONNECT ON DATABASE shop TO web; GRANT CONNECT ON DATABASE shop TO lead WITH GRANT OPTION;
    SET ROLE lead; GRANT CONNECT ON DATABASE shop TO report; RESET ROLE;
    \\connect shop
    SET ROLE owner; CREATE TABLE orders (id serial PRIMARY KEY, note text); GRANT ALL ON orders, orders_id_seq TO web;
    INSERT INTO orders DEFAULT VALUES";
const INSTALLED: &str = "SELECT pubname FROM pg_publication UNION ALL SELECT slot_name FROM pg_replication_slots \
    UNION ALL SELECT subname FROM pg_subscription UNION ALL SELECT nspname FROM pg_namespace WHERE nspname ~ '^pgherd'";

async fn start_shop() -> (Vendor, Server) {
    let source = Vendor::like_rds();
    source.sql("postgres", SHOP);
    source.sql("postgres", &format!("{MOVER}, owner, lead"));
    (source, Server::start().await)
}

async fn arrive(own: &Server, request: &MigrationRequest, phase: MigrationPhase) -> String {
    repeat(own, request, |report| report.phase == phase && report.message.is_none()).await.join("\n")
}

/// The statements of all blockers. The last blocker only has the command for a dump.
async fn list_statements(own: &Server, request: &MigrationRequest) -> String {
    let mut blockers = list_blockers(own, request).await;
    assert!(blockers.pop().unwrap().commands.concat().contains("copy-by-dump.sh"));
    Vec::from_iter(blockers.into_iter().flat_map(|blocker| blocker.commands)).join(" ")
}

/// Logs in to this cluster as an application does, with a password and by TLS.
fn try_here(own: &Server, role: &str, database: &str, statement: &str) -> Result<String, String> {
    let mut psql = own.instance.clients()("psql");
    psql.env("PGPASSWORD", role).args(["-XAtq", "-h", "localhost", "-U", role, "-d", database, "-c", statement]);
    let output = psql.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_missing_rights_are_named_at_once_and_running_the_statements_is_enough() {
    let (source, own) = (Vendor::like_rds(), Server::start().await);
    source.sql("postgres", SHOP);
    let more = "CREATE ROLE crm; CREATE TABLE contact (id int PRIMARY KEY); ALTER TABLE contact OWNER TO crm; \
        CREATE ROLE mover LOGIN; GRANT mover TO report; GRANT CONNECT ON DATABASE shop TO mover";
    source.sql("shop", more);
    let request = source.request(&own, MigrationGoal::Source);
    let statements = "GRANT crm TO mover; GRANT lead TO mover; GRANT owner TO mover; GRANT pg_monitor TO mover; \
        GRANT pg_signal_backend TO mover; GRANT rds_replication TO mover; REVOKE mover FROM report;";
    assert_eq!(list_statements(&own, &request).await, statements);
    let of_0_12 = MigrationRequest { reads_blockers: false, ..request.clone() };
    let refusal = migrate(&own.instance.agent, of_0_12).await.unwrap_err().to_string();
    assert!(refusal.contains(&format!("run: {statements}")), "{refusal}");
    assert_eq!(source.sql("shop", INSTALLED), "");

    // On this imitation, the vendor's role has no effect. So only an attempt shows that the right is still missing.
    source.sql("shop", statements);
    assert_eq!(list_statements(&own, &request).await, "ALTER ROLE mover REPLICATION;");
    source.sql("shop", "ALTER ROLE mover REPLICATION");
    let mut with_failback = request.clone();
    with_failback.options.failback = Some(("localhost".into(), 5432));
    let refusal = describe_blockers(&own, &with_failback).await;
    let remedy =
        if major_version() >= 16 { "GRANT pg_create_subscription TO mover;" } else { "remove spec.migration.wayBack" };
    assert!(refusal.contains(remedy), "{refusal}");

    let named = arrive(&own, &request, MigrationPhase::Following).await;
    for part in [
        "the move will be final",
        "rdsadmin (not readable)",
        "SUPERUSER of rdsadmin",
        "rds_superuser in pg_read_server_files",
    ] {
        assert!(named.contains(part), "{part} is not in {named}");
    }
    assert_eq!(comparison::list_objects(&own).await, ["rdsadmin (not readable)"]);
    assert_eq!(comparison::list_tables(&own, &[TableVerdict::Equal]).await, ["public.contact", "public.orders"]);

    source.sql("shop", "REVOKE pg_monitor FROM mover");
    let cutover = MigrationRequest { reads_blockers: true, ..source.request(&own, MigrationGoal::Here) };
    let report = await_failure(&own, &cutover, "lacks rights on the source").await;
    assert!(!report.message.unwrap().contains("GRANT"));
    assert_eq!(report.blockers.unwrap()[0].commands, ["GRANT pg_monitor TO mover;"]);
    await_failure(&own, &MigrationRequest { reads_blockers: false, ..cutover }, "run: GRANT pg_monitor TO mover;")
        .await;
    assert!(source.admits("web", "shop"));

    // The subscription must not connect again before its slot is gone.
    source.sql(
        "shop",
        "ALTER ROLE mover NOLOGIN; SELECT pg_terminate_backend(active_pid, 10000) FROM pg_replication_slots",
    );
    source.sql("shop", "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots; ALTER ROLE mover LOGIN");
    await_failure(&own, &request, "has lost the migration's replication slot").await;
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_role_gains_a_right_and_each_application_can_log_in() {
    let (source, own) = (Vendor::like_supabase(), Server::start().await);
    let data = "CREATE ROLE former_postgres; SET ROLE postgres; CREATE TABLE note (id serial PRIMARY KEY); ALTER TABLE note ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON note TO postgres, anon USING (true); GRANT SELECT ON note TO anon; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO anon;
        CREATE FUNCTION is_super() RETURNS bool SECURITY DEFINER RETURN (SELECT rolsuper FROM pg_roles WHERE rolname = current_user); RESET ROLE";
    source.sql("postgres", &format!("{data}; {MOVER}, postgres; ALTER ROLE mover BYPASSRLS"));
    let mut request = source.request(&own, MigrationGoal::Source);
    request.options.postgres_database = Some("main".into());
    let refusal = describe_blockers(&own, &request).await;
    assert!(refusal.contains("can't copy: realtime. List these schemas"), "{refusal}");
    source.let_administrator_publish();
    (request.options.left_out_schemas, request.options.left_out_extensions) =
        (vec!["realtime".into()], vec!["pg_buffercache".into()]);
    let clients = [source.log_in("postgres", "postgres").await, source.log_in("authenticator", "postgres").await];
    source.sql("postgres", "ALTER ROLE authenticator SET session_preload_libraries = safeupdate");
    let named = arrive(&own, &request, MigrationPhase::Following).await;
    for part in [
        "ordinary role former_postgres_2",
        "event trigger watch; extension pg_buffercache; extension pgstattuple; schema realtime",
    ] {
        assert!(named.contains(part), "{part} is not in {named}");
    }
    assert!(!named.contains("differs") && !named.contains("only here") && !named.contains("missing or"), "{named}");

    clients[0].execute("INSERT INTO note DEFAULT VALUES").await.unwrap();
    drop(clients);
    request.goal = MigrationGoal::Here;
    await_failure(&own, &request, "leaveOut.logins): authenticator; former_postgres_2").await;
    own.app.execute("ALTER ROLE former_postgres_2 PASSWORD 'former_postgres_2'").await.unwrap();
    request.options.left_out_logins = vec!["authenticator".into()];
    let sharing = source.log_in("mover", "postgres").await;
    await_failure(&own, &request, "other clients use the migration's login").await;
    drop(sharing);
    arrive(&own, &request, MigrationPhase::Leading).await;

    let as_former = |statement| try_here(&own, "former_postgres_2", "main", statement);
    assert_eq!(as_former("INSERT INTO note DEFAULT VALUES RETURNING id, is_super()"), Ok("2|f".into()));
    assert!(as_former("SELECT pg_read_file('PG_VERSION')").unwrap_err().contains("permission denied"));
    assert!(as_former("CREATE ROLE more").unwrap_err().contains("permission denied"));
    own.app.execute("ALTER ROLE authenticator PASSWORD 'authenticator'").await.unwrap();
    assert_eq!(try_here(&own, "authenticator", "main", "SET ROLE anon; SELECT count(*) FROM note"), Ok("2".into()));
    let superusers = "SELECT string_agg(rolname, ' ' ORDER BY oid) FROM pg_roles WHERE rolsuper";
    assert_eq!(ask(&own.app, superusers).await, "postgres pgherd_migration");

    // The move is final, and a source that somebody opens again is only reported.
    assert_eq!(
        (source.admits("postgres", "postgres"), source.sql("postgres", "TABLE pg_replication_slots")),
        (false, String::new())
    );
    assert_eq!(own.instance.psql("main", "TABLE pg_replication_slots").await, "");
    await_failure(
        &own,
        &MigrationRequest { goal: MigrationGoal::Source, ..request.clone() },
        "the writes can't go back",
    )
    .await;
    let reopen = "SELECT string_agg(statement, '; ' ORDER BY number) FROM pgherd_migration.closed \\gexec";
    assert!(source.try_as("mover", "postgres", reopen).status.success());
    assert!(source.try_as("postgres", "postgres", "INSERT INTO note DEFAULT VALUES").status.success());
    await_report(&own, &request, |report| report.watch.iter().any(|watch| watch.follower_writes.is_some())).await;
    assert!(source.admits("postgres", "postgres") && as_former("SELECT").is_ok());
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_change_without_a_guard_stops_the_move_until_both_servers_have_it() {
    let (source, own) = start_shop().await;
    arrive(&own, &source.request(&own, MigrationGoal::Source), MigrationPhase::Following).await;
    let change = "ALTER TABLE orders ALTER note SET DEFAULT 'new'";
    assert!(source.try_as("owner", "shop", change).status.success());
    let request = source.request(&own, MigrationGoal::Here);
    await_failure(&own, &request, "migration_guard = off): table public.orders").await;
    assert!(source.admits("web", "shop"));
    own.instance.psql("shop", &format!("SET pgherd.migration_guard = off; {change}")).await;
    arrive(&own, &request, MigrationPhase::Leading).await;
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_source_follows_with_an_ordinary_login_where_it_may_subscribe() {
    let (source, own) = start_shop().await;
    let (grants, mut request) = (source.list_grants(), source.request(&own, MigrationGoal::Here));
    request.options.failback = Some(("localhost".into(), own.instance.agent.layout.postgres_port));
    if major_version() < 16 {
        let refusal = describe_blockers(&own, &request).await;
        assert!(refusal.contains("so there is no failback"), "{refusal}");
        return own.instance.terminate().await;
    }
    source.sql("shop", "GRANT pg_create_subscription TO mover");
    arrive(&own, &request, MigrationPhase::Leading).await;
    let login = source.sql("shop", "SELECT subconninfo FROM pg_subscription");
    assert!(login.contains("user='pgherd_way_back'") && !login.contains("secret"), "{login}");
    assert_eq!(ask(&own.app, "SELECT rolsuper::text FROM pg_roles WHERE rolname = 'pgherd_way_back'").await, "false");
    own.instance.psql("shop", "INSERT INTO orders DEFAULT VALUES").await;

    request.goal = MigrationGoal::Source;
    arrive(&own, &request, MigrationPhase::Following).await;
    assert_eq!(source.sql("shop", "INSERT INTO orders DEFAULT VALUES; SELECT count(*), max(id) FROM orders"), "3|3");
    arrive(&own, &source.request(&own, MigrationGoal::Apart), MigrationPhase::Cancelled).await;
    assert_eq!((source.list_grants(), source.sql("shop", INSTALLED)), (grants, String::new()));
    assert_eq!(ask(&own.app, "SELECT rolname::text FROM pg_roles WHERE rolname = 'pgherd_way_back'").await, "");
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_says_how_long_advancing_the_oids_will_take() {
    let (mut source, own) = start_shop().await;
    source.sql("shop", "ALTER TABLE orders ADD invoice oid");
    source.set_next_oid("3000000000");
    let is_announced = |report: &MigrationReport| report.message.iter().any(|it| it.contains("counter of OIDs"));
    let report = await_report(&own, &source.request(&own, MigrationGoal::Source), is_announced).await;
    assert!(report.phase == MigrationPhase::Copying && report.message.unwrap().ends_with(" min left)"));
    arrive(&own, &source.request(&own, MigrationGoal::Apart), MigrationPhase::Cancelled).await;
    own.instance.terminate().await;
}
