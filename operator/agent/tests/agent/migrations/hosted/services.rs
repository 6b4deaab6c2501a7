//! The imitations of Supabase and Neon, and advice that their administrators can follow.

use pgherd_agent::api::roles::apply_roles;
use pgherd_core::postgres::roles::{RoleAttributes, RolesRequest, WantedRole};

use super::*;

const CHAT: &str = "SET ROLE supabase_auth_admin; INSERT INTO auth.users VALUES ('00000000-0000-0000-0000-000000000001', 'ann'), (DEFAULT, 'bob');
    INSERT INTO auth.refresh_tokens DEFAULT VALUES; SET ROLE postgres;
    CREATE TABLE message (id serial PRIMARY KEY, author uuid REFERENCES auth.users); INSERT INTO message (author) SELECT id FROM auth.users;
    ALTER TABLE message ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON message USING (author = auth.uid());
    GRANT ALL ON message, message_id_seq TO authenticated, service_role";

/// A role of `spec.roles` whose password is its name.
fn with_password(name: &str) -> WantedRole {
    WantedRole { name: name.into(), password: Some(name.into()), ..WantedRole::default() }
}

async fn declare(own: &Server, request: &mut MigrationRequest, roles: Vec<WantedRole>) {
    let wanted = RolesRequest { roles: roles.clone(), ..RolesRequest::default() };
    assert_eq!(apply_roles(&own.instance.agent, &wanted).await.unwrap().problems, []);
    request.declared = roles;
}

