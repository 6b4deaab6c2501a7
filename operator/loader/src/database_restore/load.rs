//! Starts the load of a whole database, and follows it. [`crate::database`] does the work in a process of its own, so it goes on
//! without the runner. The new database stays closed and under a name of its own until `swap` opens it.

use std::time::Duration;

use pgherd_core::agent_api::RunKind;

use super::preflight::LoadPreflight;
use crate::{
    control::{self, Folder},
    error::{Error, Result},
    protocol::{NAME_PREFIX, Overrides, Report, StartRequest, State, WantedDatabase},
    runner::{
        messages::{CopyAccess, CopyRoute, Event},
        run::Run,
    },
};

const POLL: Duration = Duration::from_millis(50);

/// The load that an earlier command for the same database and moment has begun. Another load of the same database is refused.
pub(crate) fn find(run: &Run<'_>, wanted: &WantedDatabase) -> Result<Option<Report>> {
    let mut reports = control::list(run.primary.site)?;
    reports.retain(|report| report.wanted.database == wanted.database);
    for report in &reports {
        if let State::Failed(why) = &report.state {
            run.tell(Event::Warning(format!("An earlier load of {} has ended: {why}.", wanted.database)));
        }
    }
    let alive = reports.into_iter().find(|report| report.state.is_alive());
    alive.map(|report| wanted.require_same(&report.wanted).map(|()| report)).transpose()
}

/// The report begins with the sentences of the `preflight`. It is that of another command if that has just begun the same load.
pub(crate) async fn start(
    run: &Run<'_>,
    copy: &CopyAccess,
    wanted: &WantedDatabase,
    preflight: LoadPreflight,
    overrides: Overrides,
) -> Result<Report> {
    let copy = match &copy.route {
        CopyRoute::Login(login) => login.clone(),
        // A tunnel ends with the plugin, and a load must not.
        CopyRoute::Tunnel { why, .. } => return Err(Error::Refused(why.clone())),
    };
    let (name, LoadPreflight { left, notes, .. }) = (format!("{NAME_PREFIX}{}", run.id), preflight);
    run.tell(Event::Loading { name: name.clone(), database: wanted.database.clone() });
    let request = StartRequest { name, wanted: wanted.clone(), is_partly_enough: overrides.partly, left, notes, copy };
    let report = control::start(run.primary.site, &request, run.launch).await?;
    wanted.require_same(&report.wanted).map(|()| report)
}

/// The run goes on under the id of the one that has begun this load.
pub(crate) fn attach(run: &Run<'_>, report: &Report, kind: RunKind) -> Result<()> {
    let WantedDatabase { database, moment, .. } = &report.wanted;
    run.tell(Event::Loading { name: report.name.clone(), database: database.clone() });
    let target = format!("the database {database} as it was at {moment}");
    run.begin_record(report.name.trim_start_matches(NAME_PREFIX), kind, target)
}

/// Returns the report once the database is loaded and proven.
pub(crate) async fn follow(
    run: &Run<'_>,
    mut report: Report,
    kind: RunKind,
    accepts_differences: bool,
) -> Result<Report> {
    attach(run, &report, kind)?;
    let (mut told, mut step) = (Vec::new(), String::new());
    loop {
        for sentence in report.left.iter().chain(&report.notes) {
            if !told.contains(sentence) {
                run.tell(Event::Warning(sentence.clone()));
                told.push(sentence.clone());
            }
        }
        match &report.state {
            State::Starting => {}
            State::Working(now) if *now == step => {}
            State::Working(now) => {
                run.report(now)?;
                step.clone_from(now);
            }
            State::Loaded { differences } if differences.is_empty() || accepts_differences => {
                report.left.extend(differences.clone());
                return Ok(report);
            }
            State::Loaded { differences } => return Err(refuse_differences(differences)),
            State::Refused(blockers) => {
                end(run, &report).await?;
                let blockers = blockers.join(" ");
                return Err(Error::Refused(format!(
                    "not everything can be loaded. {blockers} To go on without that, add --partly."
                )));
            }
            State::Failed(why) => {
                let ended = end(run, &report).await.err().map(|error| format!(" {error}"));
                return Err(Error::Failed(format!("The load has failed: {why}.{}", ended.unwrap_or_default())));
            }
        }
        tokio::time::sleep(POLL).await;
        report = observe(run, &report.name)?;
    }
}

pub(crate) fn observe(run: &Run<'_>, name: &str) -> Result<Report> {
    let gone = "The load is gone. Another command has ended it or swapped it in, or its pod was replaced.";
    Folder::new(&run.primary.site.folder, name)?.observe()?.ok_or_else(|| Error::Failed(gone.to_owned()))
}

/// Refuses a load whose database no longer waits for its name.
pub(crate) fn observe_loaded(run: &Run<'_>, name: &str) -> Result<Report> {
    match observe(run, name)? {
        Report { state: State::Failed(why), .. } => Err(Error::Failed(format!("The load has ended: {why}."))),
        report => Ok(report),
    }
}

/// What it has loaded is dropped, unless it was swapped in.
pub(super) async fn end(run: &Run<'_>, report: &Report) -> Result<()> {
    Ok(control::end(run.primary.site, Some(&report.name)).await?)
}

fn refuse_differences(differences: &[String]) -> Error {
    Error::Refused(format!(
        "the loaded database is not equal to the copy. {} To use it anyway, repeat the command with --accept-differences. \
         To drop it, run look --end.",
        differences.join(" ")
    ))
}
