//! A user who deletes volume claims by mistake, and who later does what the status advises.

use std::time::Duration;

use pgherd_crds::v1alpha1::conditions::VOLUMES_STAY;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::{
    checks::condition,
    control::{key, second},
    faults::set_spec,
    mutants::Mutant,
    stateful_set::CLAIMS,
    store::{is_deleted, name_of, ordinal_of},
    trace::note,
    world::World,
};

/// Marks a claim whose deletion the operator can't see.
const UNSEEN: &str = "sim/deleted";
/// Following the advice must end the trouble within this time.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Deletes the data claim of an instance. It stays until its pod ends.
pub(crate) fn delete_claim(world: &World, ordinal: u32) {
    let key = key(CLAIMS, &format!("data-shop-{ordinal}"));
    note(format!("a user deletes the claim {}", key.2));
    world.commits.deleted_claims.lock().unwrap().insert(ordinal);
    let unseen = json!({"metadata": {"annotations": {UNSEEN: "true"}}});
    world.api.edit(|objects| match world.mutant {
        Mutant::IgnoresDeletedClaims => objects.patch(key, unseen, false, false, ""),
        _ => objects.ask_to_delete(key, &Value::Null, &second()),
    });
}

/// The claim goes once no pod uses it.
pub(crate) fn is_going(claim: &Value) -> bool {
    is_deleted(claim) || !claim["metadata"]["annotations"][UNSEEN].is_null()
}

/// Adds an instance where no claim stays, and asks for the restart that replaces the volumes of replicas.
pub(crate) async fn follow_advice(world: &World) {
    let end = Instant::now() + TIMEOUT;
    while world.mutant != Mutant::IgnoresDeletedClaims && world.api.list(CLAIMS).iter().any(is_deleted) {
        let cluster = world.cluster().unwrap();
        let said = condition(&cluster, VOLUMES_STAY).cloned().unwrap_or_default();
        if Instant::now() > end {
            return world
                .violate(format!("I13: a claim is still being deleted although the advice was followed: {said}"));
        }
        let message = said["message"].as_str().unwrap_or_default();
        let highest = world.api.pick("pods", |pod| Some(ordinal_of(name_of(pod)))).into_iter().max().unwrap_or(0);
        if message.contains(&format!("set spec.instances to {}", highest + 2)) {
            set_spec(world, json!({"spec": {"instances": highest + 2}}));
        } else if message.contains("pgherd.dev/restart=now") && cluster["status"]["rollout"]["phase"] != "Running" {
            set_spec(world, json!({"metadata": {"annotations": {"pgherd.dev/restart": "now"}}}));
        }
        sleep(Duration::from_secs(5)).await;
    }
}
