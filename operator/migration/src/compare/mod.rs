//! `pgherd compare-migration`: compares the tables and schemas of both servers while clients write. It only reads.

pub(super) mod digest;
pub(super) mod table;

use std::{
    collections::BTreeSet,
    io::{self, Write},
    path::Path,
    process::ExitCode,
};

use pgherd_core::{
    moving::{databases::Moving, definitions::describe_unequal},
    postgres::comparison::{ComparedTable, ComparisonLine, TableVerdict},
};
use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::{OwnServer, SqlError};
use serde_json::json;
use tokio::runtime::Runtime;

use self::table::compare_table;
use crate::{
    MigrationError, connect_here,
    end::{find_begun, list_source_names},
    final_sync::large_objects::{self, Purpose},
    follow::failures::count_copied,
    hosted::former_role,
    preflight::{
        definitions::{Depth, Reader},
        left_behind::list_left_behind,
    },
    servers::{
        access::{Access, name_folder},
        link::{Link, READ_TIMEOUT},
        subscription::has_subscription,
        table::{Rows, list_tables},
    },
};

/// Runs the command in the primary's container, and prints each [`ComparisonLine`] as JSON. `run` is [`crate::Instance::run`].
///
/// # Errors
/// If an error can't be printed.
pub fn print(runtime: &Runtime, server: &OwnServer, run: &Path, with_schemas: bool) -> io::Result<ExitCode> {
    let print = |line: ComparisonLine| writeln!(io::stdout(), "{}", json!(line));
    let all = async {
        compare(server, run, print).await?;
        if with_schemas { compare_schemas(server, run, print).await } else { Ok(()) }
    };
    let Err(error) = runtime.block_on(all) else { return Ok(ExitCode::SUCCESS) };
    writeln!(io::stderr(), "{}", describe_chain(&error)).map(|()| ExitCode::FAILURE)
}

/// Compares all databases of the migration.
///
/// # Errors
/// If no migration has copied its tables, or a server fails.
pub async fn compare(
    server: &OwnServer,
    run: &Path,
    mut tell: impl FnMut(ComparisonLine) -> io::Result<()>,
) -> Result<(), MigrationError> {
    let here = find_begun(server).await?;
    let (copied, all) = count_copied(&here).await?;
    if here.databases.is_empty() || copied < all {
        return Err(MigrationError::Waits("no migration has copied all of its tables yet".to_owned()));
    }
    let source = Access::recall(&name_folder(run)).await?;
    for ((database, session), there) in here.databases.iter().zip(list_source_names(&here).await?) {
        let we_lead = !has_subscription(session).await?;
        let link = Link::open(&source, server, &Moving { there, here: database.clone() }, we_lead, None).await?;
        if !has_subscription(&link.follower).await? {
            return Err(MigrationError::Refused(
                "the source does not follow this cluster, so their rows can't be compared".to_owned(),
            ));
        }
        let [led, followed] = list_tables(&link, Rows::Replicated).await?;
        let (there, own) = if we_lead { (&followed, &led) } else { (&led, &followed) };
        let names: BTreeSet<&String> = there.keys().chain(own.keys()).collect();
        for (number, name) in (1..).zip(&names) {
            let (database, table) = (database.clone(), (*name).clone());
            tell(ComparisonLine::Reading {
                database: database.clone(),
                table: table.clone(),
                number,
                total: names.len(),
            })?;
            let (result, message) = match (there.get(*name), own.get(*name)) {
                (Some(there), Some(own)) if there.columns != own.columns => {
                    (TableVerdict::Differs, "its columns differ".to_owned())
                }
                (Some(there), Some(own)) => {
                    compare_table(&link, if we_lead { [own, there] } else { [there, own] }).await?
                }
                (None, _) => (TableVerdict::Differs, "the source lacks it".to_owned()),
                (_, None) => (TableVerdict::Differs, "this cluster lacks it".to_owned()),
            };
            tell(ComparisonLine::Table(ComparedTable { database, table, result, message }))?;
        }
    }
    Ok(())
}

/// Compares the objects, the grants and the data that is not replicated in all databases of the migration. It also names the databases that stay behind.
///
/// # Errors
/// If a server fails.
pub async fn compare_schemas(
    server: &OwnServer,
    run: &Path,
    mut tell: impl FnMut(ComparisonLine) -> io::Result<()>,
) -> Result<(), MigrationError> {
    let (here, source) = (find_begun(server).await?, Access::recall(&name_folder(run)).await?);
    let (admin, source_names) = (source.connect_admin(READ_TIMEOUT).await?, list_source_names(&here).await?);
    let former_role = former_role::find(&source, [&admin, &here.admin]).await?;
    let reader = Reader::new([&admin, &here.admin], &source.options, former_role.as_deref()).await?;
    for (database, source_name) in here.names().into_iter().zip(&source_names) {
        let (theirs, ours) =
            (source.connect(source_name, READ_TIMEOUT).await?, connect_here(server, database, READ_TIMEOUT).await?);
        let [there, own] = reader.read_both([&theirs, &ours], Depth::Full).await?;
        let moving = Moving { there: source_name.clone(), here: database.to_owned() };
        let link = Link::open(&source, server, &moving, false, former_role.as_deref()).await?;
        let differences = [describe_unequal(&there, &own), list_uncarried(&link).await?].concat();
        tell(ComparisonLine::Schema { database: moving.here, differences })?;
    }
    let moving: Vec<&str> = source_names.iter().map(String::as_str).collect();
    Ok(tell(ComparisonLine::LeftBehind { databases: list_left_behind(&source, &admin, &moving).await? })?)
}

/// The large objects and the tables whose changes are not replicated, if they differ at present. The move copies them, unless they are left out.
async fn list_uncarried(link: &Link) -> Result<Vec<String>, SqlError> {
    let describe = |what: &str, outcome: Result<bool, SqlError>| match outcome {
        Ok(true) => Ok(None),
        Ok(false) => Ok(Some(format!("{what} (different)"))),
        Err(error) => error.answer().map(|why| Some(format!("{what} (not readable: {why})"))).ok_or(error),
    };
    let walked = large_objects::walk(link, Purpose::Compare).await;
    if walked.is_err() {
        link.roll_back().await?;
    }
    let mut found = Vec::from_iter(describe("large objects", walked)?);
    let [led, followed] = list_tables(link, Rows::FinalSyncRecord).await?;
    // The comparison of the schemas names a table that one server lacks.
    for (name, table) in &led {
        if let Some(other) = followed.get(name) {
            found.extend(describe(&format!("rows of {name}"), digest::are_equal(link, [table, other]).await)?);
        }
    }
    Ok(found)
}
