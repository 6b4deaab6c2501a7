//! `restore --database`: the application has the old or the new database, whatever happens.

use std::{path::Path, process::Stdio};

use pgherd_loader::{
    database_restore::present::Present,
    protocol::{Report, WantedDatabase},
    runner::messages::{Event, Request},
};
use pgherd_test_kit::realistic::{self, Contents};
use tokio::process::Child;

use super::{
    pod::{connect, ignore},
    postgres::{Postgres, hand_over, run, workspace},
    site::{Shop, Site},
};
use crate::{
    cli::Overrides,
    error::{Error, Result},
    exec::{Psql, Server},
    verbs::look::{
        database_restore::{end_replica_sessions, swap},
        load,
        runner::{Listener, Runner},
    },
};

pub(super) const DATABASES: &str =
    "SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE NOT datistemplate";
/// A table without a key shows rows that are loaded twice.
const SMALL_SHOP: &str = "SET ROLE app; CREATE TABLE visits AS SELECT generate_series(1, 100) AS id";
const LATER_WRITE: &str = "INSERT INTO visits VALUES (101)";
const VISITS: &str = "SELECT count(*) FROM visits";

/// A copy of the present moment.
pub(super) async fn open_look(site: &Site) -> Postgres {
    let lsn = site.live.sql("SELECT pg_current_wal_insert_lsn()");
    site.live.sql("SELECT pg_switch_wal() FROM pg_create_restore_point('test')");
    site.open_look(&lsn).await
}

/// A database that is loaded and proven.
pub(super) struct Loaded {
    pub present: Present,
    pub report: Report,
}

pub(super) fn wanted(database: &str) -> WantedDatabase {
    WantedDatabase { database: database.to_owned(), moment: "then".to_owned(), target: "--to then".to_owned() }
}

/// Begins a load, or attaches to it.
pub(super) async fn load(
    site: &Site,
    look: &Postgres,
    (database, overrides): (&str, Overrides),
    listener: Listener<'_>,
) -> Result<Loaded> {
    let (present, wanted) = (Present::inspect(&Psql(&site.live), database).await?, wanted(database));
    if let Some(found) = load::find(&site.live, &wanted, listener).await? {
        let report = load::follow(&site.live, &found.name, overrides.accepts_differences_of(&found), listener).await?;
        return Ok(Loaded { present, report });
    }
    let (mut runner, link) = connect(&site.live, look).await?;
    runner.ask::<i64>(&Request::Load { wanted, overrides, copy: link.access }, listener).await?;
    Ok(Loaded { present, report: runner.proceed(false, listener).await? })
}

async fn swap_in(site: &Site, Loaded { present, report }: Loaded) -> Result<Loaded> {
    let (_, report) = swap(&site.live, &report, &present, &ignore).await?;
    Ok(Loaded { present, report })
}

/// Returns their number.
pub(super) async fn end_loads(site: &Site) -> i64 {
    load::end(Runner::start(&site.live, &[]).await.unwrap(), None).await.unwrap()
}

pub(super) async fn restore_database_with(
    site: &Site,
    look: &Postgres,
    database: &str,
    overrides: Overrides,
) -> Result<Loaded> {
    swap_in(site, load(site, look, (database, overrides), &ignore).await?).await
}

pub(super) async fn restore_database(site: &Site, look: &Postgres, database: &str) -> Result<Loaded> {
    restore_database_with(site, look, database, Overrides::default()).await
}

/// An idle session in `shop`, as a pooler keeps one.
async fn hold_session(server: &Postgres) -> Child {
    let psql = Server::start(server, &["psql", "dbname=shop application_name=pooler"], Some(Stdio::piped())).unwrap();
    await_held_sessions(server, "1").await;
    psql
}

async fn await_held_sessions(server: &Postgres, number: &str) {
    server.await_answer("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pooler'", number).await;
}

fn start_replica(primary: &Postgres, folder: &Path) -> Postgres {
    hand_over(folder);
    run(primary.client("pg_basebackup").args(["-R", "-N", "-c", "fast", "-D"]).arg(folder.join("replica")));
    let settings = folder.join("replica/postgresql.auto.conf");
    std::fs::write(&settings, std::fs::read_to_string(&settings).unwrap() + "max_prepared_transactions = 2\n").unwrap();
    Postgres::on(folder, "replica")
}

