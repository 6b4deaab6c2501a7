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
async fn the_realistic_fixture_is_rehearsed_and_upgraded_although_its_database_sets_a_role() {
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
async fn the_rehearsal_gives_way_to_a_client_that_needs_a_lock() {
    let (cluster, primary, upgrade) = prepare().await;
    primary.psql("app", r"SELECT format('CREATE TABLE t%s (id int)', n) FROM generate_series(1, 2000) n \gexec").await;
    check_beside(&primary, &upgrade, "TRUNCATE public.t1").await.unwrap();
    let (primary, warnings) = complete(&cluster, primary, &upgrade).await;
    assert!(warnings.contains("not rehearsed, because a client waited"), "{warnings}");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn twenty_thousand_tables_are_upgraded_without_a_rehearsal() {
    let (cluster, primary, upgrade) = prepare().await;
    let create = r"SET synchronous_commit = off; SELECT format('CREATE TABLE t%s ()', n) FROM generate_series(1, 20000) n \gexec";
    primary.psql("app", create).await;
    check_beside(&primary, &upgrade, "INSERT INTO public.t1 DEFAULT VALUES").await.unwrap();
    let (primary, warnings) = complete(&cluster, primary, &upgrade).await;
    assert!(warnings.contains("not rehearsed") && warnings.contains("max_locks_per_transaction"), "{warnings}");
    assert_eq!(primary.psql("app", "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'").await, "20000");
    primary.terminate().await;
}
