//! Has the primary load a whole database from the temporary copy, and follows that. [`pgherd_loader::database`] does the work in the
//! primary's pod, so it goes on without the plugin. The new database stays closed and under a name of its own until `swap` opens it.

use std::{process::Stdio, time::Instant};

use jiff::Timestamp;
use pgherd_loader::protocol::{NAME_PREFIX, Report, Request, StartRequest, State, WantedDatabase};

use super::preflight::LoadPreflight;
use crate::{
    cli::Overrides,
    error::{Error, Result},
    exec::{Instance, PROGRAM, Server, describe_failure, failed_to_run},
    session::Session,
    terminal,
    verbs::look::logical_restore::{LogicalRestore, Progress, host::Host, link::open_login},
    wait::PAUSE,
};

/// A question for the progress waits a tenth of the time so far for its answer, within these limits in milliseconds.
const WAIT_MS: (u128, u128) = (2_000, 20_000);
/// So many questions in a row may get no answer.
const TRIES: usize = 5;
const INSTALL: &str = r#"cat >"$0.new" && chmod 755 "$0.new" && mv "$0.new" "$0-loader""#;

/// The load that an earlier command for the same database and moment has begun. Another load of the same database is refused.
pub(crate) async fn find(primary: &impl Host, wanted: &WantedDatabase) -> Result<Option<Report>> {
    let mut reports = primary.ask_loader(&Request::List).await?.unwrap_or_default();
    reports.retain(|report| report.wanted.database == wanted.database);
    for report in &reports {
        if let State::Failed(why) = &report.state {
            terminal::warn(&format!("An earlier load of {} has ended: {why}.", wanted.database));
        }
    }
    reports.into_iter().find(|report| report.state.is_alive()).map(|report| require_same(report, wanted)).transpose()
}

/// The report begins with the sentences of the `preflight`.
pub(crate) async fn start(
    restore: &LogicalRestore<'_, impl Host>,
    wanted: &WantedDatabase,
    preflight: LoadPreflight,
    overrides: Overrides,
) -> Result<Report> {
    let (copy, primary) = (restore.from, restore.into);
    let closed =
        || Error::Refused(format!("{} does not admit the primary. Delete that copy with look --end.", copy.name()));
    let request = Request::Start(Box::new(StartRequest {
        name: format!("{NAME_PREFIX}{}", Timestamp::now().as_microsecond()),
        wanted: wanted.clone(),
        is_partly_enough: overrides.partly,
        left: preflight.left,
        notes: preflight.notes,
        copy: open_login(primary, copy).await?.ok_or_else(closed)?,
    }));
    let mut reports = primary.ask_loader(&request).await?;
    if reports.is_none() {
        lend_program(copy, primary).await?;
        reports = primary.ask_loader(&request).await?;
    }
    let outdated =
        || Error::Refused("the operator is older than this plugin. Upgrade it, or use its own plugin.".to_owned());
    require_same(reports.and_then(|mut reports| reports.pop()).ok_or_else(outdated)?, wanted)
}

/// Returns the report once the database is loaded and proven. `is_attached` says that an earlier command has begun the load.
pub(crate) async fn follow(
    primary: &impl Host,
    mut report: Report,
    (overrides, is_attached): (Overrides, bool),
    progress: Progress<'_>,
) -> Result<Report> {
    // Only differences that an earlier command could name can be accepted.
    let accepts = overrides.accept_differences && is_attached && !report.state.is_busy();
    let (began, mut told, mut step) = (Instant::now(), Vec::new(), String::new());
    loop {
        for sentence in
            report.left.iter().chain(&report.notes).filter(|it| !told.contains(*it)).cloned().collect::<Vec<_>>()
        {
            terminal::warn(&sentence);
            told.push(sentence);
        }
        match &report.state {
            State::Starting => {}
            State::Working(now) if *now == step => {}
            State::Working(now) => {
                progress(now)?;
                step.clone_from(now);
            }
            State::Loaded { differences } if differences.is_empty() || accepts => {
                report.left.extend(differences.clone());
                return Ok(report);
            }
            State::Loaded { differences } => return Err(refuse_differences(differences)),
            State::Refused(blockers) => {
                end(primary, Some(&report.wanted.database)).await?;
                let blockers = blockers.join(" ");
                return Err(Error::Refused(format!(
                    "not everything can be loaded. {blockers} To go on without that, add --partly."
                )));
            }
            State::Failed(why) => {
                let ended = end(primary, Some(&report.wanted.database)).await.err().map(|error| format!(" {error}"));
                return Err(Error::Failed(format!("The load has failed: {why}.{}", ended.unwrap_or_default())));
            }
        }
        let wait_ms = (began.elapsed().as_millis() / 10).clamp(WAIT_MS.0, WAIT_MS.1);
        report = watch(primary, &report.name, wait_ms.try_into().unwrap_or_default()).await?;
    }
}

