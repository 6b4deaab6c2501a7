//! The status of a cluster, from what was seen and done. Pure but for the one patch.
//!
//! It holds nothing that changes while a cluster is settled (no LSN, no small lag, no time of the last look), and it says Ready
//! only while that is so.

pub mod attention;
mod availability;
pub mod backups;
mod certificates;
pub mod conditions;
mod credentials;
mod extensions;
mod failback;
mod failovers;
mod figures;
mod health;
pub mod input;
mod late_backups;
pub mod members;
mod mirror;
mod outside_replica;
mod overrides;
mod place;
pub mod recovery;
pub mod restore;
mod runs;
pub mod sample;
mod schedules;
mod scripts;
mod slots;
mod standby;
pub mod switchover;
pub mod window;
mod writer;

use std::collections::BTreeMap;

use pgherd_crds::{
    PostgresClusterStatus, names,
    v1alpha1::{
        conditions::FAILOVER_BLOCKED,
        postgres_cluster::{ChangesStatus, ClusterDeletionPolicy, EffectiveValues, RequestStatus, SynchronousStatus},
    },
};

pub use self::{
    availability::Availability,
    input::StatusInput,
    overrides::{build_outage_status, build_stalled_status, build_waiting_status},
    writer::{StatusError, StatusWriter},
};
use self::{conditions::build_conditions, members::build_members};
use super::{build::render_selector, validate::ValidatedCluster};
use crate::condition::{Status, stamp};

/// The status of a cluster that is worked on.
#[must_use]
pub fn build_status(input: StatusInput<'_>) -> PostgresClusterStatus {
    let StatusInput { cluster, observed, now, .. } = input;
    let published = &cluster.status;
    let register = input.own_register();
    let members = build_members(&input);
    let holder = register.and_then(|register| register.holder.as_ref());
    let bootstrapped = register.is_some_and(|register| register.system_id.is_some());
    let follower = observed.pods.iter().filter(|pod| pod.serves_as_follower()).find_map(|pod| pod.status());
    let version = input
        .holder_status()
        .or(follower.filter(|_| cluster.standby.is_some()))
        .and_then(|status| status.server_version)
        .map(render_version);
    let conditions =
        stamp(&published.conditions, build_conditions(&input, &members), Some(cluster.generation), now.wall);
    let is_blocked = conditions.iter().any(|is| is.type_ == FAILOVER_BLOCKED && is.status == Status::True);
    let last_failover = failovers::last_failover(&input);
    let (restore, earlier_restore) = restore::build_restores(&input);
    PostgresClusterStatus {
        observed_generation: Some(cluster.generation),
        attention: attention::build_attention(&conditions),
        conditions,
        hibernated_instances: hibernated_instances(cluster),
        instances: u32::try_from(observed.pods.len()).unwrap_or(u32::MAX),
        ready_instances: Some(format!("{}/{}", input.ready_instances(), input.wanted_instances())),
        wanted_instances: Some(input.wanted_instances()),
        selector: Some(render_selector(&cluster.name)),
        primary: if bootstrapped { holder.map(|holder| holder.pod.clone()) } else { published.primary.clone() },
        term: register.filter(|register| register.term.0 > 0).map(|register| register.term.0).or(published.term),
        timeline: register.and_then(|register| register.timeline).map(|timeline| timeline.0).or(published.timeline),
        // Once known it is never forgotten: it is what keeps the cluster from being initialised again.
        system_id: register.and_then(|register| register.system_id.clone()).or_else(|| published.system_id.clone()),
        origin: input.holder_status().and_then(|it| it.archive.origin.clone()).or_else(|| published.origin.clone()),
        version: version.or_else(|| published.version.clone()),
        endpoint: Some(format!("{}.{}.svc:5432", names::rw_service(&cluster.name), cluster.namespace)),
        app_secret: cluster.app_secret.clone().filter(|_| cluster.has_own_roles || !input.secrets.lacks_app),
        effective: Some(effective(cluster)),
        synchronous: synchronous(&input).or_else(|| published.synchronous.clone()),
        switchover: switchover::build_switchover(&input),
        preference: place::build_preference(&input),
        changes: input.plan.changes.turn.running.map(|running| ChangesStatus {
            running: format!("{running:?}"),
            waiting: input.plan.changes.turn.waiting.iter().map(|change| format!("{change:?}")).collect(),
        }),
        rollout: input.plan.changes.rollout.clone().or_else(|| published.rollout.clone()),
        unused_extension_images: extensions::list_unused(&input),
        recovery: recovery::build_recovery(&input, now),
        recovery_advanced_at: recovery::find_advance(&input, &members),
        standby: standby::build_standby(&input),
        outside_replica: outside_replica::build_outside_replica(&input),
        shutdown_checkpoint: standby::build_shutdown_checkpoint(&input),
        handover: standby::build_demotion_token(&input),
        restore,
        earlier_restore,
        upgrade: restore::build_upgrade(&input),
        migration: input.migration.cloned(),
        scripts: scripts::build_scripts(&input),
        requests: requests(&input),
        // The writer brings the rest of the list up to date.
        operations: runs::add_runs(&input),
        election: failovers::build_election(&input, is_blocked),
        earlier_failovers: failovers::earlier_failovers(&input, last_failover.as_ref()),
        last_failover,
        logical_slots: slots::build_slots(&input),
        last_backup: backups::last_backup(&input),
        backup: mirror::add_mirror(window::restorable_window(&input), input.mirror),
        unhealthy_schedule: schedules::find_unhealthy(&input).map(|(name, ..)| name),
        certificates: certificates::list_certificates(&input),
        ca_replacement: input.secrets.certificates.replacement.as_ref().map(|(status, _)| status.clone()),
        members,
        operator: published.operator.clone(),
    }
}

