//! The conditions `PoolerAvailable`, `PoolsHaveRoom` and `PoolerSecure`, and the settings that PgBouncer refuses.

use pgherd_core::{
    agent_api::{ParameterFault, PoolName, lets_clients_change_roles},
    message::render_command,
};
use pgherd_crds::{
    Reason,
    consent::Consent,
    v1alpha1::{
        conditions::{POOLER_AVAILABLE, POOLER_SECURE, POOLS_HAVE_ROOM, READY, SPEC_FOLLOWED},
        postgres_cluster::PoolMode,
    },
};

use super::{Draft, StatusInput, Why, name_some};
use crate::{
    condition::Status,
    postgres_cluster::{
        build::pooler::pooler_name,
        exemption::{ModeVerdict, POOLER_FLAW, decide_exemption, decide_mode},
        validate::ValidatedPooler,
    },
};

/// None where no pooler is to run. Unknown until the first pod of each is ready, or Kubernetes has given up on that.
pub(super) fn pooler_available(input: &StatusInput<'_>) -> Option<Draft> {
    let poolers = &input.cluster.poolers;
    (!poolers.is_empty() && input.cluster.instances > 0).then(|| {
        poolers.iter().find_map(|pooler| find_unavailable(input, pooler)).unwrap_or_else(|| judge_logins(input))
    })
}

fn find_unavailable(input: &StatusInput<'_>, pooler: &ValidatedPooler) -> Option<Draft> {
    let seen = input.observed.poolers.get(&pooler.target).cloned().unwrap_or_default();
    // The spec may just have asked for a second pooler.
    let is_new = input.published(POOLER_AVAILABLE).is_none_or(|known| {
        known.status == Status::Unknown
            || (known.status == Status::True && known.observed_generation != Some(input.cluster.generation))
    });
    let (status, reason) = match (&seen.problem, seen.serves) {
        (None, true) => return None,
        (None, false) if is_new => (Status::Unknown, Reason::PoolerStarting),
        _ => (Status::False, Reason::PoolerFailing),
    };
    let name = pooler_name(&input.cluster.name, pooler.target);
    let message = format!("Deployment {name}: {}", seen.problem.as_deref().unwrap_or("no pod is ready"));
    Some(Draft::new(POOLER_AVAILABLE, status, reason, message))
}

/// One sentence for each setting that a pooler runs without.
pub(super) fn name_refused_settings(input: &StatusInput<'_>) -> Vec<String> {
    let mut sentences = Vec::new();
    for pooler in &input.cluster.poolers {
        let (Some(seen), field) = (input.observed.poolers.get(&pooler.target), pooler.field()) else { continue };
        for (name, refused) in &seen.parameters.refused {
            let why = match refused.fault {
                ParameterFault::UnknownName => "PgBouncer has no such setting".to_owned(),
                ParameterFault::BadValue => format!("PgBouncer refuses the value {:?}", refused.value),
            };
            let meanwhile =
                seen.parameters.accepted.get(name).map_or("without it".to_owned(), |it| format!("with {it:?}"));
            sentences
                .push(format!("{field}.parameters.{name}: {why}. Correct it; until then the poolers run {meanwhile}"));
        }
        sentences.extend(seen.certificate_fault.as_ref().map(|why| {
            format!("{field}.tlsSecretRef: PgBouncer can't use the certificate: {why}. Correct the Secret; until then running poolers keep theirs")
        }));
    }
    sentences
}

/// A hint, like [`pooler_secure`]. It is only there while it is False.
pub(super) fn pools_have_room(input: &StatusInput<'_>, is_blocked: bool) -> Option<Draft> {
    let mut full = Vec::new();
    for (target, seen) in &input.observed.poolers {
        // The operator has just started.
        let Some(pools) = &seen.full_pools else { return input.published(POOLS_HAVE_ROOM).map(Draft::kept) };
        let pooler = pooler_name(&input.cluster.name, *target);
        full.extend(
            pools.iter().map(|PoolName { database, role }| format!("role {role} in database {database} at {pooler}")),
        );
    }
    let cause = if is_blocked { "sessions wait for a lock, and " } else { "" };
    let message =
        format!("clients wait because {cause}all server connections of these pools are in use: {}", name_some(&full));
    (!full.is_empty()).then(|| Draft::new(POOLS_HAVE_ROOM, Status::False, Reason::PoolFull, message))
}

