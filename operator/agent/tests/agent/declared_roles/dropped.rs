//! A declared database that has existed and is gone is not created again, because an empty database would hide the loss.

use pgherd_core::postgres::roles::Lack;

use super::{
    revoked::{declare, object, spec_of},
    *,
};
use crate::{
    in_place::{mark, restore, start},
    support::{electing::wait_primary, restoring::request},
};

fn owner(name: &str, databases: &[&str]) -> Vec<WantedRole> {
    vec![WantedRole { databases: databases.iter().map(|name| database(name, Access::Owner)).collect(), ..role(name) }]
}

async fn list_databases(primary: &Instance) -> String {
    let query =
        "SELECT coalesce(string_agg(datname::text, ' ' ORDER BY datname), '') FROM pg_database WHERE oid > 16000";
    ask(&session(primary, "postgres").await, query).await
}

async fn drop_database(primary: &Instance, name: &str) {
    session(primary, "postgres").await.execute(&format!("DROP DATABASE {name} WITH (FORCE)")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_applications_database_stays_gone_in_the_next_pod() {
    let (cluster, _minio, mut all) = start(1).await;
    let primary = all.pop().unwrap();
    drop_database(&primary, "app").await;
    primary.terminate().await;
    let primary = cluster.start("c-0", "uid-again");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert_eq!(list_databases(&primary).await, "");
    wait_for(&primary, "reporting it", |status| status.health.dropped_database.as_deref() == Some("app")).await;
    session(&primary, "postgres").await.execute("CREATE DATABASE app OWNER app").await.unwrap();
    wait_for(&primary, "no longer reporting it", |status| status.health.dropped_database.is_none()).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declared_database_stays_gone_until_somebody_creates_it_or_declares_it_anew() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    for (author, name) in [(spec_of("shop"), "wiki"), (object("first"), "blog")] {
        assert_eq!(declare(&primary, &author, owner(name, &[name])).await.problems, []);
        run(&primary, "postgres", "SELECT").await.execute(&format!("DROP DATABASE {name}")).await.unwrap();
        let problems = declare(&primary, &author, owner(name, &[name])).await.problems;
        assert_eq!(list_databases(&primary).await, "app");
        assert_eq!(problems.iter().map(|problem| &problem.lacks).collect::<Vec<_>>(), [&Lack::Part], "{problems:?}");

        // An application may drop and create its own database. The printed statement does the same.
        let printed = problems[0].message.lines().last().unwrap();
        let statement = shlex::split(printed).unwrap().pop().unwrap();
        run(&primary, "postgres", "SELECT").await.execute(&statement).await.unwrap();
        assert_eq!(declare(&primary, &author, owner(name, &[name])).await.problems, []);

        run(&primary, "postgres", "SELECT").await.execute(&format!("DROP DATABASE {name}")).await.unwrap();
        assert_eq!(declare(&primary, &author, owner(name, &[])).await.problems, []);
        assert_eq!(declare(&primary, &author, owner(name, &[name])).await.problems, []);
        assert_eq!(list_databases(&primary).await, format!("app {name}"));
        run(&primary, "postgres", "SELECT").await.execute(&format!("DROP DATABASE {name}")).await.unwrap();
    }
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_whose_creation_a_restore_has_taken_back_is_created_again() {
    let (cluster, _minio, mut all) = start(1).await;
    let primary = all.pop().unwrap();
    let before = request("before", mark(&primary, "before").await);
    assert_eq!(declare(&primary, &spec_of("shop"), owner("wiki", &["wiki"])).await.problems, []);
    restore(&cluster, &primary, &before).await;
    assert_eq!(list_databases(&primary).await, "app");
    assert_eq!(declare(&primary, &spec_of("shop"), owner("wiki", &["wiki"])).await.problems, []);
    assert_eq!(list_databases(&primary).await, "app wiki");
    primary.terminate().await;
}
