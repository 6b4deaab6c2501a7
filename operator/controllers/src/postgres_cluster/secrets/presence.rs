//! Notices within seconds that a pod waits because `<cluster>-tls` was deleted. A kubelet keeps the mounted files, so
//! no agent can tell, and a watch would need the right to list all Secrets.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, names};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::context::Context;

const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Its task ends when the Secret is missing.
#[derive(Debug, Default)]
pub struct Presence(Option<AbortOnDropHandle<()>>);

impl Presence {
    /// Starts to look, unless it does already. A missing Secret causes a reconcile.
    pub fn watch(&mut self, context: &Arc<Context>, cluster: &PostgresCluster) {
        if self.0.is_some() {
            return;
        }
        let (context, namespace, name) =
            (Arc::clone(context), cluster.namespace().unwrap_or_default(), cluster.name_any());
        self.0 = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            sleep(LOOK_EVERY).await;
            while !is_missed(&context, &namespace, &name).await {
                sleep(LOOK_EVERY).await;
            }
            context.stores.changes.tell(namespace, name);
        })));
    }

    /// True once after the Secret was found missing.
    pub(super) fn take_loss(&mut self) -> bool {
        self.0.take_if(|task| task.is_finished()).is_some()
    }
}

/// Only a pod that has a node and has not started needs the Secret. The regular check of the Secrets reports a request that fails.
async fn is_missed(context: &Context, namespace: &str, cluster: &str) -> bool {
    let is_starting = |pod: &Arc<Pod>| {
        let has_node = pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
        has_node && pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"))
    };
    context.stores.pods.of_cluster(namespace, cluster).iter().any(is_starting)
        && matches!(context.client.get_metadata::<Secret>(namespace, &names::tls_secret(cluster)).await, Ok(None))
}
