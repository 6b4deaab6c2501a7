//! Extensions come from images of their own, to every pod that runs PostgreSQL.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    postgres::{major, psql},
};
use serde_json::{Value, json};

use super::verification::{verify, wait_verified};
use crate::{
    checks::{claim, fail_over, take_backup, wait_answer, wait_complaint},
    in_namespace, manifests,
};

const ITEMS: &str = "CREATE TABLE items AS SELECT n AS id, ARRAY[n, n, 1]::vector(3) AS place FROM generate_series(1, 500) n; \
    CREATE INDEX nearest ON items USING hnsw (place vector_l2_ops); ALTER DATABASE app SET enable_seqscan = off";
const NEAREST: &str = "SELECT id FROM items ORDER BY place <-> '[7,7,1]' LIMIT 1";

fn images(image: &str) -> Value {
    json!({"extensionImages": [{"name": "vector", "image": image}]})
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_vector_index_answers_after_a_rollout_a_failover_and_restores() -> Result<()> {
    in_namespace("e2e-extensions", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 3, &(manifests::backup_to_store() + manifests::REQUIRED))).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let before = cluster.wait_ready(3).await?;
        let roles = json!([{"name": "app", "databases": [{"name": "app", "extensions": [{"name": "vector"}]}]}]);
        for (image, said) in [
            ("localhost/pgherd-pgvector:missing", "spec.postgresql.extensionImages[vector].image"),
            ("localhost/pgherd-busybox:1", "is not an extension image"),
        ] {
            cluster.patch(json!({"spec": {"postgresql": images(image), "roles": roles}})).await?;
            wait_complaint(&cluster, "ReplicasReady", said).await?;
            claim(cluster.status().await?.term == before.term, || format!("the primary changed for {image}"))?;
        }

        // The primary is lost while only one replica has the files.
        let image = format!("localhost/pgherd-pgvector:{}", major());
        cluster.patch(json!({"spec": {"postgresql": images(&image)}})).await?;
        kubectl(namespace, &["delete", "pod", &cluster.primary().await?, "--grace-period=0", "--force"]).await?;
        wait_answer(&cluster, "SELECT count(*) FROM pg_extension WHERE extname = 'vector'", "1").await?;
        cluster.wait_ready(3).await?;
        psql(namespace, &cluster.primary().await?, "app", ITEMS).await?;
        let plan = psql(namespace, &cluster.primary().await?, "app", &format!("EXPLAIN {NEAREST}")).await?;
        claim(plan.contains("Index Scan using nearest"), || plan.clone())?;
        fail_over(&cluster, 3).await?;
        wait_answer(&cluster, NEAREST, "7").await?;

        take_backup(client, namespace, "b", "c").await?;
        verify(namespace, &format!("SELECT ({NEAREST}) = 7")).await?;
        wait_verified(client, namespace, "True").await?;
        let more = format!("{}  postgresql: {}\n", manifests::recovery_from_object("b"), images(&image));
        apply(namespace, &manifests::cluster("copy", 1, &more)).await?;
        let copy = Cluster::new(client, namespace, "copy");
        copy.wait_ready(1).await?;
        wait_answer(&copy, NEAREST, "7").await?;

        copy.patch(json!({"spec": {"postgresql": null}})).await?;
        wait_complaint(&copy, "InstancesCurrent", "the instances keep the extension image vector").await?;
        wait_answer(&copy, NEAREST, "7").await?;
        psql(namespace, "copy-0", "app", "DROP EXTENSION vector CASCADE").await?;
        copy.wait_condition("InstancesCurrent", "True").await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn postgis_needs_its_system_libraries_and_then_transforms_coordinates() -> Result<()> {
    in_namespace("e2e-postgis", async |client, namespace| {
        let spec = "  roles: [{name: app, databases: [{name: app, extensions: [{name: postgis}]}]}]\n  \
            env: [{name: PROJ_DATA, value: /extensions/postgis/share/proj}]\n  \
            postgresql: {extensionImages: [{name: postgis, image: 'localhost/pgherd-postgis:17'}]}\n";
        apply(namespace, &manifests::cluster("c", 1, spec).replace(&manifests::version(), "version: 17")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        wait_complaint(&cluster, "Ready", "name the folder of its libraries in systemLibraries").await?;
        let image = json!({"name": "postgis", "image": "localhost/pgherd-postgis:17", "systemLibraries": ["system"]});
        cluster.patch(json!({"spec": {"postgresql": {"extensionImages": [image]}}})).await?;
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, "SELECT round(ST_X(ST_Transform(ST_Point(1, 0, 4326), 3857)))", "111319").await
    })
    .await
}
