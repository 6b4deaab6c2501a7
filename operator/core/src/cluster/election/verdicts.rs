//! Says for people what became of each member in an election. It decides nothing.

use super::{Ballot, compare, why_doubtful};
use crate::{
    agent_api::SealReport,
    cluster::register::{CandidateVerdict, Voter},
    postgres::timeline::Relation,
    quantity::render_bytes,
};

impl Ballot<'_> {
    /// What became of everyone.
    pub(super) fn verdicts(&self, winner: Option<&SealReport>) -> Vec<CandidateVerdict> {
        let (first, rest): (Vec<&SealReport>, Vec<&SealReport>) =
            self.sealed.iter().copied().partition(|report| Some(*report) == winner);
        let sealed = first.into_iter().chain(rest).map(|report| (report, self.why_sealed(report, winner)));
        let unsealed = self.unsealed.iter().map(|report| {
            (*report, format!("promised term {} instead of {}", report.sealed_term, self.register.seal_term))
        });
        let doubtful = self.doubtful.iter().map(|report| (*report, why_doubtful(report)));
        let discarded = self.discarded.iter();
        let discarded = discarded
            .map(|(report, restore)| (*report, format!("has the data from before the restore {}", restore.id)));
        let uncounted: Vec<_> = doubtful.chain(discarded).chain(unsealed).collect();
        let mute = |voter: &Voter| uncounted.iter().all(|(report, _)| report.member != voter.member);
        let silent: Vec<Voter> = self.missing().into_iter().filter(mute).collect();
        let silent = silent.into_iter().map(|voter| {
            let copied = self.sealed.iter().any(|report| report.pod == voter.pod);
            let why =
                if copied { "its registered data directory was replaced by a new copy" } else { "did not answer" };
            CandidateVerdict { pod: voter.pod, timeline: None, lsn: None, is_damaged: false, why: why.to_owned() }
        });
        let answered = sealed.chain(uncounted).map(|(report, why)| CandidateVerdict {
            pod: report.pod.clone(),
            timeline: Some(report.history.timeline),
            lsn: Some(report.reach()),
            is_damaged: report.is_damaged,
            why,
        });
        answered.chain(silent).collect()
    }

    fn why_sealed(&self, report: &SealReport, winner: Option<&SealReport>) -> String {
        if let Some(shortfall) = self.find_exclusion(report) {
            return shortfall.to_string();
        }
        if !self.stands(report) && Some(report) == winner {
            return "has no vote, but has all that the voters have, and more".to_owned();
        }
        if !self.stands(report) {
            return "not a registered voter: it may miss acknowledged commits".to_owned();
        }
        let Some(winner) = winner else {
            let shortfall = self.evidence.find_shortfall(report);
            let why = match self.needs_all_of_holder && !self.is_complete(report) {
                true => "it may lack commits of the former primary",
                false => "answered and could become primary",
            };
            return shortfall.map_or_else(|| why.to_owned(), |it| it.to_string());
        };
        if self.is_idle(report) {
            let term = self.register.term;
            return if report == winner {
                format!(
                    "chosen again because no other instance is eligible, though it did not become primary in term {term}"
                )
            } else {
                format!("did not become primary in term {term}, and {} can be chosen instead", winner.pod)
            };
        }
        if report == winner {
            let alone = self.sealed.iter().filter(|other| self.stands(other)).count() == 1;
            let is_passed = self.sealed.iter().any(|other| matches!(compare(other, winner), Relation::Ahead { .. }));
            let why = match (alone, is_passed) {
                (true, _) => "the only candidate that answered",
                (false, true) => "the most advanced of those that can be chosen",
                (false, false) => "furthest ahead",
            };
            return why.to_owned();
        }
        match compare(report, winner) {
            Relation::Ahead { bytes } | Relation::Behind { bytes }
                if self.is_holder(report) && self.register.every_commit_waits() =>
            {
                format!("the former primary, {} apart; the voters can decide without it", render_bytes(bytes))
            }
            Relation::Same if report.is_damaged && !winner.is_damaged => {
                format!("level with {}, but its pages have failed their checksum", winner.pod)
            }
            Relation::Same if self.is_target(winner) => {
                format!("level with {}, which the switchover asks for", winner.pod)
            }
            Relation::Same => format!("level with {}, which comes first by its name", winner.pod),
            Relation::Behind { bytes: 0 } => format!("level with {}, but on an older timeline", winner.pod),
            Relation::Behind { bytes } => format!("{} behind {}", render_bytes(bytes), winner.pod),
            Relation::Diverged { at } => format!("left the history of {} at {at}", winner.pod),
            Relation::Ahead { .. } => {
                format!(
                    "on an abandoned timeline: its timeline {} is not that of term {}",
                    report.history.timeline.0, self.register.term
                )
            }
        }
    }
}
