//! Opens this cluster although its source does not answer, if the user has asked for that.

use pgherd_core::agent_api::{MigrationGoal, MigrationOutlook, MigrationPhase, MigrationReport, MigrationRequest};
use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::OwnServer;

use super::pause::FORCED;
use crate::{
    MigrationError,
    end::{advance_sequences, find_begun},
    follow::{failures::count_copied, guard},
    memory::MigrationMemory,
    servers::{
        journal::{CutoverRequest, Forced, Journal},
        objects::note_arrival,
        side::Side,
        subscription::drop_subscription,
    },
};

/// `trouble` says why the source was not reached. It is returned unless the cutover is or was forced.
pub(crate) async fn without_source(
    server: &OwnServer,
    request: &MigrationRequest,
    trouble: MigrationError,
    memory: &mut MigrationMemory,
) -> Result<MigrationReport, MigrationError> {
    let (ours, requested) = (find_begun(server).await?, CutoverRequest::of(request));
    if ours.databases.is_empty() || requested.goal != MigrationGoal::Here {
        return Err(trouble);
    }
    let mut journal = Journal::read(&ours).await?;
    if ours.is_open().await? == Some(false) && journal.is_forced(requested) {
        // Work that still waits for the source must not write here once clients do.
        *memory = MigrationMemory::default();
        open(&ours, requested, &trouble, &mut journal).await?;
    }
    match journal.forced {
        Some(Forced { missing, .. }) if ours.is_open().await? == Some(true) => {
            guard::remove(&ours).await?;
            let outlook = Some(MigrationOutlook { has_failback: Some(false), ..MigrationOutlook::default() });
            let brief = MigrationReport::brief(MigrationPhase::Leading, Some(describe_missing(&missing)));
            Ok(MigrationReport { outlook, missing: Some(missing), ..brief })
        }
        _ => Err(trouble),
    }
}

pub(crate) fn describe_missing(missing: &str) -> String {
    format!("the cutover was forced, so there is no failback, and data may be missing: {missing}")
}

async fn open(
    ours: &Side,
    requested: CutoverRequest,
    trouble: &MigrationError,
    journal: &mut Journal,
) -> Result<(), MigrationError> {
    // After an interruption, the first account is the right one.
    if journal.forced.as_ref().is_none_or(|forced| forced.requested != requested) {
        let mut missing = vec![format!(
            "the source did not answer ({}), so it was not closed. This cluster may lack its last transactions, and its changes of large \
             objects, unlogged tables and extensions' tables since the last dry run",
            describe_chain(trouble)
        )];
        let (copied, all) = count_copied(ours).await?;
        missing.extend((copied < all).then(|| format!("only {copied} of {all} tables were copied")));
        missing.extend(journal.lost.take());
        note_arrival(ours).await?;
        (journal.forced, journal.lost) =
            (Some(Forced { requested, missing: missing.join("; ") }), Some(FORCED.to_owned()));
        (journal.attempt, journal.synced) = (None, None);
        journal.write(ours).await?;
    }
    for (_, session) in &ours.databases {
        drop_subscription(session).await?;
    }
    if let Some((forced, sentence)) = journal.forced.as_mut().zip(advance_sequences(ours).await?) {
        forced.missing = format!("{}; {sentence}", forced.missing);
        journal.write(ours).await?;
    }
    Ok(ours.open().await?)
}
