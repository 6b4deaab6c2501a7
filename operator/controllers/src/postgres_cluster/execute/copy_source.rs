//! Before a copy begins, a source that serves archives its newest WAL. Without that, a copy would lack the commits of the open segment,
//! and could not prove that it reaches a time after the source's last commit.

use kube::{ResourceExt, runtime::events::EventType};
use pgherd_core::{agent_api::Bootstrap, backup::record::ClusterLocation};
use pgherd_crds::PostgresCluster;

use super::Execution;
use crate::{kubernetes::primary::find_primary, telemetry::error_chain};

impl Execution<'_> {
    /// The copy goes on whatever comes of it, because it may be the way out of a fault of the source. An Event says what it may lack then.
    pub(super) async fn archive_source(&mut self) {
        let Bootstrap::Recovery { from, .. } = &self.cluster.bootstrap else { return };
        let source = self.context.stores.clusters.get(&self.cluster.namespace, &from.cluster.cluster);
        let Some(source) = source.filter(|source| may_have_written(source, &from.cluster)) else { return };
        let client = self.context.agents.known(&source.uid().unwrap_or_default());
        let (Some((_, client)), Some((_, primary))) = (client, find_primary(&self.context.stores, &source)) else {
            return;
        };
        let why = match client.archive_barrier(&primary).await {
            Ok(barrier) if barrier.archived => return,
            Ok(_) => "the object store did not get it in time".to_owned(),
            Err(error) => error_chain(&error),
        };
        let note = format!(
            "this copy may lack the newest commits of {}, whose WAL could not be archived: {why}",
            source.name_any()
        );
        self.tell(EventType::Warning, "SourceNotArchived", note);
    }
}

/// The cluster archives its WAL, and nothing shows that the location belongs to another database of the same name.
fn may_have_written(cluster: &PostgresCluster, location: &ClusterLocation) -> bool {
    let system_id = cluster.status.as_ref().and_then(|status| status.system_id.as_ref());
    let is_same = system_id.is_some_and(|id| location.system_id.is_empty() || *id == location.system_id);
    is_same && cluster.spec.backup.is_some()
}
