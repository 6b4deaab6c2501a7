//! Undos in a server with years of use.

use pgherd_test_kit::realistic::{self, Contents};

use super::site::{Shop, Site};

#[tokio::test]
#[ignore = "slow"]
async fn slow_the_dropped_database_of_the_realistic_fixture_comes_back() {
    let site = Site::with("").await;
    let clients = |name: &str| site.live.client(name);
    site.live.sql("DROP DATABASE shop");
    realistic::load(&clients).await.unwrap();
    let before = Contents::read(&clients, &[]).await.unwrap();
    let (_, outcome) = site.stage("\\connect postgres\nDROP DATABASE shop").await.undo().await.unwrap();
    assert_eq!(before.compare(&Contents::read(&clients, &[]).await.unwrap()), [""; 0], "{:?}", outcome.left);
    assert_eq!(realistic::list_superuser_runs(&clients).await.unwrap(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_owners_schema_with_the_name_of_the_sandbox_does_not_stop_an_undo() {
    let site = Site::new().await;
    site.live.run("CREATE SCHEMA pgherd_rescue AUTHORIZATION app; CREATE TABLE public.lost AS SELECT 1").await;
    let before = site.live.dump();
    site.stage("DROP TABLE public.lost").await.undo().await.unwrap();
    site.live.dump().assert_same(&before, "a schema with the sandbox's name");
}
