//! Whether a follower may delete the data that a new copy has replaced. All of that data came from the source's archive.

use crate::{
    cluster::standby::following::ArchiveOutline,
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};

/// True once the new copy has replayed up to `lsn` on `mine`, and that lies in the last segment of the source's present history or behind it.
#[must_use]
pub fn may_remove_superseded(archive: &ArchiveOutline, mine: &TimelineHistory, lsn: Lsn) -> bool {
    let timeline = mine.up_to(lsn).timeline;
    archive.history.contains(timeline, lsn)
        && archive.find_fork(mine, lsn).is_none()
        && archive.segment_of(lsn) + 1 >= archive.end()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::standby::following::tests::{BYTES, archive, first},
        postgres::timeline::TimelineId,
    };

    #[test]
    fn old_data_stays_until_the_new_copy_has_caught_up_on_the_present_history() {
        let present = first().fork(Lsn(5 * BYTES), TimelineId(2));
        let archive = archive(present.clone(), &[(2, 10)], 2);
        assert!(may_remove_superseded(&archive, &present, Lsn(10 * BYTES)));
        assert!(!may_remove_superseded(&archive, &present, Lsn(8 * BYTES)));
        assert!(!may_remove_superseded(&archive, &first(), Lsn(10 * BYTES)));
    }

    #[test]
    fn old_data_stays_while_the_archive_lacks_the_history_file_that_would_show_a_fork() {
        let archive = archive(TimelineHistory::root(TimelineId(2)), &[(2, 10)], 2);
        assert!(!may_remove_superseded(&archive, &first(), Lsn(10 * BYTES)));
    }
}
