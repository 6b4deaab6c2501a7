//! Stops the source, and promotes the new cluster. If that fails, the source serves again.
//!
//! Two rules keep both from taking writes. `promote` is set only while the source is fenced and shut down. The fence is lifted only after
//! `promote` is gone, and the operator has chosen nobody. Of several calls at a time, only the last one to mark the source may do either.

use std::time::{Duration, Instant};

use futures::future::join_all;
use pgherd_core::postgres::shutdown::Shutdown;
use pgherd_crds::v1alpha1::postgres_cluster::StandbyPhase;
use pgherd_loader::entry_id::Position;
use serde_json::{Value, json};

use super::{
    Move, plan,
    source::{self, MARK},
    stage::{MoveStage, Names, decide_stage},
};
use crate::{
    api::{CLUSTERS, LEASES, PODS},
    diagnosis::is_unread,
    error::{Error, Result},
    exec::{Server, describe_failure, failed_to_run},
    json::Fields,
    objects::{Cluster, Text},
    request::{PromotionTarget, Request, build_excerpt},
    terminal,
    verbs::{gitops::require_suspended, take_over::judge_promotion},
    wait::{self, Step},
};

/// A replica that advances may take as long as it needs. One that stands still gets this time.
const STALL_TIMEOUT: Duration = Duration::from_secs(90);
/// Between two looks at the source while writes are paused.
const POLL: Duration = Duration::from_millis(50);
const CHECKPOINT: &str = "CHECKPOINT; SELECT 'null'";
/// Commits a transaction that changes nothing. Its record lies behind the position that it returns.
pub(super) const WRITE: &str = "SET synchronous_commit = local;
    SELECT json_build_object('lsn', pg_current_wal_insert_lsn(), 'transaction', pg_current_xact_id())";

/// Lets all servers write their changed pages now, so that they need not do it while clients wait. It also proves that the new cluster
/// replays, and that its operator answers.
pub(super) async fn shorten_pause(moving: &Move<'_>) -> Result<()> {
    let (old, Names { new: name, .. }) = (moving.get_old().await?, &moving.names);
    let primary = moving.reach(source::find_primary(&old)?);
    moving.session.say_step(&format!("{} writes a checkpoint", moving.names.old))?;
    let written = wait::limit(moving.session, primary.query("postgres", &format!("CHECKPOINT; {WRITE}"), &[])).await?;
    let (goal, mut replay) = (Position::parse(written.text("lsn")), Replay::new());
    let judge = async |new: &Cluster| match Position::parse(new.standby().reached_lsn.text()) {
        reached if reached > goal => Ok(Step::Done(format!("{name} has replayed that checkpoint"))),
        reached if replay.note(reached) < STALL_TIMEOUT => Ok(Step::Going(String::new())),
        _ => Err(Error::Refused(format!("{name} does not show that it replays. Run kubectl pgherd explain {name}"))),
    };
    let new = wait::follow(moving.session, CLUSTERS, name, judge).await?;
    let pods = new.status.members.iter().map(|member| member.pod.as_str()).chain([primary.pod]);
    let all = join_all(pods.map(async |pod| moving.reach(pod).query("postgres", CHECKPOINT, &[]).await));
    for error in wait::limit(moving.session, async { Ok(all.await) }).await?.into_iter().filter_map(Result::err) {
        terminal::warn(&format!("Note: The pause may be longer, because a checkpoint has failed. {error}"));
    }
    Ok(())
}

/// Tells for how long a replay has stood still.
pub(super) struct Replay(Option<Position>, Instant);

impl Replay {
    pub(super) fn new() -> Self {
        Self(None, Instant::now())
    }

    pub(super) fn note(&mut self, position: Option<Position>) -> Duration {
        if position > self.0 {
            *self = Self(position, Instant::now());
        }
        self.1.elapsed()
    }
}

/// Returns once the new cluster takes writes.
pub(super) async fn run(moving: &Move<'_>) -> Result<()> {
    let switch = Switch { moving, call: uuid::Uuid::new_v4().simple().to_string() };
    let Names { old, new, .. } = &moving.names;
    let paused = format!("{old} may be stopped, so that NO SERVER TAKES WRITES.");
    let Some(why) = moving.with_hint(paused, switch.promote_or_release()).await? else { return Ok(()) };
    moving.with_hint(format!("{old} is starting again, and {new} stays a standby."), await_service(moving)).await?;
    let why = match why {
        Error::Refused(why) => why,
        other => other.to_string(),
    };
    Err(Error::Refused(format!(
        "{}. {old} takes the writes again, and {new} stays a standby.",
        why.trim_end_matches('.')
    )))
}

