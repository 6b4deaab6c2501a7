//! Uploads the files that the archiver of a running primary asks for.

use std::time::Duration;

use pgherd_backup::{store::CreateOnly, wal::WalError};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{lsn::Lsn, segment::Segment},
};
use tokio::time::{Instant, timeout};

use super::{
    preconditions::{REMEDY, VALID, refuse_unmasked},
    retained_wal::observe_ready,
    wal_reset::note_if_reset,
    writer::{ArchiveWriter, Author},
};
use crate::{
    archive::store_access::{Conflict, Shared, connect, own_location, resolve},
    base::clock::wall_time,
    postgres::config::Role,
    state::{agent::Agent, archive::Refusal},
    volume::wal_dir::is_segment_name,
};

/// Less than what a whole request may take.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until this instance may archive, or says why it may not. That is no failure of the archive.
pub(in crate::archive) async fn await_turn(agent: &Agent) -> Result<(), String> {
    // A timeline is in the archive only once it is sure to be known to whoever is elected next: its number would be taken again.
    if leads(agent) && timeout(ADMISSION_TIMEOUT, agent.server.admission.await_passed()).await.is_err() {
        return Err(format!("archiving has not begun yet: {}", agent.server.admission.waits_for()));
    }
    if !leads(agent) {
        return Err("only the primary archives".to_owned());
    }
    refuse_unmasked(agent)?;
    agent.board.status().history.map(drop).ok_or_else(|| "the timeline is not known yet".to_owned())
}

/// Archives one file, and begins with those that PostgreSQL will ask for next. Only the one that was asked for is answered
/// for.
pub(in crate::archive) async fn archive(agent: &Agent, shared: &Shared, path: &str, name: &str) -> Result<(), Refusal> {
    let location = own_location(agent)
        .ok_or_else(|| Refusal::passing("no object store is configured, or the system identifier is not known yet"))?;
    let store = connect(&shared.cached, &location.store).await?;
    let file = resolve(agent, path).ok_or_else(|| Refusal::passing(format!("{path} is not in pg_wal")))?;
    let generation = agent.server.postgres.generation();
    // A cluster that can be displaced asks the store for the owner, which would otherwise delay every file of a backlog.
    let ahead = ArchiveWriter::resume(agent, &store, &location, &shared.uploads, name);
    let begins_uploads = ahead.is_none();
    let writer = match ahead {
        Some(writer) => writer,
        None => ArchiveWriter::open(agent, &store, &location, &Author::Running)
            .await
            .inspect_err(|_| shared.uploads.forget())?,
    };
    if let Some(known) = shared.conflict.lock().await.as_ref()
        && (&known.location, known.name.as_str()) == (&location, name)
        && known.at.elapsed() < VALID
    {
        return Err(Refusal::lasting(known.text.clone()));
    }
    if is_segment_name(name)
        && let Err(refusal) = Box::pin(note_if_reset(agent, &store, &location, &file, name)).await
    {
        // The next try reads the credentials anew.
        *shared.cached.lock().await = None;
        return Err(refusal);
    }
    if begins_uploads && is_segment_name(name) {
        // Segments that are marked as ready are complete, and do not change any more.
        let pg_wal = agent.layout.pgdata.join("pg_wal");
        let ready = observe_ready(&pg_wal).map_err(|error| Refusal::of(&error))?;
        let ready = ready.filter(|ready| ready.as_str() >= name);
        shared.uploads.fill(writer.uploader(), generation, &pg_wal, ready);
    }
    match shared.uploads.push(writer.uploader(), generation, &file, name).await {
        Ok(_) => {
            let risk = store.create_only().and_then(CreateOnly::describe_risk);
            agent.board.update(|status| status.archive.risk = risk.map(str::to_owned));
            Ok(())
        }
        // A power cut can empty such a file, and whoever has left a timeline before has another version of its last segment.
        Err(
            error @ (WalError::WalConflict { .. }
            | WalError::Unproven { .. }
            | WalError::Foreign { .. }
            | WalError::File { .. }),
        ) if name.ends_with(".partial") || name.ends_with(".backup") => {
            tracing::warn!(file = name, %error, "this file is not archived, and no recovery would read it");
            Ok(())
        }
        Err(error) => Err(refuse(agent, shared, location, name, error).await),
    }
}

async fn refuse(agent: &Agent, shared: &Shared, location: ClusterLocation, name: &str, error: WalError) -> Refusal {
    let refusal = Refusal::of(&error);
    tracing::warn!(file = name, error = %refusal.text, "archiving failed; PostgreSQL tries again");
    // The next try reads the credentials anew.
    *shared.cached.lock().await = None;
    shared.uploads.forget();
    if !matches!(error, WalError::WalConflict { .. }) {
        return refusal;
    }
    // The end of the archive is compared again before any further upload.
    *agent.archive.rival.lock().await = None;
    let text = format!("{}. Another cluster seems to archive there: {REMEDY}", refusal.text);
    let conflict = Conflict { location, name: name.to_owned(), text: text.clone(), at: Instant::now() };
    *shared.conflict.lock().await = Some(conflict);
    Refusal::lasting(text)
}

/// A standby that is being promoted leads its term already, and its first file is the new timeline's history.
fn leads(agent: &Agent) -> bool {
    let serves = matches!(agent.server.role(), Some(Role::Primary { .. } | Role::Standby { .. }));
    serves && agent.lease.led_term().is_some()
}

/// Where a segment ends; none for other files.
fn segment_end(name: &str, segment_bytes: u64) -> Option<Lsn> {
    Segment::parse(name, segment_bytes).map(Segment::end)
}

/// Shows how the archiver fares.
pub(in crate::archive) fn note(agent: &Agent, name: &str, outcome: Result<&(), &Refusal>) {
    let segment_bytes = agent.server.sample().map(|sample| sample.segment_bytes);
    let end = segment_bytes.and_then(|bytes| segment_end(name, bytes));
    if let (Ok(()), Some(end), Some(bytes)) = (outcome, end, segment_bytes) {
        agent.archive.uploaded().add(Lsn(end.0 - bytes)..end);
    }
    agent.board.update(|status| match outcome {
        Ok(()) => {
            status.archive.last_archived = Some(name.to_owned());
            status.archive.last_archived_lsn = end.or(status.archive.last_archived_lsn);
            status.archive.last_archived_at_ms = Some(wall_time().as_millisecond());
            (status.archive.last_error, status.archive.refused) = (None, false);
            status.archive.last_fault = None;
        }
        Err(refusal) => {
            (status.archive.last_error, status.archive.refused) = (Some(refusal.text.clone()), refusal.lasting);
            status.archive.last_fault = refusal.fault;
            status.archive.last_failed_at_ms = Some(wall_time().as_millisecond());
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_ends_where_the_next_one_begins() {
        let end = |name: &str| segment_end(name, 16 << 20);
        assert_eq!(end("0000000200000001000000FF"), Some(Lsn(0x2_0000_0000)));
        assert_eq!(end("00000002.history"), None);
    }
}
