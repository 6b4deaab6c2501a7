//! Notices within seconds that `<cluster>-tls` was deleted, because no pod can start without it. A kubelet keeps the mounted files, so
//! no agent can tell, and a watch would need the right to list all Secrets.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, names};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::context::Context;

const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Its task ends when the Secret is missing.
#[derive(Debug, Default)]
pub struct Presence(Option<AbortOnDropHandle<()>>);

impl Presence {
    /// Starts to look, unless it does already. A missing Secret causes a round.
    pub fn watch(&mut self, context: &Arc<Context>, cluster: &PostgresCluster) {
        if self.0.is_some() {
            return;
        }
        let (context, namespace, name) =
            (Arc::clone(context), cluster.namespace().unwrap_or_default(), cluster.name_any());
        self.0 = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            sleep(LOOK_EVERY).await;
            // The regular check of the Secrets reports a request that fails.
            while !matches!(context.client.get::<Secret>(&namespace, &names::tls_secret(&name)).await, Ok(None)) {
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
