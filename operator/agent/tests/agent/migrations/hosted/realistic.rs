//! The realistic fixture moves in from a hosted server while an application writes.

use pgherd_test_kit::realistic;

use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_realistic_fixture_moves_in_under_a_writer() {
    let (source, own) = (Vendor::like_rds(), Server::start().await);
    // The fixture logs in as `postgres`, and some of its objects need a superuser.
    source.sql("postgres", "ALTER ROLE postgres SUPERUSER");
    let clients = |program: &str| source.client(program);
    realistic::load(&clients).await.unwrap();
    realistic::psql(&clients, "shop", schemas::REMEDIES).await.unwrap();
    source.sql("postgres", &format!("ALTER ROLE postgres NOSUPERUSER; {MOVER}, shop; ALTER ROLE mover BYPASSRLS"));
    let mut request = source.request(&own, MigrationGoal::Source);
    request.databases = vec!["Old 'shop'; 2009".into(), "shop".into()];
    arrive(&own, &request, MigrationPhase::Following).await;

    let writer = source.log_in("shop", "shop").await;
    let write = async {
        let mut acknowledged = 0;
        while writer.execute(&format!("INSERT INTO sales.subscriber VALUES ('{acknowledged}@writer')")).await.is_ok() {
            acknowledged += 1;
            sleep(Duration::from_millis(10)).await;
        }
        acknowledged
    };
    let cut_over = async {
        assert_eq!(comparison::list_tables(&own, &[TableVerdict::Differs, TableVerdict::Unchecked]).await, [""; 0]);
        let expected = ["event trigger announce_schema (only on the source)", "postgres", "rdsadmin (not readable)"];
        assert_eq!(comparison::list_objects(&own).await, expected);
        own.app.execute("ALTER ROLE shop PASSWORD 'shop'; ALTER ROLE analyst PASSWORD 'analyst'").await.unwrap();
        request.goal = MigrationGoal::Here;
        arrive(&own, &request, MigrationPhase::Leading).await;
    };
    let (acknowledged, ()) = tokio::join!(write, cut_over);

    let count = "SELECT count(*) FROM sales.subscriber WHERE mail ~ 'writer'";
    let arrived = try_here(&own, "shop", "shop", count).unwrap();
    assert!(acknowledged > 0 && arrived.parse::<u32>().unwrap() >= acknowledged, "{arrived} of {acknowledged}");
    assert_eq!(arrived, source.sql("shop", count));
    assert_eq!(
        try_here(&own, "analyst", "shop", "SET ROLE NONE; SELECT count(*) > 0 FROM sales.daily"),
        Ok("t".into())
    );
    let runs = realistic::list_superuser_runs(&own.instance.clients()).await.unwrap();
    assert!(runs.is_empty() || major_version() < 16, "{runs:?}");
    own.instance.terminate().await;
}
