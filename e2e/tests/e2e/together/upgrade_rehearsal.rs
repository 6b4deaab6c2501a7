//! The realistic fixture goes from PostgreSQL 15 to 17. A schema that does not load is refused, and it fails if no rehearsal is possible.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    postgres::psql,
    realistic::Fixture,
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
    in_namespace("e2e-rehearsal", async |client, namespace| {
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
        let why = wait_phase(&cluster, 17, "Failed").await?.message.unwrap_or_default();
        claim(["has failed", "HINT", "not rehearsed"].iter().all(|part| why.contains(part)), || why.clone())?;
        let failover = cluster.wait_ready(2).await?.last_failover;
        println!("{why}\n{failover:?}");
        claim(failover.as_ref().is_none_or(|it| it.reason.contains("upgrade")), || format!("{failover:?}"))?;

        run("DROP TABLE c; DROP SCHEMA many CASCADE").await?;
        kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/upgrade=retry"]).await?;
        let done = wait_phase(&cluster, 17, "Completed").await?;
        claim(done.message.is_none(), || format!("{done:?}"))?;
        cluster.wait_ready(2).await?;
        fixture.check_upgraded(namespace, &cluster.primary().await?).await
    })
    .await
}
