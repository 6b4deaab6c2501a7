//! The steps of each request, in their order.

use pgherd_core::agent_api::RunKind;
use serde_json::{Value, json};

use super::{
    messages::{CopyAccess, CopyRoute, Request, UndoRequest},
    record,
    run::Run,
};
use crate::{
    control,
    database_restore::{load, plan::check_past, present::Present, swap::swap_names},
    error::{Error, Result},
    logical_restore::LogicalRestore,
    server::{Route, Server},
    take::Take,
    undo::{plan::Undo, take_back::TakeBack},
};

/// Returns the last answer. `messages.rs` says what each request gets.
pub(super) async fn carry_out(run: &Run<'_>, request: Request) -> Result<Value> {
    let into = &run.primary;
    Ok(match request {
        Request::Undo(request) => undo(run, &request).await?,
        Request::TakeBack { id } => {
            let take_back = TakeBack::prepare(into, id).await?;
            run.ask(&take_back.plan).await;
            let target = format!("the take-back of {id} in the database {}", take_back.plan.database);
            run.begin_record(&run.id, RunKind::TakeBack, target)?;
            json!(take_back.apply(run).await?)
        }
        Request::Take { copy, table, database, app_database } => {
            let restore = LogicalRestore { run, from: &reach(run, &copy), later: None, into };
            let mut take = Take::prepare(&restore, &table, database.as_deref(), &app_database).await?;
            run.ask(&take.plan).await;
            let target = format!("{} in the database {}", take.plan.name, take.plan.database);
            run.begin_record(&run.id, RunKind::Take, target)?;
            json!(take.apply(&restore).await?)
        }
        Request::FindLoad(wanted) => json!(load::find(run, &wanted)?),
        Request::Load { wanted, overrides, copy } => {
            let restore = LogicalRestore { run, from: &reach(run, &copy), later: None, into };
            let preflight = check_past(&restore, &Present::inspect(into, &wanted.database).await?).await?;
            run.ask(&preflight.bytes).await;
            let report = load::start(run, &copy, &wanted, preflight, overrides).await?;
            json!(load::follow(run, report, RunKind::DatabaseRestore, false).await?)
        }
        Request::FollowLoad { name, accepts_differences } => {
            json!(load::follow(run, load::observe(run, &name)?, RunKind::DatabaseRestore, accepts_differences).await?)
        }
        Request::Swap { mut loaded, present } => {
            load::attach(run, &load::observe_loaded(run, &loaded.name)?, RunKind::DatabaseRestore)?;
            json!((swap_names(run, &mut loaded, &present).await?, loaded))
        }
        Request::EndLoads { name } => {
            let mut loads = control::list(into.site)?;
            loads.retain(|load| load.state.is_alive() && name.as_ref().is_none_or(|name| *name == load.name));
            loads.iter().try_for_each(|load| record::cancel(&into.site.folder, &load.name))?;
            control::end(into.site, name.as_deref()).await?;
            json!(loads.len())
        }
        Request::Listen | Request::Forward => return Err(Error::Failed("A tunnel needs Unix sockets.".to_owned())),
    })
}

async fn undo(run: &Run<'_>, request: &UndoRequest) -> Result<Value> {
    let (from, later) = (reach(run, &request.before), request.after.as_ref().map(|copy| reach(run, copy)));
    let restore = LogicalRestore { run, from: &from, later: later.as_ref(), into: &run.primary };
    let mut undo = Undo::prepare(&restore, &request.accident, request.merges).await?;
    let mut plan = undo.describe();
    // A load that has begun has taken its room already.
    if let Some(wanted) = undo.find_wanted()
        && load::find(run, &wanted)?.is_some()
    {
        plan.bytes = 0;
    }
    run.ask(&plan).await;
    let outcome = match undo.find_wanted() {
        _ if request.is_dry_run => undo.dry_run(&restore).await?,
        Some(wanted) => undo.restore_database(run, &request.before, &wanted, request.overrides).await?,
        None => {
            run.begin_record(&run.id, RunKind::Undo, format!("{} in the database {}", plan.id, plan.database))?;
            undo.apply(&restore).await?
        }
    };
    Ok(json!((undo.describe(), outcome)))
}

fn reach<'a>(run: &Run<'a>, copy: &'a CopyAccess) -> Server<'a> {
    let route = match &copy.route {
        CopyRoute::Login(login) => Route::Login(login),
        CopyRoute::Tunnel { folder, .. } => Route::Tunnel(folder),
    };
    Server { site: run.primary.site, name: &copy.name, route }
}
