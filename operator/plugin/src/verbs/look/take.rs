//! `look --take`: copies one table from a restored copy into a new schema of the running cluster. Nothing that exists there changes.
//!
//! The table travels in pg_dump's custom format and is restored in one transaction, so a take that is cut off leaves nothing. Plain SQL
//! would not do: psql commits the rows of a dump that ends in the middle of a `COPY`.

mod plan;

use std::process::Stdio;

use serde_json::{Value, json};

use super::{DATABASES, confirm, count_rows, open};
use crate::{
    api::CLUSTERS,
    cli::Look,
    error::{DONE, Error, Result},
    exec::{EXEC, Instance, describe_failure, failed_to_run, name_database, name_own_connection},
    json::Fields,
    screens::layout::{clean, size},
    session::Session,
    terminal,
    verbs::psql::find_database,
    wait,
};

/// `look` is the copy if this call has just opened it.
pub(super) async fn run(
    session: &Session,
    call: &Look,
    cluster: &Value,
    look: Option<Value>,
    wanted: &str,
    database: Option<&str>,
) -> Result<i32> {
    let copy = match look {
        Some(look) => look,
        None => find_copy(session, call).await?,
    };
    let (from, into) = plan::choose_pods(&copy, cluster)?;
    let (from, into) = (Instance { session, pod: from }, Instance { session, pod: into });
    for instance in [from, into] {
        session.api.require("create", EXEC, instance.pod).await?;
    }
    let (database, table) = find_table(from, &copy, wanted, database).await?;
    let target = into.query(&database, include_str!("take/inspect.sql"), &[("table", &table.to_string())]).await?;
    plan::validate_take(cluster, &table, &target)?;
    let (name, schema) = (table.text("name"), plan::name_schema(&table, &target));
    let effect = format!(
        "{name} ({}) goes into the new schema {schema} of the database {database} in {}. In {} it moves there too, and loses its foreign keys and triggers.",
        size(table.number("bytes").unwrap_or_default()),
        cluster.name(),
        copy.name()
    );
    confirm(call, &effect).await?;
    let take = async {
        let (oid, types) = (table["oid"].to_string(), target["lostTypes"].to_string());
        let variables = [("copy", copy.text("metadata.uid")), ("table", &oid), ("schema", &schema), ("types", &types)];
        let isolated = from.query(&database, include_str!("take/isolate.sql"), &variables).await?;
        // A function of the owner could leave a role that a superuser has set, but not a login.
        let login = if target["ownerMayLogIn"] == true { table.text("owner") } else { "postgres" };
        transfer(from, into, &database, &schema, table.text("owner"), login).await?;
        Ok(isolated)
    };
    let isolated = wait::limit(session, take).await?;
    report(session, &database, &schema, &table, &target, &isolated)
}

async fn find_copy(session: &Session, call: &Look) -> Result<Value> {
    if let Some(name) = &call.from {
        return session.api.get(CLUSTERS, name).await;
    }
    let advice = "Add --before or --at, or name a restored copy with --from.";
    let none =
        || Error::Refused(format!("there is no {} to take the table from. {advice}", open::name_look(&call.name)));
    open::find(session, &call.name).await?.ok_or_else(none)
}

/// Looks in the named database. Without one it looks in the application's database, and then in all others.
async fn find_table(from: Instance<'_>, copy: &Value, wanted: &str, named: Option<&str>) -> Result<(String, Value)> {
    let all = from.query("postgres", DATABASES, &[]).await?;
    let mut databases: Vec<&str> = match named {
        Some(named) => vec![named],
        None => all.as_object().into_iter().flatten().filter_map(|(_, name)| name.as_str()).collect(),
    };
    databases.sort_by_key(|database| *database != find_database(copy));
    let (variables, mut found) = ([("wanted", wanted), ("copy", copy.text("metadata.uid"))], Vec::new());
    for database in databases {
        let tables = from.query(database, include_str!("take/find.sql"), &variables).await?;
        found.extend(tables.as_array().into_iter().flatten().map(|table| (database.to_owned(), table.clone())));
        if database == find_database(copy) && !found.is_empty() {
            break;
        }
    }
    plan::choose_table(found, copy.name(), wanted)
}

async fn transfer(
    from: Instance<'_>,
    into: Instance<'_>,
    database: &str,
    schema: &str,
    owner: &str,
    login: &str,
) -> Result<()> {
    let application = format!("pgherd_take_{}", into.session.now().timestamp().as_microsecond());
    let database = format!("{} application_name={application}", name_database(database));
    let _watchdog = start_watchdog(into, &application)?;
    let dump = [
        "pg_dump",
        "--format=custom",
        "--compress=1",
        "--lock-wait-timeout=10000",
        "--no-publications",
        "--no-subscriptions",
    ];
    let mut dump = from.start(&[&dump[..], &["-U", "postgres", "-n", schema, "-d", &database]].concat(), None)?;
    let rows: Option<Stdio> = dump.stdout.take().map(TryInto::try_into).transpose().map_err(failed_to_run)?;
    let restore = ["pg_restore", "--single-transaction", "--no-owner", "-U", login, "--role", owner, "-d", &database];
    let restore = into.start(&restore, rows)?;
    let (dumped, restored) =
        tokio::try_join!(dump.wait_with_output(), restore.wait_with_output()).map_err(failed_to_run)?;
    if restored.status.success() {
        return Ok(());
    }
    // When one of the two fails, so does the other. Either can be the cause.
    let mut why = describe_failure(&restored);
    if !dumped.status.success() && !dumped.stderr.is_empty() {
        why += &format!(" In {}: {}", from.pod, describe_failure(&dumped));
    }
    Err(Error::Failed(format!("The take has failed, and can be repeated. In {}: {why}", into.pod)))
}

/// Once pg_restore has read the whole dump, it would build the indexes and commit even if the user has pressed Ctrl-C. This psql waits
/// for the end of its input, which comes however the plugin ends, and then ends the session of pg_restore if that is still there.
fn start_watchdog(into: Instance<'_>, application: &str) -> Result<tokio::process::Child> {
    let end =
        format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '{application}'");
    into.start(&["psql", "-qX", "-d", &name_own_connection("postgres"), "-f", "-", "-c", &end], Some(Stdio::piped()))
}

fn report(
    session: &Session,
    database: &str,
    schema: &str,
    table: &Value,
    target: &Value,
    isolated: &Value,
) -> Result<i32> {
    let (name, taken) = (table.text("name"), format!("{schema}.{}", table.text("table")));
    let (rows, statements) =
        (isolated.number("rows").unwrap_or_default(), plan::list_next_steps(schema, table, target, isolated));
    if session.wants_json {
        return session.print_object(
            &json!({"database": database, "schema": schema, "table": taken, "rows": rows, "statements": statements}),
        );
    }
    session.say(&format!("{taken} is in the database {database}, with {}.", count_rows(rows)))?;
    session.say(&match target["hasTable"] == true {
        true => {
            format!("{name} exists too, and is unchanged. Copy the rows that you need, and then drop the new schema:")
        }
        false => format!("These statements put it back as {name}:"),
    })?;
    let lines = statements.iter().flat_map(|statement| statement.lines()).map(|line| format!("  {}", clean(line)));
    terminal::print(&lines.collect::<Vec<_>>().join("\n")).map(|()| DONE)
}
