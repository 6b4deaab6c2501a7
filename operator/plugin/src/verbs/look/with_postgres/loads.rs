//! The load of a whole database: it goes on alone, yields to the application, and proves its result.

use pgherd_loader::{
    control,
    database::drop_orphans,
    protocol::{IS_BEING_READ, NAME_PREFIX, Report, State, WantedDatabase},
};
use pgherd_test_kit::wait_until;

use super::{
    database_restores::{
        DATABASES, assert_refused, end_loads, load, open_look, restore_database, restore_database_with, wanted,
    },
    pod::{close_endpoint, describe_site, ignore, install_old_program, set_free_mib},
    postgres::Postgres,
    site::{Shop, Site},
    takes::take,
};
use crate::{
    cli::Overrides,
    verbs::look::{load, runner::Runner},
};

const PARTLY: Overrides = Overrides { partly: true, accept_differences: false };
const ACCEPTING: Overrides = Overrides { partly: false, accept_differences: true };
/// A load waits with this much free room, and ends with that much.
const SCARCE_MIB: u64 = 900;
const FULL_MIB: u64 = 400;
const VISITS: &str = "SET ROLE app; CREATE TABLE visits AS SELECT generate_series(1, 100) AS id;";

/// The plugin loses its connection once the load has begun.
async fn begin(site: &Site, look: &Postgres) -> Report {
    tokio::select! {
        ended = load(site, look, ("shop", Overrides::default()), &ignore) => panic!("the load did not wait: {:?}", ended.err()),
        () = wait_until("the load has begun", async || !list_loads(site).is_empty()) => list_loads(site).remove(0),
    }
}

fn list_loads(site: &Site) -> Vec<Report> {
    control::list(&describe_site(&site.live)).unwrap()
}

