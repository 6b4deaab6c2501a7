//! An instance of a standby cluster, a *follower*. Its data directory keeps the building marker until the promotion, so it is no member: it
//! seals nothing, archives nothing, and is never started without `standby.signal`.

pub mod adopt;
mod answer;
pub mod copy;
pub mod departure;
mod finding;
pub mod follow;
pub(crate) mod histories;
pub mod join;
mod own_end;
mod promoted;
pub mod record;
pub mod source_server;
pub mod stream;
pub mod take_over;
pub mod token;

use pgherd_core::{
    agent_api::{Bootstrap, DataSource, FollowerStage, FollowerStatus, PromotionTarget, SourceReport},
    backup::record::BackupLocation,
};

use self::histories::was_promoted_by;
use crate::{
    decide::{DataView, standby::StandbyRequest},
    state::{agent::Agent, error::StepError},
};

/// What the configuration asks of this instance. Shows that in the status, unless the instance has followed data, which shows itself.
pub fn observe_request(agent: &Agent, data: &DataView) -> Result<Option<StandbyRequest>, StepError> {
    let config = agent.config();
    let (request, stage) = match config.standby.as_ref().map(|standby| &standby.promote) {
        None => (None, None),
        Some(None) => (Some(StandbyRequest::Follow), Some(FollowerStage::Empty)),
        // The manifest of a promoted standby was applied again over its volumes.
        Some(Some(target))
            if matches!(data, DataView::Ready { .. }) && was_promoted_by(&agent.layout.pgdata, target)? =>
        {
            (None, Some(FollowerStage::Promoted))
        }
        Some(Some(_)) => (Some(StandbyRequest::Promote), Some(FollowerStage::Empty)),
    };
    if !matches!(data, DataView::Followed { .. }) {
        agent.board.update(|status| {
            // What a step has found out about a member or a source server stays until its next attempt.
            let stays =
                request.is_some() && (matches!(data, DataView::Ready { .. }) || config.source_server().is_some());
            let trouble = status.follower.take().and_then(|follower| follower.trouble).filter(|_| stays);
            status.follower = stage.map(|stage| FollowerStatus { stage, trouble, ..FollowerStatus::default() });
        });
    }
    Ok(request)
}

/// What `promote` asks for, if it is set.
fn find_promotion_target(agent: &Agent) -> Option<PromotionTarget> {
    agent.config().standby.as_ref()?.promote.clone()
}

/// Shows in the status why the data on the volume needed no new copy.
fn show_kept(agent: &Agent, reason: String) {
    let report = SourceReport { source: DataSource::Standby, reason, ..SourceReport::default() };
    agent.board.update(|status| status.source = Some(report));
}

/// The source as the spec names it. `system_id` is that of the data on the volume, if there is any.
fn locate_source(agent: &Agent, system_id: Option<&str>) -> Result<BackupLocation, StepError> {
    let refuse = |why| StepError::Plan { what: "this instance can't follow the source", why };
    let Bootstrap::Recovery { mut from, .. } = agent.config().bootstrap.clone() else {
        return Err(refuse("spec.bootstrap.recovery.from names no source".to_owned()));
    };
    match (system_id, from.cluster.system_id.as_str()) {
        (Some(own), "") => own.clone_into(&mut from.cluster.system_id),
        (Some(own), named) if own != named => return Err(refuse(describe_other_database(own, named))),
        _ => {}
    }
    Ok(from)
}

fn describe_other_database(own: &str, source: &str) -> String {
    format!(
        "its volume holds the database with the system identifier {own}, but the source has {source}. Correct \
         spec.bootstrap.recovery.from, or delete this PostgresCluster and its PersistentVolumeClaims and create the standby again"
    )
}