fn request_project(source: &Vendor, own: &Server, login: &str) -> MigrationRequest {
    let mut request = source.request_as(login, own, MigrationGoal::Source);
    request.options.postgres_database = Some("main".into());
    request.options.left_out_schemas = vec!["realtime".into()];
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn a_supabase_project_moves_with_its_users_once_its_services_can_log_in() {
    let (source, own) = (Vendor::like_supabase(), Server::start().await);
    source.sql("postgres", CHAT);
    let mut request = request_project(&source, &own, "postgres");
    let refusal = describe_blockers(&own, &request).await;
    let command = "PGUSER=postgres NEW_NAME=main examples/hosted/copy-by-dump.sh";
    assert!(refusal.contains("only a dump can work") && refusal.contains(command), "{refusal}");
    assert!(refusal.ends_with(" postgres -N '\"realtime\"'"), "{refusal}");
    // Up to version 15, plain PostgreSQL lets an administrator grant any role.
    assert_eq!(refusal.contains("refuses to grant them"), major_version() >= 16, "{refusal}");
    assert!(refusal.contains("\nGRANT supabase_auth_admin TO postgres;"), "{refusal}");
    assert_eq!(source.sql("postgres", "SELECT pg_has_role('postgres', 'supabase_auth_admin', 'MEMBER')"), "f");
    assert_eq!(source.sql("postgres", INSTALLED), "");

    source.let_administrator_publish();
    let mut with_failback = request.clone();
    with_failback.options.failback = Some(("localhost".into(), 5432));
    let refusal = describe_blockers(&own, &with_failback).await;
    assert!(refusal.contains("no member of supabase_auth_admin, supabase_storage_admin"), "{refusal}");

    let services =
        [source.log_in("supabase_auth_admin", "postgres").await, source.log_in("authenticator", "postgres").await];
    arrive(&own, &request, MigrationPhase::Following).await;
    services[0].execute("INSERT INTO users (email) VALUES ('eve')").await.unwrap();
    assert_eq!(comparison::list_tables(&own, &[TableVerdict::Differs, TableVerdict::Unchecked]).await, [""; 0]);
    let mut roles = vec![with_password("supabase_auth_admin"), with_password("authenticator")];
    declare(&own, &mut request, roles.clone()).await;
    request.goal = MigrationGoal::Here;
    await_failure(&own, &request, "may not log in here (set login: true").await;
    assert!(source.admits("supabase_auth_admin", "postgres"));

    roles[0].attributes = RoleAttributes { login: Some(true), ..RoleAttributes::default() };
    declare(&own, &mut request, roles).await;
    arrive(&own, &request, MigrationPhase::Leading).await;
    assert!(!source.admits("supabase_auth_admin", "postgres"));
    let sign_in = "INSERT INTO refresh_tokens DEFAULT VALUES RETURNING id, (SELECT count(*) FROM users)";
    assert_eq!(try_here(&own, "supabase_auth_admin", "main", sign_in), Ok("2|3".into()));
    for (role, rows) in [("authenticated", "1"), ("service_role", "2")] {
        let read = format!(
            "SET ROLE {role}; SET request.jwt.claim.sub = '00000000-0000-0000-0000-000000000001'; SELECT count(*) FROM message"
        );
        assert_eq!(try_here(&own, "authenticator", "main", &read), Ok(rows.into()));
    }
    request.goal = MigrationGoal::Apart;
    await_report(&own, &request, |report| report.phase == MigrationPhase::Completed).await;
    assert_eq!(source.sql("postgres", INSTALLED), "");
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn supabases_administrator_can_follow_the_advice_for_a_login_of_its_own() {
    let (source, own) = (Vendor::like_supabase(), Server::start().await);
    source.let_administrator_publish();
    source.sql("postgres", &format!("{CHAT}; CREATE ROLE mover LOGIN"));
    let request = request_project(&source, &own, "mover");
    let refusal = describe_blockers(&own, &request).await;
    if major_version() >= 16 {
        assert!(
            refusal.contains("put postgres itself into the Secret's uri") && !refusal.contains("GRANT"),
            "{refusal}"
        );
        return own.instance.terminate().await;
    }
    let statements = "ALTER ROLE mover REPLICATION; GRANT pg_monitor TO mover; GRANT pg_signal_backend TO mover; GRANT postgres TO mover;";
    assert_eq!(list_statements(&own, &request).await, statements);
    source.sql("postgres", statements);
    // The policies on the vendor's tables would hide all rows from a login that does not own them.
    assert_eq!(list_statements(&own, &request).await, "ALTER ROLE mover BYPASSRLS;");
    source.sql("postgres", "ALTER ROLE mover BYPASSRLS");
    arrive(&own, &request, MigrationPhase::Following).await;
    assert_eq!(own.instance.psql("main", "SELECT count(*) FROM auth.users").await, "2");
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn on_neon_the_writes_wait_until_the_application_has_the_rights_that_it_inherited() {
    let (source, own) = (Vendor::like_neon(), Server::start().await);
    let tables = "SET ROLE neondb_owner; CREATE TABLE orders (id serial PRIMARY KEY); INSERT INTO orders DEFAULT VALUES; \
        ALTER TABLE orders ENABLE ROW LEVEL SECURITY";
    source.sql("neondb", tables);
    let application = source.log_in("web", "neondb").await;
    application.execute("INSERT INTO orders DEFAULT VALUES").await.unwrap();
    let mut request = source.request_as("neondb_owner", &own, MigrationGoal::Source);
    arrive(&own, &request, MigrationPhase::Following).await;
    declare(&own, &mut request, vec![with_password("web")]).await;
    request.goal = MigrationGoal::Here;
    let report = await_failure(&own, &request, "would lose access to tables").await;
    let loss = "web (DELETE, INSERT, SELECT, UPDATE, nextval, the bypass of row security on public.orders and 1 more in the database neondb)";
    assert!(report.message.as_ref().unwrap().contains(loss), "{report:?}");
    assert!(source.admits("web", "neondb"));

    let in_roles = vec!["pg_read_all_data".into(), "pg_write_all_data".into()];
    declare(&own, &mut request, vec![WantedRole { in_roles, ..with_password("web") }]).await;
    arrive(&own, &request, MigrationPhase::Leading).await;
    let order = "INSERT INTO orders DEFAULT VALUES RETURNING id, (SELECT count(*) FROM orders)";
    assert_eq!(try_here(&own, "web", "neondb", order), Ok("3|2".into()));
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_advice_makes_the_login_a_member_of_rds_iam() {
    let (source, own) = (Vendor::like_rds(), Server::start().await);
    source.sql("postgres", &format!("{SHOP}; RESET ROLE; CREATE ROLE rds_iam ROLE owner; {MOVER}"));
    let refusal = describe_blockers(&own, &source.request(&own, MigrationGoal::Source)).await;
    assert!(refusal.contains("member of owner, but that role is a member of rds_iam"), "{refusal}");
    assert!(refusal.contains("\nGRANT lead TO mover;"), "{refusal}");
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_password_stops_the_move_and_is_tried_on_the_source_only_once() {
    let (source, own) = start_shop().await;
    source.sql("postgres", "ALTER ROLE web PASSWORD 'web'");
    source.ask_for_passwords();
    let (_application, mut request) = (source.log_in("web", "shop").await, source.request(&own, MigrationGoal::Source));
    arrive(&own, &request, MigrationPhase::Following).await;
    declare(&own, &mut request, vec![WantedRole { password: Some("wbe".into()), ..with_password("web") }]).await;
    request.goal = MigrationGoal::Here;
    for _ in 0..3 {
        await_failure(&own, &request, "have another password here than on the source").await;
    }
    assert_eq!(source.read_log().matches("password authentication failed").count(), 1);
    declare(&own, &mut request, vec![with_password("web")]).await;
    arrive(&own, &request, MigrationPhase::Leading).await;
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_admits_only_its_owner_is_checked_and_stays_hardened() {
    let (source, own) = (Vendor::like_rds(), Server::start().await);
    source.sql(
        "postgres",
        &format!("{MOVER}; CREATE DATABASE shop OWNER mover; REVOKE ALL ON DATABASE shop FROM PUBLIC"),
    );
    source.sql("shop", "SET ROLE mover; CREATE TABLE orders (id int PRIMARY KEY)");
    let mut request = source.request(&own, MigrationGoal::Source);
    arrive(&own, &request, MigrationPhase::Following).await;
    assert_eq!(ask(&own.app, "SELECT has_database_privilege('public', 'shop', 'CONNECT')::text").await, "false");
    let application = source.log_in("mover", "shop").await;
    request.goal = MigrationGoal::Here;
    await_failure(&own, &request, "other clients use the migration's login").await;
    drop(application);
    arrive(&own, &request, MigrationPhase::Leading).await;
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_was_closed_without_a_mark_still_counts_as_closed() {
    let (source, own) = start_shop().await;
    let (grants, mut request) = (source.list_grants(), source.request(&own, MigrationGoal::Here));
    arrive(&own, &request, MigrationPhase::Leading).await;
    source.sql(
        "shop",
        "ALTER ROLE mover IN DATABASE shop RESET ALL; UPDATE pgherd_migration.closed SET statement = split_part(statement, ';', 1) WHERE number = 0",
    );
    arrive(&own, &request, MigrationPhase::Leading).await;
    request.goal = MigrationGoal::Apart;
    let end = await_report(&own, &request, |report| report.phase == MigrationPhase::Completed).await;
    source.sql("shop", end.message.unwrap().split_once("open it: ").unwrap().1);
    assert_eq!((source.list_grants(), source.sql("shop", "TABLE pg_db_role_setting")), (grants, String::new()));
    own.instance.terminate().await;
}
