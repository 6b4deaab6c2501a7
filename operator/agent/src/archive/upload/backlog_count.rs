//! Counts the WAL on this instance's volumes that the archive has yet to get. The operator lets these volumes go only after a count of
//! zero, so a count must never be too low. It runs apart from the uploads, which may hang for minutes.
//! The same report names a kept folder, which also must not be deleted with the volume.

use std::{collections::BTreeSet, time::Duration};

use super::retained_wal;
use crate::{
    base::{causes::describe_chain, file_work, layout::Layout},
    postgres::config::Role,
    state::agent::Agent,
    volume::{aside::find_kept_folder, last_wal, local_state::LocalState},
};

const EVERY: Duration = Duration::from_secs(2);

/// Keeps the count in the status; never ends.
pub async fn keep_counting(agent: &Agent) {
    agent.board.update(|status| _ = status.archive.left_over_term.get_or_insert_default());
    loop {
        show_count(agent).await;
        agent.tick(EVERY).await;
    }
}

async fn show_count(agent: &Agent) {
    let leads = agent.lease.led_term().is_some() || matches!(agent.server.role(), Some(Role::Primary { .. }));
    let register = agent.lease.known();
    let term_of_another = register
        .as_ref()
        .and_then(|register| (register.holder.as_ref()?.pod != agent.identity.pod && !leads).then_some(register.term));
    // A primary archives the segments in pg_wal by itself.
    let with_pg_wal = term_of_another.is_some() && agent.config().store.is_some();
    let layout = agent.layout.clone();
    let observe = move || (count(&layout, with_pg_wal), find_kept_folder(&layout, register.as_ref()));
    let Ok(((segments, is_complete), kept_folder)) = file_work::run(observe).await else { return };
    if let Err(error) = &kept_folder {
        tracing::warn!(error = describe_chain(error), "failed to look for kept data directories");
    }
    agent.board.update(|status| {
        status.archive.left_over = choose_count(status.archive.left_over, (segments, is_complete));
        // If the volume can't be read, the report is not marked as complete for this term.
        let Ok(kept_folder) = kept_folder else { return };
        status.kept_folder = kept_folder;
        if term_of_another.is_some() && is_complete {
            status.archive.left_over_term = term_of_another;
        }
    });
}

/// Chooses the number of segments to report. If a folder could not be read, the number does not fall, because the operator takes a zero
/// as proof that it may delete the volume.
fn choose_count(reported: u64, (segments, is_complete): (u64, bool)) -> u64 {
    if is_complete { segments } else { segments.max(reported) }
}

/// The number of segments, and whether all places could be looked at. A former primary keeps its segments only when it begins to follow,
/// which a full disk may prevent. Until then they are in pg_wal.
fn count(layout: &Layout, with_pg_wal: bool) -> (u64, bool) {
    let local = if with_pg_wal { LocalState::read(&layout.pgdata) } else { Ok(None) };
    let has_led = local.as_ref().is_ok_and(|local| local.as_ref().is_some_and(|local| local.was_primary));
    let ready = if has_led {
        retained_wal::observe_ready(&layout.pgdata.join("pg_wal")).map(Vec::from_iter)
    } else {
        Ok(Vec::new())
    };
    // A segment is kept before its mark goes, so this order misses none.
    let listings = [ready, retained_wal::observe(layout), last_wal::list_all_segments(layout)];
    let names: BTreeSet<&String> = listings.iter().flatten().flatten().collect();
    (names.len() as u64, local.is_ok() && listings.iter().all(Result::is_ok))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use pgherd_core::cluster::register::MemberId;

    use super::*;
    use crate::volume::local_state::FILE_NAME;

    #[test]
    fn a_former_primary_counts_its_segments_before_it_has_kept_them_and_each_only_once() {
        let root = tempfile::tempdir().unwrap();
        let layout = Layout { volume: root.path().to_owned(), pgdata: root.path().join("pgdata"), ..Layout::pod() };
        let marks = layout.pgdata.join("pg_wal/archive_status");
        fs::create_dir_all(&marks).unwrap();
        for mark in ["1.done", "2.ready", "3.ready"] {
            fs::write(marks.join(format!("00000001000000000000000{mark}")), "").unwrap();
        }
        let replica = LocalState::new(MemberId("m".into()));
        replica.write(&layout.pgdata).unwrap();
        assert_eq!(count(&layout, true), (0, true), "a replica has its marks from pg_rewind's source");
        LocalState { was_primary: true, ..replica }.write(&layout.pgdata).unwrap();
        assert_eq!(count(&layout, true), (2, true));
        fs::create_dir_all(layout.kept_wal()).unwrap();
        fs::write(layout.kept_wal().join("000000010000000000000002"), "").unwrap();
        assert_eq!((count(&layout, true), count(&layout, false)), ((2, true), (1, true)));
        fs::remove_dir_all(&marks).unwrap();
        fs::write(&marks, "").unwrap();
        assert_eq!(count(&layout, true), (1, false), "the marks can't be listed");
        fs::write(layout.pgdata.join(FILE_NAME), "damaged").unwrap();
        assert_eq!(count(&layout, true), (1, false));
    }

    #[test]
    fn a_folder_that_becomes_unreadable_does_not_change_the_reported_count() {
        let root = tempfile::tempdir().unwrap();
        let layout = Layout { volume: root.path().to_owned(), pgdata: root.path().join("pgdata"), ..Layout::pod() };
        fs::write(layout.kept_wal(), "").unwrap();
        assert_eq!(choose_count(5, count(&layout, true)), 5);
        assert_eq!(choose_count(0, count(&layout, true)), 0, "an earlier proof stays valid");
        fs::remove_file(layout.kept_wal()).unwrap();
        assert_eq!(choose_count(5, count(&layout, true)), 0);
    }
}
