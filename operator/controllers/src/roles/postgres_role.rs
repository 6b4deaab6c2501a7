//! A PostgresRole: found its cluster, made in the primary, told in its status; and dropped with its object, where that is asked for.

use std::{sync::Arc, time::Duration};

use kube::{Resource, ResourceExt, runtime::controller::Action};
use pgherd_core::postgres::roles::{Lack, OWN_ROLES, RoleProblem, RolesRequest};
use pgherd_crds::{
    PostgresCluster, PostgresRole, PostgresRoleStatus, Reason,
    v1alpha1::{postgres_role::RoleDeletionPolicy, shared::LocalReference},
};

use super::{
    keep::{Asker, RolesError, expects_primary, find_ca, find_served_term, find_undos, keep_roles},
    owners::keep_owners,
    passwords::{is_app_role, read_password_version},
    refusal::{find_refusal, find_rival},
    state::RoleState,
    tenants,
};
use crate::{
    condition::stamp,
    context::{
        Context,
        roles::{RoleInputs, RolesVerdict},
    },
    declared_roles::{Declared, declare_role, has_owner},
    finalizer::{has_finalizer, set_finalizer},
    kubernetes::{client::StatusGuard, events::EventType, watched::Watched},
};

/// Owner of the fields that this controller sets.
const FIELD_MANAGER: &str = "pgherd/postgres-role";
/// Holds the object until its role is dropped.
const FINALIZER: &str = "pgherd.dev/role";
/// The primary may come at any moment, and with restored data.
const SOON: Duration = Duration::from_secs(2);
/// Secrets are not watched, nor is the primary, and are looked at this often.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
/// What somebody has to change first.
const SELDOM: Duration = Duration::from_secs(30);

pub(super) async fn reconcile(role: Arc<Watched<PostgresRole>>, context: Arc<Context>) -> Result<Action, RolesError> {
    let Some(role) = role.or_report(&context.recorder) else { return Ok(Action::await_change()) };
    if !context.leadership.holds() {
        return Ok(Action::requeue(SELDOM));
    }
    let namespace = role.cluster_namespace();
    let cluster =
        context.watching(namespace).and_then(|other| other.stores.clusters.get(namespace, &role.spec.cluster_ref.name));
    let declared = declare_role(&role.name_any(), &role.spec);
    if role.metadata.deletion_timestamp.is_some() {
        return finalize(&context, &role, cluster, &declared).await;
    }
    let wants_finalizer = role.spec.deletion_policy == Some(RoleDeletionPolicy::Delete);
    if wants_finalizer != has_finalizer(&*role, FINALIZER) {
        keep_finalizer(&context, &role, wants_finalizer).await?;
    }
    let (uid, now) = (role.uid().unwrap_or_default(), context.clock.now());
    let password_version = read_password_version(&context, &role, &declared).await?;
    let inputs =
        cluster.as_deref().map(|cluster| RoleInputs { password_version, ..observe_inputs(&context, &role, cluster) });
    if inputs.as_ref().is_some_and(|inputs| context.roles.is_still_ready(&uid, inputs, now)) {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let state = keep_role(&context, &role, cluster.as_deref(), &declared).await?;
    let again = match state {
        RoleState::Waiting(..) if cluster.is_some_and(|cluster| expects_primary(&cluster)) => SOON,
        RoleState::Waiting(..) | RoleState::Ready(..) | RoleState::Refused(Reason::Pending, _) => LOOK_AGAIN,
        RoleState::Refused(..) => SELDOM,
    };
    publish_status(&context, &role, &declared, &state).await?;
    context.roles.note_ready(&uid, inputs.filter(|_| matches!(state, RoleState::Ready(..))), now);
    Ok(Action::requeue(again))
}

fn observe_inputs(context: &Context, role: &PostgresRole, cluster: &PostgresCluster) -> RoleInputs {
    let namespaces = cluster.metadata.namespace.iter().chain(cluster.spec.role_namespaces.iter().flatten());
    let all = namespaces.flat_map(|namespace| context.stores.postgres_roles.of_namespace(namespace));
    RoleInputs {
        role_version: role.resource_version(),
        cluster: (cluster.uid(), cluster.metadata.generation),
        term: find_served_term(cluster),
        undos: find_undos(cluster).cloned(),
        roles: all.filter(|other| other.spec.cluster_ref.name == role.spec.cluster_ref.name).count() as u64,
        password_version: None,
        ca: find_ca(context, cluster),
    }
}

/// Has the primary make the role, and says what came of it.
async fn keep_role(
    context: &Context,
    role: &PostgresRole,
    cluster: Option<&PostgresCluster>,
    declared: &Declared,
) -> Result<RoleState, RolesError> {
    let refuse = |reason, message: String| Ok(RoleState::Refused(reason, message));
    let name = &declared.wanted.name;
    let Some(cluster) = cluster else {
        return refuse(Reason::ClusterMissing, explain_missing(context, role));
    };
    if let Some((reason, why)) =
        find_refusal(cluster, role, &declared.wanted, observe_rival(context, cluster, role, name))
    {
        return refuse(reason, why);
    }
    if role.tenant().is_some() && is_app_role(context, cluster, name).await? {
        return refuse(
            Reason::RoleRefused,
            format!("the role \"{name}\" belongs to another namespace: choose another name"),
        );
    }
    if declared.wanted.has_external_password && is_app_role(context, cluster, name).await? {
        let why = format!(
            "each primary sets the password of {name}: declare its passwordPolicy in spec.roles of the PostgresCluster"
        );
        return refuse(Reason::RoleConflict, why);
    }
    let is_changed = role.status.as_ref().and_then(|status| status.observed_generation) != role.metadata.generation;
    if is_changed && role.tenant().is_none() {
        keep_owners(context, cluster).await;
    }
    let request = RolesRequest { claimed: tenants::find_claims(context, cluster, role), ..RolesRequest::default() };
    let mut verdict = keep_roles(context, cluster, Asker::Role(role), vec![declared.clone()], request).await?;
    if let (RolesVerdict::Done(problems), Some(tenant)) = (&mut verdict, role.tenant()) {
        problems.extend(
            tenants::find_network_hint(cluster, tenant).map(|hint| RoleProblem::new(name, Lack::Nothing, hint)),
        );
    }
    Ok(RoleState::of(verdict, cluster))
}

fn explain_missing(context: &Context, role: &PostgresRole) -> String {
    let (name, namespace) = (&role.spec.cluster_ref.name, role.cluster_namespace());
    match role.tenant() {
        None => format!("there is no PostgresCluster {name}"),
        Some(_) if context.watching(namespace).is_some() => {
            format!("there is no PostgresCluster {name} in the namespace {namespace}")
        }
        Some(_) => format!(
            "this operator does not watch the namespace {namespace}: add it to the chart's value watch.namespaces"
        ),
    }
}

fn observe_rival(context: &Context, cluster: &PostgresCluster, role: &PostgresRole, name: &str) -> Option<String> {
    let others = context.stores.postgres_roles.of_namespace(&role.namespace()?);
    find_rival(cluster, role, name, others.iter().map(|other| &**other))
}

/// The object goes: with the role where that is asked for, and at once where there is no cluster any more.
async fn finalize(
    context: &Context,
    role: &PostgresRole,
    cluster: Option<Arc<PostgresCluster>>,
    declared: &Declared,
) -> Result<Action, RolesError> {
    let uid = role.uid().unwrap_or_default();
    let is_held = has_finalizer(role, FINALIZER);
    let living = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none() && is_held);
    let name = &declared.wanted.name;
    if let Some(cluster) = living
        && may_drop(context, &cluster, role, name).await?
    {
        let request = RolesRequest { dropped: vec![name.clone()], ..RolesRequest::default() };
        let blocker = match keep_roles(context, &cluster, Asker::Role(role), Vec::new(), request).await? {
            RolesVerdict::Done(problems) => problems
                .into_iter()
                .find(|problem| !problem.is_warning())
                .map(|problem| RoleState::Refused(Reason::DropBlocked, problem.message)),
            RolesVerdict::Pending(why) | RolesVerdict::OnStandby { message: why, .. } => {
                Some(RoleState::Waiting(Reason::Pending, why))
            }
        };
        if let Some(state) = blocker {
            publish_status(context, role, declared, &state).await?;
            return Ok(Action::requeue(LOOK_AGAIN));
        }
    }
    context.roles.forget(&uid);
    if is_held {
        keep_finalizer(context, role, false).await?;
    }
    Ok(Action::await_change())
}

