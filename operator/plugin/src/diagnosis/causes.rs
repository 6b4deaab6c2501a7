//! What has to be repaired before a cluster can take writes. The outage and the instances' errors are only its consequences.

use pgherd_crds::{Reason, v1alpha1::postgres_cluster::MemberStatus};

use super::Trouble;
use crate::objects::{Cluster, Text};

const CAUSES: &[Reason] = &[
    Reason::DataLost,
    Reason::DataUnusable,
    Reason::RegisterLost,
    Reason::BackupsFound,
    Reason::WaitingForStore,
    Reason::ArchiveInUse,
    Reason::RestoreInDoubt,
    Reason::RestoreOnCreateBlocked,
    Reason::LeaseLeftOver,
    Reason::StandbyData,
    Reason::PromotedData,
    Reason::TakenOver,
    Reason::Suspended,
    Reason::RegisterUnreadable,
    Reason::NodeDown,
    Reason::WalDestroyed,
    Reason::VolumeFull,
    Reason::VolumeUnwritable,
    Reason::FailedMount,
    Reason::StorageClassMissing,
    Reason::WalVolumeMissing,
    Reason::ForeignData,
    Reason::PodRefused,
    Reason::LabelsRefused,
    Reason::AccountMissing,
    Reason::Unschedulable,
    Reason::ImagePullBackOff,
    Reason::ErrImagePull,
    Reason::ErrImageNeverPull,
    Reason::InvalidImageName,
    Reason::CreateContainerConfigError,
];

pub(super) fn is_cause(trouble: &Trouble) -> bool {
    CAUSES.iter().any(|cause| trouble.reason == *cause)
}

/// The causes that only the entries of the instances show, because during an outage `Ready` has the outage as its reason.
pub(super) fn find_in_members(cluster: &Cluster) -> impl Iterator<Item = Trouble> {
    let describe = |member: &MemberStatus| {
        Trouble::new(member.phase.as_str(), &format!("{}: {}", member.pod, member.message.text()), None)
    };
    cluster.status.members.iter().map(describe).filter(is_cause)
}
