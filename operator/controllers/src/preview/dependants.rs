//! What the controllers would say against the schedules, Backups and roles of a cluster.

use kube::ResourceExt;
use pgherd_core::{backup::schedule::Schedule, postgres::roles::why_reserved};
use pgherd_crds::{BackupSchedule, PostgresCluster};

use super::Question;
use crate::{
    backup_schedule::{decide::render_schedule_error, observe::find_block},
    declared_roles::declare_role,
    maintenance::list_invalid_settings,
    roles::refusal::{find_refusal, find_rival},
};

/// Each message begins with the kind and the name of its object.
pub(super) fn list_problems(question: &Question) -> Vec<String> {
    let Question { cluster, schedules, backups, roles, .. } = question;
    let mut problems = Vec::new();
    for schedule in schedules {
        problems.extend(
            judge_schedule(cluster, schedule).map(|why| format!("BackupSchedule/{}: {why}", schedule.name_any())),
        );
    }
    for backup in backups {
        problems.extend(find_block(cluster).map(|(_, why)| format!("Backup/{}: {why}", backup.name_any())));
    }
    for role in roles {
        let wanted = declare_role(&role.name_any(), &role.spec).wanted;
        let rival = find_rival(cluster, role, &wanted.name, roles);
        let refusal = find_refusal(cluster, role, &wanted, rival).map(|(_, why)| why);
        let refusal = refusal.or_else(|| why_reserved(&wanted.name).map(String::from));
        problems.extend(refusal.map(|why| format!("PostgresRole/{}: {why}", role.name_any())));
    }
    problems
}

fn judge_schedule(cluster: &PostgresCluster, schedule: &BackupSchedule) -> impl Iterator<Item = String> {
    let invalid = Schedule::parse(&schedule.spec.schedule, schedule.spec.time_zone.as_deref()).err();
    let own = [invalid.as_ref().map(render_schedule_error), find_block(cluster).map(|(_, why)| why)];
    own.into_iter().flatten().chain(list_invalid_settings(schedule))
}