struct Switch<'a> {
    moving: &'a Move<'a>,
    /// Tells this call from others.
    call: String,
}

impl Switch<'_> {
    /// Returns the reason if the fence was lifted instead.
    async fn promote_or_release(&self) -> Result<Option<Error>> {
        let (session, Names { old, new, .. }) = (self.moving.session, &self.moving.names);
        let (fenced, limit) = (self.fence().await?, self.moving.call.max_pause);
        let mut waiting_for = format!("{old} is still running");
        let attempt = tokio::time::timeout(limit, self.begin_promotion(&fenced, &mut waiting_for)).await;
        let late = || {
            Err(Error::Refused(format!("the promotion has not begun within --max-pause of {limit:?}: {waiting_for}")))
        };
        if let Err(why) = attempt.unwrap_or_else(|_| late())
            && self.withdraw().await.inspect_err(|_| terminal::warn(&why.to_string()))?
        {
            self.moving.update_old(|old| self.require_own(old).map(|()| Some(source::build_release()))).await?;
            session.say_step(&format!("the fence of {old} is lifted"))?;
            return Ok(Some(why));
        }
        session.note_unfinished(format!(
            "The promotion of {new} goes on. Run this command again to make {old} its replica."
        ));
        let judge = async |new: &Cluster| judge_promotion(new, &read_promotion_target(new), &session.now());
        wait::follow(session, CLUSTERS, new, judge).await.map(|_| None)
    }

    /// Also takes the fence of an earlier call over.
    async fn fence(&self) -> Result<Value> {
        let (names, new) = (&self.moving.names, self.moving.get_new().await?);
        let fence = |old: &Value| {
            match decide_stage(names, old, Some(&new))? {
                MoveStage::Serving => source::find_primary(old).map(|_| ())?,
                MoveStage::Stopped | MoveStage::Promoted => {}
                MoveStage::Demoted => {
                    return Err(Error::Refused("another call has finished the move meanwhile".to_owned()));
                }
            }
            Ok(Some(source::build_fence(&names.new, &self.call)))
        };
        self.moving.update_old(fence).await
    }

    fn require_own(&self, old: &Value) -> Result<()> {
        match source::read_mark(old) {
            Some((_, call)) if call == self.call => Ok(()),
            _ => Err(Error::Failed("Another call of move-in has taken this move over.".to_owned())),
        }
    }

    /// Returns once the operator has chosen the instance that it promotes.
    async fn begin_promotion(&self, old: &Value, waiting_for: &mut String) -> Result<()> {
        let (session, Names { old: old_name, new: name, .. }) = (self.moving.session, &self.moving.names);
        session.say_step(&format!("{old_name} is fenced, and writes pause"))?;
        let new = self.moving.get_new().await?;
        if new.promote().is_none() {
            // After an interruption, somebody may have resumed a sync.
            let syncs = async {
                let context = self.moving.call.sync_context.as_deref();
                require_suspended(session, context, old).await?;
                require_suspended(session, context, &new.json).await
            };
            let (stop, ()) = tokio::try_join!(await_shutdown(self.moving, old, waiting_for), syncs)?;
            session.say_step(&format!("{old_name} is shut down at {}", stop.checkpoint))?;
            let promote = Request::Promote(PromotionTarget::ControlData(stop.render()));
            let build = |old: &Value, new: &Cluster| match source::is_fenced(old) {
                true => promote.check(new).map(|()| Some(promote.build_patch(new))),
                false => Err(Error::Refused(format!("somebody has lifted the fence of {old_name}"))),
            };
            self.update_new(build).await?;
        }
        "no operator has answered".clone_into(waiting_for);
        let judge = async |new: &Cluster| {
            if new.standby().phase != StandbyPhase::Following {
                return Ok(Step::Done(format!("{name} has every commit")));
            }
            let step = judge_promotion(new, &read_promotion_target(new), &session.now())?;
            if let Step::Going(text) = &step {
                waiting_for.clone_from(text);
            }
            Ok(step)
        };
        wait::follow(session, CLUSTERS, name, judge).await.map(drop)
    }

    /// True if no promotion can happen any more. False if it has begun, and goes on.
    async fn withdraw(&self) -> Result<bool> {
        let (session, name) = (self.moving.session, &self.moving.names.new);
        let mut bootstrap = None;
        let build = |_: &Value, new: &Cluster| {
            bootstrap =
                new.promote().is_some().then(|| build_excerpt(&json!({"spec": {"bootstrap": null}}), &new.json));
            // The annotation changes the object in any case, so that a delayed patch of an earlier call fails.
            let mut patch = Request::Promote(read_promotion_target(new)).build_withdrawal();
            patch["metadata"] = json!({"annotations": {MARK: self.call}});
            Ok((new.standby().phase == StandbyPhase::Following).then_some(patch))
        };
        if !self.update_new(build).await? {
            return Ok(false);
        }
        let judge = async |new: &Cluster| {
            Ok(if is_unread(new) { Step::Unanswered } else { Step::Done(format!("{name} has no promotion waiting")) })
        };
        wait::follow(session, CLUSTERS, name, judge).await?;
        // The operator writes its choice into the Lease before the status shows it.
        let lease = session.api.find(LEASES, name).await?;
        if lease.is_none_or(|lease| lease.given("spec.holderIdentity").is_none()) {
            return Ok(true);
        }
        let bootstrap =
            bootstrap.ok_or_else(|| Error::Failed(format!("The Lease {name} names a primary, so the fence stays.")))?;
        self.update_new(|_, _| Ok(Some(bootstrap.clone()))).await.map(|_| false)
    }

    /// Patches the new cluster while the mark on the source is this call's. False if `build` has nothing to write.
    async fn update_new(&self, mut build: impl FnMut(&Value, &Cluster) -> Result<Option<Value>>) -> Result<bool> {
        loop {
            // In this order, a call that marks the source later also makes this patch fail.
            let (new, old) = (self.moving.get_new().await?, self.moving.get_old().await?);
            self.require_own(&old)?;
            let Some(patch) = build(&old, &new)? else { return Ok(false) };
            match self.moving.session.api.patch(&new, patch).await {
                Err(Error::Conflict(_)) => tokio::time::sleep(POLL).await,
                outcome => return outcome.map(|_| true),
            }
        }
    }
}

