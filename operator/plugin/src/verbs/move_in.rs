//! `move-in`: moves a cluster of CloudNativePG to pgherd by streaming. It deletes nothing.
//!
//! It keeps no record of its own. Each call reads from the two clusters how far the move is, and goes on from there.
//!
//! | file | what it does |
//! |---|---|
//! | `stage` | names the objects, and tells how far the move is |
//! | `source` | reads and patches the Cluster of CloudNativePG |
//! | `plan` | finds what has to be prepared |
//! | `checks` | finds the refusals while the source serves |
//! | `prepare` | makes the login, the Secrets and the new cluster |
//! | `switch` | stops the source and promotes, or lets the source serve again |
//! | `secure` | makes the source a replica |
//! | `clients` | finds the workloads that use the source |

mod checks;
mod clients;
mod plan;
mod prepare;
mod secure;
mod source;
mod stage;
mod switch;

use serde_json::{Value, json};

use self::{
    plan::Plan,
    stage::{MoveStage, Names, decide_stage},
};
use super::{convert, take_over::preflight::Findings};
use crate::{
    api::CLUSTERS,
    cli::MoveIn,
    error::{DONE, Error, Result},
    exec::Instance,
    objects::Cluster,
    session::Session,
    terminal,
};

/// How often a patch is tried while the source keeps changing.
const TRIES: usize = 20;

/// One call of the verb.
struct Move<'a> {
    session: &'a Session,
    call: &'a MoveIn,
    names: Names,
}

impl<'a> Move<'a> {
    async fn get_old(&self) -> Result<Value> {
        let (name, namespace) = (&self.names.old, &self.session.api.namespace);
        let missing = || Error::NotFound(format!("CloudNativePG has no Cluster {name} in the namespace {namespace}."));
        self.session.api.find(source::CLUSTERS, name).await?.ok_or_else(missing)
    }

    async fn get_new(&self) -> Result<Cluster> {
        self.session.api.get(CLUSTERS, &self.names.new).await
    }

    /// Patches the source with what `build` makes of it, and begins again if it has changed meanwhile. Returns the result.
    async fn update_old(&self, build: impl Fn(&Value) -> Result<Option<Value>>) -> Result<Value> {
        for _ in 0..TRIES {
            let old = self.get_old().await?;
            let Some(patch) = build(&old)? else { return Ok(old) };
            match self.session.api.patch_as(source::CLUSTERS, &old, patch).await {
                Err(Error::Conflict(_)) => {}
                outcome => return outcome,
            }
        }
        Err(Error::Conflict(format!("{} keeps changing.", self.names.old)))
    }

    fn reach<'b>(&self, pod: &'b str) -> Instance<'b>
    where
        'a: 'b,
    {
        Instance { session: self.session, pod }
    }

    /// Says what holds if the call ends from here on, for whatever reason.
    async fn with_hint<T>(&self, state: String, step: impl Future<Output = Result<T>>) -> Result<T> {
        let hint = format!("{state} Run this command again to go on.");
        self.session.note_unfinished(hint.clone());
        step.await.map_err(|error| match error {
            Error::Failed(why) | Error::NotFound(why) => Error::Failed(format!("{why} {hint}")),
            Error::Refused(why) => Error::Refused(format!("{}. {hint}", why.trim_end_matches('.'))),
            other => other,
        })
    }
}

