//! The superuser by which the servers of a migration reach each other. A cluster has it only while a migration needs it. That is decided anew for
//! each cluster from what exists, so a deleted cluster or a failed step leaves no login behind.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::{Resource, ResourceExt, runtime::controller::Action};
use pgherd_core::postgres::roles::{MIGRATION_ROLE, RoleAttributes, RolesRequest, WantedRole};
use pgherd_crds::{PostgresCluster, v1alpha1::postgres_cluster::MigrationStatus};

use super::{MigrationReconcileError, choose_goal};
use crate::{
    context::{Context, roles::RolesVerdict},
    declared_roles::{ConnectionSecret, Declared},
    kubernetes::events::EventType,
    lifecycle::{ControllerTask, permit},
    roles::keep::{Asker, keep_roles},
};

/// Most clusters never have a part in a migration.
const SELDOM: Duration = Duration::from_secs(60);

/// Without an operator the password expires within this time.
const VALID_FOR: SignedDuration = SignedDuration::from_hours(8 * 24);
/// No watch tells a cluster that another one was deleted.
const LOOK_AGAIN: Duration = Duration::from_secs(15);

/// What a cluster has to do with migrations, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    None,
    Ended,
    Running,
}

/// Makes the login, or says what that waits for.
pub(super) async fn make_login(
    context: &Context,
    cluster: &PostgresCluster,
    password_secret: Option<String>,
    secrets: Vec<ConnectionSecret>,
) -> Result<Result<(), String>, MigrationReconcileError> {
    let mut declared = Declared { password_secret, secrets, ..declare() };
    declared.wanted.attributes.valid_until = Some(choose_expiry(context.clock.now().wall));
    let why = match keep_roles(context, cluster, Asker::Cluster(&key(cluster)), vec![declared], RolesRequest::default())
        .await?
    {
        RolesVerdict::Pending(why) | RolesVerdict::OnStandby { message: why, .. } => Some(why),
        RolesVerdict::Done(problems) => problems.into_iter().next().map(|problem| problem.message),
    };
    Ok(why.map_or(Ok(()), |why| Err(format!("{}: {why}", cluster.name_any()))))
}

/// Drops the login unless a migration needs it, and says when to look again.
pub(super) async fn take_back(context: &Context, cluster: &PostgresCluster) -> Result<Action, MigrationReconcileError> {
    let again = Ok(Action::requeue(LOOK_AGAIN));
    let part = find_greatest_part(context, cluster);
    let is_declared = cluster.spec.roles.iter().flatten().any(|role| role.name == MIGRATION_ROLE);
    if part == Part::Running || is_declared || permit(ControllerTask::Migration, cluster).is_err() {
        return again;
    }
    let request = RolesRequest { ends_migration: true, ..RolesRequest::default() };
    let verdict = match keep_roles(context, cluster, Asker::Cluster(&key(cluster)), Vec::new(), request).await {
        Err(error) if error.is_too_early() => return again,
        // No migration names this cluster, so a warning would only mislead during a failover.
        Err(error) if part == Part::None => {
            tracing::debug!(%error, "failed to look for the role of an earlier migration");
            return again;
        }
        verdict => verdict?,
    };
    if part == Part::None && verdict == RolesVerdict::Done(Vec::new()) {
        return Ok(Action::requeue(SELDOM));
    }
    if let RolesVerdict::Done(problems) = verdict
        && let Some(problem) = problems.first()
    {
        let note =
            format!("the role {MIGRATION_ROLE} is no longer needed, but can't be dropped yet: {}", problem.message);
        context.recorder.publish(&cluster.object_ref(&()), EventType::Warning, "MigrationRoleLeft", "Migrate", &note);
    }
    again
}

/// Whether databases are moving to this cluster or away from it.
pub fn takes_part_in_migration(context: &Context, cluster: &PostgresCluster) -> bool {
    context.migrations.note_target(cluster);
    find_greatest_part(context, cluster) == Part::Running
}

fn find_greatest_part(context: &Context, cluster: &PostgresCluster) -> Part {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let targets = context.migrations.targets(&namespace, || context.stores.clusters.all());
    let others = targets.iter().filter_map(|target| context.stores.clusters.get(&namespace, target));
    let parts = others.map(|other| find_part(&name, &other, &context.migrations.status(&other).unwrap_or_default()));
    parts.max().unwrap_or(Part::None)
}

/// The part that the cluster `name` has in the migration of `cluster`, which may be itself.
fn find_part(name: &str, cluster: &PostgresCluster, known: &MigrationStatus) -> Part {
    let wanted = cluster.spec.migration.as_ref();
    let source =
        wanted.map_or(known.cluster.as_ref(), |wanted| wanted.from.cluster_ref.as_ref().map(|source| &source.name));
    if cluster.name_any() != name && source.is_none_or(|source| source != name) {
        Part::None
    } else if choose_goal(wanted, known).is_some() {
        Part::Running
    } else if known.phase.is_unset() {
        Part::None
    } else {
        Part::Ended
    }
}

/// Under this the last request about the login is remembered.
pub(super) fn key(cluster: &PostgresCluster) -> String {
    format!("{}/migration", cluster.uid().unwrap_or_default())
}

/// A whole day, so that the request changes once a day.
fn choose_expiry(now: Timestamp) -> String {
    now.checked_add(VALID_FOR).unwrap_or(Timestamp::MAX).strftime("%Y-%m-%dT00:00:00Z").to_string()
}

fn declare() -> Declared {
    let may = Some(true);
    let attributes = RoleAttributes { login: may, superuser: may, replication: may, ..RoleAttributes::default() };
    let wanted = WantedRole { name: MIGRATION_ROLE.to_owned(), attributes, ..WantedRole::default() };
    Declared { wanted, password_secret: None, secrets: Vec::new(), secret_settings: None }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn both_clusters_need_the_login_until_the_migration_is_over() {
        let parts = |migration: Value, phase: &str| {
            let new = serde_json::from_value(json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster",
                "metadata": {"name": "new"}, "spec": {"instances": 1, "storage": {"size": "1Gi"}, "migration": migration}}))
            .unwrap();
            let cluster = (!phase.is_empty()).then(|| "old".to_owned());
            let known = MigrationStatus { phase: phase.into(), cluster, ..MigrationStatus::default() };
            ["new", "old", "third"].map(|name| find_part(name, &new, &known))
        };
        let running = [Part::Running, Part::Running, Part::None];
        assert_eq!(parts(json!({"from": {"clusterRef": {"name": "old"}}}), ""), running);
        assert_eq!(parts(Value::Null, "Leading"), running);
        assert_eq!(parts(Value::Null, "Completed"), [Part::Ended, Part::Ended, Part::None]);
        assert_eq!(parts(Value::Null, ""), [Part::None; 3]);
    }

    #[test]
    fn a_forgotten_login_expires_after_a_week() {
        for now in ["2027-01-01T00:00:00Z", "2027-01-01T23:59:59Z"] {
            assert_eq!(choose_expiry(now.parse().unwrap()), "2027-01-09T00:00:00Z");
        }
    }
}
