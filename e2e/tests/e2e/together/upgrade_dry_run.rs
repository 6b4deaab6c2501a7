//! The realistic fixture goes from PostgreSQL 15 to 17. A schema that does not load is refused, and it fails if no dry run is possible.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    loss_consent::{run_command, wait_command},
    postgres::psql,
    realistic::Fixture,
    wait::{Polled, until},
};
use serde_json::json;

use super::upgrade::wait_phase;
use crate::{checks::claim, in_namespace, manifests};

/// pg_restore does not find `norm` when it creates the index.
const BAD_INDEX: &str = "CREATE TABLE c (name text); CREATE FUNCTION norm(t text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT t'; \
    CREATE FUNCTION label(t text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT norm(t)'; CREATE INDEX labels ON c (label(name))";
/// These tables need more than half of the locks that the parameters below allow.
const MANY_TABLES: &str = "CREATE SCHEMA many; DO $$ BEGIN FOR n IN 1..350 LOOP EXECUTE format('CREATE TABLE many.t%s ()', n); END LOOP; END $$";
const FEW_LOCKS: &str = "  postgresql: {parameters: {max_connections: 20, max_locks_per_transaction: 32}}\n";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_fixture_is_upgraded_after_a_refusal_and_a_failure() -> Result<()> {
    in_namespace("e2e-dry-run", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, FEW_LOCKS).replace(&manifests::version(), "version: 15")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let before = cluster.wait_ready(2).await?;
        let fixture = Fixture::load(&cluster).await?;
        let run = async |statements| psql(namespace, &cluster.primary().await?, "app", statements).await;
        run(BAD_INDEX).await?;
        cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
        let why = wait_phase(&cluster, 17, "Refused").await?.message.unwrap_or_default();
        claim(why.contains("INDEX labels") && why.contains("HINT"), || why.clone())?;
        claim(cluster.status().await?.term == before.term, || "the primary has stopped for a refusal".into())?;

        run(MANY_TABLES).await?;
        let command = wait_command(&cluster).await?;
        let why = wait_phase(&cluster, 17, "Refused").await?.message.unwrap_or_default();
        claim(why.contains("shop.public.session"), || why.clone())?;
        run_command(&cluster, &command).await?;
        let why = wait_phase(&cluster, 17, "Failed").await?.message.unwrap_or_default();
        claim(["has failed", "HINT", "no dry run"].iter().all(|part| why.contains(part)), || why.clone())?;
        let failover = cluster.wait_ready(2).await?.last_failover;
        println!("{why}\n{failover:?}");
        claim(failover.as_ref().is_none_or(|it| it.reason.contains("upgrade")), || format!("{failover:?}"))?;

        run("DROP TABLE c; DROP SCHEMA many CASCADE").await?;
        kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/upgrade=retry"]).await?;
        let done = wait_phase(&cluster, 17, "Completed").await?;
        let has_failures = |it: &str| it.contains("failed") || it.contains("no dry run");
        claim(!done.message.as_deref().is_some_and(has_failures), || format!("{done:?}"))?;
        cluster.wait_ready(2).await?;
        fixture.check_upgraded(namespace, &cluster.primary().await?).await
    })
    .await
}

const UNLOGGED: &str = "CREATE UNLOGGED TABLE cache (id serial); INSERT INTO cache SELECT FROM generate_series(1, 40)";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_single_instance_keeps_its_unlogged_rows_and_with_replicas_their_loss_needs_consent() -> Result<()> {
    in_namespace("e2e-unlogged", async |client, namespace| {
        let upgrade = async |name: &str, instances: u32| {
            apply(namespace, &manifests::cluster(name, instances, "").replace(&manifests::version(), "version: 15"))
                .await?;
            let cluster = Cluster::new(client, namespace, name);
            cluster.wait_ready(instances).await?;
            psql(namespace, &cluster.primary().await?, "app", UNLOGGED).await?;
            cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
            if instances > 1 {
                let command = wait_command(&cluster).await?;
                let rows = psql(namespace, &cluster.primary().await?, "app", "SELECT count(*) FROM cache").await?;
                claim(rows == "40", || format!("{rows} rows are left before the consent"))?;
                run_command(&cluster, &command).await?;
            }
            let message = wait_phase(&cluster, 17, "Completed").await?.message.unwrap_or_default();
            cluster.wait_ready(instances).await?;
            let left = "SELECT count(*), nextval('cache_id_seq') FROM cache";
            Result::Ok((psql(namespace, &cluster.primary().await?, "app", left).await?.trim().to_owned(), message))
        };
        let (single, pair) = tokio::try_join!(upgrade("single", 1), upgrade("pair", 2))?;
        claim(single == ("40|41".to_owned(), String::new()), || format!("{single:?}"))?;
        claim(pair.1.contains("app.public.cache"), || format!("{pair:?}"))?;
        let events = kubectl(namespace, &["get", "events", "--field-selector=reason=UpgradeWarning"]).await?;
        claim(events.contains("app.public.cache"), || events)?;
        kubectl(namespace, &["delete", "pod/single-0"]).await?;
        Cluster::new(client, namespace, "single").scale(2).await?;
        Cluster::new(client, namespace, "single").wait_ready(2).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_dry_run_that_outgrows_the_pod_ends_before_a_client_does() -> Result<()> {
    in_namespace("e2e-large-objects", async |client, namespace| {
        let more = "  resources: {limits: {memory: 256Mi}}\n";
        apply(namespace, &manifests::cluster("c", 1, more).replace(&manifests::version(), "version: 15")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        // That is much faster than lo_create.
        let create = "INSERT INTO pg_largeobject_metadata SELECT n, 10, NULL FROM generate_series(100000, 1600000) n";
        psql(namespace, "c-0", "app", create).await?;
        cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
        let why = until("the dry run to yield", TIMEOUT, async || {
            let message = cluster.status().await?.upgrade.and_then(|upgrade| upgrade.message).unwrap_or_default();
            Ok(if message.contains("no dry run") { Polled::Done(message) } else { Polled::NotYet(message) })
        })
        .await?;
        claim(why.contains("too much of the instance's memory"), || why.clone())?;
        let log = kubectl(namespace, &["logs", "c-0", "-c", "postgres"]).await?;
        claim(!log.contains("was not properly shut down") && !log.contains("terminated by signal"), || log.clone())
    })
    .await
}
