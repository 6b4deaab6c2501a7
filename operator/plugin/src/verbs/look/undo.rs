//! `undo`: finds the accident, restores the copies, shows the runner's plan, asks, and shows the result. The WAL does not say which
//! transactions the user regards as the accident. So an undo names those that it undoes and their neighbours, and it ends with 0 only
//! if it knows of no damage that is left and of no later write that it has reversed. [`pgherd_loader::undo`] does the work.

mod report;
pub(super) mod take_back;

use pgherd_loader::{
    runner::messages::{Request, UndoRequest},
    undo::{
        needs_later_copy,
        plan::{UndoOutcome, UndoPlan},
    },
};

use super::{
    announce::announce,
    checks::require_room,
    copies,
    dialog::{add_sentence, confirm, listen},
    list, open,
};
use crate::{
    api::CLUSTERS,
    cli::{Before, Look},
    error::{Error, Result},
    objects::{Cluster, Text},
    request::Goal,
    session::Session,
    wait,
};

pub(super) async fn run(session: &Session, call: &Look, cluster: &Cluster, entry: Before) -> Result<i32> {
    let accident = wait::limit(session, list::accident_search::find_accident(session, call, cluster, entry)).await?;
    let end = accident
        .find_end()
        .ok_or_else(|| Error::Failed("The list does not tell where the accident ends.".to_owned()))?;
    // A merge goes on, because the WAL may have the mark of a whole undo although damage was left.
    if !call.merge && accident.losses.iter().all(|loss| loss.is_undone || loss.is_detail()) {
        return report::finish_undone(session, call, &accident);
    }
    let explain = |error| explain_failure(session, call, error);
    accident.require_known_kinds("this plugin").map_err(|error| explain(error.into()))?;
    let after = needs_later_copy(&accident, call.merge).then(|| Goal::before(end));
    let (look, later) = open::open(session, call, cluster, Goal::before(accident.start), after).await?;
    // The restore may have taken long enough for the primary or the free space to change.
    let (cluster, named) =
        (session.api.get(CLUSTERS, &call.name).await?, Vec::from_iter([&look].into_iter().chain(&later)));
    let (mut runner, links) = wait::limit(session, copies::connect(session, &cluster, &named, true)).await?;
    let request = Request::Undo(Box::new(UndoRequest {
        accident: accident.clone(),
        merges: call.merge,
        is_dry_run: call.dry_run,
        overrides: call.overrides,
        before: links[0].access.clone(),
        after: links.get(1).map(|link| link.access.clone()),
    }));
    let listener = listen(session, cluster.status.primary.text());
    let plan: UndoPlan = wait::limit(session, runner.ask(&request, &listener)).await.map_err(explain)?;
    require_room(&cluster, plan.bytes)?;
    report::show_plan(session, call, &accident, &plan)?;
    if !call.dry_run {
        confirm(call, &format!("This changes the running cluster {}.", call.name)).await?;
        copies::require_unchanged(session, &named).await?;
        session
            .note_unfinished("An undo happens either completely or not at all. You can repeat the command.".to_owned());
    }
    let (plan, outcome): (UndoPlan, UndoOutcome) =
        wait::limit(session, runner.proceed(!call.dry_run, &listener)).await.map_err(explain)?;
    if !call.dry_run {
        let extent = if outcome.left.is_empty() { "undone" } else { "partly undone" };
        let what = format!("{} was {extent} in the database {}", plan.id, plan.database);
        session.take_load();
        announce(session, &cluster, "Undone", &what, &outcome.tables).await;
    }
    report::finish(session, call, &accident, &plan, &outcome)
}

fn explain_failure(session: &Session, call: &Look, error: Error) -> Error {
    let take = session.style().command(&format!("kubectl pgherd look {} --take TABLE", call.name));
    add_sentence(
        error,
        &format!("Nothing was changed. To get the old rows of a table into a schema of their own: {take}"),
    )
}
