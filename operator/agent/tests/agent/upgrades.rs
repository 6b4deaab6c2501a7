//! Major upgrades with the real pg_upgrade, which also takes data to the version that it has. Two images meet in the tests on Kubernetes.

mod dry_run;
mod losses;

use std::{fs, os::unix::fs::symlink, time::Duration};

use nix::sys::signal::{Signal, kill};
use pgherd_agent::{
    features::upgrade::{UpgradeError, meeting_place, old_programs, pg_upgrade::Upgrade},
    lease::store::MemoryRegister,
    postgres::{binaries::Binaries, sql::Session, stray},
    volume::upgrade::Volume,
};
use pgherd_core::{
    agent_api::Phase,
    cluster::register::{Holder, MemberId, Register, Term, VoterSet},
};
use tokio::time::{sleep, timeout};

use crate::support::{
    Cluster, Instance,
    answers::{ask_answers, assert_same_answers, set_up_answers},
    takeover::{TIMEOUT, bring_up, first_register, holder, session, wait_for},
};

/// ANALYZE and REINDEX run with a search path on which `label` does not find `norm`.
const BAD_INDEX: &str = "SET search_path = public; CREATE TABLE c AS SELECT 'Name' AS name; \
    CREATE SCHEMA hidden; SET search_path = public, hidden; CREATE FUNCTION hidden.norm(t text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT lower(t)'; \
    CREATE FUNCTION label(t text) RETURNS text LANGUAGE plpgsql IMMUTABLE SET search_path = hidden AS 'BEGIN RETURN norm(t); END'; \
    CREATE INDEX labels ON c (label(name)); ALTER FUNCTION label RESET search_path";
/// pg_restore inlines this version when it creates the index, and fails.
const INLINED: &str =
    "CREATE OR REPLACE FUNCTION label(t text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT norm(t)'";
/// ANALYZE waits on this index for as long as the new data directory is not in its place.
const SLOW_INDEX: &str = "CREATE TABLE public.slow AS SELECT 1 AS n; \
    CREATE FUNCTION public.wait(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN \
        PERFORM pg_sleep(600) WHERE current_setting('data_directory') LIKE '%.upgrade'; RETURN n; END $$; \
    CREATE INDEX ON public.slow (public.wait(n))";

/// A cluster of one instance, and its upgrade.
async fn prepare() -> (Cluster, Instance, Upgrade) {
    let register = Register { quorum: VoterSet::default(), ..first_register() };
    let mut cluster = Cluster::new(MemoryRegister::new(register), 1);
    cluster.config.parameters.insert("wal_level".into(), "logical".into());
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let upgrade = prepare_upgrade(&primary);
    (cluster, primary, upgrade)
}

pub(crate) fn prepare_upgrade(primary: &Instance) -> Upgrade {
    let layout = &primary.agent.layout;
    let (folder, found) = (meeting_place(layout), Binaries::observe().unwrap());
    let bin = fs::canonicalize(found.program("postgres")).unwrap().parent().unwrap().to_owned();
    fs::create_dir_all(&folder).unwrap();
    symlink(&bin, old_programs::bin(&folder)).unwrap();
    Upgrade { volume: Volume::of(&layout.pgdata), folder, binaries: Binaries::at(bin) }
}

pub(crate) async fn perform(upgrade: &Upgrade) -> Result<(), UpgradeError> {
    upgrade.perform(MemberId("upgraded".into()), Term(2), &[]).await
}

/// Starts another pod on the volume, and makes it primary with the data that it finds.
pub(crate) async fn serve_again(cluster: &Cluster) -> Instance {
    let instance = cluster.start("c-0", "uid-next");
    let found = wait_for(&instance, "showing its data", |status| status.member.is_some()).await;
    cluster.register.edit(|register| {
        (register.term, register.seal_term, register.released) = (Term(3), Term(3), false);
        register.system_id = found.system_id;
        register.holder = Some(Holder { member: found.member, ..holder("c-0", "uid-next") });
    });
    wait_for(&instance, "primary", |status| status.phase == Phase::Primary).await;
    instance
}

async fn ask(instance: &Instance, database: &str, query: &str) -> String {
    session(instance, database).await.query(query, &[]).await.unwrap()[0].get(0)
}

