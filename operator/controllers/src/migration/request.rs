//! Turns `spec.migration` into the request for the primary's agent. Pure.

use std::sync::Arc;

use kube::ResourceExt;
use pgherd_core::agent_api::{MigrationGoal, MigrationOptions, MigrationRequest, POSTGRES_PORT};
use pgherd_crds::{
    PostgresCluster, PostgresRole,
    v1alpha1::postgres_cluster::{Migration, MigrationPhase, MigrationStatus},
};

use super::{access::Accesses, force::is_forced};
use crate::declared_roles::{Declared, declare_cluster_role, declare_role, list_generated_passwords};

/// `roles` are the PostgresRoles of the cluster.
pub(super) fn build_request(
    cluster: &PostgresCluster,
    roles: &[Arc<PostgresRole>],
    access: Accesses,
    goal: MigrationGoal,
    known: &MigrationStatus,
) -> MigrationRequest {
    let spec = &cluster.spec;
    let of_spec = spec.roles.iter().flatten().map(|role| declare_cluster_role(&cluster.name_any(), role));
    let others: Vec<Declared> = roles.iter().map(|role| declare_role(&role.name_any(), &role.spec)).collect();
    let generated = others.iter().filter(|it| it.password_secret.is_none() && !it.wanted.has_external_password);
    let generated = generated.map(|it| it.wanted.name.clone()).chain(list_generated_passwords(spec)).collect();
    let initdb = spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.initdb.as_ref());
    MigrationRequest {
        source: access.source,
        own: access.own,
        databases: spec.migration.as_ref().and_then(|migration| migration.databases.clone()).unwrap_or_default(),
        goal,
        declared: of_spec.chain(others).map(|declared| declared.wanted).collect(),
        keeps_locale: initdb.is_some_and(|initdb| initdb.encoding.is_some() || initdb.locale.is_some()),
        options: spec.migration.as_ref().map(|migration| build_options(migration, known)).unwrap_or_default(),
        generated_passwords: generated,
        was_refused: known.phase == MigrationPhase::Refused,
        allows_verify_ca: known.allows_verify_ca,
        reads_blockers: true,
    }
}

fn build_options(migration: &Migration, known: &MigrationStatus) -> MigrationOptions {
    let (rename, left_out) =
        (migration.rename.clone().unwrap_or_default(), migration.leave_out.clone().unwrap_or_default());
    MigrationOptions {
        postgres_database: rename.postgres_database,
        postgres_role: rename.postgres_role,
        left_out_schemas: left_out.schemas.unwrap_or_default(),
        left_out_extensions: left_out.extensions.unwrap_or_default(),
        left_out_logins: left_out.logins.unwrap_or_default(),
        left_out_rows: left_out.rows.unwrap_or_default(),
        left_out_large_objects: left_out.large_objects.unwrap_or_default(),
        max_extra_pause_seconds: migration.max_extra_pause_seconds,
        attempt: migration.attempt.unwrap_or_default(),
        force: is_forced(Some(migration), known),
        accepted_superusers: migration.accepted_superusers.clone().unwrap_or_default(),
        failback: migration.way_back.as_ref().map(|way| (way.host.clone(), way.port.unwrap_or(POSTGRES_PORT))),
    }
}