/// The number of instances before the cluster was scaled to none, from the last status of that time.
fn hibernated_instances(cluster: &ValidatedCluster) -> Option<u32> {
    let published = &cluster.status;
    let kept = u32::from(published.upgrade.as_ref().is_some_and(|upgrade| upgrade.kept.is_some()));
    let before = published.wanted_instances.map(|wanted| if wanted > 0 { wanted + kept } else { 0 });
    let before = before.filter(|count| *count > 0);
    before.or(published.hibernated_instances).filter(|_| cluster.instances == 0)
}

/// The newest answer for each annotation.
fn requests(input: &StatusInput<'_>) -> Vec<RequestStatus> {
    let all = input.cluster.status.requests.iter().chain(input.answers());
    let newest: BTreeMap<&String, &RequestStatus> = all.map(|answer| (&answer.annotation, answer)).collect();
    newest.into_values().cloned().collect()
}

fn effective(cluster: &ValidatedCluster) -> EffectiveValues {
    EffectiveValues {
        image: cluster.image.clone(),
        synchronous_mode: cluster.synchronous_mode,
        synchronous_replicas: cluster.acks,
        replica_source: cluster.replica_source,
        object_store_prefix: cluster.store.as_ref().map(|store| store.config.prefix.clone()),
        // The reconcile knows it, whatever the rest of the spec is like.
        deletion_policy: ClusterDeletionPolicy::default(),
    }
}

/// `server_version_num` 170011 is 17.11.
fn render_version(number: u32) -> String {
    format!("{}.{}", number / 10_000, number % 10_000)
}

/// So many roles and databases are named whose commits wait for nobody.
const EXEMPT_SHOWN: usize = 10;

/// What commits wait for: of two sets in force the weaker promise is the one that holds.
fn synchronous(input: &StatusInput<'_>) -> Option<SynchronousStatus> {
    let register = input.own_register().filter(|register| register.holder.is_some())?;
    let primary = input.holder_status().filter(|status| status.is_primary);
    let published = input.cluster.status.synchronous.as_ref();
    let weak = primary.and_then(|primary| primary.weak_commits.as_deref());
    let exempt = match weak.or(published.map(|published| published.exempt.as_slice())) {
        Some(known) if input.cluster.acks > 0 => known.get(..EXEMPT_SHOWN).unwrap_or(known).to_vec(),
        _ => Vec::new(),
    };
    Some(SynchronousStatus {
        mode: input.cluster.synchronous_mode,
        replicas: input.cluster.acks,
        effective: register.quorum.acks.min(register.quorum_to_apply().acks),
        cancelled_waits: match primary {
            Some(primary) => i64::try_from(primary.cancelled_waits).ok().filter(|number| *number > 0),
            None => published.and_then(|published| published.cancelled_waits),
        },
        exempt,
    })
}

#[cfg(test)]
mod tests;