pub(super) fn assert_refused<T>(outcome: Result<T>, words: &str) {
    let error = outcome.err();
    assert!(matches!(&error, Some(Error::Refused(why)) if why.contains(words)), "{words}: {error:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_goes_back_while_its_clients_keep_connecting() {
    let site = Site::new().await;
    let (before, look) = (site.live.dump(), open_look(&site).await);
    site.live.sql("CREATE DATABASE shop_replaced ALLOW_CONNECTIONS false");
    site.live.run("INSERT INTO visits DEFAULT VALUES; DROP SCHEMA crm CASCADE; ALTER DATABASE shop RESET ALL").await;
    let _pooler = hold_session(&site.live).await;
    // Each of these clients connects again as soon as its session ends, until this test's server is gone.
    let again =
        r#"while [ -S "$PGHOST/.s.PGSQL.$PGPORT" ]; do psql -qXc 'SELECT pg_sleep(600)' shop; done >/dev/null 2>&1"#;
    let _clients = [(); 4].map(|()| Server::start(&site.live, &["/bin/sh", "-c", again], None).unwrap());
    let sleepers = "SELECT string_agg(datname, ' ') FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    site.live.await_answer(sleepers, "shop shop shop shop").await;

    let plan = restore_database(&site, &look, "shop").await.unwrap();
    site.live.dump().assert_same(&before, "the new database");
    assert_eq!(plan.report.left, [""; 0]);
    assert!(
        plan.report.notes.iter().any(|note| note.contains("settings of shop have changed")),
        "{:?}",
        plan.report.notes
    );
    site.live.await_answer(sleepers, "shop shop shop shop").await;
    await_held_sessions(&site.live, "0").await;
    site.live.await_answer(DATABASES, "postgres shop shop_replaced shop_replaced_2").await;
    assert_eq!(site.live.run(&format!("\\connect shop_replaced_2\n{VISITS}")).await, "3");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_sessions_of_a_replica_end_once_it_has_the_new_names() {
    let (site, folder) = (Site::with(SMALL_SHOP).await, workspace());
    let look = open_look(&site).await;
    site.live.run(LATER_WRITE).await;
    let replica = start_replica(&site.live, folder.path());
    let _reader = hold_session(&replica).await;
    replica.sql("SELECT pg_wal_replay_pause()");
    let plan = restore_database(&site, &look, "shop").await.unwrap();
    let resume = async {
        replica.await_answer("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1").await;
        await_held_sessions(&replica, "1").await;
        replica.sql("SELECT pg_wal_replay_resume()");
    };
    assert_eq!(tokio::join!(end_replica_sessions(&replica, &plan.present), resume).0.unwrap(), 1);
    await_held_sessions(&replica, "0").await;
    assert_eq!(replica.run(VISITS).await, "100");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_index_that_the_copy_has_yet_to_rebuild_is_awaited_and_one_that_a_user_left_invalid_is_not() {
    let site = Site::with(&format!(
        "{SMALL_SHOP}; CREATE UNIQUE INDEX awaited ON visits (id); CREATE INDEX abandoned ON visits (id)"
    ))
    .await;
    let look = open_look(&site).await;
    let mark = "SET default_transaction_read_only = off; \
        UPDATE pg_index SET indisvalid = false WHERE indrelid = 'visits'::regclass; CREATE ROLE pgherd_replication; \
        SELECT format('ALTER ROLE pgherd_replication IN DATABASE shop SET pgherd.reindex = %L', \
            json_build_object('indexes', json_build_object('awaited'::regclass::oid, ARRAY[0, 0]))) \\gexec";
    look.run(mark).await;
    site.live.sql("CREATE ROLE pgherd_replication");
    let rebuild_when_awaited = |event: Event| {
        if matches!(event, Event::Progress(line) if line.contains("rebuilt its indexes")) {
            run(look.client("psql").args([
                "shop",
                "-c",
                "SET default_transaction_read_only = off",
                "-c",
                "REINDEX INDEX awaited",
            ]));
        }
        Ok(())
    };
    let loaded = load(&site, &look, ("shop", Overrides::default()), &rebuild_when_awaited).await.unwrap();
    let loaded = swap_in(&site, loaded).await.unwrap();
    assert!(loaded.report.notes.concat().contains("don't come back: public.abandoned."), "{:?}", loaded.report.notes);
    assert_eq!(
        site.live.run("SELECT indexrelid::regclass FROM pg_index WHERE indrelid = 'visits'::regclass").await,
        "awaited"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn what_is_bound_to_the_database_is_refused_before_the_load_and_before_a_session_ends() {
    let mut site = Site::with(SMALL_SHOP).await;
    let look = open_look(&site).await;
    site.live.stop("fast");
    Postgres::start(&mut site.live, "-c wal_level=logical -c max_prepared_transactions=2");
    let _pooler = hold_session(&site.live).await;
    for (create, remove, words) in [
        (
            "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')",
            "SELECT pg_drop_replication_slot('feed')",
            "has replication slots",
        ),
        (
            "CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (connect = false, slot_name = NONE)",
            "DROP SUBSCRIPTION s",
            "has subscriptions",
        ),
        ("BEGIN; PREPARE TRANSACTION 'open'", "COMMIT PREPARED 'open'", "has prepared transactions"),
    ] {
        let loaded = load(&site, &look, ("shop", Overrides::default()), &ignore).await.unwrap();
        site.live.run(create).await;
        assert_refused(Present::inspect(&Psql(&site.live), "shop").await.map_err(Error::from), words);
        assert_refused(swap_in(&site, loaded).await, words);
        site.live.run(remove).await;
        end_loads(&site).await;
        site.live.await_answer(DATABASES, "postgres shop").await;
        await_held_sessions(&site.live, "1").await;
    }
    site.live.run("CREATE SCHEMA pgherd_migration").await;
    site.live.sql("CREATE DATABASE young");
    for (database, words) in [
        ("shop", "part of a migration"),
        ("postgres", "no database of an application"),
        ("template1", "no database of an application"),
        ("shpo", "The cluster has shop, young."),
        ("young", "at that moment. The cluster had shop."),
    ] {
        assert_refused(restore_database(&site, &look, database).await, words);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn after_an_error_or_an_interruption_the_old_database_is_whole_and_open() {
    let extras = "CREATE MATERIALIZED VIEW share AS SELECT 1 / (count(*) - 101) FROM visits; GRANT TEMP ON DATABASE shop TO clerk";
    let site = Site::with(&format!("{SMALL_SHOP}; {extras}; RESET ROLE; ALTER ROLE app LOGIN")).await;
    let look = open_look(&site).await;
    site.live.run(LATER_WRITE).await;
    let assert_unchanged = async || {
        end_loads(&site).await;
        site.live.await_answer(DATABASES, "postgres shop").await;
        assert_eq!(site.live.run(&format!("\\connect shop app\n{VISITS}")).await, "101");
    };

    // The user declines after the load.
    load(&site, &look, ("shop", Overrides::default()), &ignore).await.unwrap();
    assert_unchanged().await;

    // This lock holds the swap up after its first rename.
    site.live.sql("BEGIN; COMMENT ON DATABASE shop IS 'locked'; PREPARE TRANSACTION 'locker'");
    let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%RENAME TO%'";
    tokio::select! {
        ended = restore_database(&site, &look, "shop") => panic!("the swap did not wait: {:?}", ended.err()),
        () = site.live.await_answer(waiting, "1") => {}
    }
    assert_unchanged().await;
    site.live.sql("ROLLBACK PREPARED 'locker'");

    site.live.run("DROP OWNED BY clerk; DROP ROLE clerk").await;
    let _pooler = hold_session(&site.live).await;
    let error = restore_database(&site, &look, "shop").await.err().unwrap().to_string();
    assert!(error.contains("The role clerk no longer exists"), "{error}");
    assert_unchanged().await;
    await_held_sessions(&site.live, "1").await;

    // With the later row, the view can't be filled.
    drop(look);
    let error = restore_database(&site, &open_look(&site).await, "shop").await.err().unwrap().to_string();
    assert!(error.contains("division by zero"), "{error}");
    assert_unchanged().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_with_odd_names_keeps_its_owner_and_stays_closed_to_tenants() {
    let (name, quoted) = (r#"it's "a=b"; \q :oid $$ ä"#, r#""it's ""a=b""; \q :oid $$ ä""#);
    let create = format!(
        "CREATE ROLE {quoted}; CREATE DATABASE {quoted} OWNER {quoted} CONNECTION LIMIT 7 ENCODING UTF8 TEMPLATE template0; \
         ALTER ROLE {quoted} IN DATABASE {quoted} SET work_mem = '5MB'"
    );
    let site = Site::with(&format!("SET client_encoding = UTF8; {create}")).await;
    let clients = |program: &str| site.live.client(program);
    realistic::psql(&clients, name, "CREATE UNLOGGED TABLE cache ()").await.unwrap();
    let look = open_look(&site).await;
    let close = format!(
        "CREATE ROLE pgherd_local ROLE app; REVOKE CONNECT ON DATABASE {quoted} FROM PUBLIC; \
         GRANT CONNECT ON DATABASE {quoted} TO pgherd_local; CREATE TABLE later ()"
    );
    realistic::psql(&clients, name, &close).await.unwrap();

    let plan = restore_database(&site, &look, name).await.unwrap();
    assert_eq!(
        plan.report.left,
        ["The rows that were written to public.cache don't come back, because it is unlogged."]
    );
    let facts = "SELECT to_regclass('later'), pg_get_userbyid(datdba) = datname, datconnlimit, setconfig,
        has_database_privilege('app', d.oid, 'CONNECT'), has_database_privilege('reader', d.oid, 'CONNECT')
        FROM pg_database d JOIN pg_db_role_setting ON setdatabase = d.oid WHERE datname = current_database()";
    assert_eq!(realistic::psql(&clients, name, facts).await.unwrap(), "|t|7|{work_mem=5MB}|t|f\n");
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_the_realistic_fixture_goes_back_and_no_superuser_runs_its_code() {
    let site = Site::with("").await;
    let clients = |name: &str| site.live.client(name);
    site.live.sql("DROP DATABASE shop");
    realistic::load(&clients).await.unwrap();
    let (before, look) = (Contents::read(&clients, &[]).await.unwrap(), open_look(&site).await);
    site.live.run("DELETE FROM sales.payment; DROP TABLE attachment; ALTER DATABASE shop RESET timezone").await;
    restore_database(&site, &look, "shop").await.unwrap();
    assert_eq!(before.compare(&Contents::read(&clients, &["shop_replaced"]).await.unwrap()), [""; 0]);
    assert_eq!(realistic::list_superuser_runs(&clients).await.unwrap(), [""; 0]);
}
