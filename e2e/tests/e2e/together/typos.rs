//! A mistyped name restarts nothing, and the plugin's advice leads to the field.

use pgherd_e2e::{Result, advice::Advice, cluster::Cluster, kubectl::apply, postgres::psql};
use serde_json::json;

use super::plugin::call::Plugin;
use crate::{
    checks::{archive_segment, claim, wait_complaint},
    in_namespace, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_mistyped_name_of_an_object_ends_no_pod() -> Result<()> {
    in_namespace("e2e-typos", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        let started = async || psql(namespace, "c-0", "postgres", "SELECT pg_postmaster_start_time()").await;
        let before = started().await?;
        let store = |field: &str, name: &str| json!({"backup": {"objectStore": {field: {"name": name}}}});
        for (typo, correction, said) in [
            (
                store("credentialsSecretRef", "mino"),
                store("credentialsSecretRef", "minio"),
                "credentialsSecretRef: the Secret mino does not",
            ),
            (
                store("caSecretRef", "mino-ca"),
                store("caSecretRef", "minio-ca"),
                "caSecretRef: the Secret mino-ca does not",
            ),
            (
                json!({"imagePullSecrets": [{"name": "pul"}]}),
                json!({"imagePullSecrets": null}),
                "imagePullSecrets[0]: the Secret pul does not",
            ),
            (
                json!({"priorityClassName": "hihg"}),
                json!({"priorityClassName": null}),
                "the PriorityClass hihg does not",
            ),
            (
                json!({"storage": {"storageClassName": "gp3"}}),
                json!({"storage": {"storageClassName": null}}),
                "the StorageClass gp3 does not",
            ),
        ] {
            cluster.patch(json!({"spec": typo})).await?;
            wait_complaint(&cluster, "Ready", said).await?;
            archive_segment(namespace, "c-0").await?;
            cluster.patch(json!({"spec": correction})).await?;
            cluster.wait_ready(1).await?;
        }
        let after = started().await?;
        claim(after == before, || format!("PostgreSQL restarted at {after}"))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_advice_for_a_new_cluster_with_a_typo_leads_to_its_cause() -> Result<()> {
    in_namespace("e2e-typos-advice", async |client, namespace| {
        let (plugin, store) = (Plugin::with_role(namespace, "admin").await?, manifests::throwaway_backup());
        let wrong =
            "{apiVersion: v1, kind: Secret, metadata: {name: wrong}, stringData: {accessKeyId: a, secretAccessKey: b}}";
        apply(namespace, wrong).await?;
        let cases = [
            ("keys", store.replace("{name: minio}", "{name: wrong}"), "Secret wrong", "kubectl edit secret wrong"),
            (
                "secret",
                store.replace("{name: minio}", "{name: mino}"),
                "Secret mino",
                "its name: kubectl edit pgc secret",
            ),
            ("ca", store.replace("minio-ca", "mino-ca"), "Secret mino-ca", "objectStore: kubectl edit pgc ca"),
        ];
        for (name, more, ..) in &cases {
            apply(namespace, &manifests::cluster(name, 1, more)).await?;
        }
        apply(namespace, &manifests::cluster("class", 1, "").replace("1Gi", "1Gi, storageClassName: gp3")).await?;

        let cluster = Cluster::new(client, namespace, "class");
        cluster.wait_condition("Stalled", "True").await?;
        plugin.expect("explain class", 3, "the StorageClass gp3 does not exist").await?;
        Advice::read(&cluster, "StorageClassMissing", "choose a class").await?;
        cluster.patch(json!({"spec": {"storage": {"storageClassName": "local-path"}}})).await?;
        for (name, _, said, advice) in cases {
            let cluster = Cluster::new(client, namespace, name);
            cluster.wait_ready(1).await?;
            wait_complaint(&cluster, "Archiving", said).await?;
            plugin.expect(&format!("explain {name}"), 3, advice).await?;
        }
        cluster.wait_ready(1).await.map(drop)
    })
    .await
}
