//! The condition `BackupsKept`. A lifecycle rule deletes the oldest backups first, so a good newest backup does not show that all is well.

use kube::ResourceExt;
use pgherd_core::backup::cloud::is_below;
use pgherd_crds::{BackupStatus, Reason, v1alpha1::conditions::BACKUPS_KEPT};

use super::{Draft, StatusInput, name_some};
use crate::{
    condition::Status,
    postgres_cluster::status::window::{find_place, find_reason},
    retention_rules::would_keep,
};

/// Only there while the store lacks a backup that retention would keep.
pub(super) fn backups_kept(input: &StatusInput<'_>) -> Option<Draft> {
    let (place, backups) = (find_place(input)?, &input.observed.backups);
    let is_gone = |status: &BackupStatus| {
        find_reason(status) == Some(Reason::BackupGone)
            && status.destination.as_ref().is_some_and(|at| is_below(at, &place))
    };
    let gone = backups.iter().filter(|backup| backup.status.as_ref().is_some_and(is_gone));
    let lost = gone.filter(|backup| would_keep(backup, backups, &input.observed.schedules, input.now.wall));
    let names: Vec<String> = lost.map(|backup| backup.name_any()).collect();
    (!names.is_empty()).then(|| {
        let message = format!(
            "the object store has lost backups that retention would have kept: {}. To end this warning, put their files back, or \
             delete these Backup objects",
            name_some(&names)
        );
        Draft::new(BACKUPS_KEPT, Status::False, Reason::BackupGone, message)
    })
}
