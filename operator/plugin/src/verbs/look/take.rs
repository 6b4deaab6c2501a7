//! `look --take`: copies one table from a restored copy into a new schema of the running cluster. Nothing that exists there changes.

use pgherd_loader::{runner::messages::Request, take::TakePlan, words::count_rows};
use serde_json::json;

use super::{
    checks::require_room,
    copies,
    dialog::{confirm, listen, print_statements},
    open::{self, Moment},
};
use crate::{
    api::CLUSTERS,
    cli::Look,
    error::{DONE, Error, Result},
    objects::{Cluster, Text},
    screens::layout::size,
    session::Session,
    verbs::psql::find_database,
    wait,
};

/// `look` is the copy if this call has just opened it.
pub(super) async fn run(
    session: &Session,
    call: &Look,
    look: Option<Cluster>,
    wanted: &str,
    database: Option<&str>,
) -> Result<i32> {
    let copy = match look {
        Some(look) => look,
        None => find_copy(session, call).await?,
    };
    // The restore may have taken long enough for the primary or the free space to change.
    let cluster = &session.api.get(CLUSTERS, &call.name).await?;
    let (mut runner, links) = wait::limit(session, copies::connect(session, cluster, &[&copy], true)).await?;
    let request = Request::Take {
        copy: links[0].access.clone(),
        table: wanted.to_owned(),
        database: database.map(String::from),
        app_database: find_database(&copy).to_owned(),
    };
    let listener = listen(session, cluster.status.primary.text());
    let take: TakePlan = wait::limit(session, runner.ask(&request, &listener)).await?;
    require_room(cluster, take.bytes)?;
    let (TakePlan { name, schema, database, .. }, size) = (&take, size(take.bytes));
    confirm(
        call,
        &format!("{name} ({size}) goes into the new schema {schema} of the database {database} in {}.", cluster.name()),
    )
    .await?;
    copies::require_unchanged(session, &[&copy]).await?;
    let rows = wait::limit(session, runner.proceed(true, &listener)).await.map_err(|error| match error {
        Error::Failed(why) => Error::Failed(format!("The take has changed nothing. {why}")),
        error => error,
    })?;
    report(session, &take, rows)
}

async fn find_copy(session: &Session, call: &Look) -> Result<Cluster> {
    if let Some(name) = &call.from {
        return session.api.get(CLUSTERS, name).await;
    }
    let advice = "Add --before or --at, or name a restored copy with --from.";
    let none = || {
        Error::Refused(format!("there is no {} to take the table from. {advice}", Moment::Before.name_copy(&call.name)))
    };
    open::find(session, &call.name, Moment::Before).await?.ok_or_else(none)
}

fn report(session: &Session, take: &TakePlan, rows: i64) -> Result<i32> {
    let TakePlan { database, schema, name, taken_name: taken, statements, missing, .. } = take;
    if session.wants_json {
        return session.print_object(&json!({
            "database": database, "schema": schema, "table": taken, "rows": rows, "statements": statements, "missing": missing,
        }));
    }
    session.say(&format!("{taken} is in the database {database}, with {}.", count_rows(rows)))?;
    if take.has_namesake {
        session.say(&format!("{name} exists too, and is unchanged. A key may belong to another row there by now, so compare the rows before you copy any. Then drop the new schema:"))?;
        print_statements(statements)?;
    } else {
        session.say(&format!("These statements put it back as {name}:"))?;
        print_statements(&[&["BEGIN;".to_owned()], &statements[..], &["COMMIT;".to_owned()]].concat())?;
    }
    if !missing.is_empty() {
        session.say(&format!("These objects stay missing: {}.", missing.join(", ")))?;
    }
    Ok(DONE)
}