/// A hint, which has no part in `Ready` or in `attention`. It is there while a pod runs such a version.
pub(super) fn pooler_secure(input: &StatusInput<'_>) -> Option<Draft> {
    let pooled = input.cluster.poolers.iter().filter(|pooler| {
        pooler.mode == PoolMode::Transaction
            && decide_mode(input.cluster, pooler, input.observed) == ModeVerdict::Followed
    });
    let flawed = pooled.filter_map(|pooler| {
        let versions = &input.observed.poolers.get(&pooler.target)?.versions;
        let version = versions.iter().find(|version| lets_clients_change_roles(version))?;
        Some(format!("{} runs PgBouncer {version} in mode Transaction", pooler.field()))
    });
    let flawed = flawed.collect::<Vec<_>>().join(", and ");
    (!flawed.is_empty()).then(|| {
        let message = format!(
            "{flawed}. There a client can run SQL as another role ({POOLER_FLAW}). Set its image to one with PgBouncer 1.26.2 or \
             later, or use the mode Session for clients that you don't trust"
        );
        Draft::new(POOLER_SECURE, Status::False, Reason::PoolerVulnerable, message)
    })
}

/// A part of the condition `SpecFollowed`.
pub(super) fn find_refused_mode(input: &StatusInput<'_>) -> Option<Draft> {
    let cluster = input.cluster;
    decide_exemption(cluster, &input.observed.exemption).is_decided().then_some(())?;
    let describe = |pooler: &ValidatedPooler| {
        let serves = input.observed.poolers.get(&pooler.target).is_some_and(|seen| seen.serves);
        let cause = match decide_mode(cluster, pooler, input.observed) {
            ModeVerdict::Refused(version) => format!("PgBouncer {version} would let"),
            ModeVerdict::AwaitsVersion if serves && cluster.instances > 0 && pooler.instances > 0 => {
                "PgBouncer has not told its version, and may let".to_owned()
            }
            ModeVerdict::AwaitsVersion | ModeVerdict::Followed => return None,
        };
        let field = pooler.field();
        Some(format!(
            "{field} runs in mode Session, because in mode Transaction {cause} a client run SQL as another role ({POOLER_FLAW}). Set \
             {field}.image to one with PgBouncer 1.26.2 or later, or set its mode to Session. "
        ))
    };
    let refused: String = cluster.poolers.iter().filter_map(describe).collect();
    let command = Consent::PoolerFlaw.offer(POOLER_FLAW).render_command(&cluster.name, &cluster.namespace);
    let message = format!(
        "{refused}If all roles trust each other, annotate the cluster to accept the flaw{}",
        render_command(command)
    );
    (!refused.is_empty()).then(|| Draft::new(SPEC_FOLLOWED, Status::False, Reason::PoolModeRefused, message))
}

/// PgBouncer's pods are ready also while every login fails. The primary's agent tries the lookup that each login needs.
fn judge_logins(input: &StatusInput<'_>) -> Draft {
    let serving = || Draft::new(POOLER_AVAILABLE, Status::True, Reason::Serving, "");
    let Some(primary) = input.holder_status() else {
        let known = input.published(POOLER_AVAILABLE).filter(|known| known.reason == Reason::PoolerLoginFails);
        return known.map_or_else(serving, Draft::kept);
    };
    primary.health.pooler_login_error.as_ref().map_or_else(serving, |error| {
        let message = format!("the poolers can't look up passwords on {}, so they refuse logins: {error}", primary.pod);
        Draft::new(POOLER_AVAILABLE, Status::False, Reason::PoolerLoginFails, message)
    })
}

/// A cluster does not become Ready without its pooler. One that is Ready stays so: the instances still serve.
pub(super) fn find_awaited(input: &StatusInput<'_>, pooler: Option<&Draft>) -> Option<Why> {
    let serves = |pooler: &ValidatedPooler| input.observed.poolers.get(&pooler.target).is_some_and(|seen| seen.serves);
    pooler.filter(|_| !input.cluster.poolers.iter().all(serves) && !input.was_true(READY)).map(Draft::why)
}