/// Only a role that this object alone stands for goes with it.
async fn may_drop(
    context: &Context,
    cluster: &PostgresCluster,
    role: &PostgresRole,
    name: &str,
) -> Result<bool, RolesError> {
    if OWN_ROLES.contains(&name) || observe_rival(context, cluster, role, name).is_some() {
        return Ok(false);
    }
    if let Some(tenant) = role.tenant() {
        // The data is in another namespace, so deleting this one, or taking it off the list, must not reach it.
        let is_admitted = tenants::is_admitted(cluster, role);
        return Ok(is_admitted && !tenants::is_being_deleted(context, tenant).await.map_err(RolesError::Namespace)?);
    }
    if has_owner(&cluster.spec) || !is_app_role(context, cluster, name).await? {
        return Ok(true);
    }
    let note = format!(
        "the PostgresRole {} was deleted, but the role \"{name}\" and its databases stay: it is the cluster's own application role",
        role.name_any()
    );
    context.recorder.publish(&cluster.object_ref(&()), EventType::Warning, "RoleKept", "KeepRoles", &note);
    Ok(false)
}

async fn keep_finalizer(context: &Context, role: &PostgresRole, wanted: bool) -> Result<(), RolesError> {
    let set = set_finalizer(context, role, FINALIZER, wanted).await;
    set.map_err(|source| RolesError::Patch { name: role.name_any(), source })
}

async fn publish_status(
    context: &Context,
    role: &PostgresRole,
    declared: &Declared,
    state: &RoleState,
) -> Result<(), RolesError> {
    let old = role.status.clone().unwrap_or_default();
    let secrets: Vec<String> = declared.secrets.iter().map(|secret| secret.name.clone()).collect();
    let now = context.clock.now().wall;
    let status = PostgresRoleStatus {
        observed_generation: role.metadata.generation,
        conditions: stamp(&old.conditions, state.list_conditions(&old.conditions, now), role.metadata.generation, now),
        name: Some(declared.wanted.name.clone()),
        binding: secrets.first().map(|name| LocalReference { name: name.clone() }),
        secrets,
    };
    if status == old {
        return Ok(());
    }
    let written = context.client.write_status(role, &status, FIELD_MANAGER, StatusGuard::SameObject).await;
    written.map(drop).map_err(|source| RolesError::Patch { name: role.name_any(), source })
}
