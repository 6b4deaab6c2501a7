//! The primary names databases whose text was sorted by another version of their collation, and roles whose commits wait for nobody.

mod reindex;
mod running;
mod shop;

use pgherd_agent::{
    lease::store::MemoryRegister,
    observe::catalog::{observe, observe_sort_orders},
    postgres::processor,
};

use crate::support::{
    Cluster,
    takeover::{bring_up, first_register, session},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_another_version_sorted_is_named() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let session = session(&primary, "postgres").await;
    // There is no replica that a commit could wait for.
    session.execute("SET synchronous_commit = local").await.unwrap();
    let create = "CREATE DATABASE sorted TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'und'";
    session.execute(create).await.unwrap();
    session.execute("UPDATE pg_database SET datcollversion = '0.1' WHERE datname = 'sorted'").await.unwrap();
    let found = observe(&primary.agent).await.unwrap();
    let stale = found.stale_collations;
    assert!(found.weak_commits.is_empty(), "{:?}", found.weak_commits);
    assert!(stale.len() == 1 && stale[0].starts_with("sorted (made with 0.1, now "), "{stale:?}");

    // From an image with glibc to one with musl, and the other way.
    let other = "UPDATE pg_database SET datcollversion = CASE datname WHEN 'app' THEN '2.41' END";
    session.execute(other).await.unwrap();
    let stale = observe(&primary.agent).await.unwrap().stale_collations;
    assert_eq!(stale[0], "app (made with 2.41, now no version)");
    assert!(stale.len() == 2 && stale[1].starts_with("sorted (made with no version, now "), "{stale:?}");

    session.execute("CREATE TABLE public.t (name text COLLATE \"de-x-icu\")").await.unwrap();
    let orders = observe_sort_orders(&primary.agent).await.unwrap();
    assert_eq!(orders["app"], "byte order");
    assert!(orders["collation \"de-x-icu\" in postgres"].starts_with(&orders["sorted"]), "{orders:?}");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_and_databases_whose_commits_wait_for_no_replicas_disk_are_named() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let session = session(&primary, "postgres").await;
    session.execute("SET synchronous_commit = local").await.unwrap();
    for statement in [
        "CREATE ROLE hasty",
        "CREATE ROLE careful",
        "ALTER ROLE hasty SET synchronous_commit = off",
        "ALTER ROLE careful SET synchronous_commit = remote_apply",
        "ALTER ROLE careful IN DATABASE postgres SET synchronous_commit = 'Remote_Write'",
        "ALTER DATABASE template1 SET synchronous_commit = 'false'",
    ] {
        session.execute(statement).await.unwrap();
    }
    let weak = observe(&primary.agent).await.unwrap().weak_commits.join("; ").to_lowercase();
    let wanted = "database template1: synchronous_commit=false; \
                  role careful in database postgres: synchronous_commit=remote_write; role hasty: synchronous_commit=off";
    assert_eq!(weak, wanted);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_kind_of_processor_is_named_only_while_it_has_trigram_indexes_that_it_has_not_built() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let session = session(&primary, "app").await;
    let on = async |kind| processor::check(&primary.agent.layout, kind).await.unwrap().map(|other| other.databases);
    let (own, other) = (processor::name_own(), "s390x");
    let table = "SET synchronous_commit = local; CREATE EXTENSION pg_trgm SCHEMA public; CREATE TABLE public.t (name text UNIQUE)";
    session.execute(table).await.unwrap();
    assert_eq!((on(own).await, on(other).await), (None, None));

    session.execute("CREATE INDEX ON public.t USING gist (name public.gist_trgm_ops)").await.unwrap();
    assert_eq!((on(own).await, on(other).await), (None, Some(vec!["app".to_owned()])));

    session.execute("DROP TABLE public.t").await.unwrap();
    assert_eq!(on(other).await, None);
    primary.terminate().await;
}