async fn await_step(site: &Site, words: &str) {
    let is_there = async || matches!(&list_loads(site)[0].state, State::Working(step) if step.starts_with(words));
    wait_until(&format!("the load is {words}"), is_there).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_load_waits_for_room_without_the_plugin_and_only_the_same_command_swaps_it_in() {
    let site = Site::with(VISITS).await;
    let look = open_look(&site).await;
    site.live.run("DELETE FROM visits").await;
    set_free_mib(&site.live, SCARCE_MIB);
    let name = begin(&site, &look).await.name;
    await_step(&site, "waiting, because a volume").await;
    look.await_answer(IS_BEING_READ, "t").await;
    assert_eq!(drop_orphans(&describe_site(&site.live)).await.unwrap(), [""; 0]);
    assert_refused(
        load::find(&site.live, &WantedDatabase { target: "--to now".to_owned(), ..wanted("shop") }, &ignore).await,
        "another command is loading shop",
    );

    set_free_mib(&site.live, 10 * SCARCE_MIB);
    wait_until("the load has stopped", async || !list_loads(&site)[0].state.is_busy()).await;
    assert_eq!(list_loads(&site)[0].state, State::Loaded { differences: Vec::new() });
    look.await_answer(IS_BEING_READ, "f").await;
    assert_eq!(site.live.run("SELECT count(*) FROM visits").await, "0");
    assert_eq!(restore_database(&site, &look, "shop").await.unwrap().report.name, name);
    assert_eq!(site.live.run("SELECT count(*) FROM visits").await, "100");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_load_that_is_cancelled_or_yields_or_dies_leaves_no_database() {
    let site = Site::with(VISITS).await;
    let look = open_look(&site).await;
    set_free_mib(&site.live, SCARCE_MIB);
    let name = begin(&site, &look).await.name;
    site.live.await_answer(DATABASES, &format!("{name} postgres shop")).await;
    let runner = Runner::start(&site.live, &[]).await.unwrap();
    assert_eq!(load::end(runner, Some(&format!("{NAME_PREFIX}1"))).await.unwrap(), 0, "the cancel of an earlier load");
    assert_eq!(end_loads(&site).await, 1);
    assert_eq!(site.live.sql(DATABASES), "postgres shop");

    let fill = async {
        site.live.await_answer(&format!("SELECT ({DATABASES}) LIKE '{NAME_PREFIX}%'"), "t").await;
        set_free_mib(&site.live, FULL_MIB);
    };
    let error = tokio::join!(restore_database(&site, &look, "shop"), fill).0.err().unwrap().to_string();
    assert!(error.contains("stopped, because a volume of the primary has only 400"), "{error}");
    assert_eq!(site.live.sql(DATABASES), "postgres shop");

    // The first one is what a failover leaves. The others only look like it.
    let [orphan, open, other] =
        ["1000000000000001", "1000000000000002", "mine"].map(|end| format!("{NAME_PREFIX}{end}"));
    for (name, limit) in [(&orphan, 0), (&open, -1), (&other, 0)] {
        site.live.sql(&format!("CREATE DATABASE {name} CONNECTION LIMIT {limit}"));
    }
    assert_eq!(drop_orphans(&describe_site(&site.live)).await.unwrap(), [orphan]);
    assert_eq!(site.live.sql(DATABASES), format!("{open} {other} postgres shop"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn what_cannot_be_loaded_is_named_before_any_row_is_copied_and_can_be_left_out() {
    // Like pg_cron, this domain can be created only in the database with the old name.
    let only_here = "CREATE DOMAIN here AS int CHECK (current_database() = 'shop');
        CREATE VIEW lost AS SELECT '{1}'::here[]; CREATE VIEW dependent AS TABLE lost; GRANT SELECT ON lost TO reader;";
    let roles = "GRANT SELECT ON visits TO clerk; RESET ROLE; CREATE ROLE former; CREATE TABLE owned (); ALTER TABLE owned OWNER TO former";
    let site = Site::with(&format!("{VISITS} {only_here} {roles}")).await;
    let look = open_look(&site).await;
    site.live.run("DROP OWNED BY clerk, former; DROP ROLE clerk, former").await;
    let rows_read = "SELECT coalesce(sum(seq_tup_read), 0) FROM pg_stat_user_tables";
    let missing = "SELECT string_agg(rolname, ' ') FROM pg_roles WHERE rolname IN ('clerk', 'former')";

    let refusal = restore_database(&site, &look, "shop").await.err().unwrap().to_string();
    for words in [
        "role clerk no longer",
        "role former no longer",
        "view public.lost: value for domain",
        "public.dependent",
        "--partly",
    ] {
        assert!(refusal.contains(words), "{refusal}");
    }
    look.await_answer(IS_BEING_READ, "f").await;
    assert_eq!(
        [look.run(rows_read).await, site.live.sql(missing), site.live.sql(DATABASES)],
        ["0", "", "postgres shop"]
    );

    let left = restore_database_with(&site, &look, "shop", PARTLY).await.unwrap().report.left;
    assert_eq!((left.len(), site.live.sql(missing)), (3, "former".to_owned()), "{left:?}");
    assert_eq!(site.live.run("SELECT count(*), to_regclass('dependent') FROM visits").await, "100|");
    look.await_answer(&format!("SELECT NOT ({IS_BEING_READ})"), "t").await;
    assert_eq!(look.run(rows_read).await, "100");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_difference_stops_the_swap_until_a_later_command_accepts_it() {
    // The stored column was computed by an earlier function. The check changes rows, a grant and the schema while it is loaded.
    let script = "CREATE FUNCTION tax(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN $1 * 2;
        CREATE TABLE prices (net int, gross int GENERATED ALWAYS AS (tax(net)) STORED); INSERT INTO prices VALUES (1);
        CREATE OR REPLACE FUNCTION tax(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN $1 * 3;
        CREATE SEQUENCE numbers; CREATE TABLE spare ();
        CREATE FUNCTION meddle() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
          IF current_database() <> 'shop' THEN
            UPDATE visits SET id = 0 WHERE id = 1; GRANT SELECT ON spare TO reader; ALTER TABLE visits ALTER id SET DEFAULT 1; PERFORM lo_create(0);
          END IF; RETURN true;
        END $$;
        CREATE TABLE meddler (id int CHECK (meddle())); INSERT INTO meddler VALUES (1)";
    let site = Site::with(&format!("{VISITS} {script}")).await;
    let look = open_look(&site).await;
    site.live.run("DELETE FROM visits").await;
    let refusal = restore_database_with(&site, &look, "shop", ACCEPTING).await.err().unwrap().to_string();
    let differences = [
        "The table public.visits has other rows",
        "The generated columns of public.prices",
        "The large objects have other",
        "the grants on TABLE spare in the schema public, and the copy does not",
        "differs from the copy in the table public.visits",
    ];
    assert!(differences.iter().all(|words| refusal.contains(words)), "{refusal}");
    assert_refused(restore_database_with(&site, &look, "shop", PARTLY).await, "--accept-differences");
    assert_eq!(site.live.run("SELECT count(*) FROM visits").await, "0");
    assert_eq!(
        restore_database_with(&site, &look, "shop", ACCEPTING).await.unwrap().report.left.len(),
        differences.len()
    );
    assert_eq!(site.live.run("SELECT count(*) FROM visits").await, "100");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_undo_and_a_take_use_no_cast_and_let_owners_functions_call_each_other_by_bare_names() {
    let script = r"CREATE CAST (text AS bytea) WITHOUT FUNCTION; SET ROLE app;
        CREATE TYPE mood AS ENUM ('Sad', 'sad');
        CREATE FUNCTION calm(text) RETURNS mood IMMUTABLE LANGUAGE sql RETURN 'sad'::mood;
        CREATE FUNCTION shout(mood) RETURNS text IMMUTABLE LANGUAGE sql RETURN 'LOUD';
        CREATE CAST (text AS mood) WITH FUNCTION calm; CREATE CAST (mood AS text) WITH FUNCTION shout;
        CREATE FUNCTION tidy(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)';
        CREATE FUNCTION slug(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT tidy($1)';
        CREATE TABLE moods (mood mood PRIMARY KEY); INSERT INTO moods VALUES ('Sad');
        CREATE TABLE files (id bytea PRIMARY KEY, mood mood REFERENCES moods, name text, slug text GENERATED ALWAYS AS (slug(name)) STORED);
        INSERT INTO files VALUES ('\x00ff', 'Sad', 'A'), ('\x01', 'Sad', 'B')";
    let site = Site::with(script).await;
    let before = site.live.dump();
    for accident in ["DELETE FROM files", "UPDATE files SET name = 'x', mood = NULL", "DROP TABLE files"] {
        site.stage(accident).await.undo().await.unwrap();
        site.live.dump().assert_same(&before, accident);
    }
    let look = open_look(&site).await;
    take(&site, &look, "files").await;
    close_endpoint(&look);
    take(&site, &look, "files").await;
    let rows = async |table: &str| site.live.run(&format!("TABLE {table} ORDER BY 1")).await;
    assert_eq!(
        [rows("restored.files").await, rows("restored_2.files").await],
        [rows("files").await, rows("files").await]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_primary_of_0_12_0_that_cannot_reach_its_copies_borrows_their_program_and_merges_through_tunnels() {
    let site = Site::with("CREATE TABLE notes (id int PRIMARY KEY, text text); INSERT INTO notes SELECT n, md5(n::text) FROM generate_series(1, 20000) n").await;
    let before = site.live.dump();
    let moment = site.live.sql("SELECT pg_current_wal_insert_lsn()");
    site.live.sql("SELECT pg_switch_wal() FROM pg_create_restore_point('test')");
    for copy in ["look", "later"] {
        close_endpoint(&site.open_copy(copy, &moment).await);
    }
    install_old_program(&site.live).await;
    assert_refused(Runner::start(&site.live, &[]).await, "no other pod can lend");
    let scene = site.stage("UPDATE notes SET text = NULL").await;
    assert_eq!(scene.merge().await.unwrap().1.left, [""; 0]);
    site.live.dump().assert_same(&before, "the merge");
    drop(scene);

    // A tunnel ends with the plugin, so a load does not use one.
    assert_refused(restore_database(&site, &open_look(&site).await, "shop").await, "does not admit the primary");
}
