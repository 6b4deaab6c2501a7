//! What would break is reported while the source serves, and is no longer reported once it is corrected.

use std::fs;

use pgherd_core::agent_api::{PromotionVerdict, Readiness};

use super::debian::Debian;
use crate::{
    standby::site::{follower, wait_verdict},
    support::{Instance, takeover::wait_for},
};

/// Waits until there is one blocker for each of these texts, and no other.
async fn wait_blockers(instance: &Instance, texts: &[&str]) -> Readiness {
    let fits = |found: Readiness| {
        found.blockers.len() == texts.len() && found.blockers.iter().zip(texts).all(|(it, text)| it.contains(text))
    };
    follower(&wait_for(instance, &format!("{texts:?}"), |status| follower(status).readiness.is_some_and(fits)).await)
        .readiness
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn each_difference_is_named_and_none_blocks() {
    let old = Debian::start();
    let site = old.standby(2).await;
    let one = site.start(0);
    let plain = wait_blockers(&one, &[]).await.differences;
    let expected =
        ["max_wal_size = ", "pg_hba.conf lies outside", "needs): mover", "no checksums", "libraries are unknown"];
    assert!(
        plain.len() == expected.len() && plain.iter().zip(expected).all(|(it, text)| it.contains(text)),
        "{plain:#?}"
    );
    one.terminate().await;

    fs::write(old.data().join("patroni.dynamic.json"), "{}").unwrap();
    old.sql(
        "CREATE ROLE exporter LOGIN IN ROLE pg_monitor; CREATE ROLE of_pooler LOGIN; CREATE ROLE team IN ROLE pg_monitor; \
         GRANT pg_read_all_settings TO mover; CREATE UNLOGGED TABLE cache (); CREATE ROLE old LOGIN PASSWORD 'md5d41d8cd98f00b204e9800998ecf8427e'; \
         CREATE SUBSCRIPTION feed CONNECTION 'host=/nowhere' PUBLICATION p WITH (connect = false); ALTER SUBSCRIPTION feed ENABLE",
    );
    for (name, value) in [
        ("max_connections", "150"),
        ("shared_preload_libraries", "auto_explain"),
        ("wal_level", "logical"),
        ("wal_keep_size", "0"),
    ] {
        old.set(name, value);
    }
    old.control("restart");
    let two = site.start(1);
    let found = wait_blockers(&two, &[]).await.differences.join("\n");
    println!("{found}");
    for text in [
        "shared_preload_libraries = auto_explain",
        "parameters: max_connections = 150",
        "MD5: old",
        "needs): exporter; mover\n",
        "needs it): exporter; of_pooler\n",
        "empty: public.cache in postgres",
        "disables: feed",
        "slots are not copied",
        "wal_keep_size is 0",
        "backup: patroni.dynamic.json",
    ] {
        assert!(found.contains(text), "{text}");
    }
    two.terminate().await;
}

/// The source and the standby share this machine's libraries, so the source's catalogs are changed to those of another system.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn blockers_block_a_planned_promotion_until_they_are_removed_or_accepted() {
    let old = Debian::start();
    let mut site = old.standby(1).await;
    old.sql("CREATE DATABASE abroad");
    old.sql(
        "UPDATE pg_database SET datcollate = 'xx_XX.UTF-8' WHERE datname = 'abroad'; CREATE ROLE app LOGIN PASSWORD 'old'; \
         CREATE EXTENSION citext; UPDATE pg_extension SET extname = 'rare' WHERE extname = 'citext'; \
         CREATE TABLE words AS SELECT chr(n) || 'x' AS plain, (chr(n) || 'x') COLLATE \"und-x-icu\" AS sorted FROM generate_series(65, 122) n; \
         ANALYZE words; UPDATE pg_collation SET collversion = '1' WHERE collname = 'und-x-icu'",
    );
    let one = site.start(0);
    let found =
        wait_blockers(&one, &["xx_XX.UTF-8", "(version 1 on the source", "rare in postgres", "External): app"]).await;
    assert!(!found.blockers[1].contains("the values of"), "{found:?}");

    // Now only the statistics show that the source's default collation sorts in another way.
    old.sql("DROP DATABASE abroad");
    old.sql(
        "ALTER ROLE app PASSWORD 'it''s \\ secret'; DROP EXTENSION rare; ALTER COLLATION \"und-x-icu\" REFRESH VERSION; \
         CREATE UNIQUE INDEX by_word ON words (plain); UPDATE pg_statistic SET stacoll1 = 100 WHERE starelid = 'words'::regclass",
    );
    wait_blockers(&one, &["differ: the values of public.words.sorted in postgres"]).await;
    let stop = old.stop();
    site.target(&[&one], stop.clone());
    wait_verdict(
        &one,
        |verdict| matches!(verdict, PromotionVerdict::Refused(why) if why.contains("accept-sort-order")),
    )
    .await;
    let server = site.cluster.config.standby.as_mut().unwrap().server.as_mut().unwrap();
    server.accepted_sort_order = one.agent.board.status().system_id;
    let report = site.take_over(&[&one], stop).await.agent.board.status().source.unwrap();
    assert!(report.differences.iter().any(|it| it.contains("the promotion rebuilds indexes")), "{report:?}");
    assert_eq!(
        one.psql("postgres", "SELECT pg_relation_filenode('public.by_word') = 'public.by_word'::regclass").await,
        "f"
    );
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_superuser_and_its_database_arrive_without_another_copy() {
    let old = Debian::start();
    let mut site = old.standby(1).await;
    old.sql("CREATE ROLE admin SUPERUSER LOGIN");
    let run = |statement| old.sql_as("user=admin dbname=template1", statement);
    run("ALTER ROLE postgres RENAME TO founder");
    run("DROP DATABASE postgres");
    let one = site.start(0);
    for statement in ["CREATE ROLE postgres SUPERUSER LOGIN", "CREATE DATABASE postgres"] {
        wait_blockers(&one, &[statement]).await;
        run(statement);
    }
    wait_blockers(&one, &[]).await;
    site.take_over(&[&one], old.stop()).await;
    one.terminate().await;
}
