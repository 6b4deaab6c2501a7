//! The operators: any number of them, each without memory. One that is slow holds a single write back for as long as it
//! likes; all others decide and write at once. A crash is a write that never comes.

use super::{
    decisions::{Question, decide},
    protocol::Protocol,
    rules::Rule,
    state::{Id, Member, PODS, Reg, Run, Set, State, pod_of},
};

/// What an operator may do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Operation {
    /// The Lease seems to have run out. `alone`: nobody but the holder's pod answers this operator.
    Suspect { alone: bool },
    /// The seal reports of these pods have come in.
    Claim { pods: u8 },
    /// Nothing is wrong: record what the holder reports, commit or plan the voters.
    Settle,
    /// Ask the holder to restart in place.
    Restart,
    /// The holder has stopped for that. It goes on, unless it `is_overdue`.
    EndRestart { is_overdue: bool },
}

impl Protocol {
    /// The operations that can be worth trying.
    pub(crate) fn operations(&self, state: &State, operations: &mut Vec<Operation>) {
        if !state.register.is_sealing() {
            operations.push(Operation::Settle);
            if state.register.term < self.bounds.terms {
                operations.push(Operation::Suspect { alone: false });
                operations.push(Operation::Suspect { alone: true });
                if self.bounds.restarts {
                    operations.push(Operation::Restart);
                    operations.extend([true, false].map(|is_overdue| Operation::EndRestart { is_overdue }));
                }
            }
            return;
        }
        let answered = (0..PODS).filter(|pod| state.answers[*pod].is_some()).fold(0, |mask, pod| mask | 1 << pod);
        operations
            .extend((1..=answered).filter(|pods| pods & !answered == 0).map(|pods: u8| Operation::Claim { pods }));
    }

    /// The register that the operation writes.
    pub(crate) fn decided(&self, state: &State, operation: Operation) -> Option<Reg> {
        match operation {
            Operation::Suspect { alone } => {
                let mut answering: [Option<Id>; PODS] = [None; PODS];
                for (pod, member) in state.members.iter().enumerate() {
                    let is_holder = pod == pod_of(state.register.holder);
                    answering[pod] = (member.answers() && (is_holder || !alone)).then_some(member.id);
                }
                decide(Question::Suspected { register: state.register, answering, mode: self.mode() })
            }
            Operation::Claim { pods } => self.claimed(state, pods),
            Operation::Restart => decide(Question::Restarting { register: state.register }),
            Operation::EndRestart { is_overdue } => {
                let answering = state.members.map(|member| member.answers().then_some(member.id));
                decide(Question::Stopped { register: state.register, answering, is_overdue, mode: self.mode() })
            }
            Operation::Settle if self.is_off(Rule::PredecessorForgotten) => {
                self.settled(state).map(|next| Reg { predecessor: state.register.predecessor, ..next })
            }
            Operation::Settle => self.settled(state),
        }
    }

    fn claimed(&self, state: &State, pods: u8) -> Option<Reg> {
        let mut reports = state.answers;
        for (pod, report) in reports.iter_mut().enumerate() {
            *report = report.filter(|_| pods & 1 << pod != 0);
        }
        let mut register = state.register;
        let answered = reports.iter().flatten().fold(0, |mask, report| mask | 1 << report.id);
        if self.is_off(Rule::TermComparison) {
            reports.iter_mut().flatten().for_each(|report| report.term = 0);
        }
        if self.is_off(Rule::PendingProven) {
            register.pending = None;
        }
        if self.is_off(Rule::Quorum) {
            register.quorum.voters &= answered;
            register.pending.iter_mut().for_each(|pending| pending.voters &= answered);
        }
        let mut next =
            decide(Question::Sealed { elected_over: register, register: state.register, reports, mode: self.mode() })?;
        if self.is_off(Rule::SmallerAcks) && register.to_apply().acks == 0 {
            next.quorum.acks = register.quorum.acks;
            next.pending = next.pending.map(|pending| Set { acks: register.quorum.acks, ..pending });
        }
        if self.is_off(Rule::OldVoters) {
            next.quorum = next.to_apply();
            next.pending = None;
        }
        Some(next)
    }

    fn settled(&self, state: &State) -> Option<Reg> {
        let register = state.register;
        let holder = state.holder().filter(|holder| holder.term == register.term)?;
        let primary = holder.primary()?;
        let recorded = decide(Question::Serving { register, timeline: holder.wal.timeline() });
        let committed = || decide(Question::Applied { register, applied: primary.applied, passed: primary.passed });
        recorded.or_else(committed).or_else(|| self.planned(state, primary.applied))
    }

    /// The next change of the voters, under a holder that runs with `applied`.
    fn planned(&self, state: &State, applied: Set) -> Option<Reg> {
        let register = state.register;
        let streams = |member: &&Member| member.upstream().map(usize::from) == Some(pod_of(register.holder));
        let is_fit = |member: &&Member| state.unfit & 1 << pod_of(member.id) == 0;
        let mask = |members: &mut dyn Iterator<Item = &Member>| members.fold(0_u16, |mask, it| mask | 1 << it.id);
        let streaming = mask(&mut state.members.iter().filter(streams).filter(is_fit));
        let all = mask(&mut state.members.iter().filter(streams));
        let lagging = if self.bounds.unfit_ones_lag { all & !streaming } else { 0 };
        let present = mask(&mut state.members.iter().filter(|member| member.answers()));
        let applied = if self.is_off(Rule::AppliedBeforeReplaced) { register.to_apply() } else { applied };
        let (desired, is_preferred) = (state.desired, self.bounds.is_preferred);
        decide(Question::Members { register, applied, streaming, lagging, present, desired, is_preferred })
    }

    /// What changes with the register beside the register itself.
    pub(crate) fn write(&self, state: &mut State, next: Reg) {
        if next.seal != state.register.seal || !next.is_sealing() {
            state.answers = [None; PODS];
        }
        state.register = next;
        if next.quorum.acks == 0 && !self.bounds.is_preferred {
            // The user has taken the promise back.
            (state.acked, state.seen, state.failed) = (0, 0, 0);
        }
        debug_assert!(state.members.iter().all(|member| member.run != Run::Absent || member.wal.len() == 0));
    }
}

/// The set of everybody but one, as the clusters start.
pub(crate) fn others(voters: u16, pods: u8, acks: u8) -> Set {
    Set { voters: voters & ((1 << pods) - 1), acks }
}
