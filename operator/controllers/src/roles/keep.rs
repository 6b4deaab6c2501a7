//! Has the primary make declared roles, and their Secrets follow: the password is set in PostgreSQL first. Asks the agent again when something
//! changed, with each new primary or term, and now and then, since somebody may have changed a role by hand.

use kube::{Resource, ResourceExt};
use pgherd_core::postgres::roles::{Lack, RoleProblem, RolesReport, RolesRequest};
use pgherd_crds::{PostgresCluster, PostgresRole, names::keys, v1alpha1::conditions::PRIMARY_AVAILABLE};
use sha2::{Digest, Sha256};

use super::{
    author::find_author,
    passwords::{Password, PasswordError, Secrets},
    waits::find_wait,
};
use crate::{
    condition::Status,
    connection_secret::asks_for_pooler,
    context::{Context, roles::RolesVerdict},
    control_loop::ReconcileFailure,
    declared_roles::Declared,
    kubernetes::{agent_client::AgentCallError, events::EventType, primary::find_primary},
    lifecycle::{ControllerTask, Lifecycle, Pause},
    pod::extras::PodExtras,
    postgres_cluster::validate::ExtensionImages,
};

/// A step that failed; it is tried again.
#[derive(Debug, thiserror::Error)]
pub enum RolesError {
    #[error(transparent)]
    Password(#[from] PasswordError),
    #[error("failed to make the roles")]
    Agent(#[from] AgentCallError),
    /// Of a PostgresRole's status or finalizer.
    #[error("failed to patch the PostgresRole {name}")]
    Patch {
        name: String,
        #[source]
        source: kube::Error,
    },
    #[error("failed to find out whether the namespace is being deleted, so the role is not dropped yet")]
    Namespace(#[source] kube::Error),
    #[error("failed to render the request")]
    Render(#[from] serde_json::Error),
}

impl RolesError {
    /// The primary lets no clients in yet or does not answer.
    #[must_use]
    pub fn is_too_early(&self) -> bool {
        matches!(self, Self::Agent(AgentCallError::Refused { status: 409, .. } | AgentCallError::Unreachable { .. }))
    }
}

impl ReconcileFailure for RolesError {
    fn stage(&self) -> &'static str {
        match self {
            Self::Password(_) => "secrets",
            Self::Agent(_) | Self::Namespace(_) | Self::Render(_) => "execute",
            Self::Patch { .. } => "status",
        }
    }
}

/// Who wants roles.
#[derive(Clone, Copy)]
pub enum Asker<'a> {
    /// The cluster itself. The agent's answer is remembered under this key.
    Cluster(&'a str),
    Role(&'a PostgresRole),
}

/// Makes the declared roles, and does what `request` says besides.
pub async fn keep_roles(
    context: &Context,
    cluster: &PostgresCluster,
    asker: Asker<'_>,
    declared: Vec<Declared>,
    mut request: RolesRequest,
) -> Result<RolesVerdict, RolesError> {
    let waits = |why: &str| Ok(RolesVerdict::Pending(why.to_owned()));
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let cluster_uid = cluster.uid().unwrap_or_default();
    let (uid, of_tenant) = match asker {
        Asker::Cluster(key) => (key, None),
        Asker::Role(role) => (role.metadata.uid.as_deref().unwrap_or_default(), role.tenant().map(|_| role)),
    };
    let of_cluster = context.watching(&namespace);
    let of_cluster = of_cluster.as_deref().unwrap_or(context);
    let Some((identity, client)) = of_cluster.agents.known(&cluster_uid) else {
        return waits("the cluster is still starting");
    };
    let (ca_pem, extras) = (identity.ca_pem.as_str(), PodExtras::of(&cluster.spec));
    request.tenant = of_tenant.and_then(ResourceExt::namespace);
    let secrets = Secrets {
        context,
        watched: (of_cluster, cluster),
        cluster: &name,
        namespace: &namespace,
        uid: &cluster_uid,
        ca_pem,
        extras,
        of_tenant,
    };
    if Lifecycle::of(cluster).permit(ControllerTask::Roles) == Err(Pause::Standby) {
        return write_secrets_ahead(&secrets, &declared).await;
    }
    let Some((primary, address)) = find_primary(&of_cluster.stores, cluster) else {
        return waits("the cluster has no primary at the moment");
    };
    if request.is_whole_spec || matches!(asker, Asker::Role(_)) {
        let Some(author) = find_author(cluster, uid) else { return waits("the cluster is being restored") };
        request.author = Some(author);
    }
    let primary = (primary, find_served_term(cluster));
    let mut problems = add_roles(&secrets, &declared, &mut request).await?;
    request.holds_extensions = ExtensionImages::are_rolling_out(cluster);
    let now = context.clock.now();
    let digest = Sha256::digest(serde_json::to_vec(&(&request, find_undos(cluster)))?).to_vec();
    // A slow primary counts as unavailable now and then. What it has answered in this term still holds.
    let in_this_term = (primary.0.clone(), cluster.status.as_ref().and_then(|status| status.term));
    let known = [&primary, &in_this_term].into_iter().find_map(|it| context.roles.answered(uid, it, &digest, now));
    let answered = match known {
        Some(answered) => answered,
        None => {
            let report = client.apply_roles(&address, &request).await?;
            publish_changes(context, cluster, &report, context.roles.is_repeated(uid, &digest)).await;
            let answered = report.problems;
            let before = context.roles.note_answer(uid, primary, digest, now, answered.clone());
            let new = answered.iter().filter(|problem| !before.contains(problem) && !request.ends_migration);
            publish_refusals(context, cluster, new);
            answered
        }
    };
    for (role, wanted) in declared.iter().zip(&request.roles) {
        let of_role = answered.iter().filter(|problem| problem.role == wanted.name);
        let lacks: Vec<Lack> = of_role.map(|problem| problem.lacks.clone()).collect();
        let password = wanted.password.as_deref().or(wanted.first_password.as_deref());
        let Some(password) = password.filter(|_| !lacks.contains(&Lack::Login)) else { continue };
        if let Some(message) = secrets.write(role, password, &lacks).await? {
            problems.push(RoleProblem::new(&wanted.name, Lack::Login, message));
        }
    }
    problems.extend(answered);
    // A refusal needs a person now, and so comes before a wait.
    let wait = |problem: &RoleProblem| find_wait(cluster, problem);
    match problems.iter().find_map(wait) {
        Some(why) if problems.iter().all(|problem| wait(problem).is_some() || problem.is_warning()) => waits(&why),
        _ => Ok(RolesVerdict::Done(problems)),
    }
}

/// Adds the declared roles with their passwords to `request`. Returns what is wrong with them beforehand.
async fn add_roles(
    secrets: &Secrets<'_>,
    declared: &[Declared],
    request: &mut RolesRequest,
) -> Result<Vec<RoleProblem>, RolesError> {
    let mut problems = Vec::new();
    for role in declared {
        let mut wanted = role.wanted.clone();
        match secrets.find_password(role).await? {
            Password::Known(password) => wanted = wanted.with_password(password),
            Password::NotNeeded => {}
            Password::Missing(message) => problems.push(RoleProblem::new(&wanted.name, Lack::Login, message)),
        }
        let idle = find_idle_setting(secrets.watched.1, role);
        problems.extend(idle.map(|why| RoleProblem::new(&wanted.name, Lack::Nothing, why)));
        request.roles.push(wanted);
    }
    Ok(problems)
}

/// Why the role's field `secret` has no effect. A copy has the roles of its source without the poolers, which is no mistake.
fn find_idle_setting(cluster: &PostgresCluster, role: &Declared) -> Option<String> {
    let (spec, settings) = (&cluster.spec, role.secret_settings.as_ref()?);
    if let Some(own) = role.secrets.iter().find(|secret| role.password_secret.as_ref() == Some(&secret.name)) {
        let name = &own.name;
        return Some(format!(
            "secret has no effect on {name}, because passwordSecretRef names that Secret: rename yours"
        ));
    }
    let is_copy = spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.recovery.is_some());
    let lacks_pooler = spec.pooler.is_none() && spec.replica_pooler.is_none() && !is_copy;
    (asks_for_pooler(Some(settings)) && lacks_pooler).then(|| {
        "secret.via is Pooler, but the cluster has none, so the Secret leads to the instances: add spec.pooler, or remove \
         secret.via and restart the applications that still use the pooler's host"
            .to_owned()
    })
}

/// A standby can't change its roles, but applications need their Secrets to read from it, and to start before a disaster.
async fn write_secrets_ahead(secrets: &Secrets<'_>, declared: &[Declared]) -> Result<RolesVerdict, RolesError> {
    let mut texts = Vec::new();
    for role in declared {
        match secrets.find_password(role).await? {
            Password::Known(password) => texts.extend(secrets.write(role, &password, &[]).await?),
            Password::NotNeeded => {}
            Password::Missing(message) => texts.push(message),
        }
    }
    let has_secrets = texts.is_empty();
    texts.insert(0, "a standby has the roles of its source until it is promoted".to_owned());
    Ok(RolesVerdict::OnStandby { message: texts.join("; "), has_secrets })
}

fn publish_refusals<'a>(context: &Context, cluster: &PostgresCluster, problems: impl Iterator<Item = &'a RoleProblem>) {
    for problem in problems.filter(|problem| find_wait(cluster, problem).is_none() && problem.last_declarer.is_none()) {
        let (about, note) = (cluster.object_ref(&()), format!("{}: {}", problem.role, problem.message));
        context.recorder.publish(&about, EventType::Warning, "RoleRefused", "KeepRoles", &note);
    }
}

/// Events for what may lock an application out.
async fn publish_changes(context: &Context, cluster: &PostgresCluster, report: &RolesReport, is_repeated: bool) {
    let about = cluster.object_ref(&());
    for role in report.replaced.iter().flatten() {
        let note = format!(
            "the role \"{role}\" had another password than its Secret, and now has the Secret's. That is expected after a change of the Secret. \
             If something else rotates it in PostgreSQL, declare the role with passwordPolicy: External"
        );
        // With a new request, a changed Secret is the likely cause. The application's Secret is in no request.
        let type_ = if is_repeated { EventType::Warning } else { EventType::Normal };
        context.recorder.publish(&about, type_, "PasswordReplaced", "KeepRoles", &note);
    }
    for note in &report.revoked {
        context.recorder.publish(&about, EventType::Warning, "RightsRevoked", "KeepRoles", note);
    }
    for note in &report.kept {
        context.recorder.publish(&about, EventType::Warning, "RightsKept", "KeepRoles", note);
    }
}

/// The certificates of the CA that the cluster's connection Secrets are to have.
pub(super) fn find_ca(context: &Context, cluster: &PostgresCluster) -> Option<String> {
    let of_cluster = context.watching(&cluster.namespace()?);
    Some(of_cluster.as_deref().unwrap_or(context).agents.known(&cluster.uid()?)?.0.ca_pem)
}

/// A hibernated cluster has no primary, and neither has a standby. Both change before they get one.
pub(super) fn expects_primary(cluster: &PostgresCluster) -> bool {
    Lifecycle::of(cluster).permit(ControllerTask::Roles).is_ok()
}

/// The plugin changes this text with each undo and each database restore. Both can replace objects or a whole database within one term.
#[must_use]
pub fn find_undos(cluster: &PostgresCluster) -> Option<&String> {
    cluster.annotations().get(keys::UNDOS)
}

/// The term of the status, once its primary serves. Until then an answer may come from the data of the term before.
#[must_use]
pub fn find_served_term(cluster: &PostgresCluster) -> Option<u64> {
    let status = cluster.status.as_ref()?;
    let serves = status.conditions.iter().any(|known| known.type_ == PRIMARY_AVAILABLE && known.status == Status::True);
    status.term.filter(|_| serves)
}
