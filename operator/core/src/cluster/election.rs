//! Who is promoted: one pure function over the register and the reports of the sealed members. It neither asks nor
//! waits; who did not answer is missing from its input.
//!
//! The safety argument: a commit was acknowledged when W of N voters had
//! flushed it, so with R sealed voters and R + W > N one of them has it, and the furthest of them has every such commit.
//! After a clean stop one voter is enough, if it has the primary's last record. While commits wait for no replica, only the primary's own
//! WAL proves a successor. These arguments trust each member to have what it once had, so the winner must pass [`super::gate`] too.

mod verdicts;

use std::{cmp::Reverse, collections::BTreeMap};

use crate::{
    agent_api::{ArchiveFinding, SealReport},
    cluster::{
        absence::Absence,
        catch_up::has_every_commit,
        divergence::sort,
        evidence::{ElectionEvidence, explain_old_data, find_reach_of_commits, find_replica_absence},
        former_primary::explain_lone_commits,
        gate::Shortfall,
        mode::Mode,
        promotions::came_to_nothing,
        quorum::{Unproven, find_unproven},
        register::{CandidateVerdict, CompletedRestore, MemberId, Position, Register, Voter},
        wal_rate::estimate_loss,
    },
    postgres::{
        lsn::Lsn,
        timeline::{Relation, TimelineId},
    },
    quantity::render_bytes,
};

/// What an election goes by while commits wait for no replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ElectionRules {
    /// Whether commits may be lost.
    pub mode: Mode,
    /// The last position that the primary wrote beside the register.
    pub last: Position,
    /// `failover.maxLag` in bytes: nobody further behind `last.flushed` is promoted without a quorum. None for no bound.
    pub max_lag: Option<u64>,
    /// The holder has had no real chance to become primary in its term, so it is not passed over for that.
    pub is_holder_excused: bool,
    /// The cluster has no object store, so no message speaks of one.
    pub lacks_store: bool,
}

/// Why nobody is promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionBlocker {
    /// No other member answers.
    NobodyAnswers,
    /// Those that answer can't prove that they have every acknowledged commit, or are further behind than the user allows.
    QuorumMissing,
    /// The former primary has commits that the others lack, or may have some, and is expected back.
    FormerPrimaryAwaited,
    /// Those that answer hold the data from before a restore in place.
    RestoreWouldBeUndone,
    /// The best of those that answer lacks WAL for which there is evidence, and more of it than an asynchronous failover may lose.
    OldData,
}

/// The outcome of an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Election {
    /// This one is promoted.
    Winner {
        /// Its report.
        winner: SealReport,
        /// Everyone that was looked at, the winner first.
        candidates: Vec<CandidateVerdict>,
        /// 0 with a quorum; without one, bytes between the winner's LSN and how far the primary may have come. None if
        /// nobody can tell.
        possible_loss_bytes: Option<u64>,
    },
    /// Nobody may be promoted now.
    Blocked {
        /// The cause.
        blocker: ElectionBlocker,
        /// Registered voters that did not seal.
        missing: Vec<Voter>,
        /// One sentence: what is missing, and what would help.
        why: String,
        /// Everyone that was looked at.
        candidates: Vec<CandidateVerdict>,
    },
}