fn read_promotion_target(new: &Cluster) -> PromotionTarget {
    PromotionTarget::ControlData(new.promote().and_then(|promote| promote.control_data.clone()).unwrap_or_default())
}

/// The fence is asynchronous: CloudNativePG stops the server some time after the annotation.
async fn await_shutdown(moving: &Move<'_>, old: &Value, waiting_for: &mut String) -> Result<Shutdown> {
    loop {
        match read_control_data(moving, old).await.map(|text| text.parse::<Shutdown>()) {
            Ok(Ok(stop)) => return Ok(stop),
            Ok(Err(_)) => *waiting_for = format!("{} has not shut down cleanly", old.name()),
            Err(error) => *waiting_for = error.to_string(),
        }
        tokio::time::sleep(POLL).await;
    }
}

pub(super) async fn read_control_data(moving: &Move<'_>, old: &Value) -> Result<String> {
    let pod = source::find_primary(old)?;
    let program = moving.reach(pod).start(&["env", "LC_ALL=C", "pg_controldata"], None)?;
    let output = program.wait_with_output().await.map_err(failed_to_run)?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(Error::Failed(format!("pg_controldata has failed in {pod}: {}.", describe_failure(&output)))),
    }
}

/// Clients reach the source again once its primary answers, and its pod is ready.
async fn await_service(moving: &Move<'_>) -> Result<()> {
    let (name, begun) = (&moving.names.old, Instant::now());
    let judge = async |old: &Value| match plan::preflight(moving, old).await {
        Ok(preflight) if preflight["isReplica"] == false && is_ready(moving, old).await? => {
            Ok(Step::Done(format!("{name} runs again")))
        }
        _ if begun.elapsed() < 3 * STALL_TIMEOUT => Ok(Step::Going(format!("waiting until {name} runs again"))),
        _ => Err(Error::Failed(format!("{name} does not start. Read the log of its primary."))),
    };
    wait::follow(moving.session, source::CLUSTERS, name, judge).await.map(drop)
}

async fn is_ready(moving: &Move<'_>, old: &Value) -> Result<bool> {
    Ok(moving.session.api.get(PODS, source::find_primary(old)?).await?.condition("Ready", "True").is_some())
}
