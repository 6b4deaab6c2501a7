//! What has to be repaired before a cluster can take writes. The outage and the instances' errors are only its consequences.

use pgherd_crds::Reason;
use serde_json::Value;

use super::Trouble;
use crate::json::Fields;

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
pub(super) fn find_in_members(cluster: &Value) -> impl Iterator<Item = Trouble> {
    let describe = |member: &Value| {
        Trouble::new(member.text("phase"), &format!("{}: {}", member.text("pod"), member.text("message")), None)
    };
    cluster.items("status.members").iter().map(describe).filter(is_cause)
}
