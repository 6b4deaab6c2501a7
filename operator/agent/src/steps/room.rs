//! Before a start on a full volume, deletes what that start would delete anyway. `archive/upload/backlog/full_volume.rs` does the same for spare WAL.

use crate::{
    base::{causes::describe_chain, file_work},
    decide::LocalStep,
    postgres::process::ProcessState,
    state::agent::Agent,
    volume::{temporary::remove_temporary_files, usage::describe_usage, validate_room},
};

/// If that does not make enough room, the status says what takes it.
pub(crate) async fn prepare(agent: &Agent, next: &LocalStep) {
    // During other steps, such as a major upgrade, another program may be using the files.
    let leads_to_start = matches!(
        next,
        LocalStep::StartPrimary
            | LocalStep::ContinueTimeline
            | LocalStep::StartStandby { .. }
            | LocalStep::Seal
            | LocalStep::Rejoin { .. }
            | LocalStep::Follow
    );
    let postgres = &agent.server.postgres;
    if !leads_to_start || postgres.state().await == ProcessState::Running || validate_room(&agent.layout).is_ok() {
        return;
    }
    let recovers = postgres.control().await.is_ok_and(|control| !control.shut_down_as_primary);
    let layout = agent.layout.clone();
    let work = file_work::run(move || {
        match remove_temporary_files(&layout.pgdata, recovers) {
            Ok(0) => {}
            Ok(bytes) => {
                tracing::warn!(bytes, "the volume is full, so the files that a start deletes were deleted ahead")
            }
            Err(error) => tracing::warn!(error = describe_chain(&error), "failed to delete temporary files"),
        }
        validate_room(&layout).is_err().then(|| describe_usage(&layout))
    });
    match work.await {
        Ok(usage) => agent.board.update(|status| status.health.volume_usage = usage),
        Err(error) => tracing::warn!(%error, "failed to make room on the volume"),
    }
}
