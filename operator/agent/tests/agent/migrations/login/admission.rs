//! Each role in use must be able to log in here before the cutover, also if the migration's login is a superuser.

use std::{
    process::{Child, Stdio},
    sync::Arc,
};

use pgherd_agent::api::roles::apply_roles;
use pgherd_core::{
    agent_api::{HbaEntry, InstanceConfig, MigrationGoal, MigrationPhase, MigrationRequest},
    postgres::roles::{RoleAttributes, RolesRequest, WantedRole},
};
use pgherd_test_kit::wait_while;

use crate::migrations::{Server, ask, await_failure, reach, repeat, request};

/// A session of `web` over the network. It ends with its input.
struct Application(Child);

impl Application {
    async fn connect(source: &Server, ssl_mode: &str) -> Self {
        let mut psql = source.instance.clients()("psql");
        psql.envs([("PGPASSWORD", "web"), ("PGSSLMODE", ssl_mode)]).args(["-X", "-h", "127.0.0.1", "-U", "web", "app"]);
        let application = Self(psql.stdin(Stdio::piped()).spawn().unwrap());
        await_sessions(source, "1").await;
        application
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        // Waiting closes the input first.
        self.0.wait().unwrap();
    }
}

async fn await_sessions(source: &Server, count: &str) {
    let query = "SELECT count(*)::text FROM pg_stat_activity WHERE usename = 'web' AND state = 'idle'";
    wait_while("the application has not come or gone", async || ask(&source.app, query).await != count).await;
}

async fn start() -> (Server, Server) {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let shop = "CREATE ROLE shoppers; CREATE ROLE web LOGIN PASSWORD 'web' IN ROLE shoppers; CREATE TABLE public.orders (id int PRIMARY KEY); \
        GRANT SELECT ON public.orders TO shoppers";
    source.app.execute(shop).await.unwrap();
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    (source, own)
}

async fn change_rules(server: &Server, change: impl FnOnce(&mut InstanceConfig)) {
    let query = "SELECT string_agg(it::text, '') FROM pg_hba_file_rules it";
    let (rules, loaded) = (ask(&server.app, query).await, ask(&server.app, "SELECT pg_conf_load_time()::text").await);
    server.instance.config.send_modify(|config| change(Arc::make_mut(config)));
    wait_while("the rules are not loaded", async || {
        ask(&server.app, query).await == rules || ask(&server.app, "SELECT pg_conf_load_time()::text").await == loaded
    })
    .await;
}

async fn move_and_stop(own: Server, source: Server, request: &MigrationRequest) {
    repeat(&own, request, |report| report.phase == MigrationPhase::Leading).await;
    source.instance.terminate().await;
    own.instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declaration_that_keeps_a_role_in_use_out_stops_the_move() {
    let (source, own) = start().await;
    let (application, mut request) =
        (Application::connect(&source, "require").await, request(&own, &source, MigrationGoal::Here));
    let usual = RoleAttributes {
        login: Some(true),
        connection_limit: Some(1),
        valid_until: Some("infinity".into()),
        ..RoleAttributes::default()
    };
    for (attributes, password, words) in [
        (RoleAttributes { login: Some(false), ..usual.clone() }, "web", "may not log in here"),
        (RoleAttributes { valid_until: Some("2001-01-01".into()), ..usual.clone() }, "web", "have expired here"),
        (RoleAttributes { connection_limit: Some(0), ..usual.clone() }, "web", "have more sessions than"),
        (usual.clone(), "other", "have another password here"),
        (usual.clone(), "web", ""),
    ] {
        let web =
            WantedRole { name: "web".into(), password: Some(password.into()), attributes, ..WantedRole::default() };
        request.declared = vec![web];
        let wanted = RolesRequest { roles: request.declared.clone(), ..RolesRequest::default() };
        apply_roles(&own.instance.agent, &wanted).await.unwrap();
        if !words.is_empty() {
            let message = await_failure(&own, &request, words).await.message.unwrap();
            assert_eq!((message.matches("in use and").count(), source.limit().await), (1, "-1".into()), "{message}");
        }
    }
    drop(application);
    move_and_stop(own, source, &request).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_the_rules_here_would_refuse_stops_the_move() {
    let (source, own) = start().await;
    let request = request(&own, &source, MigrationGoal::Here);
    change_rules(&source, |config| config.plain_clients = true).await;
    let application = Application::connect(&source, "disable").await;
    await_failure(&own, &request, "connect without TLS").await;
    drop(application);
    await_sessions(&source, "0").await;
    await_failure(&own, &request, "connect without TLS").await;

    let application = Application::connect(&source, "require").await;
    let rule = |user: &str, address: &str, method: &str| {
        let [database, user, address, method] = ["app", user, address, method].map(str::to_owned);
        vec![HbaEntry { database, user, address, method }]
    };
    for (rules, words) in [
        (rule("+shoppers", "all", "reject"), "are rejected by"),
        (rule("web", "all", "cert"), "have no client certificate"),
        (rule("web", "127.0.0.0/8", "reject"), "web in the database app from 127.0.0.1"),
    ] {
        change_rules(&own, |config| config.hba = rules).await;
        let message = await_failure(&own, &request, words).await.message.unwrap();
        assert_eq!(message.matches("in use and").count(), 1, "{message}");
    }
    change_rules(&own, |config| config.hba = rule("web", "10.0.0.0/8", "reject")).await;
    move_and_stop(own, source, &request).await;
    drop(application);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_library_and_a_password_that_would_not_work_stop_the_move() {
    let (source, own) = start().await;
    let (application, mut request) =
        (Application::connect(&source, "require").await, request(&own, &source, MigrationGoal::Here));
    let library = "ALTER ROLE web SET session_preload_libraries = 'auto_explain', 'absent'";
    own.app.execute(library).await.unwrap();
    source.app.execute(library).await.unwrap();
    let message = await_failure(&own, &request, "preload a library").await.message.unwrap();
    assert!(message.contains("web (absent)") && !message.contains("auto_explain"), "{message}");

    own.app.execute("ALTER ROLE web PASSWORD 'set by hand'").await.unwrap();
    await_failure(&own, &request, "have another password here").await;
    source.app.execute("SET password_encryption = md5; ALTER ROLE web PASSWORD 'web'").await.unwrap();
    own.app.execute("ALTER ROLE web PASSWORD NULL").await.unwrap();
    await_failure(&own, &request, "stored as MD5").await;

    request.options.left_out_logins = vec!["web".into()];
    drop(application);
    move_and_stop(own, source, &request).await;
}
