//! Proves the way from a chosen backup to the target. The full backup of a chain takes the place of the chain if that is not trusted or
//! lacks room, and if the WAL leads to the same data.

use pgherd_core::{
    agent_api::{RecoveryTarget, WalJudge},
    backup::{
        chain::{validate_trust, warn_of_chain},
        record::{BackupLocation, BackupRecord, ClusterLocation},
    },
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};

use super::{
    Inventory, PlannedEnd, ProofError, ProvenRecovery, RecoveryQuestion,
    choice::{estimate_room, refuse_tablespaces, validate_readable, validate_room},
    end_history_at,
    prepare::Additions,
    stop::{Archive, Stop},
    target::Target,
};
use crate::{breaks::WalBreak, store::ObjectStore};

/// What is decided and read before the WAL is.
pub(super) struct Proof<'a> {
    pub(super) store: &'a ObjectStore,
    pub(super) location: &'a ClusterLocation,
    pub(super) question: &'a RecoveryQuestion,
    pub(super) inventory: &'a Inventory,
    pub(super) target: Target,
    pub(super) history: TimelineHistory,
    /// The target is looked for after this backup, whichever backup the recovery begins with.
    pub(super) chosen: &'a BackupRecord,
    pub(super) breaks: Vec<WalBreak>,
}

impl Proof<'_> {
    pub(super) async fn prove(&self) -> Result<ProvenRecovery, ProofError> {
        let Self { question, inventory, chosen, .. } = *self;
        let chain = inventory.prove_backup(chosen)?;
        let (trust, whole) =
            (validate_trust(&chain, &question.accepted_losses), estimate_room(&chain, chain.len() > 1));
        let room = question.room.filter(|_| !question.may_lack_room);
        if let [full, _, ..] = chain[..]
            && (trust.is_err() || validate_room(whole, question.room).is_err())
            && inventory.reach(full, self.history.timeline).is_ok_and(|reach| reach.end >= chosen.stop_lsn)
        {
            // The replay adds to the full backup what the incremental ones would have added.
            validate_room(estimate_room(&chain, false), room)?;
            match Box::pin(self.prove_from(full, &[full])).await {
                // The damage may lie before the chosen backup, whose chain is then the only way.
                Err(ProofError::EndsEarly(_) | ProofError::NoRecord { .. }) => {}
                outcome => return outcome,
            }
        }
        validate_room(whole, room)?;
        let proven = Box::pin(self.prove_from(chosen, &chain)).await?;
        Ok(trust.map(|()| proven)?)
    }

    async fn prove_from(&self, backup: &BackupRecord, chain: &[&BackupRecord]) -> Result<ProvenRecovery, ProofError> {
        let Self { store, location, question, inventory, chosen, .. } = *self;
        if !question.tablespaces {
            chain.iter().try_for_each(|member| refuse_tablespaces(member))?;
        }
        validate_readable(store, location, chain).await?;
        let followed = self.history.timeline;
        let written = question.present.filter(|present| present.timeline == followed).map(|present| present.written);
        let reach = inventory.route_along(self.history.clone()).reach(backup, written);
        let archive = Archive { store, location, backup: chosen, reach: &reach, log: &question.search };
        let (stop, unproven) = Box::pin(self.prove_stop(&archive, backup)).await?;
        let ends_with_backup = matches!(stop, Stop::EndOfBackup);
        let history =
            if ends_with_backup { end_history_at(backup.timeline, backup.stop_lsn) } else { self.history.clone() };
        let (target, last, last_commit) = match stop {
            Stop::Behind(at, time) => (RecoveryTarget::Lsn(at), at, time),
            Stop::EndOfArchive => (RecoveryTarget::Latest, Lsn(reach.end.0.saturating_sub(1)), None),
            Stop::EndOfBackup => (RecoveryTarget::Latest, Lsn(backup.stop_lsn.0.saturating_sub(1)), None),
        };
        if question.is_beside_tablespaces && !ends_with_backup {
            Archive { backup, ..archive }.refuse_new_tablespace(last).await?;
        }
        let timeline = history.timeline_at(last).max(backup.timeline);
        Ok(ProvenRecovery {
            location: BackupLocation { cluster: location.clone(), backup_id: backup.id.clone() },
            warning: warn_of_chain(chain),
            additions: Additions {
                segment: reach.find_borrowed(timeline).filter(|_| !ends_with_backup),
                history: inventory.histories.content(timeline).map(<[u8]>::to_vec),
                newest: inventory.timelines().last().copied().unwrap_or(timeline),
            },
            backup: backup.clone(),
            history,
            followed,
            timeline,
            target: unproven.unwrap_or(target),
            end: last,
            planned: PlannedEnd { reach, stop },
            ends_with_backup,
            last_commit,
        })
    }

    /// Where a recovery from `backup` stops. Also returns the user's own target, if PostgreSQL must find it by itself.
    async fn prove_stop(
        &self,
        archive: &Archive<'_>,
        backup: &BackupRecord,
    ) -> Result<(Stop, Option<RecoveryTarget>), ProofError> {
        let Self { question, target, .. } = self;
        let (stop, unproven) = match (archive.find_stop(target).await, question.judge) {
            (Err(objection), WalJudge::Postgres) if objection.rests_on_reader() => {
                tracing::warn!(%objection, "pgherd would refuse this recovery, but was asked to let PostgreSQL try");
                (archive.estimate_stop(target).await?, Some(target.render()))
            }
            (Ok(Stop::EndOfBackup), _) if backup.stop_lsn < self.chosen.stop_lsn => {
                (Stop::Behind(archive.find_last_record_of_backup().await?, None), None)
            }
            (stop, _) => (stop?, None),
        };
        if let Some(suspected) = &question.suspected {
            archive.refuse_repetition(suspected.lsn, stop).await?;
        }
        if question.judge == WalJudge::PgherdFirst {
            archive.refuse_breaks(&self.breaks, stop).await?;
        }
        Ok((stop, unproven))
    }
}
