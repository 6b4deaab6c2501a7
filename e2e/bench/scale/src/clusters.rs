//! The PostgresCluster objects: made, watched and spoilt. They are untyped here, since one of them is to be unreadable.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::{
    api::core::v1::Namespace, apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, CustomResourceExt, ResourceExt,
    api::{DynamicObject, ObjectMeta, Patch, PatchParams, PostParams},
    runtime::{WatchStreamExt, watcher},
};
use pgherd_crds::{
    PostgresCluster,
    v1alpha1::conditions::{INSTANCES_CURRENT, READY, RECONCILING, STALLED},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use crate::{
    error::{Doing, Result, until},
    fleet::{Cluster, Fleet, IN_A_NAMESPACE, INSTANCES, Seen},
};

/// Clusters that are not Ready cost a reconcile a second, so more at a time would only take longer.
const MADE_AT_ONCE: usize = 20;
/// Without it the API server takes a value that the operator does not know, as a newer version could write it.
const KNOWN_VALUES: &str =
    "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/updates/properties/strategy/enum";

fn api_of(fleet: &Fleet, cluster: &Cluster) -> Api<DynamicObject> {
    Api::namespaced_with(fleet.client.clone(), &cluster.namespace, &PostgresCluster::api_resource())
}

/// Returns when each has been Ready.
pub(crate) async fn create_all(fleet: &Fleet) -> Result<()> {
    let (namespaces, began) = (Api::all(fleet.client.clone()), Instant::now());
    for cluster in fleet.clusters.iter().step_by(IN_A_NAMESPACE) {
        let metadata = ObjectMeta { name: Some(cluster.namespace.clone()), ..ObjectMeta::default() };
        let namespace = Namespace { metadata, ..Namespace::default() };
        namespaces.create(&PostParams::default(), &namespace).await.doing("create a namespace")?;
    }
    let mut made = stream::iter(&fleet.clusters).map(|cluster| create(fleet, cluster)).buffer_unordered(MADE_AT_ONCE);
    let mut count = 0;
    while made.try_next().await?.is_some() {
        count += 1;
        if count % 50 == 0 {
            eprintln!("{count} clusters after {} s", began.elapsed().as_secs());
        }
    }
    Ok(())
}

async fn create(fleet: &Fleet, cluster: &Cluster) -> Result<()> {
    let spec =
        json!({"version": 17, "instances": INSTANCES, "storage": {"size": "1Gi"}, "synchronous": {"mode": "Required"}});
    let object = DynamicObject::new(&cluster.name, &PostgresCluster::api_resource()).data(json!({"spec": spec}));
    api_of(fleet, cluster).create(&PostParams::default(), &object).await.doing("create a cluster")?;
    wait_recovered(cluster).await
}

async fn wait_settled(cluster: &Cluster) -> Result<()> {
    let settled = until("it to settle", async || Ok(cluster.is_settled().then_some(()))).await;
    settled.doing(&format!("get {} Ready ({})", cluster.name, cluster.seen().unready_why))
}

/// Waits for the end of a disturbance, and notes when that was.
pub(crate) async fn wait_recovered(cluster: &Cluster) -> Result<()> {
    wait_settled(cluster).await?;
    cluster.seen().disturbed_at = Some(Instant::now());
    Ok(())
}

/// The operator may look more often at a cluster that has just changed, which would flatter its reaction.
pub(crate) async fn wait_at_rest(fleet: &Fleet, clusters: &[Arc<Cluster>]) -> Result<()> {
    if let Some(last) = clusters.iter().filter_map(|cluster| cluster.seen().disturbed_at).max() {
        sleep_until(last + Duration::from_secs(fleet.args.quiet_seconds)).await;
    }
    for cluster in clusters {
        wait_settled(cluster).await?;
    }
    Ok(())
}

/// Notes what each status says, until the run ends.
pub(crate) async fn observe(fleet: Arc<Fleet>) {
    let api = Api::<DynamicObject>::all_with(fleet.client.clone(), &PostgresCluster::api_resource());
    let mut objects = pin!(watcher(api, watcher::Config::default()).default_backoff().applied_objects());
    while let Some(object) = objects.next().await {
        match object {
            Ok(object) => {
                if let Some(cluster) = fleet.find(&object.name_any()) {
                    note_status(&mut cluster.seen(), &object.data["status"]);
                }
            }
            Err(error) => fleet.complain("the watch on clusters", &error),
        }
    }
}

fn note_status(seen: &mut Seen, status: &Value) {
    let condition = |name: &str| {
        let mut all = status["conditions"].as_array().into_iter().flatten();
        all.find(|condition| condition["type"] == name).unwrap_or(&Value::Null)
    };
    let wanted = [(READY, "True"), (RECONCILING, "False"), (INSTANCES_CURRENT, "True")];
    let unmet = wanted.into_iter().find(|(name, wanted)| condition(name)["status"] != *wanted);
    seen.unready_why = unmet.map(|(name, _)| format!("{name}: {}", condition(name)["message"])).unwrap_or_default();
    seen.ready_in = status["term"].as_u64().filter(|_| unmet.is_none());
    seen.is_stalled = condition(STALLED)["status"] == "True";
    seen.tally.was_unready |= unmet.is_some();
}

/// Makes it unreadable, and waits until the operator says so. Works once in a run.
pub(crate) async fn spoil(fleet: &Fleet, cluster: &Cluster) -> Result<()> {
    let (api, params) = (api_of(fleet, cluster), PatchParams::default());
    let definitions = Api::<CustomResourceDefinition>::all(fleet.client.clone());
    let loosen = serde_json::from_value(json!([{"op": "remove", "path": KNOWN_VALUES}])).doing("build a patch")?;
    definitions
        .patch(PostgresCluster::crd_name(), &params, &Patch::<()>::Json(loosen))
        .await
        .doing("loosen the CRD")?;
    let patch = Patch::Merge(json!({"spec": {"updates": {"strategy": "Newer"}}}));
    until("the loosened CRD to be in force", async || match api.patch(&cluster.name, &params, &patch).await {
        Err(kube::Error::Api(status)) if status.message.contains("spec.updates.strategy") => Ok(None),
        answer => answer.map(Some).doing("make a cluster unreadable"),
    })
    .await?;
    until("the unreadable cluster to be Stalled", async || Ok(cluster.seen().is_stalled.then_some(()))).await
}

pub(crate) async fn mend(fleet: &Fleet, cluster: &Cluster) -> Result<()> {
    let patch = Patch::Merge(json!({"spec": {"updates": null}}));
    api_of(fleet, cluster).patch(&cluster.name, &PatchParams::default(), &patch).await.doing("mend a cluster")?;
    wait_recovered(cluster).await
}
