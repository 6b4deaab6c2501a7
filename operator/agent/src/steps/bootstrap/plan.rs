//! Finds out all that can be known of a recovery before the download. It changes nothing on the volume.

use jiff::Timestamp;
use pgherd_backup::{
    catalog::resolve,
    recovery_plan::{ProofError, ProvenRecovery, RecoveryQuestion, plan_recovery, prove_recovery},
    restore::{BackupHold, measure_unfinished},
    store::ObjectStore,
};
use pgherd_core::backup::{
    record::{BackupLocation, BackupRecord},
    unfinished::{Course, Intent, Request},
};

use super::{recover::Recovery, replay::RecoveryKind};
use crate::{
    base::{causes::describe_chain, file_work},
    postgres::{binaries::Binaries, error::PostgresError},
    state::{agent::Agent, archive::fault::find_fault, error::StepError},
    steps::{
        download::{describe_intent, observe_begun},
        origin,
    },
    volume::observe_room,
};

impl Recovery<'_> {
    /// Keeps the backup that the request names, because the plan can take minutes and no other backup could replace this one.
    /// If something is wrong with that backup, the plan explains it.
    pub(super) async fn hold_named_backup(&self, store: &ObjectStore) -> Result<Option<BackupHold>, StepError> {
        if self.from.backup_id.is_empty() {
            return Ok(None);
        }
        let why = match resolve(store, self.from).await {
            Ok((location, _)) => match BackupHold::take(store, &location).await {
                Ok(hold) => return Ok(Some(hold)),
                Err(error) => describe_chain(&error),
            },
            Err(error) if find_fault(&error).is_some() => return Err(refuse(error.into())),
            Err(error) => describe_chain(&error),
        };
        tracing::warn!(error = why, "failed to lock the backup before its recovery is planned");
        Ok(None)
    }

    /// The plan of an interrupted attempt goes first, although a newer backup may have come since.
    pub(super) async fn plan(&self, store: &ObjectStore) -> Result<ProvenRecovery, StepError> {
        let plan = match Box::pin(self.plan_again(store)).await? {
            Some(plan) => plan,
            None => Box::pin(self.plan_anew(store)).await?,
        };
        if self.kind == RecoveryKind::Copy {
            validate_copy(self.agent, &plan).await?;
        }
        Ok(plan)
    }

    /// None if no attempt at this request has begun, or if the store's content no longer allows its plan.
    async fn plan_again(&self, store: &ObjectStore) -> Result<Option<ProvenRecovery>, StepError> {
        let Some(Intent { backup_id, recovery: Some(course), .. }) = observe_begun(self.agent) else { return Ok(None) };
        if course.request != self.describe_request() {
            return Ok(None);
        }
        let question = RecoveryQuestion {
            timeline: Some(course.followed),
            judge: self.judge,
            suspected: self.agent.archive.early_ends.last(),
            accepted_losses: self.agent.config().accepted_losses.clone(),
            ..RecoveryQuestion::new(course.stop, Timestamp::now())
        };
        match plan_recovery(store, &BackupLocation { backup_id, ..self.from.clone() }, question).await {
            Ok(plan) => Ok(Some(plan)),
            Err(error) if find_fault(&error).is_some() => Err(refuse(error)),
            Err(error) => {
                tracing::warn!(error = describe_chain(&error), "the interrupted restore can't be continued");
                Ok(None)
            }
        }
    }

    async fn plan_anew(&self, store: &ObjectStore) -> Result<ProvenRecovery, StepError> {
        let Self { agent, from, timeline, kind, .. } = *self;
        // A restore in place has checked the room before the cluster stopped.
        let room = if kind == RecoveryKind::InPlace { None } else { observe_room_for_new(agent).await };
        let question = RecoveryQuestion {
            timeline,
            room,
            may_lack_room: true,
            judge: self.judge,
            suspected: agent.archive.early_ends.last(),
            accepted_losses: agent.config().accepted_losses.clone(),
            ..RecoveryQuestion::new(self.target.clone(), Timestamp::now())
        };
        if kind == RecoveryKind::Copy {
            let question = RecoveryQuestion { search: agent.archive.search.clone(), ..question };
            return plan_undamaged(agent, store, from, question).await;
        }
        let question = RecoveryQuestion { backup_id: Some(from.backup_id.clone()), ..question };
        prove_recovery(store, &from.cluster, &question).await.map_err(refuse)
    }

    /// What the volume's marker says of this plan.
    pub(super) fn describe_intent(&self, plan: &ProvenRecovery) -> Intent {
        let course = Course {
            request: self.describe_request(),
            stop: plan.stop(),
            followed: plan.followed,
            history: plan.history.clone(),
            timeline: plan.timeline,
        };
        describe_intent(self.agent, &plan.backup, Some(course))
    }

    fn describe_request(&self) -> Request {
        let (place, backup_id) = (self.from.cluster.place(), self.from.backup_id.clone());
        Request { place, backup_id, target: self.target.clone(), timeline: self.timeline }
    }
}