pub(crate) async fn run(session: &Session, call: &MoveIn) -> Result<i32> {
    let moving = Move { session, call, names: Names::new(&call.change.name, &call.suffix) };
    let (old, new) = (moving.get_old().await?, session.api.find(CLUSTERS, &moving.names.new).await?);
    let stage = decide_stage(&moving.names, &old, new.as_ref())?;
    if stage == MoveStage::Serving {
        let plan = Plan::observe(&moving, old, new).await?;
        let findings = checks::observe_findings(&moving, &plan).await;
        if call.change.dry_run {
            return print_dry_run(&moving, &plan, &findings);
        }
        say_plan(&moving, &plan.describe(&moving.names))?;
        require_none(&moving, &findings)?;
        prepare_and_check(&moving, &plan).await?;
    } else if call.change.dry_run {
        let steps = stage.describe_rest(&moving.names);
        return if session.wants_json {
            session.print_object(&json!({"plan": steps}))
        } else {
            say_plan(&moving, &steps).map(|()| DONE)
        };
    } else {
        confirm_rest(&moving, stage).await?;
    }
    if matches!(stage, MoveStage::Serving | MoveStage::Stopped) {
        switch::run(&moving).await?;
    }
    let Names { old, new, .. } = &moving.names;
    moving.with_hint(format!("{new} takes the writes, but {old} may not follow it yet."), secure::run(&moving)).await?;
    session.finish(&moving.get_new().await?)
}

fn say_plan(moving: &Move<'_>, steps: &[String]) -> Result<()> {
    let Names { old, new, .. } = &moving.names;
    let heading = format!("The plan for the move from {old} of CloudNativePG to {new} of pgherd:");
    let steps = steps.iter().enumerate().map(|(index, step)| format!("{}. {step}", index + 1));
    for line in [heading].into_iter().chain(steps) {
        // In a dry run, the standard output has the manifests.
        if moving.call.change.dry_run { terminal::warn(&line) } else { moving.session.say(&line)? }
    }
    Ok(())
}

fn print_dry_run(moving: &Move<'_>, plan: &Plan, findings: &Findings) -> Result<i32> {
    let steps = plan.describe(&moving.names);
    if moving.session.wants_json {
        let Findings { refusals, notes } = findings;
        moving.session.print_object(
            &json!({"plan": steps, "objects": plan.conversion.objects, "obstacles": refusals, "notes": notes}),
        )?;
    } else {
        convert::print_objects(&plan.conversion.objects)?;
        say_plan(moving, &steps)?;
    }
    require_none(moving, findings).map(|()| DONE)
}

fn require_none(moving: &Move<'_>, findings: &Findings) -> Result<()> {
    findings.print();
    match findings.refusals.len() {
        0 => Ok(()),
        count => {
            Err(Error::Refused(format!("the move has {count} blocker(s), so {} keeps serving.", moving.names.old)))
        }
    }
}

/// Returns once the user has agreed to the pause, and nothing that can be known speaks against it.
async fn prepare_and_check(moving: &Move<'_>, plan: &Plan) -> Result<()> {
    let (Names { old, new, .. }, change) = (&moving.names, &moving.call.change);
    if !plan.describe_preparations(&moving.names).is_empty() {
        terminal::confirm(change, &format!("The preparation changes {old} without a restart.")).await?;
    }
    let serving = format!("{old} still takes the writes.");
    let prepared = async {
        prepare::apply(moving, plan).await?;
        prepare::await_readiness(moving).await
    };
    moving.with_hint(serving.clone(), prepared).await?;
    require_none(moving, &checks::observe_readiness(moving).await?)?;
    let question = format!("The next step stops {old}, and writes pause until {new} takes them.");
    terminal::confirm_loss(change, &question).await.map_err(|error| match error {
        Error::Failed(_) => Error::Failed(format!("{serving} Run this command again to go on.")),
        other => other,
    })?;
    moving.with_hint(serving, switch::shorten_pause(moving)).await?;
    // The answer may have taken hours.
    require_none(moving, &Findings { notes: Vec::new(), ..checks::observe_readiness(moving).await? })
}

async fn confirm_rest(moving: &Move<'_>, stage: MoveStage) -> Result<()> {
    let (Names { old, new, .. }, change) = (&moving.names, &moving.call.change);
    say_plan(moving, &stage.describe_rest(&moving.names))?;
    match stage {
        MoveStage::Stopped => {
            terminal::confirm_loss(change, &format!("{old} is stopped already, so writes are paused.")).await
        }
        MoveStage::Promoted => terminal::confirm(change, &format!("{new} takes the writes already.")).await,
        MoveStage::Serving | MoveStage::Demoted => Ok(()),
    }
}