/// Decides who is promoted in `register.seal_term`.
///
/// With a promise in force (the committed W is above 0) only registered voters, the former holder and its predecessor stand, and R + W >
/// N must hold for the committed and for the pending set, unless the former holder answered: it has everything, and it
/// wins where the voters alone can't prove that they have. The target of a switchover stands too, if it has the holder's last record.
/// In mode `Preferred`, a replica without a vote takes the winner's place if it is ahead of the winner.
///
/// If a set in force has W = 0, only a member that is known to have all of the holder's commits can win. Mode `Off` does not demand
/// that: there everyone who answered may stand, as long as the furthest is within `rules.max_lag`. A holder whose claim
/// came to nothing without an excuse stands only where nobody else does.
///
/// Who may be on a branch that was left, or has missed a restore in place, counts as if it had not answered.
#[must_use]
pub fn elect(register: &Register, reports: &[SealReport], rules: ElectionRules) -> Election {
    let ballot = Ballot::count(register, reports, rules);
    let best = match register.quorum.acks {
        _ if ballot.needs_all_of_holder => ballot.with_all_of_holder(),
        0 => ballot.without_quorum(rules),
        _ if rules.mode == Mode::Preferred => ballot.with_quorum().map(|proven| ballot.replace_if_overtaken(proven)),
        _ => ballot.with_quorum(),
    };
    let best = best.map(|best| ballot.replace_if_stale(best));
    let (blocker, why) = match best.map(|best| (best, ballot.evidence.find_shortfall(best))) {
        Ok((winner, None)) => {
            let (candidates, possible_loss_bytes) =
                (ballot.verdicts(Some(winner)), ballot.estimate_loss(winner, rules.last));
            return Election::Winner { winner: winner.clone(), candidates, possible_loss_bytes };
        }
        Ok((best, Some(shortfall))) => (ElectionBlocker::OldData, ballot.explain_old_data(best, &shortfall, rules)),
        Err(why) => match (ballot.why_restore_blocks(), ballot.excluded.first()) {
            (Some(why), _) => (ElectionBlocker::RestoreWouldBeUndone, why),
            (None, Some((report, shortfall))) => {
                (ElectionBlocker::OldData, explain_old_data(&report.pod, shortfall, rules.lacks_store))
            }
            (None, None) => (ElectionBlocker::QuorumMissing, why),
        },
    };
    Election::Blocked { blocker, missing: ballot.missing(), why, candidates: ballot.verdicts(None) }
}

