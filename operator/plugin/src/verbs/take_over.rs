//! `take-over`: promotes a standby. In a planned move it first demotes the source, and carries the token.

mod checks;
mod control_data;
mod losses;
pub(super) mod preflight;
mod progress;
mod proof;
mod token;

use pgherd_crds::v1alpha1::postgres_cluster::StandbyPhase;
use serde_json::{Value, json};

pub(super) use self::progress::judge_promotion;
use self::{
    checks::{check_pair, check_standby, describe_reached, find_reached},
    control_data::{follows_server, read_promotion_target},
    losses::{UNKNOWN_LOSSES, observe_losses},
    preflight::observe_findings,
    progress::judge_demotion,
    proof::prove_replay,
    token::{TokenStage, build_note, note_token},
};
use super::gitops::{find_gitops, print_for_git, refuse_if_managed, require_suspended};
use crate::{
    api::{Api, CLUSTERS},
    cli::{Change, Connection, TakeOver},
    error::{Error, Result},
    exec::{EXEC, Instance},
    objects::{Cluster, Text},
    request::{PromotionTarget, Request, build_excerpt, patch_promote},
    session::Session,
    terminal, time, wait,
};

pub(crate) async fn run(session: &Session, call: &TakeOver) -> Result<i32> {
    let standby = session.api.get(CLUSTERS, &call.change.name).await?;
    if !call.change.dry_run {
        return take_over(session, call, &standby).await;
    }
    // They are printed first, because the dry run itself ends at its first refusal.
    let findings = observe_findings(session, call, &standby).await;
    findings.print();
    let code = take_over(session, call, &standby).await?;
    match findings.refusals.len() {
        count @ 1.. if call.strict => Err(Error::Refused(format!("the dry run has found {count} blocker(s)."))),
        _ => Ok(code),
    }
}

async fn take_over(session: &Session, call: &TakeOver, standby: &Cluster) -> Result<i32> {
    let (change, now) = (&call.change, session.now());
    // An interrupted call may not have come so far.
    if call.sync_suspended && standby.standby().phase == StandbyPhase::Promoted {
        print_promotion_for_git(session, standby)?;
    }
    check_standby(standby)?;
    let target = match (&call.handover, &call.reached) {
        // The source still serves, so it has no control data to give.
        (None, None)
            if change.dry_run && follows_server(standby) && call.control_data.is_none() && !call.is_regional() =>
        {
            PromotionTarget::ControlData("CONTROL DATA".to_owned())
        }
        (_, None) if call.control_data.is_some() || follows_server(standby) => {
            let target = read_promotion_target(standby, call.control_data.as_deref())?;
            preflight::check_control_data(call, standby, &target)?;
            target
        }
        (Some(token), _) => PromotionTarget::DemotionToken(token.trim().to_owned()),
        (None, Some(text)) => PromotionTarget::Reached(time::parse_moment("--reached", "", text, &now)?),
        (None, None) if call.is_regional() => {
            return run_move(session, call, standby, &connect_source(session, call).await?).await;
        }
        (None, None) => PromotionTarget::Reached(find_reached(standby)?),
    };
    if change.dry_run {
        return session.print_object(&Request::Promote(target).build_patch(standby));
    }
    confirm_promotion(session, call, standby, &target).await?;
    finish(session, call, &promote(session, standby, target).await?)
}

/// Refuses a change that Argo CD or Flux could undo. `session` is the one that reaches the cluster.
async fn check_sync(session: &Session, call: &TakeOver, cluster: &Cluster, request: &Request) -> Result<()> {
    if call.sync_suspended {
        return require_suspended(session, call.sync_context.as_deref(), &cluster.json).await;
    }
    refuse_if_managed(session, cluster, request).map_err(|error| match error {
        Error::Refused(why) => Error::Refused(format!("{why} Or suspend the sync, and add --sync-suspended.")),
        other => other,
    })
}