/// Ends the loads of this database, or all of them. What they have loaded is dropped, unless it was swapped in. Returns their number.
pub(crate) async fn end(primary: &impl Host, database: Option<&str>) -> Result<usize> {
    let reports = primary.ask_loader(&Request::End { database: database.map(String::from) }).await?;
    Ok(reports.iter().flatten().filter(|report| report.state.is_alive()).count())
}

/// Ends the load that the user has interrupted, if there is one. A load that the plugin leaves for any other reason goes on.
pub(crate) async fn cancel(session: &Session) {
    let Some((pod, database)) = session.take_load() else { return };
    match end(&Instance { session, pod: &pod }, Some(&database)).await {
        Ok(_) => terminal::warn("The load was cancelled."),
        Err(error) => terminal::warn(&format!("The load may go on. To end it, run look --end. {error}")),
    }
}

async fn watch(primary: &impl Host, name: &str, wait_ms: u64) -> Result<Report> {
    let request = Request::Watch { name: name.to_owned(), wait_ms };
    let mut answer = primary.ask_loader(&request).await;
    for _ in 1..TRIES {
        if answer.is_err() {
            tokio::time::sleep(PAUSE).await;
            answer = primary.ask_loader(&request).await;
        }
    }
    let lost = |error| {
        Error::Failed(format!(
            "{error}. The load goes on if its pod still runs. Repeat the command to attach to it again."
        ))
    };
    let gone =
        || Error::Failed("The load was ended, or its pod was replaced. Repeat the command to begin again.".to_owned());
    answer.map_err(lost)?.and_then(|mut reports| reports.pop()).ok_or_else(gone)
}

pub(super) fn require_same(report: Report, wanted: &WantedDatabase) -> Result<Report> {
    if wanted.repeats(&report.wanted) {
        return Ok(report);
    }
    let WantedDatabase { database, moment, spellings } = report.wanted;
    Err(Error::Refused(format!(
        "another command is loading {database} as it was at {moment}. To go on with that load, repeat that command with {}. \
         To end it, run look --end.",
        spellings.concat()
    )))
}

fn refuse_differences(differences: &[String]) -> Error {
    Error::Refused(format!(
        "the loaded database is not equal to the copy. {} To use it anyway, repeat the command with --accept-differences. \
         To drop it, run look --end.",
        differences.join(" ")
    ))
}

/// An instance of 0.11.0 has no loader until it restarts. Its temporary copy is a new pod, and so has one.
async fn lend_program(copy: &impl Server, primary: &impl Server) -> Result<()> {
    let mut reader = copy.start(&["cat", PROGRAM], None)?;
    let program: Option<Stdio> = reader.stdout.take().map(TryInto::try_into).transpose().map_err(failed_to_run)?;
    let writer = primary.start(&["sh", "-c", INSTALL, PROGRAM], program)?;
    let outputs = tokio::try_join!(reader.wait_with_output(), writer.wait_with_output()).map_err(failed_to_run)?;
    match [outputs.0, outputs.1].iter().find(|output| !output.status.success()) {
        Some(output) => Err(Error::Failed(format!(
            "{} has no loader, and can't get one: {}. Restart the cluster first.",
            primary.name(),
            describe_failure(output)
        ))),
        None => Ok(()),
    }
}
