//! `move-writes`: performs the cutover of a migration or its failback, or ends the migration. It only sets `spec.migration`, so the operator
//! makes the same checks as for a manifest.

mod judge;
#[cfg(test)]
mod tests;

use pgherd_crds::v1alpha1::postgres_cluster::{MigrationPhase, MigrationStatus, WritesGo};

use self::judge::{Effect, describe_end, describe_move, find_dry_exit_code, judge_end, judge_move, refuse_request};
use super::gitops::refuse_if_managed;
use crate::{
    api::CLUSTERS,
    cli::{Change, MoveWrites},
    error::{DONE, Error, Result},
    objects::Cluster,
    request::{CutoverRequest, Request},
    screens::migration::list_remarks,
    session::Session,
    terminal, wait,
};

pub(crate) async fn run(session: &Session, call: &MoveWrites) -> Result<i32> {
    let name = &call.change.name;
    let cluster = session.api.get(CLUSTERS, name).await?;
    let status = cluster.status.migration.clone().unwrap_or_default();
    if call.finish {
        return finish(session, &call.change, &cluster, &status).await;
    }
    let spec = cluster.spec.migration.as_ref();
    let spec = spec.ok_or_else(|| Error::Refused(format!("{name} has no spec.migration.")))?;
    let cutover = CutoverRequest::new(call, spec, &status);
    if cutover.is_done(&status) && spec.writes.unwrap_or_default() == cutover.to {
        session.say(&format!("The writes are {} already.", if call.back { "on the source" } else { "here" }))?;
        return session.finish(&cluster);
    }
    refuse_request(&cutover, &status)?;
    let (request, effect) = (Request::MoveWrites(cutover.clone()), describe_move(call, &status));
    request.check(&cluster)?;
    if call.change.dry_run {
        session.say(&effect.text)?;
        say_findings(session, &status)?;
        session.print_object(&request.build_patch(&cluster))?;
        return Ok(find_dry_exit_code(call, &cluster));
    }
    submit(session, &call.change, &cluster, &request, &effect).await?;
    let cluster = wait::follow(session, CLUSTERS, name, async |cluster| judge_move(&cutover, cluster)).await?;
    if cutover.to == WritesGo::Here {
        let next = session.style().command(&format!("kubectl pgherd move-writes {name} --finish"));
        session
            .say(&format!("Point your applications at {name}-rw. When you no longer need the source, run: {next}"))?;
    }
    session.finish(&cluster)
}

async fn finish(session: &Session, change: &Change, cluster: &Cluster, status: &MigrationStatus) -> Result<i32> {
    let name = &change.name;
    match &cluster.spec.migration {
        None if status.phase.is_unset() => return Err(Error::Refused(format!("{name} has no spec.migration."))),
        // An earlier call has asked for the end.
        None if change.dry_run => return session.say("The migration is ended already.").map(|()| DONE),
        None => {}
        Some(spec) => {
            let (request, effect) = (Request::EndMigration, describe_end(name, spec, status)?);
            request.check(cluster)?;
            if change.dry_run {
                session.say(&effect.text)?;
                return session.print_object(&request.build_patch(cluster));
            }
            submit(session, change, cluster, &request, &effect).await?;
        }
    }
    let cluster = wait::follow(session, CLUSTERS, name, async |cluster| judge_end(cluster)).await?;
    if let Some(ended) = cluster.status.migration.as_ref().filter(|it| it.phase == MigrationPhase::Completed) {
        ended.message.iter().try_for_each(|message| session.say(&format!("Remark: {message}")))?;
    }
    session.finish(&cluster)
}

async fn submit(
    session: &Session,
    change: &Change,
    cluster: &Cluster,
    request: &Request,
    effect: &Effect,
) -> Result<()> {
    refuse_if_managed(session, cluster, request)?;
    session.api.require("patch", CLUSTERS, cluster.name()).await?;
    match effect.needs_name {
        true => terminal::confirm_loss(change, &effect.text).await?,
        false => terminal::confirm(change, &effect.text).await?,
    }
    session.submit(cluster, request).await.map(drop)
}

fn say_findings(session: &Session, status: &MigrationStatus) -> Result<()> {
    status.error.iter().try_for_each(|error| session.say(&format!("Last error: {error}")))?;
    status.message.iter().filter(|_| status.error.is_none()).try_for_each(|it| session.say(&format!("Now: {it}")))?;
    status.obstacles.iter().try_for_each(|blocker| session.say(&format!("Blocker: {blocker}")))?;
    list_remarks(status).try_for_each(|remark| session.say(&format!("Remark: {remark}")))
}
