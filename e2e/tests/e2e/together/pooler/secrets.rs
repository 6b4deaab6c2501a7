//! A role's Secret leads to the pooler if the role asks for that, and only then.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    wait::{Polled, until},
};
use serde_json::json;

use super::clients::Clients;
use crate::{checks::claim, in_namespace, manifests};

type Keys = BTreeMap<String, String>;

const WIKI: &str = "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresRole\nmetadata: {name: wiki}\nspec:\n  clusterRef: {name: c}\n  \
                    databases: [{name: wiki}]\n  secret: {via: Pooler, extraKeys: {URL: 'TEMPLATE'}}\n";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_secret_follows_the_pooler_only_while_its_role_asks_for_that() -> Result<()> {
    in_namespace("e2e-pooler-secrets", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        let plain = wait_host(&cluster, "c-app", "c-rw").await?;

        apply(namespace, &WIKI.replace("TEMPLATE", "{url}")).await?;
        let refused = "--for=jsonpath={.status.conditions[0].reason}=RoleRefused";
        kubectl(namespace, &["wait", "pgr/wiki", refused, "--timeout=1m"]).await?;
        cluster.patch(json!({"spec": {"pooler": {"image": "localhost/missing:1"}}})).await?;
        apply(namespace, &WIKI.replace("TEMPLATE", "{uri}&application_name={username-escaped}")).await?;
        let first = wait_host(&cluster, "c-wiki-app", "c-rw").await?;

        cluster.patch(json!({"spec": {"pooler": {"image": null}}})).await?;
        let wiki = wait_host(&cluster, "c-wiki-app", "c-pooler").await?;
        claim(wiki["direct-uri"] == first["uri"] && wiki["host-ro"] == first["host-ro"], || {
            "a direct key has changed".to_owned()
        })?;
        let clients = Clients { namespace, primary: "c-0" };
        let name = clients.call(&format!("sql -d '{}' -c 'SHOW application_name'", wiki["URL"])).await?;
        claim(name == "wiki\n", || name.clone())?;
        claim(wait_host(&cluster, "c-app", "c-rw").await? == plain, || "the pooler has changed c-app".to_owned())?;

        cluster
            .patch(json!({"spec": {"roles": [{"name": "app", "secret": {"via": "Pooler", "extraKeys": {"A": "a"}}}]}}))
            .await?;
        wait_host(&cluster, "c-app", "c-pooler").await?;
        cluster.patch(json!({"spec": {"roles": null, "pooler": null}})).await?;
        claim(wait_host(&cluster, "c-app", "c-rw").await? == plain, || {
            "a reverted manifest has left keys behind".to_owned()
        })?;
        wait_host(&cluster, "c-wiki-app", "c-rw").await?;
        until("a warning", TIMEOUT, async || {
            let events =
                kubectl(namespace, &["get", "events", "--field-selector=reason=SecretHostChanged,type=Warning"])
                    .await?;
            Ok(Polled::done_if(events.contains("c-wiki-app"), || events))
        })
        .await
    })
    .await
}

/// The keys of the Secret, once it leads to this Service.
async fn wait_host(cluster: &Cluster, secret: &str, service: &str) -> Result<Keys> {
    let secrets: Api<Secret> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    until(&format!("{secret} to lead to {service}"), TIMEOUT, async || {
        let data = secrets.get(secret).await?.data.unwrap_or_default().into_iter();
        let keys: Keys = data.map(|(key, value)| (key, String::from_utf8_lossy(&value.0).into_owned())).collect();
        let host = keys["host"].clone();
        Ok(if host.starts_with(&format!("{service}.")) { Polled::Done(keys) } else { Polled::NotYet(host) })
    })
    .await
}
