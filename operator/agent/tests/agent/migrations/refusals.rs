//! A migration that can't work says why, and leaves nothing on the source.

use super::*;

const INSTALLED: &str = "SELECT pubname FROM pg_publication UNION ALL SELECT evtname FROM pg_event_trigger \
    UNION ALL SELECT slot_name FROM pg_replication_slots UNION ALL SELECT nspname FROM pg_namespace WHERE nspname = 'pgherd_migration'";

async fn refuse(own: &Server, request: MigrationRequest, parts: &[&str]) {
    let refusal = describe_blockers(own, &request).await;
    assert!(parts.iter().all(|part| refusal.contains(part)), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_blockers_are_named_at_once_before_the_source_changes() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    pgherd_test_kit::realistic::load(&source.instance.clients()).await.unwrap();
    source
        .instance
        .psql("app", "CREATE ROLE master LOGIN REPLICATION CREATEROLE PASSWORD 'secret' IN ROLE app, shop")
        .await;
    source.instance.psql("app", "CREATE TABLE mail (address text NOT NULL UNIQUE, doc json)").await;
    let mut parts = vec![
        "public.event_of_2015",
        "ALTER TABLE public.without_columns REPLICA IDENTITY FULL;",
        "ALTER TABLE public.mail REPLICA IDENTITY USING INDEX mail_address_key;",
        "schema pgherd_migration",
    ];
    parts.extend((pgherd_test_kit::postgres::major_version() >= 16).then_some("sales.tenant_note"));
    let mut request = request(&own, &source, MigrationGoal::Source);
    refuse(&own, request.clone(), &parts).await;
    request.source.uri = request.source.uri.replace("pgherd_migration", "master");
    // From PostgreSQL 16 on, this login can't grant the roles itself, so the advice must not say that it could.
    parts.extend(["\nGRANT pg_monitor TO master;\n", "\nGRANT pg_signal_backend TO master;\n"]);
    parts.push(match pgherd_test_kit::postgres::major_version() {
        ..16 => "grant them as the source's administrator",
        16.. => "refuses to grant them (permission denied",
    });
    refuse(&own, request, &parts).await;
    assert_eq!((source.instance.psql("app", INSTALLED).await, own.limit().await), (String::new(), "-1".into()));
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_that_fails_to_load_never_changes_the_source_and_the_migration_rests() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    for server in [&source, &own] {
        server.instance.psql("app", "CREATE TYPE mood AS ENUM ()").await;
    }
    let attempt = async |lock: &str| {
        source.app.execute(&format!("BEGIN; LOCK {lock}")).await.unwrap();
        let step = migrate(&own.instance.agent, request(&own, &source, MigrationGoal::Source));
        let refusal =
            tokio::time::timeout(TIMEOUT, step).await.expect("the attempt has waited for the lock").unwrap_err();
        assert!(refusal.to_string().contains("type \"mood\" already exists"), "{refusal}");
        source.app.execute("ROLLBACK").await.unwrap();
    };
    // Any change of the source would wait for the first lock, and a second dump would wait for the second one.
    attempt("pg_publication, pg_event_trigger IN SHARE MODE").await;
    attempt("pg_enum").await;
    assert_eq!(source.instance.psql("app", INSTALLED).await, "");
    reach(&own, &source, MigrationGoal::Apart, MigrationPhase::Cancelled).await;
    assert_eq!((own.instance.psql("app", INSTALLED).await, own.limit().await), (String::new(), "-1".into()));
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_fails_is_named_and_can_be_corrected_or_given_up() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let port = source.instance.agent.layout.postgres_port;
    for table in ["one", "two"] {
        let check = format!("CONSTRAINT picky CHECK (current_setting('port') = '{port}')");
        source
            .instance
            .psql("app", &format!("CREATE TABLE {table} (id int PRIMARY KEY {check}); INSERT INTO {table} VALUES (1)"))
            .await;
    }
    let request = request(&own, &source, MigrationGoal::Source);
    let names = |report: &MigrationReport, table: &str| {
        let words =
            format!("public.{table} in the database app: new row for relation \"{table}\" violates check constraint");
        report.is_failing && report.message.as_ref().is_some_and(|message| message.contains(&words))
    };
    repeat(&own, &request, |report| names(report, "one") && names(report, "two")).await;
    for server in [&own, &source] {
        assert_eq!(server.try_as_client("SET pgherd.migration_guard = off; ALTER TABLE one DROP CONSTRAINT picky"), "");
    }
    repeat(&own, &request, |report| !names(report, "one") && names(report, "two")).await;
    let giving_up = MigrationRequest { goal: MigrationGoal::Apart, ..request };
    let ended = await_report(&own, &giving_up, |report| report.phase == MigrationPhase::Cancelled).await;
    assert_eq!(source.instance.psql("app", INSTALLED).await, "");
    assert_eq!(own.limit().await, "0", "clients must not find a database that lacks the rows of a table");
    let (_, opening) = ended.message.as_deref().unwrap().rsplit_once(": ").unwrap();
    own.app.execute(opening).await.unwrap();
    assert_eq!(own.limit().await, "-1");
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_ends_as_soon_as_its_blocker_is_gone() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    source.app.execute("CREATE TABLE public.things (name text)").await.unwrap();
    let again = MigrationRequest { was_refused: true, ..request(&own, &source, MigrationGoal::Source) };
    refuse(&own, again.clone(), &["public.things"]).await;
    source.app.execute("ALTER TABLE public.things REPLICA IDENTITY FULL").await.unwrap();
    let answer = migrate(&own.instance.agent, again).await.unwrap_err();
    assert!(!answer.needs_user(), "{answer}");
    assert_eq!(source.instance.psql("app", INSTALLED).await, "", "the answer comes before the long work");
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_without_a_key_are_counted_and_their_statements_are_enough() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let tables = "SELECT format('CREATE TABLE t%s (id int NOT NULL %s)', n, CASE WHEN n > 34 THEN 'UNIQUE' END) FROM generate_series(1, 121) n \\gexec";
    source.instance.psql("app", tables).await;
    let request = MigrationRequest { was_refused: true, ..request(&own, &source, MigrationGoal::Source) };
    let [MigrationBlocker { message, commands }] = list_blockers(&own, &request).await.try_into().unwrap();
    for part in ["no primary key (121 in all)", "locks each table exclusively", "For 34 of them it is FULL"] {
        assert!(message.contains(part), "{message}");
    }
    assert_eq!((commands.len(), commands[0].as_str()), (122, "SET lock_timeout = '3s';"));
    source.instance.psql("app", &commands.join("\n")).await;
    let answer = migrate(&own.instance.agent, request).await.unwrap_err();
    assert!(answer.to_string().contains("are gone"), "{answer}");
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}
