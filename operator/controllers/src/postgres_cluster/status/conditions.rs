//! The conditions. Each says what is so, in words that help; the most pressing reason is Ready's.

mod access;
mod archiving;
mod blocked;
mod changes;
mod cleanup;
mod collations;
mod current;
mod damage;
mod demoted_restart;
mod empty_start;
mod foreign_voters;
mod former_server;
mod kept_backups;
mod lost_commits;
mod memory;
mod network;
mod outside_replica;
mod parameters;
mod pooler;
mod primary;
mod ready;
mod relay;
mod replicas;
mod resources;
mod resume;
mod roles;
mod scripts;
mod slowness;
mod spec_followed;
mod stalled;
mod standby;
mod volumes;
mod waits;
mod writes_alone;

use std::time::Duration;

use pgherd_core::message::{join_findings, name_some};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{
            FAILOVER_BLOCKED, INSTANCES_CURRENT, MONITORED, PRIMARY_AVAILABLE, READY, RECONCILING, REPLICAS_READY,
            STALLED, SUSPENDED,
        },
        postgres_cluster::MemberStatus,
    },
};

pub(super) use self::archiving::is_archiving_pending;
use self::{
    access::accessible,
    archiving::{archiving, store_usable},
    blocked::failover_blocked,
    changes::changes_proceed,
    collations::collations_current,
    current::instances_current,
    damage::data_intact,
    pooler::{find_awaited, pooler_available, pooler_secure, pools_have_room},
    primary::primary_available,
    ready::{Parts, build_ready, find_closed, find_unended, find_unready, find_unrouted},
    replicas::replicas_ready,
    resources::resources_requested,
    roles::{find_pending, roles_current},
    scripts::{find_unrun, scripts_current},
    slowness::responsive,
    stalled::find_stall,
    volumes::volumes_have_room,
};
use super::{
    backups::backup_healthy,
    certificates::certificates_current,
    credentials::credentials_current,
    input::StatusInput,
    mirror::mirror_current,
    recovery::{find_skipped, recovery_skipped},
    schedules::schedules_healthy,
    slots::slots_survive,
};
use crate::{
    condition::{Draft, Status, Why, why},
    postgres_cluster::problem::ApplyProblem,
};

/// For how long a condition may say True of what is not so, while an operator reaches the API server and the agents (I12). The simulation
/// holds each to its bound.
pub const BOUNDS: [(&str, Duration); 7] = [
    (READY, Duration::from_secs(30)),
    (PRIMARY_AVAILABLE, Duration::from_secs(30)),
    (REPLICAS_READY, Duration::from_secs(30)),
    (INSTANCES_CURRENT, Duration::from_secs(30)),
    (FAILOVER_BLOCKED, Duration::from_secs(30)),
    (STALLED, Duration::from_secs(30)),
    (RECONCILING, Duration::from_secs(60)),
];

/// What a demoted cluster says.
const DEMOTED: &str = "the cluster is demoted, and its volumes stay";

