//! The registers that the steps of a failover write. Pure: each goes by compare-and-swap over the very register that the
//! step was decided on.

use crate::{
    agent_api::InstanceStatus,
    cluster::{
        mark::WalMark,
        promotions::{find_highest_timeline, present_promotion, register_promoted, remembered},
        quorum::{Quorums, after_promotion, initial_quorum},
        register::{CheckedRestore, Handover, Holder, MemberId, Promotion, Register, RestoreEntry, Term, VoterSet},
        state::RoleState,
    },
    postgres::content::WalPoint,
};

/// The register of a new cluster: term 1, held by the pod that makes the first data directory. `acks` is W.
#[must_use]
pub fn register_bootstrapped(register: &Register, pod: &str, pod_uid: &str, acks: u32) -> Register {
    let term = register.seal_term.max(register.term).next();
    Register {
        term,
        seal_term: term,
        holder: Some(holder(pod, pod_uid, None)),
        system_id: register.system_id.clone(),
        quorum: initial_quorum(acks),
        restore: register.restore.clone(),
        upgrade: register.upgrade.clone(),
        ..Register::default()
    }
}

/// The register completed by what the holder reports in its term: its member, the system identifier and the timeline.
/// None when there is nothing to add, or when the status is not the holder's, or contradicts the register.
#[must_use]
pub fn register_observed(register: &Register, status: &InstanceStatus) -> Option<Register> {
    let holder = register.holder.as_ref()?;
    let is_holder = holder.pod == status.pod && holder.pod_uid == status.pod_uid && status.term == register.term;
    if !is_holder || !status.is_primary || register.is_sealing() {
        return None;
    }
    let contradicts = |known: Option<&str>, seen: Option<&str>| matches!((known, seen), (Some(a), Some(b)) if a != b);
    let known_member = holder.member.as_ref().map(|member| member.0.as_str());
    let seen_member = status.member.as_ref().map(|member| member.0.as_str());
    if contradicts(register.system_id.as_deref(), status.system_id.as_deref()) || contradicts(known_member, seen_member)
    {
        return None;
    }
    let mut next = register.clone();
    next.system_id = next.system_id.or_else(|| status.system_id.clone());
    next.timeline = status.history.as_ref().map(|history| history.timeline).or(next.timeline);
    if let Some(next_holder) = &mut next.holder {
        next_holder.member = next_holder.member.take().or_else(|| status.member.clone());
    }
    (next != *register).then_some(next)
}

/// The register with `sealTerm` = term + 1; the same when it is sealing already.
#[must_use]
pub fn register_sealed(register: &Register) -> Register {
    let seal_term = if register.is_sealing() { register.seal_term } else { register.term.next() };
    Register { seal_term, ..register.clone() }
}

/// The register in which the winner holds `sealTerm`. Its timeline is not known before it was promoted; what it was on is
/// added by [`register_promoted`].
#[must_use]
pub fn register_claimed(register: &Register, pod: &str, pod_uid: &str, member: &MemberId) -> Register {
    let former = register.holder.as_ref().and_then(|holder| holder.member.as_ref());
    let holder = holder(pod, pod_uid, Some(member.clone()));
    if former == Some(member) {
        return held(register, register.seal_term, holder, register.quorum.clone(), register.pending.clone());
    }
    let Quorums { quorum, mut pending } = after_promotion(register, member);
    // Without a pending set the winner's own commits count under `quorum`, and the former holder lacks those.
    let predecessor = register.holder_as_voter().filter(|_| pending.is_some() && register.every_commit_waits());
    // A holder that has handed over is back at once. If commits need it, it need not wait for a reconcile that makes it a voter.
    if register.released
        && register.handover.is_some()
        && let (Some(pending), Some(former)) = (&mut pending, &predecessor)
        && pending.lacks_voters()
        && !pending.voters.contains(former)
    {
        pending.voters.push(former.clone());
        pending.voters.sort();
    }
    Register { predecessor, ..held(register, register.seal_term, holder, quorum, pending) }
}

/// The register with other voters. Commits of the present holder may count under the new `quorum`, so the predecessor no longer proves it.
#[must_use]
pub fn register_with_voters(register: &Register, Quorums { quorum, pending }: Quorums) -> Register {
    Register { quorum, pending, predecessor: None, ..register.clone() }
}

/// The register in which the holder's member holds the next term.
#[must_use]
pub fn register_regranted(register: &Register, pod: &str, pod_uid: &str) -> Register {
    let member = register.holder.as_ref().and_then(|holder| holder.member.clone());
    let term = register.seal_term.max(register.term).next();
    let regranted =
        held(register, term, holder(pod, pod_uid, member), register.quorum.clone(), register.pending.clone());
    // The note is about the term before.
    let next = Register { failover: None, ..regranted };
    let promotion = match register.timeline {
        Some(parent_timeline) => Some(Promotion { term, parent_term: register.term, parent_timeline }),
        // A claim that was not taken up is forgotten; the member is still on what it was on then.
        None => present_promotion(register)
            .filter(|promotion| !next.promotions.contains(promotion))
            .map(|promotion| Promotion { term, ..promotion }),
    };
    match promotion {
        Some(promotion) => register_promoted(next, promotion),
        None => next,
    }
}

