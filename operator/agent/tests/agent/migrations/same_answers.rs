//! After a migration each role gets the same answers as before, or the status names what differs.

use pgherd_agent::api::roles::apply_roles;
use pgherd_core::{
    agent_api::{MigrationGoal, MigrationPhase, MigrationRequest},
    postgres::roles::{RoleAttributes, RolesRequest, WantedDatabase, WantedRole},
};

use super::{Server, ask, describe_blockers, reach, repeat, request};
use crate::support::{
    answers::{ask_answers, assert_same_answers, set_up_answers},
    takeover::session,
};

/// Gives the database `app` another sort order than a new cluster has.
async fn sort_in_german(server: &mut Server) {
    let admin = session(&server.instance, "postgres").await;
    admin.execute("DROP DATABASE app WITH (FORCE)").await.unwrap();
    admin
        .execute("CREATE DATABASE app OWNER app TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'de'")
        .await
        .unwrap();
    server.app = session(&server.instance, "app").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_gets_the_same_answers_after_the_cutover() {
    let (mut source, own) = tokio::join!(Server::start(), Server::start());
    sort_in_german(&mut source).await;
    set_up_answers(&source.instance).await;
    let more = "ALTER ROLE app BYPASSRLS; ALTER DATABASE app SET default_transaction_read_only = on; COMMENT ON DATABASE app IS 'it''s'";
    source.app.execute(more).await.unwrap();
    assert_eq!(reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await, [""; 0]);
    source.app.execute("ALTER ROLE report SET timezone = 'America/Lima'").await.unwrap();
    let before = ask_answers(&source.instance).await;
    assert!(before.iter().any(|line| line == "app: sorted = ÄHRE, APFEL, TWO CATS, ZANDER"), "{before:#?}");
    assert_eq!(reach(&own, &source, MigrationGoal::Here, MigrationPhase::Leading).await, [""; 0]);
    assert_same_answers(&before, &ask_answers(&own.instance).await);
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    assert_same_answers(&before, &ask_answers(&source.instance).await);
    source.instance.terminate().await;
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_does_not_come_along_is_named() {
    let parameters = [("timezone", "Europe/Berlin"), ("search_path", "sales"), ("shop.key", "hush")];
    let (mut source, own) = tokio::join!(Server::start_with(&parameters), Server::start());
    sort_in_german(&mut source).await;
    let there = "CREATE ROLE dba LOGIN SUPERUSER IN ROLE pg_monitor; CREATE ROLE gone ROLE app; ALTER ROLE app CONNECTION LIMIT 3; \
        CREATE ROLE lost; ALTER ROLE app SET role = lost; DROP ROLE lost; CREATE SCHEMA sales AUTHORIZATION app; \
        SELECT lo_create(0); CREATE UNLOGGED TABLE public.cache (); CREATE PUBLICATION feed; \
        CREATE TABLE public.raw (id int, doc json[]); ALTER TABLE public.raw REPLICA IDENTITY FULL";
    source.app.execute(there).await.unwrap();
    own.app.execute("CREATE FUNCTION public.mine() RETURNS text RETURN 'kept'").await.unwrap();
    let database = WantedDatabase {
        name: "app".into(),
        schemas: vec!["sales".into()],
        connection_limit: Some(20),
        ..WantedDatabase::default()
    };
    let attributes = RoleAttributes { connection_limit: Some(9), ..RoleAttributes::default() };
    let declared = vec![
        WantedRole { name: "app".into(), attributes, databases: vec![database], ..WantedRole::default() },
        WantedRole { name: "dba".into(), ordinary: true, ..WantedRole::default() },
    ];
    let roles = RolesRequest { roles: declared.clone(), ..RolesRequest::default() };
    assert_eq!(apply_roles(&own.instance.agent, &roles).await.unwrap().problems, []);
    let request = MigrationRequest { declared, ..request(&own, &source, MigrationGoal::Source) };
    let refusal = describe_blockers(&own, &request).await;
    assert!(refusal.contains("public.raw. Give them a primary key"), "{refusal}");
    source.app.execute("ALTER TABLE public.raw ADD PRIMARY KEY (id)").await.unwrap();
    repeat(&own, &request, |report| report.phase == MigrationPhase::Following).await;
    session(&own.instance, "postgres").await.execute("GRANT pg_monitor TO gone").await.unwrap();
    let told = repeat(&own, &request, |_| true).await.join("\n");
    for part in [
        "parameters): search_path = sales; shop.key\n",
        "different here: CONNECTION LIMIT of app; SUPERUSER of dba; membership of dba in pg_monitor;",
        "LOCALE_PROVIDER icu ICU_LOCALE 'de' there",
        "only here: membership of gone in pg_monitor\n",
    ] {
        assert!(told.contains(part), "{part} is not in {told}");
    }
    let own = Server { app: session(&own.instance, "app").await, ..own };
    assert_eq!(ask(&own.app, "SELECT public.mine()").await, "kept");
    assert_eq!(apply_roles(&own.instance.agent, &roles).await.unwrap().problems, []);
    assert_eq!(own.limit().await, "0", "a declared limit does not open the follower");
    source.instance.terminate().await;
    own.instance.terminate().await;
}
