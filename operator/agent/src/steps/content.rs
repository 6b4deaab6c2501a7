//! Finds out what the data volume holds, and shows that in the status (I18). It changes nothing. A volume that can't be read is an error,
//! and never counts as empty.

use pgherd_core::agent_api::{Defect, VolumeContent};

use crate::{
    base::layout::Layout,
    decide::DataView,
    state::{agent::Agent, error::StepError, status},
    volume::{
        aside::has_data_aside,
        before_restore::is_set_aside,
        folders::{exists, is_empty, is_without_wal},
        followed::observe_followed,
        lineage::read_system_id,
        local_state::LocalState,
        marker::{Purpose, observe_lineage, observe_purpose},
        pgdata::may_be_unique,
    },
};

/// What a standby says whose image was changed to another major version.
const OTHER_VERSION: &str = "the standby's data is of another major version than the image of this pod, and a standby can't be upgraded: \
    set spec.version or spec.image back, or create the standby again";

/// Looks at the data directory and shows what it says of itself.
///
/// # Errors
/// [`StepError`] when it can't be looked at.
pub async fn observe_data(agent: &Agent) -> Result<DataView, StepError> {
    let layout = &agent.layout;
    if let Some(followed) = observe_followed(layout)? {
        followed.show(agent);
        return Ok(match agent.server.postgres.reads_data().await? {
            true => DataView::Followed { system_id: followed.system_id },
            false => DataView::Foreign(OTHER_VERSION.to_owned()),
        });
    }
    let show = |content, system_id: Option<&str>| status::show_content(&agent.board, content, None, system_id);
    if let Some(defect) = observe_defect(layout)? {
        let lineage = observe_lineage(layout);
        show(VolumeContent::Unusable(defect), lineage.system_id.as_deref());
        return Ok(DataView::Unusable { defect, lineage });
    }
    if exists(&layout.building_marker())? {
        show(VolumeContent::Unfinished, None);
        return Ok(DataView::Partial);
    }
    if is_empty(&layout.pgdata)? {
        show(VolumeContent::Empty, None);
        return Ok(DataView::Absent);
    }
    observe_complete(agent).await
}

/// Why the data on the volume can't start with any image. None if it can, or if there is none.
fn observe_defect(layout: &Layout) -> Result<Option<Defect>, StepError> {
    if !may_be_unique(layout)? {
        let defect = if is_set_aside(layout)? { Defect::AwaitsRestore } else { Defect::MovedAside };
        return Ok(has_data_aside(layout)?.then_some(defect));
    }
    Ok(match (is_without_wal(&layout.pgdata), &layout.wal_volume) {
        _ if observe_purpose(layout) == Some(Purpose::Rewind) => Some(Defect::HalfRewound),
        (true, None) => Some(Defect::WalNotMounted),
        (true, Some(_)) => Some(Defect::WalLost),
        (false, _) => exists(&layout.building_marker())?.then_some(Defect::Unrecognized),
    })
}

async fn observe_complete(agent: &Agent) -> Result<DataView, StepError> {
    let (pgdata, board) = (&agent.layout.pgdata, &agent.board);
    let local = LocalState::read(pgdata)?;
    if !agent.server.postgres.reads_data().await? {
        let system_id = read_system_id(pgdata).unwrap_or_default();
        status::show_content(board, VolumeContent::Unusable(Defect::OtherVersion), local.as_ref(), Some(&system_id));
        let upgraded_from = local.and_then(|local| local.upgraded_from);
        return Ok(DataView::OtherVersion { system_id, upgraded_from });
    }
    let Some(local) = local else {
        status::show_content(board, VolumeContent::Unusable(Defect::Unrecognized), None, None);
        return Ok(DataView::Foreign(format!(
            "{} holds files that pgherd did not make: move them away, or give the instance an empty volume",
            pgdata.display()
        )));
    };
    let shown = board.status();
    // pg_controldata is asked once per data directory: the identifier never changes.
    let system_id = match (shown.member.as_ref() == Some(&local.member), shown.system_id) {
        (true, Some(known)) => known,
        _ => agent.server.postgres.control().await?.system_id,
    };
    status::show_local(board, Some(&local), Some(&system_id));
    Ok(DataView::Ready { local, system_id })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const DATA: (&str, &str) = ("pgdata/PG_VERSION", "17");
    const COPYING: (&str, &str) = ("pgdata.building", r#"{"purpose":"copy"}"#);

    fn fill(volume: &std::path::Path, files: &[(&str, &str)]) -> Layout {
        for (path, text) in files {
            fs::create_dir_all(volume.join(path).parent().unwrap()).unwrap();
            fs::write(volume.join(path), text).unwrap();
        }
        Layout { volume: volume.to_owned(), pgdata: volume.join("pgdata"), ..Layout::pod() }
    }

    #[test]
    fn only_our_own_unfinished_copy_counts_as_no_data() {
        let cases: [(&[_], _); 7] = [
            (&[], None),
            (&[DATA, COPYING], None),
            (&[DATA, ("pgdata.building", r#"{"purpose":"rewind"}"#)], Some(Defect::HalfRewound)),
            (&[DATA, ("pgdata.building", "{")], Some(Defect::Unrecognized)),
            (&[DATA, COPYING, ("pgdata.aside-1/PG_VERSION", "17")], Some(Defect::MovedAside)),
            (&[("pgdata.former-1/PG_VERSION", "17")], Some(Defect::MovedAside)),
            (&[("pgdata.aside-before-restore/PG_VERSION", "17")], Some(Defect::AwaitsRestore)),
        ];
        for (files, defect) in cases {
            let volume = tempfile::tempdir().unwrap();
            assert_eq!(observe_defect(&fill(volume.path(), files)).unwrap(), defect, "{files:?}");
        }
    }

    #[test]
    fn a_missing_wal_volume_is_told_from_an_empty_one() {
        let volume = tempfile::tempdir().unwrap();
        let mut layout = fill(volume.path(), &[DATA]);
        std::os::unix::fs::symlink(volume.path().join("wal/pg_wal-1"), layout.pgdata.join("pg_wal")).unwrap();
        assert_eq!(observe_defect(&layout).unwrap(), Some(Defect::WalNotMounted));
        layout.wal_volume = Some(volume.path().join("wal"));
        assert_eq!(observe_defect(&layout).unwrap(), Some(Defect::WalLost));
    }
}
