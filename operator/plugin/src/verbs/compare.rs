//! `compare`: has the primary compare each table of a migration with the other server, and shows the results as they come.

use pgherd_core::postgres::comparison::{ComparedTable, ComparisonLine, Verdict};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::{
    api::CLUSTERS,
    error::{DONE, Error, NEEDS_YOU, PARTLY_CHECKED, Result},
    exec::{EXEC, Instance, PROGRAM, Server, describe_failure, failed_to_run},
    json::Fields,
    session::Session,
    wait,
};

/// The exit code of a program that does not know the command.
const WRONG_CALL: i32 = 2;

pub(crate) async fn run(session: &Session, name: &str) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, name).await?;
    if !matches!(cluster.text("status.migration.phase"), "Following" | "Leading") {
        return Err(Error::Refused(format!("{name} has no migration in the phase Following or Leading.")));
    }
    let pod = cluster.given("status.primary").ok_or_else(|| Error::Refused(format!("{name} has no primary.")))?;
    session.api.require("create", EXEC, pod).await?;
    let tables = wait::limit(session, follow(Instance { session, pod }, name)).await?;
    let (sentence, code) = summarize(&tables);
    if session.wants_json {
        session.print_object(&json!({"cluster": name, "tables": tables}))?;
    }
    session.say(&sentence).map(|()| code)
}

async fn follow(primary: Instance<'_>, cluster: &str) -> Result<Vec<ComparedTable>> {
    let mut child = primary.start(&[PROGRAM, "compare-migration"], None)?;
    let output = child.stdout.take().ok_or_else(|| failed_to_run(std::io::ErrorKind::BrokenPipe.into()))?;
    let (mut lines, mut tables, mut place) = (BufReader::new(output).lines(), Vec::new(), String::new());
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
                tables.push(table);
            }
        }
    }
    let output = child.wait_with_output().await.map_err(failed_to_run)?;
    match output.status.code() {
        Some(DONE) => Ok(tables),
        Some(WRONG_CALL) => {
            Err(Error::Refused(format!("the instances of {cluster} run a pgherd before 0.10.0. Restart them first.")))
        }
        _ => Err(Error::Failed(format!("The comparison has failed: {}", describe_failure(&output)))),
    }
}

fn describe(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Equal => "is equal",
        Verdict::Differs => "DIFFERS",
        Verdict::Changing => "changed too quickly to tell",
        Verdict::Unchecked => "could not be read",
    }
}

/// The last sentence, and the exit code.
fn summarize(tables: &[ComparedTable]) -> (String, i32) {
    let list = |verdicts: &[Verdict]| {
        let found = tables.iter().filter(|table| verdicts.contains(&table.result));
        found.map(|it| format!("{} in {}", it.table, it.database)).reduce(|all, next| format!("{all}, {next}"))
    };
    match (list(&[Verdict::Differs]), list(&[Verdict::Changing, Verdict::Unchecked])) {
        (Some(names), _) => (format!("These tables differ: {names}."), NEEDS_YOU),
        (None, Some(names)) => {
            (format!("No difference was found. These tables were not fully compared: {names}."), PARTLY_CHECKED)
        }
        (None, None) => ("All tables are equal.".to_owned(), DONE),
    }
}
