//! Which promotion began a timeline. Numbers don't say: a promotion that nobody heard of leaves its number free for the next
//! one, even with the same switch point. The register remembers of each claim what the winner was on; from that follows
//! of which term the newest timeline of a member is. Pure; the register is written by the caller.
//!
//! The memory is short, so it may say too little, but never something wrong: an election does without a member of which it
//! can't be told which promotion it has followed.

use crate::{
    agent_api::SealReport,
    cluster::register::{MemberId, Promotion, Register, Term},
    postgres::timeline::TimelineId,
};

/// So many claims are remembered.
const KEPT: usize = 16;

/// What a claim by this winner in `term` begins.
#[must_use]
pub fn promote(term: Term, winner: &SealReport) -> Promotion {
    Promotion { term, parent_term: winner.term, parent_timeline: winner.history.timeline }
}

/// The claims to be remembered once another term begins. One that was never taken up is not among them: the holder writes its
/// boot nonce before it is promoted or followed, so nobody has followed that term, and nobody can any more. Else a chosen
/// member that can't read the register would drive out all others.
#[must_use]
pub fn remembered(register: &Register) -> Vec<Promotion> {
    let never_taken_up = register.holder.as_ref().is_some_and(|holder| holder.boot_nonce.is_empty());
    register
        .promotions
        .iter()
        .filter(|promotion| !(never_taken_up && promotion.term == register.term))
        .copied()
        .collect()
}

/// How the present term began.
#[must_use]
pub fn present_promotion(register: &Register) -> Option<Promotion> {
    register.promotions.iter().find(|promotion| promotion.term == register.term).copied()
}

/// The highest timeline that the present term or an earlier one has written, or may have written.
#[must_use]
pub fn find_highest_timeline(register: &Register) -> Option<TimelineId> {
    // The holder may have been promoted, and may have failed before the operator saw its timeline.
    let unseen = present_promotion(register).filter(|_| register.is_taken_up() && register.timeline.is_none());
    let below = unseen.and_then(|promotion| register.highest_timeline.max(Some(promotion.parent_timeline)));
    below.map(|timeline| TimelineId(timeline.0.saturating_add(1))).max(register.timeline).max(register.highest_timeline)
}

/// The highest timeline that the register or a candidate of its election knows. The holder's promotion must take a higher number.
#[must_use]
pub fn find_taken_timeline(register: &Register) -> Option<TimelineId> {
    let candidates = register.failover.iter().flat_map(|note| &note.candidates);
    // Restored data begins on an earlier timeline than the one that its term leaves.
    let left = register.restore_of_term().and(present_promotion(register)).map(|promotion| promotion.parent_timeline);
    candidates.filter_map(|candidate| candidate.timeline).max().max(register.highest_timeline).max(left)
}

/// Whether the register keeps later promotions and restores from taking the number of this timeline.
#[must_use]
pub fn is_timeline_taken(register: &Register, timeline: TimelineId) -> bool {
    let left = present_promotion(register).map(|promotion| promotion.parent_timeline);
    Some(timeline) <= find_taken_timeline(register).max(register.timeline).max(left)
}

/// This member was chosen for the present term and has not become primary: nobody has seen it as one, and the newest
/// timeline that it has WAL of is not one that it began.
#[must_use]
pub fn came_to_nothing(register: &Register, member: &MemberId, timeline: TimelineId) -> bool {
    let never_led = present_promotion(register).is_some_and(|promotion| timeline <= promotion.parent_timeline);
    register.timeline.is_none() && never_led && register.is_holder(member)
}

/// The register that remembers this claim as well.
#[must_use]
pub fn register_promoted(register: Register, promotion: Promotion) -> Register {
    // Straight to where the winner's timeline began: what came to nothing in between need not be remembered for that.
    let parent_term = origin(&register, promotion.parent_term, promotion.parent_timeline).term;
    let promotion = Promotion { parent_term, ..promotion };
    let mut promotions: Vec<Promotion> =
        register.promotions.into_iter().filter(|known| known.term != promotion.term).collect();
    promotions.push(promotion);
    promotions.sort_by_key(|promotion| promotion.term);
    let promotions = promotions.split_off(promotions.len().saturating_sub(KEPT));
    let highest_timeline = register.highest_timeline.filter(|highest| *highest > promotion.parent_timeline);
    Register { promotions, highest_timeline, ..register }
}

/// Whether two members that hold WAL of one timeline number hold it of the same promotion; each is given by the highest
/// term that it has followed or led. None where the register doesn't know.
#[must_use]
pub fn same_promotion(register: &Register, timeline: TimelineId, term: Term, other: Term) -> Option<bool> {
    let (one, two) = (origin(register, term, timeline), origin(register, other, timeline));
    let later = if one.term > two.term { &one } else { &two };
    if one.term == two.term {
        return Some(true);
    }
    // It began in the later term. What the other one holds is from before that, even if it is not remembered from when.
    later.is_known.then_some(false)
}

/// Whether a member on the number of the primary's timeline may have that number from another promotion, which came to nothing. `term` is
/// the highest term that it has followed. It may not if the register proves that the present term goes on with the timeline of that one.
#[must_use]
pub fn may_be_namesake(register: &Register, timeline: TimelineId, term: Term) -> bool {
    (Term(1)..register.term).contains(&term) && same_promotion(register, timeline, term, register.term) != Some(true)
}

/// Where the way back along the claims ends.
struct Origin {
    term: Term,
    /// That term began the timeline. Otherwise the claims are not known further back.
    is_known: bool,
}

