//! The roles in a PostgresCluster's own spec, and what its Secrets go with. What came of the roles stands in that cluster's status, which its own
//! controller writes.

use std::{sync::Arc, time::Duration};

use kube::{ResourceExt, runtime::controller::Action};
use pgherd_core::postgres::roles::RolesRequest;
use pgherd_crds::PostgresCluster;

use super::{
    keep::{RolesError, keep_roles},
    owners::keep_owners,
};
use crate::{
    context::{Context, roles::Verdict},
    controllers::declared_roles::declare_cluster_role,
    kubernetes::watched::Watched,
};

/// Secrets are not watched, and are looked at this often.
const LOOK_AGAIN: Duration = Duration::from_secs(30);
/// The primary may come at any moment.
const SOON: Duration = Duration::from_secs(1);

pub(super) async fn reconcile(
    cluster: Arc<Watched<PostgresCluster>>,
    context: Arc<Context>,
) -> Result<Action, RolesError> {
    // The clusters' own controller says what can't be read.
    let Some(cluster) = cluster.whole() else { return Ok(Action::await_change()) };
    let uid = cluster.uid().unwrap_or_default();
    let roles = cluster.spec.roles.as_deref().unwrap_or_default();
    if cluster.metadata.deletion_timestamp.is_some() {
        context.roles.forget(&uid);
        return Ok(Action::await_change());
    }
    if !context.leadership.holds() {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    // Suspended or not: a deletion does not ask.
    keep_owners(&context, cluster).await;
    if cluster.spec.suspend == Some(true) {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let declared = roles.iter().map(|role| declare_cluster_role(&cluster.name_any(), role)).collect();
    // Also without roles: the application's password is checked.
    let request = RolesRequest { is_whole_spec: true, ..RolesRequest::default() };
    let verdict = match keep_roles(&context, cluster, &uid, declared, request).await {
        Err(error) if roles.is_empty() && error.is_too_early() => return Ok(Action::requeue(LOOK_AGAIN)),
        verdict => verdict?,
    };
    if roles.is_empty() {
        context.roles.forget_verdict(&uid);
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let is_done = verdict == Verdict::Done(Vec::new());
    let again = if matches!(verdict, Verdict::Pending(_)) { SOON } else { LOOK_AGAIN };
    if !is_done {
        tracing::debug!(?verdict, "not every role is as its cluster says");
    }
    context.roles.note(&uid, verdict);
    Ok(Action::requeue(again))
}