async fn connect_source(session: &Session, call: &TakeOver) -> Result<Session> {
    let own = session.connection.clone();
    let context = call.from_context.clone().or(own.context);
    let namespace = call.from_namespace.clone().or(own.namespace);
    session.open_other(Connection { context, namespace, ..own }).await
}

/// Everything that can be checked is checked before the source stops. A move that was interrupted goes on where it is.
async fn run_move(session: &Session, call: &TakeOver, standby: &Cluster, at_source: &Session) -> Result<i32> {
    let (change, source_api) = (&call.change, &at_source.api);
    let source = source_api.get(CLUSTERS, standby.source()).await?;
    if source.status.handover.given().is_some() {
        return resume_move(session, call, standby, at_source, &source).await;
    }
    check_pair(&source, standby)?;
    let demote = Request::Demote { instances: source.spec.instances };
    let is_being_demoted = demote.is_open(&source);
    let later = Request::Promote(PromotionTarget::DemotionToken("TOKEN".to_owned()));
    if !is_being_demoted {
        demote.check(&source)?;
    }
    if change.dry_run {
        let patches = json!({"source": demote.build_patch(&source), "standby": later.build_patch(standby)});
        return session.print_object(&patches);
    }
    check_sync(at_source, call, &source, &demote).await?;
    check_sync(session, call, standby, &later).await?;
    source_api.require("patch", CLUSTERS, source.name()).await?;
    session.api.require("patch", CLUSTERS, &change.name).await?;
    // The primary of a source that is being demoted may stop at any moment.
    let primary = if is_being_demoted { None } else { find_primary(at_source, &source).await? };
    confirm_move(session, change, standby, &source, primary).await?;

    let all_steps = async {
        if !is_being_demoted {
            prove_replay(session, &source, primary, standby).await?;
        }
        session.note_unfinished(
            "The source may have stopped. Run this command again to finish the regional switchover.".to_owned(),
        );
        if !is_being_demoted {
            session.submit_to(source_api, &source, &demote).await?;
        }
        let judge = async |source: &Cluster| judge_demotion(source);
        let demoted = wait::follow_in(session, source_api, CLUSTERS, source.name(), judge).await?;
        promote_with_token(session, call, standby, source_api, &demoted).await
    };
    wait::limit(session, all_steps).await
}

/// The source is demoted already.
async fn resume_move(
    session: &Session,
    call: &TakeOver,
    standby: &Cluster,
    at_source: &Session,
    source: &Cluster,
) -> Result<i32> {
    build_note(source, standby, TokenStage::Given)?;
    let target = PromotionTarget::DemotionToken(source.status.handover.text().to_owned());
    if call.change.dry_run {
        return session.print_object(&Request::Promote(target).build_patch(standby));
    }
    confirm_promotion(session, call, standby, &target).await?;
    promote_with_token(session, call, standby, &at_source.api, source).await
}

/// None if the user may not run SQL there. A move works without that right, with weaker checks.
async fn find_primary<'a>(at_source: &'a Session, source: &'a Cluster) -> Result<Option<Instance<'a>>> {
    let no_primary = || Error::Refused(format!("the source {} has no primary.", source.name()));
    let pod = source.primary().ok_or_else(no_primary)?;
    match at_source.api.require("create", EXEC, pod).await {
        Err(error @ Error::Forbidden(_)) => {
            terminal::warn(&format!(
                "{error} So the standby is only compared with what the source has archived so far."
            ));
            Ok(None)
        }
        allowed => allowed.map(|()| Some(Instance { session: at_source, pod })),
    }
}

async fn confirm_move(
    session: &Session,
    change: &Change,
    standby: &Cluster,
    source: &Cluster,
    primary: Option<Instance<'_>>,
) -> Result<()> {
    let losses = match primary {
        Some(primary) => wait::limit(session, observe_losses(primary)).await?.join(" "),
        None => UNKNOWN_LOSSES.to_owned(),
    };
    let effect = format!(
        "{} The source {}/{} stops FOR GOOD. Then the standby takes writes, with every commit. {losses}",
        describe_reached(standby, &session.now()),
        source.namespace(),
        source.name()
    );
    // With --confirm, nobody sees the question.
    if change.confirm.is_some() && !losses.is_empty() {
        terminal::warn(&losses);
    }
    terminal::confirm_loss(change, effect.trim_end()).await
}