/// The same for a single instance, or a restart in place. After a clean stop, the next term goes on with the timeline of the last one.
/// That is safe because nobody else has written it, and the mark says where it must end.
#[must_use]
pub fn register_continued(register: &Register, pod: &str, pod_uid: &str) -> Register {
    let next = register_regranted(register, pod, pod_uid);
    let Some((timeline, checkpoint)) = register.timeline.zip(register.shutdown_lsn).filter(|_| register.can_continue())
    else {
        return next;
    };
    let flushed = Some(WalPoint::before_record(timeline, checkpoint));
    let mark = WalMark { term: register.term, flushed, is_final: true, ..WalMark::default() };
    Register { timeline: Some(timeline), mark: Some(mark), ..next }
}

/// The register in which somebody holds `sealTerm` by hand, without the proof that nothing acknowledged is missing. The
/// old voters' promise ends with it: whoever acknowledged what is missing is not counted in any later election, and
/// commits wait for voters that join anew.
#[must_use]
pub fn register_forced(register: &Register, pod: &str, pod_uid: &str, member: &MemberId) -> Register {
    let acks = register.strictest_acks();
    let holder = holder(pod, pod_uid, Some(member.clone()));
    held(register, register.seal_term, holder, initial_quorum(acks), None)
}

/// The register in which the holder is asked to stop, because what it holds is to be replaced as `checked` says. None when it
/// can't be asked now.
#[must_use]
pub fn register_restore_requested(register: &Register, id: &str, checked: &CheckedRestore) -> Option<Register> {
    let holder = register.holder.as_ref()?.pod.clone();
    let next = register_handed_over(register, Some(&holder), &format!("restore {id}"))?;
    Some(Register {
        restore: Some(entry(id, checked, None)),
        earlier_restore: register.completed_restore(),
        used_restores: register.list_used_restores(),
        ..next
    })
}

/// The register in which a pod holds the next term in order to restore it. No data directory of before counts any more, so
/// nobody is a voter.
#[must_use]
pub fn register_restoring(
    register: &Register,
    id: &str,
    checked: &CheckedRestore,
    pod: &str,
    pod_uid: &str,
) -> Register {
    let term = register.seal_term.max(register.term).next();
    let quorum = initial_quorum(register.strictest_acks());
    let next = held(register, term, holder(pod, pod_uid, None), quorum, None);
    let (restore, earlier_restore) = (Some(entry(id, checked, Some(term))), register.completed_restore());
    let (used_restores, mark) = (register.list_used_restores(), Some(WalMark::of_new_data(term)));
    let next = Register { failover: None, restore, earlier_restore, used_restores, mark, ..next };
    // The branch that is left may be of a higher number than the one that is followed; the new timeline is above both.
    match find_highest_timeline(register).max(Some(checked.timeline)) {
        Some(parent_timeline) => {
            register_promoted(next, Promotion { term, parent_term: register.term, parent_timeline })
        }
        None => next,
    }
}

fn entry(id: &str, checked: &CheckedRestore, term: Option<Term>) -> RestoreEntry {
    RestoreEntry { id: id.to_owned(), checked: Some(CheckedRestore { term, ..checked.clone() }), rollback: None }
}

/// The register in which the holder is asked to stop and release. None when it can't be asked now.
#[must_use]
pub fn register_handed_over(register: &Register, target: Option<&str>, reason: &str) -> Option<Register> {
    let busy = register.state() != RoleState::Held;
    let handover = Handover { target: target.map(str::to_owned), reason: reason.to_owned(), demotion: None };
    (!busy).then(|| Register { handover: Some(handover), ..register.clone() })
}

/// The register in which the holder goes on after all. None when it has released already, or was not asked.
#[must_use]
pub fn register_handover_withdrawn(register: &Register) -> Option<Register> {
    let open = register.state() == RoleState::HandingOver;
    open.then(|| Register { handover: None, ..register.clone() })
}

fn holder(pod: &str, pod_uid: &str, member: Option<MemberId>) -> Holder {
    Holder { pod: pod.to_owned(), pod_uid: pod_uid.to_owned(), boot_nonce: String::new(), address: None, member }
}

fn held(register: &Register, term: Term, holder: Holder, quorum: VoterSet, pending: Option<VoterSet>) -> Register {
    Register {
        term,
        seal_term: term,
        holder: Some(holder),
        released: false,
        shutdown_lsn: None,
        is_doubted: false,
        mark: Some(register.decided_mark()),
        timeline: None,
        system_id: register.system_id.clone(),
        quorum,
        pending,
        predecessor: None,
        stall: None,
        promotions: remembered(register),
        highest_timeline: find_highest_timeline(register),
        proven_ends: register.proven_ends.clone(),
        handover: None,
        failover: register.failover.clone(),
        restore: register.restore.clone(),
        earlier_restore: register.earlier_restore.clone(),
        used_restores: register.used_restores.clone(),
        upgrade: register.upgrade.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::register::Voter;

    #[test]
    fn a_former_primary_is_a_voter_at_once_only_if_it_has_handed_over_and_commits_need_it() {
        let voter = |number: u32| Voter { member: MemberId(format!("m{number}")), pod: format!("c-{number}") };
        for (instances, released, expected) in [(2, true, Some(0)), (2, false, None), (3, true, Some(2))] {
            let register = Register {
                holder: Some(holder("c-0", "u0", Some(voter(0).member))),
                quorum: VoterSet { voters: (1..instances).map(voter).collect(), acks: 1 },
                handover: Some(Handover { target: None, reason: String::new(), demotion: None }),
                released,
                ..Register::default()
            };
            let claimed = register_claimed(&register_sealed(&register), "c-1", "u1", &voter(1).member);
            assert_eq!(claimed.pending, Some(VoterSet { voters: expected.map(voter).into_iter().collect(), acks: 1 }));
            assert_eq!(claimed.quorum, register.quorum, "an election still has to prove the former set");
        }
    }
}