/// The free bytes of the volume once an unfinished restore is deleted.
async fn observe_room_for_new(agent: &Agent) -> Option<u64> {
    let pgdata = agent.layout.pgdata.clone();
    let unfinished = file_work::run(move || measure_unfinished(&pgdata)).await.ok()?;
    Some(observe_room(&agent.layout.volume)?.free.saturating_add(unfinished))
}

pub(crate) async fn connect_source(from: &BackupLocation) -> Result<ObjectStore, StepError> {
    let failed = |error| StepError::Plan { what: "failed to reach the object store", why: describe_chain(&error) };
    ObjectStore::connect(&from.cluster.store).await.map_err(failed)
}

/// Proves that another cluster's data can be recovered, opened by this image, and archived where the spec says.
pub(crate) async fn plan_copy(
    agent: &Agent,
    store: &ObjectStore,
    from: &BackupLocation,
    question: RecoveryQuestion,
) -> Result<ProvenRecovery, StepError> {
    let plan = plan_undamaged(agent, store, from, question).await?;
    validate_copy(agent, &plan).await?;
    Ok(plan)
}

/// Passes over the backups that this agent has found damaged.
async fn plan_undamaged(
    agent: &Agent,
    store: &ObjectStore,
    from: &BackupLocation,
    question: RecoveryQuestion,
) -> Result<ProvenRecovery, StepError> {
    let question = RecoveryQuestion { failed: agent.archive.damaged_backups.list(), ..question };
    plan_recovery(store, from, question).await.map_err(refuse)
}

async fn validate_copy(agent: &Agent, plan: &ProvenRecovery) -> Result<(), StepError> {
    validate_major(&plan.backup).await?;
    Box::pin(origin::refuse_used_archive(agent, &plan.location.cluster.system_id, Some(&plan.backup))).await
}

/// PostgreSQL opens only data of its own major version.
pub(super) async fn validate_major(backup: &BackupRecord) -> Result<(), StepError> {
    let image = Binaries::observe_image_major().await.map_err(PostgresError::from)?;
    let major = backup.server_version / 10_000;
    let Some(image) = image.filter(|image| *image != major) else { return Ok(()) };
    let why = format!(
        "the backup {} is of PostgreSQL {major}, but the image runs {image}; set spec.version: {major}, or spec.image to such an image",
        backup.id
    );
    Err(StepError::Plan { what: "this recovery is not possible", why })
}

fn refuse(error: ProofError) -> StepError {
    let (what, why) = ("this recovery is not possible", describe_chain(&error));
    match error {
        // All the WAL may have been read to find that out, so it gets the longer pauses.
        ProofError::NoRestorePoint { .. } | ProofError::EndsEarly(_) => StepError::Bootstrap { what, why },
        _ => StepError::Plan { what, why },
    }
}
