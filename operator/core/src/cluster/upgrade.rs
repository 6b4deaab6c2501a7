//! A major upgrade in place: what comes next. The cluster serves until its primary has found that the data can be upgraded. Then the primary stops, and the next
//! term begins with its data in the next version; the other instances are built anew from it. Everything follows from the register, so any
//! replica of the operator can go on.
//!
//! Until the data is upgraded nothing is lost: if that fails, or takes the primary with it, the term goes on with the data of before, and its voters are
//! still the ones that count. Once it is upgraded, the primary's volume can't be rolled back. So the upgrade is completed as soon as a pod
//! shows that volume, also after it was given up, unless another instance has been elected.

use super::{
    election::pod_order,
    in_place::{InPlacePhase, InPlaceStep},
    mark::WalMark,
    observation::Observation,
    quorum::initial_quorum,
    register::{Holder, Register, Term, UpgradeEntry, Voter, VoterSet},
    transitions::{register_handed_over, register_regranted},
    view::ClusterView,
};
use crate::agent_api::{InstanceStatus, Phase, UpgradeAnswer};

const CANCELLED: &str = "the spec no longer asks for the upgrade";

/// What the decision rests on.
#[derive(Clone, Copy, Debug)]
pub struct UpgradeInput<'a> {
    /// The major version that somebody asks for; None where the data has it.
    pub wanted: Option<u32>,
    /// The spec asks for the version that the cluster last served with.
    pub is_cancelled: bool,
    /// It is the one of before the last upgrade.
    pub goes_back: bool,
    /// The register, and what the pods said.
    pub view: &'a ClusterView<'a>,
    /// What was seen up to now.
    pub observation: &'a Observation,
    /// What the primary said to this very version, if it was asked.
    pub answer: Option<&'a UpgradeAnswer>,
    /// A Lease unchanged for so long may be taken over, in milliseconds.
    pub take_over_ms: u64,
}

/// Decides.
#[must_use]
pub fn decide_upgrade(input: &UpgradeInput<'_>) -> InPlaceStep {
    let register = input.view.register;
    if let Some(next) = register_upgraded(input.view) {
        match find_objection(input).filter(|_| can_replicas_go_on(input.view)) {
            None => return InPlaceStep::write(next, InPlacePhase::Starting),
            Some(why) if register.upgrade_of_term().is_some() => return give_up(register, why),
            // A failover follows.
            Some(_) => {}
        }
    }
    match (&register.upgrade, input.wanted) {
        (Some(entry), _) if entry.goes_back => go_back(input, entry),
        (Some(entry), _) if entry.former_system_id.is_none() => carry_out(input, entry),
        (Some(entry), Some(version)) if entry.kept.is_some() && input.goes_back => {
            let entry = UpgradeEntry { version, goes_back: true, ..entry.clone() };
            match input.observation.nobody_serves(register, input.take_over_ms) {
                true => go_back(input, &entry),
                false => stop_holder(input, entry, &format!("back to PostgreSQL {version}")),
            }
        }
        (Some(UpgradeEntry { kept: Some(kept), .. }), Some(_)) => InPlaceStep::Wait {
            why: format!("the last upgrade is not accepted yet: {} keeps the data of before", kept.pod),
        },
        (_, Some(version)) => take_up(input, version),
        (_, None) => InPlaceStep::Nothing,
    }
}

/// The holder's volume has upgraded data that the register does not know yet. [`decide_upgrade`] must be asked then, whatever the spec says.
#[must_use]
pub fn has_upgraded_holder(view: &ClusterView<'_>) -> bool {
    register_upgraded(view).is_some()
}

/// Why the old version should serve again, although the holder's data is upgraded.
fn find_objection<'a>(input: &UpgradeInput<'a>) -> Option<&'a str> {
    if input.is_cancelled {
        return Some(CANCELLED);
    }
    let holder = input.view.register.holder.as_ref()?;
    input.view.pods.get(holder.pod.as_str())?.status?.upgraded.as_ref()?.failure.as_deref()
}

/// Replicas with the old version answer, and one of them is sure to have every acknowledged commit.
fn can_replicas_go_on(view: &ClusterView<'_>) -> bool {
    view.others().any(|status| status.postgres_up) && view.can_prove(|status| status.postgres_up)
}

fn stop_holder(input: &UpgradeInput<'_>, entry: UpgradeEntry, reason: &str) -> InPlaceStep {
    let register = input.view.register;
    let holder = register.holder.as_ref().map(|holder| holder.pod.as_str());
    match register_handed_over(register, holder, reason) {
        Some(next) => InPlaceStep::write(Register { upgrade: Some(entry), ..next }, InPlacePhase::Stopping),
        None => InPlaceStep::Wait { why: "the primary role is moving".to_owned() },
    }
}