async fn confirm_promotion(
    session: &Session,
    call: &TakeOver,
    standby: &Cluster,
    target: &PromotionTarget,
) -> Result<()> {
    let change = &call.change;
    check_sync(session, call, standby, &Request::Promote(target.clone())).await?;
    session.api.require("patch", CLUSTERS, &change.name).await?;
    let effect = match target {
        PromotionTarget::Reached(_) if follows_server(standby) => {
            "It takes writes without any check, and later commits of the source can be LOST. This does NOT stop the source: make sure that \
             no client writes to it. For a move without loss, use --control-data."
        }
        PromotionTarget::ControlData(_) => {
            "It takes writes once it has proved that it has every commit. The source must NOT start as a primary again."
        }
        PromotionTarget::Reached(_) => {
            "It takes writes, and later commits of the source can be LOST. This does NOT stop the source: make sure that no client \
             writes to it. For a move without loss, add --from-context."
        }
        PromotionTarget::DemotionToken(_) => {
            "It takes writes once it has proved that it has every commit of the demoted source."
        }
    };
    terminal::confirm_loss(change, &format!("{} {effect}", describe_reached(standby, &session.now()))).await
}

/// Promotes the standby with the token of its demoted source.
async fn promote_with_token(
    session: &Session,
    call: &TakeOver,
    standby: &Cluster,
    source_api: &Api,
    source: &Cluster,
) -> Result<i32> {
    // The source stays demoted, whatever becomes of the promotion.
    if call.sync_suspended && find_gitops(&source.json).is_some() {
        print_for_git(session, &source.json, &Request::Demote { instances: 0 }.build_patch(source))?;
    }
    note_token(source_api, source.name(), standby, TokenStage::Given).await?;
    let promoted =
        promote(session, standby, PromotionTarget::DemotionToken(source.status.handover.text().to_owned())).await?;
    if let Err(error) = note_token(source_api, source.name(), standby, TokenStage::Used).await {
        terminal::warn(&format!(
            "The regional switchover is complete, but the source could not be told that its token is used. {error}"
        ));
    }
    finish(session, call, &promoted)
}

/// Returns the cluster once it takes writes.
async fn promote(session: &Session, standby: &Cluster, target: PromotionTarget) -> Result<Cluster> {
    if !target.is_set(standby) {
        session.submit(standby, &Request::Promote(target.clone())).await?;
    }
    let status = session.style().command(&format!("kubectl pgherd status {}", standby.name()));
    session.note_unfinished(format!("The promotion goes on: {status}"));
    let judge = async |standby: &Cluster| judge_promotion(standby, &target, &session.now());
    wait::follow(session, CLUSTERS, standby.name(), judge).await
}

fn finish(session: &Session, call: &TakeOver, promoted: &Cluster) -> Result<i32> {
    for difference in promoted.status.recovery.iter().flat_map(|recovery| &recovery.differences) {
        terminal::warn(&format!("Note: {difference}."));
    }
    let name = promoted.name();
    session.say(&match follows_server(promoted) {
        true => format!(
            "Keep spec.bootstrap of {name} and its Secret until the old server is deleted. pgherd warns you meanwhile if that \
             server takes writes."
        ),
        false => format!("Remove spec.bootstrap from the manifest of {name}, which is no longer a standby."),
    })?;
    if call.sync_suspended {
        print_promotion_for_git(session, promoted)?;
    }
    session.finish(promoted)
}

/// `bootstrap` can't change after the promotion, so the API server would refuse a manifest without `promote`.
fn print_promotion_for_git(session: &Session, promoted: &Cluster) -> Result<()> {
    if promoted.promote().is_none() {
        return Ok(());
    }
    print_for_git(session, &promoted.json, &build_excerpt(&patch_promote(&Value::Null), &promoted.json))
}
