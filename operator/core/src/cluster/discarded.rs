//! Which members hold data that a restore in place has discarded (I16). Pure.
//!
//! A member has the restored data once it has followed the restore's term, or a later one, and has WAL of the restored timeline. The
//! term alone does not prove that: a replica that starts can store it before it has found out that it must be rewound.

use super::{
    promotions::present_promotion,
    register::{CompletedRestore, MemberId, Register, RestoreEntry, Term},
    restore::is_restoring,
};
use crate::{agent_api::InstanceStatus, postgres::timeline::TimelineId};

impl Register {
    /// The newest restore in place whose data has served.
    #[must_use]
    pub fn completed_restore(&self) -> Option<CompletedRestore> {
        // A stored register can still have a restore from before the upgrade of the data.
        let upgraded_in =
            self.upgrade.as_ref().filter(|entry| entry.former_system_id.is_some()).and_then(|entry| entry.term);
        self.marked_restore()
            .or_else(|| self.earlier_restore.clone())
            .filter(|restore| Some(restore.term) > upgraded_in)
    }

    /// What stays of the last restore when the system identifier changes. Its term and its timeline say nothing about the other data, and
    /// its id keeps it from running again.
    pub(super) fn restore_without_effect(&self) -> Option<RestoreEntry> {
        self.restore.clone().map(|entry| RestoreEntry { checked: None, ..entry })
    }

    fn marked_restore(&self) -> Option<CompletedRestore> {
        if is_restoring(self) {
            return None;
        }
        let entry = self.restore.as_ref()?;
        let checked = entry.checked.as_ref()?;
        let term = checked.term?;
        let promotion = self.promotions.iter().find(|promotion| promotion.term == term);
        let left_timeline = promotion.map_or(checked.timeline, |promotion| promotion.parent_timeline);
        Some(CompletedRestore { id: entry.id.clone(), term, left_timeline })
    }

    /// The restore that promoting this member would undo. `term` is the highest one that the member has followed or led.
    #[must_use]
    pub fn find_missed_restore(
        &self,
        member: &MemberId,
        term: Term,
        timeline: Option<TimelineId>,
    ) -> Option<CompletedRestore> {
        // A holder from before the restore was promoted by force.
        if self.is_holder(member) {
            return None;
        }
        let present = self.timeline.or_else(|| Some(present_promotion(self)?.parent_timeline));
        self.completed_restore().filter(|restore| {
            // A new copy has followed nobody yet, so only its timeline shows where it comes from.
            let has_earlier_term = term != Term(0) && term < restore.term;
            // The numbers say nothing unless the cluster itself is on a timeline from after the restore.
            let is_comparable = present > Some(restore.left_timeline);
            has_earlier_term || (is_comparable && timeline.is_some_and(|timeline| timeline <= restore.left_timeline))
        })
    }

    /// The same for the member that an agent reports.
    #[must_use]
    pub fn find_restore_missed_by(&self, status: &InstanceStatus) -> Option<CompletedRestore> {
        let timeline = status.history.as_ref().map(|history| history.timeline);
        self.find_missed_restore(status.member.as_ref()?, status.term, timeline)
    }
}

impl CompletedRestore {
    /// Says why none of `pods` is promoted, and whom the cluster waits for.
    pub(super) fn explain_wait(&self, register: &Register, pods: &[&str]) -> String {
        let primary = register.holder.as_ref().map_or("the primary", |holder| holder.pod.as_str());
        format!(
            "a failover would undo the restore {}, because only instances with the data from before it answer ({}). The cluster waits \
             for {primary}, which has the restored data",
            self.id,
            pods.join(", ")
        )
    }
}