/// Once the holder has stopped, or is gone, the replica that kept the data of before is the only one that counts, and is elected.
fn go_back(input: &UpgradeInput<'_>, entry: &UpgradeEntry) -> InPlaceStep {
    let register = input.view.register;
    let is_free = input.observation.nobody_serves(register, input.take_over_ms);
    match register_gone_back(register, entry).filter(|_| is_free) {
        Some(next) => InPlaceStep::write(next, InPlacePhase::Starting),
        None => InPlaceStep::STOPPING,
    }
}

fn register_gone_back(register: &Register, entry: &UpgradeEntry) -> Option<Register> {
    let (kept, former) = (entry.kept.clone()?, entry.former_system_id.clone()?);
    let former_system_id = register.system_id.clone();
    let upgrade = UpgradeEntry { former_system_id, ..new_entry(entry.version, None) };
    Some(register_of_other_system(register, Some(former), VoterSet { voters: vec![kept], acks: 1 }, upgrade))
}

/// The register in which data with another system identifier is the cluster's. It names every field, so that a new field has to say here
/// whether it is still true of that data.
fn register_of_other_system(
    register: &Register,
    system_id: Option<String>,
    quorum: VoterSet,
    upgrade: UpgradeEntry,
) -> Register {
    Register {
        term: register.term,
        seal_term: register.seal_term,
        holder: register.holder.clone(),
        // The holder's pod has the image of the other version, so it can't run that data.
        released: true,
        shutdown_lsn: None,
        is_doubted: false,
        mark: Some(WalMark::of_new_data(register.term.next())),
        timeline: None,
        system_id,
        quorum,
        pending: None,
        predecessor: None,
        stall: None,
        promotions: Vec::new(),
        proven_ends: Vec::new(),
        highest_timeline: None,
        handover: None,
        failover: register.failover.clone(),
        restore: register.restore_without_effect(),
        earlier_restore: None,
        used_restores: register.list_used_restores(),
        upgrade: Some(upgrade),
    }
}

fn take_up(input: &UpgradeInput<'_>, version: u32) -> InPlaceStep {
    let Some(primary) = input.view.admitting_primary() else {
        return InPlaceStep::Wait { why: "the cluster has no primary".to_owned() };
    };
    match input.answer {
        Some(UpgradeAnswer::Possible) => {
            stop_holder(input, new_entry(version, None), &format!("upgrade to PostgreSQL {version}"))
        }
        Some(UpgradeAnswer::Refused(why)) => InPlaceStep::Refused { why: why.clone() },
        Some(UpgradeAnswer::Loses(losses)) => InPlaceStep::Refused { why: losses.description.clone() },
        Some(UpgradeAnswer::Checking) | None => InPlaceStep::Check { pod: primary.pod.clone() },
    }
}

fn carry_out(input: &UpgradeInput<'_>, entry: &UpgradeEntry) -> InPlaceStep {
    let register = input.view.register;
    let is_expired = input.observation.lease_unchanged_ms() >= input.take_over_ms;
    let holder = input.view.holder_pod().and_then(|pod| pod.status);
    match entry.term {
        None if register.released && input.is_cancelled => give_up(register, CANCELLED),
        // Only the primary's own data directory ends with all that was committed, as pg_upgrade demands.
        None if register.released
            && holder.is_some()
            && let Some(of) = &register.holder =>
        {
            InPlaceStep::write(register_upgrading(register, of, entry.version), InPlacePhase::Running)
        }
        None if is_expired => give_up(register, "the primary is gone"),
        None => InPlaceStep::STOPPING,
        Some(term) if term != register.term => give_up(register, "another term has begun"),
        Some(_) => match holder {
            Some(status) if status.phase == Phase::Failed => give_up(register, &status.message),
            // An agent releases the Lease when it ends, and the next one in that pod does not take it up again.
            Some(_) if is_expired && register.released => give_up(register, "the primary was restarted"),
            None if is_expired => give_up(register, "the instance that upgraded its data is gone"),
            _ => InPlaceStep::RUNNING,
        },
    }
}

fn give_up(register: &Register, why: &str) -> InPlaceStep {
    let register = Register { upgrade: None, handover: None, ..register.clone() };
    InPlaceStep::write(register, InPlacePhase::GivenUp(why.to_owned()))
}

fn new_entry(version: u32, term: Option<Term>) -> UpgradeEntry {
    UpgradeEntry { version, term, former_system_id: None, kept: None, goes_back: false }
}