/// Goes back from a term to the one that began this timeline. All WAL of a member lies on the history of its term, so what
/// is not newer than the term's parent is the parent's.
fn origin(register: &Register, term: Term, timeline: TimelineId) -> Origin {
    let mut term = term;
    loop {
        // Parents are earlier terms, so this ends, whatever somebody wrote into the register.
        match register.promotions.iter().find(|promotion| promotion.term == term && promotion.parent_term < term) {
            None => return Origin { term, is_known: false },
            Some(promotion) if timeline > promotion.parent_timeline => return Origin { term, is_known: true },
            Some(promotion) => term = promotion.parent_term,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::register::Holder;

    fn promoted(promotions: &[(u64, u64, u32)]) -> Register {
        promotions.iter().fold(Register::default(), |register, &(term, parent_term, parent_timeline)| {
            let (term, parent_term) = (Term(term), Term(parent_term));
            register_promoted(register, Promotion { term, parent_term, parent_timeline: TimelineId(parent_timeline) })
        })
    }

    fn same(register: &Register, timeline: u32, term: u64, other: u64) -> Option<bool> {
        same_promotion(register, TimelineId(timeline), Term(term), Term(other))
    }

    #[test]
    fn a_winner_that_has_missed_timelines_must_skip_their_numbers() {
        use crate::cluster::transitions::{register_claimed, register_sealed};
        let elect = |before: &Register, timeline: u32| {
            let claimed = register_claimed(&register_sealed(before), "c-0", "u", &MemberId("m".into()));
            let promotion =
                Promotion { term: claimed.term, parent_term: Term(1), parent_timeline: TimelineId(timeline) };
            register_promoted(claimed, promotion)
        };
        let serving = Register { term: Term(2), timeline: Some(TimelineId(2)), ..Register::default() };
        assert_eq!(find_taken_timeline(&elect(&serving, 2)), None, "PostgreSQL takes the next number by itself");
        let mut stale = elect(&serving, 1);
        assert_eq!(find_taken_timeline(&stale), Some(TimelineId(2)));
        assert_eq!(find_taken_timeline(&elect(&stale, 1)), Some(TimelineId(2)), "that claim was never taken up");
        stale.holder.as_mut().unwrap().boot_nonce = "n".into();
        assert_eq!(find_taken_timeline(&elect(&stale, 1)), Some(TimelineId(3)), "nobody has seen that promotion");
    }

    #[test]
    fn two_claims_from_one_timeline_begin_two_of_the_same_number() {
        let register = promoted(&[(2, 1, 1), (3, 1, 1)]);
        assert_eq!(same(&register, 2, 2, 3), Some(false));
        assert_eq!(same(&register, 1, 2, 3), Some(true));
    }

    #[test]
    fn who_followed_a_later_term_and_has_nothing_of_it_is_on_the_timeline_of_the_earlier_one() {
        let register = promoted(&[(2, 1, 1), (3, 2, 2)]);
        assert_eq!(same(&register, 2, 2, 3), Some(true));
        assert_eq!(same(&register, 3, 2, 3), Some(false));
    }

    #[test]
    fn a_claim_by_a_member_of_the_abandoned_branch_takes_that_branch_up_again() {
        let register = promoted(&[(2, 1, 1), (3, 1, 1), (4, 2, 2)]);
        assert_eq!(same(&register, 2, 2, 4), Some(true));
        assert_eq!(same(&register, 2, 3, 4), Some(false));
    }

    #[test]
    fn what_is_not_remembered_is_not_claimed_to_be_known() {
        assert_eq!(same(&Register::default(), 2, 2, 3), None);
        assert_eq!(same(&promoted(&[(3, 2, 2)]), 2, 1, 3), None);
        let many: Vec<_> = (2..40).map(|term| (term, term - 1, 1)).collect();
        assert_eq!(promoted(&many).promotions.len(), KEPT);
        assert_eq!(promoted(&many).promotions.last().map(|promotion| promotion.term), Some(Term(39)));
        assert_eq!(same(&promoted(&[(3, 3, 7), (2, 3, 7)]), 2, 3, 2), None);
    }

    #[test]
    fn what_began_in_a_remembered_term_is_not_what_an_earlier_one_held() {
        assert_eq!(same(&promoted(&[(3, 2, 1)]), 2, 2, 3), Some(false));
        assert_eq!(same(&promoted(&[(3, 2, 1)]), 1, 2, 3), Some(true));
    }

    #[test]
    fn claims_that_came_to_nothing_in_a_row_lead_straight_to_where_the_timeline_began() {
        let many: Vec<_> = (4..40).map(|term| (term, term - 1, 2)).collect();
        let all: Vec<_> = [(2, 1, 1), (3, 1, 1)].into_iter().chain(many).collect();
        assert_eq!(same(&promoted(&all), 2, 3, 39), Some(true), "though term 3 is not remembered any more");
        assert_eq!(same(&promoted(&all), 2, 2, 39), None);
    }

    #[test]
    fn a_claim_that_was_never_taken_up_is_forgotten_with_the_next_one() {
        let holder = |nonce: &str| Holder { boot_nonce: nonce.to_owned(), ..Holder::default() };
        let at = |nonce| Register { term: Term(3), holder: Some(holder(nonce)), ..promoted(&[(2, 1, 1), (3, 1, 1)]) };
        assert_eq!(remembered(&at("")).len(), 1);
        assert_eq!(remembered(&at("n")).len(), 2);
    }
}