/// All of them, in the order in which people read.
pub(super) fn build_conditions(input: &StatusInput<'_>, members: &[MemberStatus]) -> Vec<Draft> {
    let primary = primary_available(input);
    let replicas = replicas_ready(input, members);
    let stalled = find_stall(input).or_else(|| find_skipped(input));
    let blocked = failover_blocked(input);
    let roles = roles_current(input);
    let scripts = scripts_current(input);
    let pooler = pooler_available(input);
    let cause = stalled.clone().or_else(|| empty_start::find_refusal(input));
    let parts = Parts { stalled: cause.as_ref(), blocked: &blocked, primary: &primary, replicas: &replicas };
    let is_standby = input.standby_phase().is_some();
    let is_following = is_standby && input.cluster.instances > 0;
    let unready = match input.cluster.instances {
        0 => stalled.clone().or_else(|| find_unended(input)),
        _ if is_standby => stalled.clone().or_else(|| standby::find_unready(input, members)),
        _ if input.cluster.demoted => {
            stalled.clone().or_else(|| Some(why(Reason::Retiring, input.note().unwrap_or_default())))
        }
        _ => find_unready(input, &parts)
            .or_else(|| find_pending(input, roles.as_ref()))
            .or_else(|| find_unrun(input, scripts.as_ref()))
            .or_else(|| find_closed(input))
            .or_else(|| find_awaited(input, pooler.as_ref()))
            .or_else(|| relay::find_awaited_relay(input))
            .or_else(|| find_unrouted(input)),
    };
    let build_ready = if is_following { standby::build_ready } else { build_ready };
    let ready = unready.clone().map_or_else(|| build_ready(input), |why| why.into_draft(READY, Status::False));
    let reconciling = match (unready, &stalled) {
        (Some(why), None) => why.into_draft(RECONCILING, Status::True),
        (Some(_), Some(_)) => Draft::new(RECONCILING, Status::False, Reason::Stalled, ""),
        (None, _) => Draft::new(RECONCILING, Status::False, Reason::AsExpected, ""),
    };
    let stalled = match stalled {
        Some(why) => why.into_draft(STALLED, Status::True),
        None => Draft::new(STALLED, Status::False, Reason::AsExpected, ""),
    };
    let suspended = if input.cluster.suspended {
        Draft::new(
            SUSPENDED,
            Status::True,
            Reason::Suspended,
            "spec.suspend is set: nothing is changed and no failover is decided",
        )
    } else {
        Draft::new(SUSPENDED, Status::False, Reason::AsExpected, "")
    };
    let backups = backup_healthy(input);
    let current = instances_current(input);
    let mut all =
        vec![ready, reconciling, stalled, primary, replicas, current, archiving(input), backups, suspended, blocked];
    if is_standby {
        for replacement in standby::build_replacements(input, members) {
            all.iter_mut()
                .filter(|usual| usual.type_ == replacement.type_)
                .for_each(|usual| usual.clone_from(&replacement));
        }
    }
    all.extend(is_following.then(|| standby::standby(input)));
    all.extend(standby::ready_to_take_over(input).filter(|_| is_following));
    all.extend(list_warnings(input, members));
    all.extend(pooler);
    let locks = waits::locks_granted(input);
    let pools = pools_have_room(input, locks.is_some());
    all.extend([waits::statements_fast(input), locks, waits::cpu_sufficient(input), pools].into_iter().flatten());
    all.extend(pooler_secure(input));
    all.extend(roles);
    all.extend(scripts);
    all.extend(schedules_healthy(input));
    all.extend(input.mirror.filter(|_| !is_standby).map(|mirror| mirror_current(mirror, input.now.wall)));
    all.extend(resume::restored_on_create(input));
    all.extend(store_usable(input));
    all.extend(credentials_current(input));
    all.extend(resources_requested(input));
    all.extend(super::place::primary_placed(input));
    all
}

/// Conditions that have no part in `Ready`, and that a healthy cluster does not have.
fn list_warnings(input: &StatusInput<'_>, members: &[MemberStatus]) -> impl Iterator<Item = Draft> {
    let warnings = [
        demoted_restart::sole_writer(input).or_else(|| former_server::former_server_writes(input)),
        lost_commits::history_complete(input).or_else(|| standby::kept_commits(input)),
        data_intact(input, members),
        writes_alone::commits_replicated(input).or_else(|| super::place::find_single_zone(input)),
        changes_proceed(input),
        current::agents_supported(input),
        responsive(input),
        volumes::volumes_stay(input),
        volumes_have_room(input),
        cleanup::cleanup_proceeds(input),
        memory::memory_sufficient(input),
        foreign_voters::voters_genuine(input),
        standby::clients_admitted(input),
        outside_replica::outside_replica_current(input),
        slots_survive(input),
        kept_backups::backups_kept(input),
        collations_current(input),
        recovery_skipped(input),
        accessible(input).or_else(|| relay::find_missing_relay(input)),
        network::clients_chosen(input),
        certificates_current(input),
        spec_followed::spec_followed(input),
        of_problems(MONITORED, &input.applied.monitoring),
    ];
    warnings.into_iter().flatten()
}

fn serving(instances: u32) -> String {
    match instances {
        0 => "no instance runs, and the data stays; to wake the cluster, set spec.instances to 1 or more".to_owned(),
        1 => "1 instance serves".to_owned(),
        _ => format!("{instances} instances serve"),
    }
}

fn said(message: &str) -> &str {
    if message.is_empty() { "it does not say why" } else { message }
}

/// A condition that is only there, and False, while there are problems.
fn of_problems(type_: &str, problems: &[ApplyProblem]) -> Option<Draft> {
    let message = join_findings(problems.iter().map(|problem| &problem.message));
    Some(Draft::new(type_, Status::False, problems.first()?.reason, message))
}