/// The next term, for the pod that held the last one. The voters stay: the data is what they have.
fn register_upgrading(register: &Register, holder: &Holder, version: u32) -> Register {
    let next = register_regranted(register, &holder.pod, &holder.pod_uid);
    let upgrade = Some(new_entry(version, Some(next.term)));
    Register { upgrade, ..next }
}

/// The register in which only what the holder has is the cluster's data. None while it has not said that it is upgraded.
fn register_upgraded(view: &ClusterView<'_>) -> Option<Register> {
    let register = view.register;
    // A holder without a member is about to replace what its volume has.
    let holder = register.holder.as_ref().filter(|holder| holder.member.is_some())?;
    // By name: the volume outlives the pod.
    let pod = view.pods.get(holder.pod.as_str())?;
    let status = pod.status?;
    let version = find_upgraded_version(register, status)?;
    // A new term ends an election among data that no longer counts.
    let base = match register.is_sealing() {
        true => register_regranted(register, &holder.pod, pod.uid),
        false => register.clone(),
    };
    let (former_system_id, kept) = (register.system_id.clone(), register.choose_kept());
    let upgrade = UpgradeEntry { former_system_id, kept, ..new_entry(version, Some(base.term)) };
    Some(Register {
        holder: Some(Holder { member: status.member.clone(), pod_uid: pod.uid.to_owned(), ..holder.clone() }),
        ..register_of_other_system(&base, status.system_id.clone(), initial_quorum(register.strictest_acks()), upgrade)
    })
}

/// The major version of an instance's data, if pg_upgrade made it from the cluster's present data.
fn find_upgraded_version(register: &Register, status: &InstanceStatus) -> Option<u32> {
    let (present, own) = (register.system_id.as_ref()?, status.system_id.as_ref()?);
    if own == present || register.is_former(own) || status.member.is_none() {
        return None;
    }
    match &status.upgraded {
        Some(report) => (report.former_system_id == *present).then_some(report.version),
        // Upgraded data can lack the report.
        None => register.upgrade_of_term().filter(|_| status.term == register.term).map(|entry| entry.version),
    }
}

impl Register {
    /// What the holder of this term has to do to its data before it serves.
    #[must_use]
    pub fn upgrade_of_term(&self) -> Option<&UpgradeEntry> {
        self.upgrade.as_ref().filter(|entry| entry.term == Some(self.term) && entry.former_system_id.is_none())
    }

    /// The holder is to stop for an upgrade, or for its rollback.
    #[must_use]
    pub fn awaits_upgrade(&self) -> bool {
        self.upgrade
            .as_ref()
            .is_some_and(|entry| entry.goes_back || (entry.term.is_none() && entry.former_system_id.is_none()))
    }

    /// The replica that keeps the data of before the last upgrade.
    #[must_use]
    pub fn kept(&self) -> Option<&Voter> {
        self.upgrade.as_ref()?.kept.as_ref()
    }

    /// The replica that is to keep what it has, where another one is left for commits to wait for.
    #[must_use]
    pub fn choose_kept(&self) -> Option<Voter> {
        let holder = self.holder.as_ref().map(|holder| holder.pod.as_str());
        let others = self.quorum.voters.iter().filter(|voter| Some(voter.pod.as_str()) != holder);
        let mut replicas: Vec<&Voter> = others.collect();
        replicas.sort_by_key(|voter| pod_order(&voter.pod));
        replicas.pop().filter(|_| !replicas.is_empty()).cloned()
    }

    /// The same with nobody that keeps it: the upgrade is accepted.
    #[must_use]
    pub fn accepted(&self) -> Self {
        let upgrade = self.upgrade.clone().map(|entry| UpgradeEntry { kept: None, ..entry });
        Self { upgrade, ..self.clone() }
    }

    /// Data of before the last upgrade has this system identifier.
    #[must_use]
    pub fn is_former(&self, system_id: &str) -> bool {
        self.upgrade.as_ref().and_then(|entry| entry.former_system_id.as_deref()) == Some(system_id)
    }

    /// The system identifier of the upgraded data, if the last upgrade was rolled back.
    #[must_use]
    pub fn rolled_back_system(&self) -> Option<&str> {
        self.upgrade.as_ref().filter(|entry| entry.term.is_none() && !entry.goes_back)?.former_system_id.as_deref()
    }

    /// The version that the data was brought to, once no other is the cluster's.
    #[must_use]
    pub fn upgraded_to(&self) -> Option<u32> {
        let is_done = |entry: &&UpgradeEntry| entry.former_system_id.is_some() && !entry.goes_back;
        self.upgrade.as_ref().filter(is_done).map(|entry| entry.version)
    }
}