/// Upgrades until the new server waits on [`SLOW_INDEX`], and then kills it as the end of its pod does.
async fn interrupt(upgrade: &Upgrade) {
    let waits = async {
        let sleepers = "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        loop {
            if let Ok(session) = Session::connect(&upgrade.folder, 5433, "postgres", TIMEOUT).await
                && session.query(sleepers, &[]).await.is_ok_and(|rows| !rows.is_empty())
            {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        ended = perform(upgrade) => panic!("the upgrade ended: {ended:?}"),
        waited = timeout(TIMEOUT, waits) => waited.unwrap(),
    }
    for process in stray::processes(&upgrade.volume.next) {
        let _ = kill(process, Signal::SIGKILL);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_role_gets_the_same_answers_after_an_upgrade_in_which_analyze_fails() {
    let (cluster, primary, upgrade) = prepare().await;
    set_up_answers(&primary).await;
    session(&primary, "app").await.execute(BAD_INDEX).await.unwrap();
    // More than a server with default settings starts with.
    let slots = "SELECT pg_create_physical_replication_slot('s' || n) FROM generate_series(1, 11) n";
    session(&primary, "app").await.execute(slots).await.unwrap();
    let file = "SELECT pg_relation_filepath('shop.note_body_idx')";
    let (before, index) = (ask_answers(&primary).await, ask(&primary, "app", file).await);
    upgrade.check(None).await.unwrap();
    primary.terminate().await;
    perform(&upgrade).await.unwrap();

    let primary = serve_again(&cluster).await;
    assert_same_answers(&before, &ask_answers(&primary).await);
    assert_eq!(ask(&primary, "app", file).await, index, "an index was rebuilt although it sorts as before");
    let warnings = primary.agent.board.status().upgraded.unwrap().warnings;
    assert_eq!(warnings, ["in database app, ANALYZE public.c failed: function norm(text) does not exist"]);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_pod_completes_an_upgrade_that_an_earlier_release_left() {
    let (cluster, primary, upgrade) = prepare().await;
    set_up_answers(&primary).await;
    let app = session(&primary, "app").await;
    app.execute(SLOW_INDEX).await.unwrap();
    for (database, index) in [("good", "CREATE TABLE public.t (name text PRIMARY KEY)"), ("bad", BAD_INDEX)] {
        let create = format!("CREATE DATABASE {database} TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'und'");
        app.execute(&create).await.unwrap();
        session(&primary, database).await.execute(index).await.unwrap();
    }
    let named = "CREATE COLLATION public.c (provider = icu, locale = 'de', version = '0.1'); \
        CREATE INDEX ON public.t (name COLLATE public.c)";
    session(&primary, "good").await.execute(named).await.unwrap();
    app.execute("UPDATE pg_database SET datcollversion = '0.1' WHERE datlocprovider = 'i'").await.unwrap();
    let before = ask_answers(&primary).await;
    primary.terminate().await;
    interrupt(&upgrade).await;
    // Without them the old sort order is unknown, so what ICU sorts is rebuilt.
    for name in ["pgherd.upgrade.json", "pgherd.inherited.json"] {
        fs::remove_file(upgrade.volume.next.join(name)).unwrap();
    }

    let primary = serve_again(&cluster).await;
    assert_same_answers(&before, &ask_answers(&primary).await);
    let invalid = "SELECT coalesce(string_agg(indexrelid::regclass::text, ' '), '') FROM pg_index WHERE NOT indisvalid";
    assert_eq!([ask(&primary, "good", invalid).await, ask(&primary, "bad", invalid).await], ["", "public.labels"]);
    let stale = "SELECT string_agg(datname, ' ') FROM pg_database WHERE datcollversion = '0.1'";
    assert_eq!(ask(&primary, "app", stale).await, "bad");
    assert_ne!(ask(&primary, "good", "SELECT collversion FROM pg_collation WHERE collname = 'c'").await, "0.1");
    let warnings = primary.agent.board.status().upgraded.unwrap().warnings.join("; ");
    assert!(
        warnings.contains("in database bad, an index is invalid because REINDEX INDEX public.labels"),
        "{warnings}"
    );
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_that_fails_early_says_why_and_the_old_data_serves() {
    let (cluster, primary, upgrade) = prepare().await;
    let app = session(&primary, "app").await;
    app.execute(BAD_INDEX).await.unwrap();
    app.execute(INLINED).await.unwrap();
    let member = primary.agent.board.status().member;
    primary.terminate().await;
    let why = perform(&upgrade).await.unwrap_err().to_string();
    assert!(why.contains("INDEX labels") && why.contains("function norm(text) does not exist"), "{why}");
    assert!(!why.contains(" ok") && !why.contains(".log"), "{why}");
    assert!(why.starts_with("pg_upgrade has failed") && (why.contains("HINT:") || why.contains("DETAIL:")), "{why}");

    // As a pod leaves it that is deleted while pg_upgrade links.
    let control = upgrade.volume.data.join("global/pg_control");
    fs::rename(&control, control.with_extension("old")).unwrap();
    fs::create_dir(&upgrade.volume.next).unwrap();
    let primary = serve_again(&cluster).await;
    assert_eq!(primary.agent.board.status().member, member);
    session(&primary, "app").await.execute("DROP INDEX public.labels").await.unwrap();
    assert_eq!(ask(&primary, "app", "SELECT name FROM public.c").await, "Name");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_logical_slot_is_refused_before_17_and_kept_from_then_on() {
    let (cluster, primary, upgrade) = prepare().await;
    let slot = "SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')";
    session(&primary, "app").await.execute(slot).await.unwrap();
    let checked = upgrade.check(None).await;
    primary.terminate().await;
    if upgrade.binaries.observe_major().await.unwrap() < Some(17) {
        return assert!(matches!(checked, Err(UpgradeError::LogicalSlots(names)) if names == "cdc"));
    }
    checked.unwrap();
    perform(&upgrade).await.unwrap();
    let primary = serve_again(&cluster).await;
    assert_eq!(ask(&primary, "app", "SELECT slot_name::text FROM pg_replication_slots").await, "cdc");
    primary.terminate().await;
}
