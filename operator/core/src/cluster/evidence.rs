//! What speaks against each member of an election: the evidence that [`find_shortfall`] gets. Pure.

use super::{
    absence::{Absence, find_absence, has_known_commits},
    catch_up::has_every_commit,
    gate::{Evidence, Shortfall, find_shortfall},
    mark::WalMark,
    promotions::{present_promotion, same_promotion},
    register::{Position, Register},
};
use crate::{
    agent_api::{ArchiveFinding, SealReport},
    message::render_command,
    postgres::lsn::Lsn,
};

/// All that is known in one election.
#[derive(Clone, Debug)]
pub(super) struct ElectionEvidence<'a> {
    pub(super) register: &'a Register,
    /// What the Lease knows.
    pub(super) mark: WalMark,
    pub(super) reports: Vec<&'a SealReport>,
}

impl ElectionEvidence<'_> {
    /// Why this member may not take writes.
    pub(super) fn find_shortfall(&self, member: &SealReport) -> Option<Shortfall> {
        let mut evidence = self.list_evidence(member);
        if self.is_loss_accepted(member) {
            evidence.retain(|evidence| matches!(evidence, Evidence::Successor(_)));
        }
        find_shortfall(&member.content(), evidence)
    }

    /// Why this member takes no part. The others are ranked as usual, and only the winner has to pass the gate: a member that is
    /// left out could have commits which nobody else has.
    pub(super) fn find_exclusion(&self, member: &SealReport) -> Option<Shortfall> {
        let is_displaced = matches!(member.archive, ArchiveFinding::Displaced(_));
        (is_displaced || self.replaces_holder(member)).then(|| self.find_shortfall(member)).flatten()
    }

    /// Nothing shows that the holder's data has gone back in time, or it has everything again.
    pub(super) fn is_holder_whole(&self, holder: &SealReport) -> bool {
        let was_behind = self.register.is_doubted || holder.archive == ArchiveFinding::Replayed;
        self.find_shortfall(holder).is_none() && (!was_behind || self.has_final_commit(holder))
    }

    /// The last primary has stopped cleanly, and this member has all that it committed.
    pub(super) fn has_final_commit(&self, member: &SealReport) -> bool {
        let has_end = self.mark.is_final && self.mark.flushed.is_some_and(|end| member.content().reaches(end));
        has_end || lacks_only_idle_wal(self.register, self.mark, member)
    }

    /// The holder has not begun its term, so nothing was committed in it, and this member has all that the holder was elected with.
    pub(super) fn has_all_of_unused_term(&self, member: &SealReport) -> bool {
        let (register, mark) = (self.register, self.register.decided_mark());
        let claim = present_promotion(register).filter(|_| !register.is_taken_up() && mark.term == register.term);
        claim.zip(mark.flushed).is_some_and(|(claim, end)| {
            member.content().reaches(end)
                && same_promotion(register, end.timeline, member.term, claim.parent_term) == Some(true)
        })
    }

    fn list_evidence(&self, member: &SealReport) -> Vec<Evidence> {
        let (register, content) = (self.register, member.content());
        let owes_less = register.every_commit_waits() && !self.replaces_holder(member);
        let of_lease = if owes_less { self.mark.acknowledged } else { self.mark.flushed };
        // Without a clean stop, data that has gone back in time may also lack commits that the Lease has not heard of.
        let of_lease = if self.has_final_commit(member) { None } else { of_lease };
        let has_looked = matches!(member.archive, ArchiveFinding::Level | ArchiveFinding::Replayed);
        let found_by_others = self.reports.iter().map(|other| &other.archive);
        let found_by_others =
            found_by_others.filter(|found| !has_looked && matches!(found, ArchiveFinding::Further(_)));
        let findings = found_by_others.chain([&member.archive]);
        let of_archive = findings.filter_map(|finding| Evidence::of_archive(register, &content, finding));
        // Terms begin again when a cluster takes over an archive, so they can't order the volumes of two origins.
        let is_rival = |other: &&&SealReport| {
            register.is_rebuilt()
                && other.origin != member.origin
                && !matches!(other.archive, ArchiveFinding::Displaced(_))
        };
        let of_volumes = self.reports.iter().filter(is_rival).map(|it| Evidence::Volume(it.pod.clone(), it.content()));
        of_lease.map(Evidence::Lease).into_iter().chain(of_archive).chain(of_volumes).collect()
    }

    /// A user who lets commits wait for no replica accepts what a replica lacks when it replaces the primary. That does not cover
    /// a replica whose volume has gone back together with the holder's. So if the holder has old data, the replica must have more than
    /// that, and nothing may show that it was behind when the primary ended: a clean stop gives every streaming replica all WAL.
    fn is_loss_accepted(&self, member: &SealReport) -> bool {
        if self.register.every_commit_waits() || self.replaces_holder(member) {
            return false;
        }
        let was_behind = self.mark.is_final || find_replica_absence(self.register, self.mark, member).is_some();
        let is_old_holder = |other: &&&SealReport| self.replaces_holder(other) && self.find_shortfall(other).is_some();
        !self
            .reports
            .iter()
            .filter(is_old_holder)
            .any(|holder| was_behind || holder.content().covers(&member.content()))
    }

    /// It claims to be the holder's data directory, or lies in its place.
    pub(super) fn replaces_holder(&self, member: &SealReport) -> bool {
        let is_in_place = self.register.holder.as_ref().is_some_and(|it| it.pod == member.pod && it.member.is_some());
        is_in_place || self.register.is_holder(&member.member)
    }
}

/// The last primary has stopped cleanly, and has found no commit in the WAL that this member lacks.
pub(super) fn lacks_only_idle_wal(register: &Register, mark: WalMark, member: &SealReport) -> bool {
    mark.is_final && has_known_commits(register, mark, member.term, &member.content())
}

/// The position up to which a member has all commits. That is beyond its own end if only WAL without commits follows there.
pub(super) fn find_reach_of_commits(register: &Register, last: Position, member: &SealReport) -> Lsn {
    let mark = register.known_mark(last.mark);
    // The position of a clean stop may have been written without a mark.
    let is_searched = register.shutdown_lsn.is_none() || mark.is_final;
    if is_searched && has_known_commits(register, mark, member.term, &member.content()) {
        member.reach().max(last.flushed)
    } else {
        member.reach()
    }
}

/// How long a sealed member was absent. None for the holder, and for a member that has every commit of a clean stop.
pub(super) fn find_replica_absence(register: &Register, mark: WalMark, member: &SealReport) -> Option<Absence> {
    let is_complete = register.is_holder(&member.member) || has_every_commit(register, member);
    find_absence(register, mark, member.term, &member.content()).filter(|_| !is_complete)
}

/// Says that `pod` stays closed, and how a user accepts the loss.
pub(super) fn explain_old_data(pod: &str, shortfall: &Shortfall, lacks_store: bool) -> String {
    let (force, restore) =
        (explain_force(pod), if lacks_store { "" } else { ", or restore a backup into a new cluster" });
    format!("{pod} takes no writes, because it has old data: {shortfall}. Bring back the newer data{restore}. {force}")
}

/// Says how a user promotes `pod` with what it has.
pub(super) fn explain_force(pod: &str) -> String {
    let cluster = pod.rsplit_once('-').map_or(pod, |(cluster, _)| cluster);
    let force = render_command(format!("kubectl pgherd switchover {cluster} {pod} --force"));
    format!("To accept the loss, force a switchover{force}")
}
