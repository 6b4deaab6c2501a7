//! Timelines that a displaced cluster has added to an archive. An upload that was under way during a takeover can arrive after it. A
//! recovery follows the highest timeline, so such a timeline would hide everything that the new owner has written.

use std::collections::BTreeSet;

use crate::postgres::timeline::TimelineId;

/// The timelines whose origin had been replaced on a lower timeline.
///
/// The histories come in the order of their timelines. Each has the origins that its file names, and the last of them is its own. A
/// database that began with initdb has none.
#[must_use]
pub fn find_strays<Origin: Copy + Ord>(
    histories: impl IntoIterator<Item = (TimelineId, Vec<Origin>)>,
) -> BTreeSet<TimelineId> {
    let (mut strays, mut replaced, mut owner) = (BTreeSet::new(), BTreeSet::new(), None);
    for (timeline, mut origins) in histories {
        let origin = origins.pop();
        if replaced.contains(&origin) {
            strays.insert(timeline);
        } else if origin != owner {
            replaced.extend(origins.into_iter().map(Some).chain([owner]).filter(|earlier| *earlier != origin));
            owner = origin;
        }
    }
    strays
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeline_is_a_stray_only_if_its_origin_was_replaced_before() {
        // Each word is the origins of one timeline, from timeline 2 on.
        for (histories, strays) in [
            (&["", "", ""][..], &[][..]),
            (&["", "a", "a", "ab"], &[]),
            (&["a", "", "a"], &[3]),
            (&["ab", "a", ""], &[3, 4]),
            // The second takeover has left out a timeline without WAL, so its file does not name `a`.
            (&["a", "b", "a"], &[4]),
            // A restore in place has gone back to before both takeovers.
            (&["a", "ab", "b"], &[]),
        ] {
            let found = find_strays((2..).map(TimelineId).zip(histories.iter().map(|word| word.chars().collect())));
            assert_eq!(found.iter().map(|timeline| timeline.0).collect::<Vec<_>>(), strays, "{histories:?}");
        }
    }
}
