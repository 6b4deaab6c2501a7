//! An upgrade that would fail is refused while the cluster serves, and one that would work is not.

use pgherd_test_kit::realistic::{self, Contents};

use super::*;

/// Checks the upgrade while a client runs this statement again and again. None of its runs may fail.
async fn check_beside(primary: &Instance, upgrade: &Upgrade, statement: &str) -> Result<(), UpgradeError> {
    let client = session(primary, "app").await;
    let write = async {
        loop {
            client.execute(statement).await.unwrap();
            sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        checked = upgrade.check(None) => checked,
        () = write => unreachable!(),
    }
}

async fn complete(cluster: &Cluster, primary: Instance, upgrade: &Upgrade) -> (Instance, String) {
    primary.terminate().await;
    perform(upgrade).await.unwrap();
    let primary = serve_again(cluster).await;
    let warnings = primary.agent.board.status().upgraded.unwrap().warnings.join("; ");
    (primary, warnings)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_that_does_not_load_is_refused_with_the_error_and_its_hint() {
    let (_cluster, primary, upgrade) = prepare().await;
    primary.psql("app", &format!("{BAD_INDEX}; {INLINED}; CREATE TABLE log ()")).await;
    let why = check_beside(&primary, &upgrade, "INSERT INTO public.log DEFAULT VALUES").await.unwrap_err().to_string();
    for part in ["database app", "INDEX labels", "function norm(text) does not exist"] {
        assert!(why.contains(part), "{why}");
    }
    assert!(why.contains("HINT:") || why.contains("DETAIL:"), "{why}");
    assert!(!upgrade.volume.next.try_exists().unwrap() && stray::processes(&upgrade.volume.next).is_empty());
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_realistic_fixture_passes_the_dry_run_and_is_upgraded_although_its_database_sets_a_role() {
    let (cluster, primary, upgrade) = prepare().await;
    realistic::load(&primary.clients()).await.unwrap();
    primary.psql("app", "CREATE TABLE log ()").await;
    check_beside(&primary, &upgrade, "INSERT INTO public.log DEFAULT VALUES").await.unwrap();
    let before = Contents::read(&primary.clients(), &[]).await.unwrap();
    let (primary, warnings) = complete(&cluster, primary, &upgrade).await;
    assert_eq!(warnings, "");
    assert_eq!(before.compare(&Contents::read(&primary.clients(), &[]).await.unwrap()), [""; 0]);
    assert_eq!(realistic::list_superuser_runs(&primary.clients()).await.unwrap(), [""; 0]);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_dry_run_yields_to_a_client_that_needs_a_lock() {
    let (cluster, primary, upgrade) = prepare().await;
    primary.psql("app", r"SELECT format('CREATE TABLE t%s (id int)', n) FROM generate_series(1, 2000) n \gexec").await;
    check_beside(&primary, &upgrade, "TRUNCATE public.t1").await.unwrap();
    let (primary, warnings) = complete(&cluster, primary, &upgrade).await;
    assert!(warnings.contains("no dry run, because a client waited"), "{warnings}");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn twenty_thousand_tables_are_upgraded_without_a_dry_run() {
    let (cluster, primary, upgrade) = prepare().await;
    let create = r"SET synchronous_commit = off; SELECT format('CREATE TABLE t%s ()', n) FROM generate_series(1, 20000) n \gexec";
    primary.psql("app", create).await;
    check_beside(&primary, &upgrade, "INSERT INTO public.t1 DEFAULT VALUES").await.unwrap();
    let (primary, warnings) = complete(&cluster, primary, &upgrade).await;
    assert!(warnings.contains("no dry run") && warnings.contains("max_locks_per_transaction"), "{warnings}");
    assert_eq!(primary.psql("app", "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'").await, "20000");
    primary.terminate().await;
}

fn read_skip_note(upgrade: &Upgrade) -> String {
    fs::read_to_string(upgrade.folder.join("rehearsal.skipped")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_dry_run_that_grows_yields_and_is_not_repeated() {
    let (_cluster, primary, upgrade) = prepare().await;
    upgrade.check(Some(160 << 20)).await.unwrap();
    assert_eq!(read_skip_note(&upgrade), "", "an ordinary schema fits");
    // No estimate counts functions, and pg_dump holds all their bodies at once.
    let create = "DO $$ BEGIN FOR n IN 1..120 LOOP \
        EXECUTE format('CREATE FUNCTION public.f%s() RETURNS int LANGUAGE sql AS %L', n, 'SELECT 1' || repeat(' ', 1 << 20)); END LOOP; END $$";
    session(&primary, "app").await.execute(create).await.unwrap();
    for spare_memory in [Some(160 << 20), None] {
        upgrade.check(spare_memory).await.unwrap();
        assert!(read_skip_note(&upgrade).contains("too much of the instance's memory"), "{}", read_skip_note(&upgrade));
    }
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_that_are_created_during_the_dry_run_refuse_no_upgrade() {
    let (_cluster, primary, upgrade) = prepare().await;
    primary.psql("app", "CREATE TABLE t ()").await;
    let grant =
        "DO $$ BEGIN EXECUTE format('CREATE ROLE v%s; GRANT SELECT ON public.t TO v%1$s', txid_current()); END $$";
    check_beside(&primary, &upgrade, grant).await.unwrap();
    assert!(read_skip_note(&upgrade).contains("no dry run"), "{}", read_skip_note(&upgrade));
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_first_role_is_named_with_statements_that_help() {
    let (_cluster, primary, upgrade) = prepare().await;
    // That is what the repair of a demoted superuser with members leaves.
    let demote = "CREATE ROLE other SUPERUSER LOGIN; CREATE ROLE member IN ROLE postgres; \
        UPDATE pg_authid SET rolname = 'postgres_10' WHERE oid = 10; UPDATE pg_authid SET rolname = 'postgres' WHERE rolname = 'other'; \
        UPDATE pg_authid SET rolsuper = false, rolcanlogin = false WHERE oid = 10";
    session(&primary, "postgres").await.execute(demote).await.unwrap();
    let Err(UpgradeError::InstallUser { role, remedy }) = upgrade.check(None).await else {
        panic!("it is not refused")
    };
    assert_eq!(role, "postgres_10");
    session(&primary, "postgres").await.execute(&remedy).await.unwrap();
    upgrade.check(None).await.unwrap();
    assert_eq!(ask(&primary, "postgres", "SELECT pg_has_role('member', 'postgres', 'MEMBER')::text").await, "false");
    primary.terminate().await;
}