/// The reports of one election.
struct Ballot<'a> {
    register: &'a Register,
    /// One report of each member, furthest first.
    sealed: Vec<&'a SealReport>,
    /// Reports that promised another term.
    unsealed: Vec<&'a SealReport>,
    /// Reports of members that may be on a branch that was left.
    doubtful: Vec<&'a SealReport>,
    /// Reports of members that have missed a restore in place, each with that restore.
    discarded: Vec<(&'a SealReport, CompletedRestore)>,
    /// Sealed members that can't stand because their data is old, furthest first.
    excluded: Vec<(&'a SealReport, Shortfall)>,
    evidence: ElectionEvidence<'a>,
    is_holder_excused: bool,
    /// See [`Mode::needs_all_of_holder`].
    needs_all_of_holder: bool,
}

impl<'a> Ballot<'a> {
    fn count(register: &'a Register, reports: &'a [SealReport], rules: ElectionRules) -> Self {
        let (sealed, mut unsealed): (Vec<_>, Vec<_>) =
            reports.iter().partition(|report| report.sealed_term == register.seal_term);
        let mut by_member: BTreeMap<&MemberId, &SealReport> = BTreeMap::new();
        for report in sealed {
            let known = by_member.entry(&report.member).or_insert(report);
            if (report.reach(), &report.pod) > (known.reach(), &known.pod) {
                *known = report;
            }
        }
        let mut ranked: Vec<_> = by_member.into_values().map(|report| (rank(register, report), report)).collect();
        ranked.sort_by(|a, b| b.0.cmp(&a.0));
        unsealed.sort_by(|a, b| a.pod.cmp(&b.pod));
        let (mut sealed, mut discarded) = (Vec::new(), Vec::new());
        for (_, report) in ranked {
            match register.find_missed_restore(&report.member, report.term, Some(report.history.timeline)) {
                Some(restore) => discarded.push((report, restore)),
                None => sealed.push(report),
            }
        }
        let evidence =
            ElectionEvidence { register, mark: register.known_mark(rules.last.mark), reports: sealed.clone() };
        let excluded = sealed.iter().filter_map(|report| Some((*report, evidence.find_exclusion(report)?))).collect();
        let (doubtful, is_holder_excused) = (Vec::new(), rules.is_holder_excused);
        let needs_all_of_holder = rules.mode.needs_all_of_holder(register);
        Self {
            register,
            sealed,
            unsealed,
            doubtful,
            discarded,
            excluded,
            evidence,
            is_holder_excused,
            needs_all_of_holder,
        }
        .without_doubtful()
    }

    /// Found among those that may stand without the holder, which never needs them for its own proof.
    fn without_doubtful(self) -> Self {
        let counts = |report: &&SealReport| self.stands(report) && !self.is_holder(report);
        let standing: Vec<_> = self.sealed.iter().copied().filter(counts).collect();
        let doubtful = sort(self.register, &standing).doubtful;
        let sealed = self.sealed.into_iter().filter(|report| !doubtful.contains(report)).collect();
        Self { sealed, doubtful, ..self }
    }

    /// The winner by quorum, or why there is none.
    fn with_quorum(&self) -> Result<&'a SealReport, String> {
        let holder = self.find_whole_holder();
        let has_sealed = |voter: &Voter| self.sealed.iter().any(|report| report.member == voter.member);
        let has_everything = |report: &&SealReport| {
            let may_succeed = self.is_registered(report) || self.is_target(report);
            may_succeed && !self.is_holder(report) && self.reaches_shutdown(report)
        };
        let unproven = find_unproven(self.register, has_sealed).filter(|_| !self.sealed.iter().any(has_everything));
        if let (Some(unproven), None) = (unproven, holder) {
            return Err(self.why_unproven(unproven));
        }
        // Once the holder has applied a set with W = 0, it alone has its newest commits, whatever the voters prove.
        let voters_prove = unproven.is_none()
            && (self.register.every_commit_waits() || holder.is_some_and(|holder| self.is_idle(holder)));
        // The holder has failed at its duty: it is taken back only if nobody else can prove that nothing is missing.
        let all = self.sealed.iter().copied().filter(|report| self.stands(report));
        let mut standing: Vec<_> = all.clone().filter(|report| !(voters_prove && self.is_holder(report))).collect();
        if standing.is_empty() {
            standing.extend(all);
        }
        self.furthest(&standing)
            .ok_or_else(|| "no registered voter has answered, and no other instance may become primary".to_owned())
    }

    /// The winner after a holder that may have acknowledged commits alone, or why there is none.
    fn with_all_of_holder(&self) -> Result<&'a SealReport, String> {
        let standing: Vec<_> = self.sealed.iter().copied().filter(|report| self.stands(report)).collect();
        let standing = sort(self.register, &standing).on_history;
        let complete = standing.iter().copied().filter(|report| self.is_complete(report));
        let (idle, others): (Vec<_>, Vec<_>) = complete.partition(|report| self.is_idle(report));
        if let Some(winner) = self.furthest(&others).or_else(|| self.furthest(&idle)) {
            return Ok(winner);
        }
        let best = self.furthest(&standing).ok_or_else(|| "no member has answered".to_owned())?;
        // The holder's volume has gone back in time, and no replica has more. The gate decides whether it has got everything back.
        if self.evidence.replaces_holder(best) {
            return Ok(best);
        }
        Err(explain_lone_commits(self.register.holder.as_ref().map_or("", |holder| &holder.pod), &best.pod))
    }

    /// The member provably has every commit that the holder has acknowledged. An estimate proves nothing.
    fn is_complete(&self, report: &SealReport) -> bool {
        has_every_commit(self.register, report)
            || self.evidence.has_final_commit(report)
            || self.evidence.has_all_of_unused_term(report)
            || self.find_whole_holder().is_some_and(|holder| covers(report, holder))
    }

    fn reaches_shutdown(&self, report: &SealReport) -> bool {
        self.register.reaches_shutdown(report.term, report.history.timeline, report.reach())
    }

    /// The winner without a quorum, or why there is none.
    fn without_quorum(&self, rules: ElectionRules) -> Result<&'a SealReport, String> {
        let standing: Vec<_> = self.sealed.iter().copied().filter(|report| self.stands(report)).collect();
        let standing = sort(self.register, &standing).on_history;
        let (idle, others): (Vec<_>, Vec<_>) = standing.into_iter().partition(|report| self.is_idle(report));
        let winner = self.within_lag(&others, rules);
        // It would win again and again by what it is ahead, and never serve.
        if idle.is_empty() { winner } else { winner.or_else(|_| self.within_lag(&idle, rules)) }
    }

    /// A holder that has failed to become primary is passed over, but never in favour of a stale replica.
    fn replace_if_stale(&self, best: &'a SealReport) -> &'a SealReport {
        let is_stale = find_replica_absence(self.register, self.evidence.mark, best).is_some_and(Absence::is_stale);
        let holder = self.sealed.iter().copied().find(|report| self.is_holder(report) && self.stands(report));
        holder.filter(|_| is_stale).unwrap_or(best)
    }

    /// A replica near the primary has no vote, and is often ahead of those that vote. It has all that the proven member has, and would
    /// need a rewind or a new copy if it lost.
    fn replace_if_overtaken(&self, proven: &'a SealReport) -> &'a SealReport {
        let register = self.register;
        let has_overtaken = |report: &&SealReport| {
            let has_followed = report.term == register.term && Some(report.history.timeline) == register.timeline;
            has_followed
                && !self.stands(report)
                && matches!(compare(report, proven), Relation::Ahead { .. })
                && self.evidence.find_shortfall(report).is_none()
        };
        self.sealed.iter().copied().find(has_overtaken).unwrap_or(proven)
    }

    /// The furthest of these, if it is not too far behind.
    fn within_lag(&self, standing: &[&'a SealReport], rules: ElectionRules) -> Result<&'a SealReport, String> {
        let best = self.furthest(standing).ok_or_else(|| "no member has answered".to_owned())?;
        let lag = rules.last.flushed.bytes_since(find_reach_of_commits(self.register, rules.last, best));
        match rules.max_lag {
            Some(bound) if lag > bound && !self.is_holder(best) => Err(format!(
                "the most advanced instance, {}, is {} behind the primary's last known position, more than failover.maxLag ({}) allows",
                best.pod,
                render_bytes(lag),
                render_bytes(bound)
            )),
            _ => Ok(best),
        }
    }

    /// The furthest of those on the cluster's history.
    fn furthest(&self, standing: &[&'a SealReport]) -> Option<&'a SealReport> {
        sort(self.register, standing)
            .on_history
            .into_iter()
            .max_by(|a, b| rank(self.register, a).cmp(&rank(self.register, b)))
    }

    fn is_holder(&self, report: &SealReport) -> bool {
        self.register.is_holder(&report.member)
    }

    /// The holder, if its answer proves that nothing is missing.
    fn find_whole_holder(&self) -> Option<&'a SealReport> {
        self.sealed.iter().copied().find(|report| self.is_holder(report) && self.evidence.is_holder_whole(report))
    }

    fn find_exclusion(&self, report: &SealReport) -> Option<&Shortfall> {
        self.excluded.iter().find(|(excluded, _)| excluded.member == report.member).map(|(_, shortfall)| shortfall)
    }

    /// Names the member with which the least is lost. That may be the holder, although it could not stand.
    fn explain_old_data(&self, best: &SealReport, shortfall: &Shortfall, rules: ElectionRules) -> String {
        match self.excluded.iter().find(|(other, _)| self.is_holder(other) && other.content().covers(&best.content())) {
            Some((holder, shortfall)) => explain_old_data(&holder.pod, shortfall, rules.lacks_store),
            None => explain_old_data(&best.pod, shortfall, rules.lacks_store),
        }
    }

    /// How many bytes of WAL the winner may lack. That is 0 only with proof, and None if some evidence could not be collected.
    fn estimate_loss(&self, winner: &SealReport, last: Position) -> Option<u64> {
        let register = self.register;
        let has_everything = register.every_commit_waits()
            || (self.needs_all_of_holder && self.is_complete(winner))
            || has_every_commit(register, winner)
            || self.evidence.has_final_commit(winner)
            || self.has_all_of_holder(winner, last);
        let loss = if has_everything {
            0
        } else {
            estimate_loss(register, last, find_reach_of_commits(register, last, winner))
        };
        let is_unknown = register.is_rebuilt() || (loss == 0 && winner.archive == ArchiveFinding::Unreachable);
        (!is_unknown).then_some(loss)
    }

    /// It is the holder, and has failed to become primary in its term.
    fn is_idle(&self, report: &SealReport) -> bool {
        !self.is_holder_excused && came_to_nothing(self.register, &report.member, report.history.timeline)
    }

    /// The holder has answered, has every commit of the cluster, and has none that the winner lacks.
    fn has_all_of_holder(&self, winner: &SealReport, last: Position) -> bool {
        let Some(holder) = self.find_whole_holder() else { return false };
        // A holder that has never led may itself lack commits of the primary before it.
        let has_led = !came_to_nothing(self.register, &holder.member, holder.history.timeline);
        let is_complete = has_led || (self.is_holder_excused && holder.reach() >= last.limit);
        is_complete && covers(winner, holder)
    }

    /// Says so if all members that have answered have missed a restore in place.
    fn why_restore_blocks(&self) -> Option<String> {
        let (_, restore) = self.discarded.first()?;
        let pods: Vec<&str> = self.discarded.iter().map(|(report, _)| report.pod.as_str()).collect();
        self.sealed.is_empty().then(|| restore.explain_wait(self.register, &pods))
    }

    fn is_target(&self, report: &SealReport) -> bool {
        let target = self.register.handover.as_ref().and_then(|handover| handover.target.as_deref());
        target == Some(report.pod.as_str())
    }

    fn is_registered(&self, report: &SealReport) -> bool {
        self.voters().any(|voter| voter.member == report.member)
    }

    fn stands(&self, report: &SealReport) -> bool {
        let is_predecessor = self.register.predecessor.as_ref().is_some_and(|former| former.member == report.member);
        let needs_no_quorum = self.register.quorum.acks == 0 || self.needs_all_of_holder;
        let is_eligible = needs_no_quorum
            || self.is_registered(report)
            || self.is_holder(report)
            || is_predecessor
            || (self.is_target(report) && self.reaches_shutdown(report));
        is_eligible && self.find_exclusion(report).is_none()
    }

    fn voters(&self) -> impl Iterator<Item = &'a Voter> {
        self.register.sets().flat_map(|set| &set.voters)
    }

    /// Registered voters that did not seal, each once, in order.
    fn missing(&self) -> Vec<Voter> {
        let mut missing: Vec<Voter> = self
            .voters()
            .filter(|voter| self.sealed.iter().all(|report| report.member != voter.member))
            .cloned()
            .collect();
        missing.sort_by(|a, b| (pod_order(&a.pod), a).cmp(&(pod_order(&b.pod), b)));
        missing.dedup();
        missing
    }

    fn why_unproven(&self, Unproven { set, counted }: Unproven<'_>) -> String {
        let (voters, acks) = (set.voters.len(), set.acks as usize);
        let pods: Vec<String> = self.missing().into_iter().map(|voter| voter.pod).collect();
        let doubt: Vec<String> = self
            .doubtful
            .iter()
            .map(|report| format!("; {} does not count: {}", report.pod, why_doubtful(report)))
            .collect();
        format!(
            "only {counted} of {voters} registered voters have answered; at least {} must, or the former primary, so that no \
             acknowledged commit is lost. Missing: {}{}",
            (voters + 1).saturating_sub(acks),
            pods.join(", "),
            doubt.concat()
        )
    }
}

/// The order of candidates on one history, the greatest wins: the timeline, how far it reaches; then one without known
/// damage, then anyone before the holder that is being replaced, then whom a handover asks for, then the lowest ordinal.
type Rank<'a> = (TimelineId, Lsn, bool, bool, bool, Reverse<(u64, &'a str)>);

fn rank<'a>(register: &Register, report: &'a SealReport) -> Rank<'a> {
    let holder = register.is_holder(&report.member);
    let target = register.handover.as_ref().and_then(|handover| handover.target.as_deref());
    let preferred = target == Some(report.pod.as_str());
    (report.history.timeline, report.reach(), !report.is_damaged, !holder, preferred, Reverse(pod_order(&report.pod)))
}

fn compare(report: &SealReport, other: &SealReport) -> Relation {
    report.history.compare(report.reach(), &other.history, other.reach())
}

/// `report` has all the WAL that `other` has.
fn covers(report: &SealReport, other: &SealReport) -> bool {
    matches!(compare(other, report), Relation::Same | Relation::Behind { .. })
}

fn why_doubtful(report: &SealReport) -> String {
    let timeline = report.history.timeline.0;
    format!(
        "it is ahead on timeline {timeline}, and the register no longer says whether the cluster went on there after term {}",
        report.term
    )
}

/// Pods in the order of people: `shop-2` before `shop-10`.
pub(crate) fn pod_order(pod: &str) -> (u64, &str) {
    let ordinal = pod.rsplit_once('-').and_then(|(_, digits)| digits.parse().ok());
    (ordinal.unwrap_or(u64::MAX), pod)
}
