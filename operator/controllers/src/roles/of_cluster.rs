//! The roles in a PostgresCluster's own spec, and what its Secrets go with. What came of the roles stands in that cluster's status, which its own
//! controller writes.

use std::{sync::Arc, time::Duration};

use kube::{ResourceExt, runtime::controller::Action};
use pgherd_core::postgres::roles::RolesRequest;
use pgherd_crds::PostgresCluster;

use super::{
    keep::{Asker, RolesError, expects_primary, find_ca, find_served_term, find_undos, keep_roles},
    owners::keep_owners,
    passwords::find_missing_secrets,
};
use crate::{
    context::{
        Context,
        roles::{RolesVerdict, SpecVerdict},
    },
    declared_roles::{Declared, declare_cluster_role},
    kubernetes::watched::Watched,
    lifecycle::{ControllerTask, Pause, permit},
    telemetry::error_chain,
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
    // For the other pauses, `keep_roles` says what the roles wait for.
    if permit(ControllerTask::Roles, cluster) == Err(Pause::Suspended) {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let declared: Vec<Declared> = roles.iter().map(|role| declare_cluster_role(&cluster.name_any(), role)).collect();
    let note = |verdict, missing_secrets| {
        let (roles, term) = (roles.to_vec(), find_served_term(cluster));
        if context.roles.note(&uid, SpecVerdict { roles, term, verdict, missing_secrets }) {
            context.stores.changes.tell(cluster.namespace().unwrap_or_default(), cluster.name_any());
        }
    };
    // Also without roles: the application's role is checked.
    let admitted = Some(cluster.spec.role_namespaces.clone().unwrap_or_default());
    let request = RolesRequest { is_whole_spec: true, admitted, ..RolesRequest::default() };
    let ca = find_ca(&context, cluster).filter(|_| !roles.is_empty());
    let kept = keep_roles(&context, cluster, Asker::Cluster(&uid), declared.clone(), request).await;
    context.roles.note_ca(&uid, ca);
    let mut verdict = match kept {
        Err(error) if roles.is_empty() && error.is_too_early() => return Ok(Action::requeue(LOOK_AGAIN)),
        verdict => verdict.inspect_err(|error| note(RolesVerdict::Pending(error_chain(error)), Vec::new()))?,
    };
    let mut missing_secrets = Vec::new();
    if let RolesVerdict::Done(problems) = &mut verdict {
        problems.retain(|problem| !problem.last_declarer.as_ref().is_some_and(|uid| is_postgres_role(&context, uid)));
        // A missing Secret makes the cluster unready, and no tenant may cause that by taking a name first.
        let has_problem = |role: &&Declared| problems.iter().any(|it| it.role == role.wanted.name && !it.is_foreign);
        for role in declared.iter().filter(has_problem) {
            missing_secrets.extend(find_missing_secrets(&context, cluster, role).await?);
        }
    }
    let waits = matches!(verdict, RolesVerdict::Pending(_)) && !roles.is_empty() && expects_primary(cluster);
    note(verdict, missing_secrets);
    context.roles.note_undos(&uid, find_undos(cluster).cloned());
    Ok(Action::requeue(if waits { SOON } else { LOOK_AGAIN }))
}

/// Whether a PostgresRole with this UID exists. Its role is then still declared, and its own status says what is wrong.
fn is_postgres_role(context: &Context, uid: &str) -> bool {
    let mut all = context.list_all().flat_map(|context| context.stores.postgres_roles.all());
    all.any(|role| role.metadata.uid.as_deref() == Some(uid))
}
