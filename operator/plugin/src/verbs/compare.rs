//! `compare`: has the primary compare the tables and schemas of a migration with the other server, and shows the results as they come.

use std::collections::BTreeMap;

use pgherd_core::postgres::comparison::{ComparedTable, ComparisonLine, TableVerdict};
use pgherd_crds::v1alpha1::postgres_cluster::MigrationPhase;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::{
    api::CLUSTERS,
    error::{DONE, Error, NEEDS_YOU, PARTLY_CHECKED, Result},
    exec::{EXEC, Instance, PROGRAM, Server, describe_failure, failed_to_run},
    session::Session,
    wait,
};

/// What the primary has found.
#[derive(Default)]
struct Findings {
    tables: Vec<ComparedTable>,
    /// The differences of each database's schema.
    schemas: BTreeMap<String, Vec<String>>,
    left_behind: Vec<String>,
}

/// Only with `is_strict` do schemas and databases that stay behind change the exit code.
pub(crate) async fn run(session: &Session, name: &str, is_strict: bool) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, name).await?;
    if !matches!(
        cluster.status.migration.as_ref().map(|it| &it.phase),
        Some(MigrationPhase::Following | MigrationPhase::Leading)
    ) {
        return Err(Error::Refused(format!("{name} has no migration in the phase Following or Leading.")));
    }
    let pod = cluster.primary().ok_or_else(|| Error::Refused(format!("{name} has no primary.")))?;
    session.api.require("create", EXEC, pod).await?;
    let found = wait::limit(session, follow(Instance { session, pod })).await?;
    let (sentence, code) = summarize(&found.tables);
    let (more, strict_code) = summarize_rest(&found);
    if session.wants_json {
        let Findings { tables, schemas, left_behind } = &found;
        session
            .print_object(&json!({"cluster": name, "tables": tables, "schemas": schemas, "leftBehind": left_behind}))?;
    }
    let counts_rest = is_strict && strict_code != DONE && code != NEEDS_YOU;
    std::iter::once(&sentence).chain(&more).try_for_each(|line| session.say(line))?;
    Ok(if counts_rest { strict_code } else { code })
}

async fn follow(primary: Instance<'_>) -> Result<Findings> {
    let mut child = primary.start(&[PROGRAM, "compare-migration", "--schemas"], None)?;
    let output = child.stdout.take().ok_or_else(|| failed_to_run(std::io::ErrorKind::BrokenPipe.into()))?;
    let (mut lines, mut found, mut place) = (BufReader::new(output).lines(), Findings::default(), String::new());
    loop {
        // Only a table that takes long gets a line before its result.
        let line = match tokio::time::timeout(3 * wait::PAUSE, lines.next_line()).await {
            Ok(line) => line,
            Err(_) if place.is_empty() => continue,
            Err(_) => {
                primary.session.say_step(&format!("{place} is being read"))?;
                lines.next_line().await
            }
        };
        let Some(line) = line.map_err(failed_to_run)? else { break };
        match serde_json::from_str(&line)
            .map_err(|error| Error::Failed(format!("Upgrade the plugin, which can't read the answer: {error}")))?
        {
            ComparisonLine::Reading { database, table, number, total } => {
                place = format!("{database} {number}/{total}  {table}")
            }
            ComparisonLine::Table(table) => {
                primary.session.say_step(&format!(
                    "{} {} ({})",
                    std::mem::take(&mut place),
                    describe(table.result),
                    table.message
                ))?;
                found.tables.push(table);
            }
            ComparisonLine::Schema { database, differences } => found.schemas.extend([(database, differences)]),
            ComparisonLine::LeftBehind { databases } => found.left_behind = databases,
        }
    }
    let output = child.wait_with_output().await.map_err(failed_to_run)?;
    match output.status.code() {
        Some(DONE) => Ok(found),
        _ => Err(Error::Failed(format!("The comparison has failed: {}", describe_failure(&output)))),
    }
}

fn describe(verdict: TableVerdict) -> &'static str {
    match verdict {
        TableVerdict::Equal => "is equal",
        TableVerdict::Differs => "DIFFERS",
        TableVerdict::Changing => "changed too quickly to tell",
        TableVerdict::Unchecked => "could not be read",
    }
}

/// The last sentence, and the exit code.
fn summarize(tables: &[ComparedTable]) -> (String, i32) {
    let list = |verdicts: &[TableVerdict]| {
        let found = tables.iter().filter(|table| verdicts.contains(&table.result));
        found.map(|it| format!("{} in {}", it.table, it.database)).reduce(|all, next| format!("{all}, {next}"))
    };
    match (list(&[TableVerdict::Differs]), list(&[TableVerdict::Changing, TableVerdict::Unchecked])) {
        (Some(names), _) => (format!("These tables differ: {names}."), NEEDS_YOU),
        (None, Some(names)) => {
            (format!("No difference was found. These tables were not fully compared: {names}."), PARTLY_CHECKED)
        }
        (None, None) => ("All tables are equal.".to_owned(), DONE),
    }
}

/// The lines about all except the rows, and their exit code with `--strict`.
fn summarize_rest(found: &Findings) -> (Vec<String>, i32) {
    // The owner of an object chooses its name, which must not control the terminal.
    let clean = |name: &str| name.replace(char::is_control, "?");
    let mut lines = Vec::new();
    for (database, objects) in found.schemas.iter().filter(|(_, objects)| !objects.is_empty()) {
        lines.push(format!("The schema of {} differs:", clean(database)));
        lines.extend(objects.iter().map(|object| format!("- {}", clean(object))));
    }
    let code = if lines.is_empty() && found.left_behind.is_empty() { DONE } else { NEEDS_YOU };
    if lines.is_empty() {
        lines.push("The schemas and grants are equal.".to_owned());
    }
    if !found.left_behind.is_empty() {
        lines.push(format!("These databases stay behind: {}.", clean(&found.left_behind.join(", "))));
    }
    (lines, code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_that_stays_behind_needs_the_user() {
        let mut found = Findings::default();

        found.schemas.insert("shop".to_owned(), Vec::new());
        assert_eq!(summarize_rest(&found), (vec!["The schemas and grants are equal.".to_owned()], DONE));
        found.left_behind.push("postgres".to_owned());
        let (lines, code) = summarize_rest(&found);
        assert_eq!((lines[1].as_str(), code), ("These databases stay behind: postgres.", NEEDS_YOU));
    }
}
