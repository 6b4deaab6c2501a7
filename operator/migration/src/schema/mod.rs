//! Copies the schema of a database in one transaction. [`pgherd_loader::schema`] decides who runs each definition.

mod left_out;

use std::{ffi::OsStr, time::Duration};

use pgherd_core::{
    moving::{databases::Moving, facts::EXTENSIONS},
    postgres::{
        quote::quote_identifier,
        session_settings::{HIDDEN, PORTABLE_VALUES},
    },
};
use pgherd_loader::{
    describe_answer,
    schema::{self, CreationStage, Definition, Encoding, FACTS, Facts, Object, parse_objects},
};
use pgherd_sessions::{
    binaries::{Binaries, ProgramError, describe_errors},
    sandbox::name_sandbox,
    sql::{Session, SqlError},
};

use self::left_out::LeftOut;
use crate::{
    MigrationError,
    hosted::former_role::render_exchange,
    servers::{
        plan::Plan,
        statements::{IS_EXTENSION_LEFT_OUT, NAME},
    },
};

/// One statement runs so many definitions.
const BATCH: usize = 250;
const TIMEOUT: Duration = Duration::from_secs(3600);

/// What becomes of the transaction that loads a schema.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Commit,
    /// The load is a trial.
    Rollback,
}

/// Loads all of the schema, or nothing. It changes nothing on the source.
pub(super) async fn copy_schema(
    plan: &Plan<'_>,
    theirs: &Session,
    database: &Moving,
    ending: Ending,
) -> Result<(), MigrationError> {
    let encoding = Encoding::new(theirs.one("SHOW server_encoding", &[]).await?.get(0));
    let objects = dump(plan, &database.there, &encoding).await?;
    let facts: Facts = encoding.parse_answer(theirs.one(&Encoding::render_question(FACTS), &[]).await?.get(0))?;
    let extensions = theirs.list(&format!("SELECT name FROM ({EXTENSIONS}) it WHERE {IS_EXTENSION_LEFT_OUT}")).await?;
    let left_out = LeftOut { extensions, source: plan.source.kind() };
    let order = schema::Plan::new(&objects, &facts);
    let build = |stage: CreationStage| {
        let due = objects.iter().filter(|object| object.stage == stage && !left_out.skips(object, &order));
        Vec::from_iter(
            due.map(|object| adapt(order.build_definition(object), left_out.soften(object, &order, &encoding))),
        )
    };
    let definitions = [CreationStage::BeforeRows, CreationStage::AfterRows, CreationStage::Grants].map(build).concat();
    let event_triggers: String = build(CreationStage::Last).iter().map(Definition::render_alone).collect();

    let (sandbox, [first, last]) =
        (name_sandbox(), plan.former_role.as_deref().map(render_exchange).unwrap_or_default());
    let end = if ending == Ending::Commit { "COMMIT" } else { "ROLLBACK" };
    let statements = std::iter::once(format!("BEGIN; {first} {}", sandbox.render_opening()))
        .chain(definitions.chunks(BATCH).map(|batch| sandbox.render_call(batch, &encoding)))
        .chain([format!("{} {} {last} {end}", sandbox.render_closing(), encoding.render_statements(&event_triggers))]);
    // The dump has amounts of money in the database's own form, and a user mapping has a password.
    let values = PORTABLE_VALUES.into_iter().filter(|(name, _)| *name != "lc_monetary");
    let settings = Vec::from_iter(schema::SETTINGS.into_iter().chain(values).chain(HIDDEN));
    let ours = Session::connect_own_with(plan.server.clone(), &database.here, &settings, TIMEOUT).await?;
    for statement in statements {
        ours.execute(&statement).await.map_err(|error| explain(&database.here, error))?;
    }
    Ok(())
}

async fn dump(plan: &Plan<'_>, database: &str, encoding: &Encoding) -> Result<Vec<Object>, MigrationError> {
    let mut arguments = ["--format=custom", "--schema-only", "--no-subscriptions"].map(String::from).to_vec();
    // In quotes, a name is no pattern.
    let schemas = plan.options().left_out_schemas.iter().map(String::as_str).chain([NAME]);
    arguments.extend(schemas.map(|name| format!("--exclude-schema={}", quote_identifier(name))));
    arguments.extend([
        format!("--encoding={}", encoding.name()),
        format!("--dbname={}", plan.source.conninfo_here(database)),
    ]);
    let output = Binaries::observe()?.output("pg_dump", &Vec::from_iter(arguments.iter().map(OsStr::new)), &[]).await?;
    if !output.status.success() {
        return Err(ProgramError::Failed { program: "pg_dump".to_owned(), output: describe_errors(&output) }.into());
    }
    Ok(parse_objects(&output.stdout, encoding)?)
}

/// This cluster has no tablespaces, and a declared role may have made its schemas here already.
fn adapt(mut definition: Definition, softened: Option<String>) -> Definition {
    let schema =
        definition.sql.strip_prefix("CREATE SCHEMA ").map(|rest| format!("CREATE SCHEMA IF NOT EXISTS {rest}"));
    if let Some(sql) = softened.or(schema) {
        definition.sql = sql;
    }
    definition.tablespace.clear();
    definition
}

/// An error that PostgreSQL has answered needs the user. A lost session does not.
fn explain(database: &str, error: SqlError) -> MigrationError {
    let SqlError::Statement { source, .. } = &error else { return error.into() };
    match source.as_db_error().filter(|said| !said.code().code().starts_with("57")).map(describe_answer) {
        Some(why) => MigrationError::Refused(format!("the schema of the database {database} can't be loaded: {why}")),
        None => error.into(),
    }
}
