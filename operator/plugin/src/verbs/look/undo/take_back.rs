//! `undo --take-back`: shows which undo the runner would reverse, asks, and shows the result. It needs no temporary copy.

use pgherd_loader::{
    entry_id::EntrySpan,
    runner::messages::Request,
    undo::{Counts, take_back::TakeBackPlan},
    words::{count_rows, join_names},
};
use serde_json::{Value, json};

use super::report::describe_tables;
use crate::{
    cli::Look,
    error::{DONE, Error, PARTLY_UNDONE, Result},
    exec::{EXEC, Instance},
    objects::Cluster,
    session::Session,
    verbs::look::{
        announce::announce,
        dialog::{confirm, listen},
        open::{self, Moment},
        runner::Runner,
    },
    wait,
};

pub(crate) async fn run(session: &Session, call: &Look, cluster: &Cluster, id: EntrySpan) -> Result<i32> {
    let no_primary = || Error::Refused(format!("{} has no primary.", call.name));
    let primary = Instance { session, pod: cluster.primary().ok_or_else(no_primary)? };
    session.api.require("create", EXEC, primary.pod).await?;
    let (request, listener) = (Request::TakeBack { id }, listen(session, primary.pod));
    let mut runner = wait::limit(session, start_runner(&primary, cluster)).await?;
    let plan: TakeBackPlan = wait::limit(session, runner.ask(&request, &listener)).await?;
    let (id, database) = (plan.id, &plan.database);
    session.say(&format!(
        "The rows that the undo of {id} has written go back to how they were before it. Writes to these tables wait meanwhile: {}.",
        join_names(&plan.tables)
    ))?;
    confirm(call, &format!("This changes the running cluster {}.", call.name)).await?;
    session.note_unfinished("An undo is taken back either completely or not at all.".to_owned());
    let tables: Vec<(String, Counts)> = wait::limit(session, runner.proceed(true, &listener)).await?;
    let staying: i64 = tables.iter().map(|(_, counts)| counts.changed_since).sum();
    let (code, result, extent) = match staying == 0 && !plan.has_drops {
        true => (DONE, "TakenBack", "taken back"),
        false => (PARTLY_UNDONE, "PartlyTakenBack", "partly taken back"),
    };
    let what = format!("the undo of {id} was {extent} in the database {database}");
    announce(session, cluster, "UndoTakenBack", &what, &tables).await;
    if session.wants_json {
        let tables: Value = tables.iter().map(|(table, counts)| counts.summarize(table)).collect();
        let summary =
            json!({"id": id, "result": result, "database": database, "tables": tables, "savedIn": plan.schema});
        return session.print_object(&summary).map(|_| code);
    }
    let mut lines = describe_tables(format!("The undo of {id} is {extent} in the database {database}."), &tables);
    if staying > 0 {
        let rows = count_rows(staying);
        lines.push(format!("It has skipped {rows} that somebody has written since, or on which other rows depend."));
    }
    lines.extend(plan.has_drops.then(|| "The dropped tables and other objects that came back stay.".to_owned()));
    lines.extend(
        plan.has_earlier.then(|| "To take back the earlier undo of this id too, repeat the command.".to_owned()),
    );
    lines.iter().try_for_each(|line| session.say(line)).map(|()| code)
}

/// If the primary still runs an older program, a replica that has restarted or the temporary copy may have a newer one.
async fn start_runner(primary: &Instance<'_>, cluster: &Cluster) -> Result<Runner> {
    if let Some(runner) = Runner::start_if_present(primary).await? {
        return Ok(runner);
    }
    let look = match open::find(primary.session, cluster.name(), Moment::Before).await {
        // Somebody else's cluster has that name.
        Err(Error::Refused(_)) => None,
        found => found?,
    };
    let members = cluster.status.members.iter().map(|member| member.pod.as_str()).filter(|pod| *pod != primary.pod);
    let lenders =
        Vec::from_iter(members.chain(look.iter().filter_map(Cluster::primary)).map(|pod| Instance { pod, ..*primary }));
    Runner::start(primary, &Vec::from_iter(&lenders)).await
}
