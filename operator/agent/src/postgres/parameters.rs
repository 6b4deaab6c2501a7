//! The user's parameters, before any configuration has them: what would harm a cluster is left out, and PostgreSQL itself is asked whether
//! it would start with the others. A running server passes over a value that it does not take; its next start fails by it, on one instance
//! after the other.

mod start;

use std::{collections::BTreeMap, ffi::OsStr, fs, io};

use pgherd_core::{
    agent_api::InstanceConfig,
    postgres::{
        harmful::{Settled, settle_parameters},
        parameters::render_parameters,
        wal_size::parse_segment_bytes,
    },
};

use self::start::Candidate;
use crate::{
    base::{causes::describe_chain, layout::Layout, status_board::Board},
    postgres::binaries::{Binaries, ProgramError},
    volume::stored::{Stored, write_record},
};

type Parameters = BTreeMap<String, String>;

/// Why PostgreSQL could not be asked.
#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error("writing the parameters to check")]
    Write(#[source] io::Error),
    #[error("postgres -C fails for every parameter: {0}")]
    Useless(String),
}

/// The configuration with parameters that PostgreSQL starts with: one that it refuses keeps the value that was accepted last, or is left
/// out where there is none. What is refused is shown on the board. Where PostgreSQL can't be asked nothing is changed: a start says then
/// what is wrong.
pub async fn accept_parameters(layout: &Layout, board: &Board, config: InstanceConfig) -> InstanceConfig {
    let record = layout.accepted_parameters();
    let before: Parameters = Stored::read(&record).found().unwrap_or_default();
    let Settled { parameters, changed } = settle_parameters(&config.parameters, config.instances);
    let Sorted { accepted, refused } = match sort(layout, &parameters, &before).await {
        Ok(sorted) => sorted,
        Err(error) => {
            tracing::warn!(error = %describe_chain(&error), "failed to check the parameters; going on with them as they are");
            Sorted { accepted: parameters, refused: Vec::new() }
        }
    };
    let changed = changed.into_iter().map(|changed| format!("{}: {}; {}", changed.name, changed.why, changed.fix));
    let refused = changed.chain(refused).collect();
    if before != accepted
        && let Err(error) = write_record(&record, &accepted)
    {
        tracing::warn!(error = %describe_chain(&error), "failed to save the accepted parameters");
    }
    board.update(|status| status.refused_parameters = refused);
    InstanceConfig { parameters: accepted, ..config }
}

struct Sorted {
    /// What the server runs with.
    accepted: Parameters,
    /// Names with PostgreSQL's words.
    refused: Vec<String>,
}

async fn sort(layout: &Layout, wanted: &Parameters, before: &Parameters) -> Result<Sorted, CheckError> {
    let binaries = Binaries::observe()?;
    let folder = layout.run.join("parameters");
    let control = fs::read(layout.pgdata.join("global/pg_control")).ok();
    let segment_bytes = control.and_then(|control| parse_segment_bytes(&control));
    let ask = async |parameters: &Parameters| {
        let candidate = Candidate {
            binaries: &binaries,
            folder: &folder,
            extensions: &layout.extensions,
            parameters,
            segment_bytes,
        };
        find_reason(candidate).await
    };
    if ask(wanted).await?.is_none() {
        return Ok(Sorted { accepted: wanted.clone(), refused: Vec::new() });
    }
    if let Some(why) = ask(&Parameters::new()).await? {
        return Err(CheckError::Useless(why));
    }
    // One more at a time: unknown names hide wrong values, and no text has to be understood. Each with those before it, since some must go
    // with each other.
    let mut sorted = Sorted { accepted: Parameters::new(), refused: Vec::new() };
    for (name, value) in wanted {
        let with_it = add(&sorted.accepted, name, value);
        let Some(why) = ask(&with_it).await? else {
            sorted.accepted = with_it;
            continue;
        };
        sorted.refused.push(explain_refusal(name, &why));
        // By another version of PostgreSQL, perhaps.
        if let Some(value) = before.get(name) {
            let with_it = add(&sorted.accepted, name, value);
            if ask(&with_it).await?.is_none() {
                sorted.accepted = with_it;
            }
        }
    }
    Ok(sorted)
}

/// The official images lack names that older systems and managed services know.
fn explain_refusal(name: &str, why: &str) -> String {
    match name {
        "timezone" | "log_timezone" => format!(
            "{name}: {why}; use a name from pg_timezone_names, such as America/New_York: Debian 13 images lack old names like US/Eastern"
        ),
        _ => format!("{name}: {why}"),
    }
}

fn add(parameters: &Parameters, name: &str, value: &str) -> Parameters {
    let mut all = parameters.clone();
    all.insert(name.to_owned(), value.to_owned());
    all
}

/// Why PostgreSQL does not start with these; None where it does.
async fn find_reason(candidate: Candidate<'_>) -> Result<Option<String>, CheckError> {
    let Candidate { binaries, folder, parameters, .. } = candidate;
    fs::create_dir_all(folder).map_err(CheckError::Write)?;
    fs::write(folder.join("postgresql.conf"), render_parameters(parameters)).map_err(CheckError::Write)?;
    fs::write(folder.join("postgresql.auto.conf"), "").map_err(CheckError::Write)?;
    // It reads the configuration, says one value and ends: it takes no lock and looks at no data.
    let args = [OsStr::new("-D"), folder.as_os_str(), OsStr::new("-C"), OsStr::new("data_directory")];
    let output = binaries.output("postgres", &args, &[]).await?;
    if !output.status.success() {
        return Ok(Some(parse_reason(&String::from_utf8_lossy(&output.stderr))));
    }
    Ok(candidate.find_blocker().await?)
}

/// The reason, its detail and its hint, without the places that they are followed by.
fn parse_reason(log: &str) -> String {
    let said = |severity: &str| {
        let (_, text) = log.lines().find_map(|line| line.split_once(severity))?;
        Some(text.split(" in file \"").next().unwrap_or(text).trim().to_owned())
    };
    let reason = said(" LOG:  ").or_else(|| said(" FATAL:  "));
    let all: Vec<String> = [reason, said(" DETAIL:  "), said(" HINT:  ")].into_iter().flatten().collect();
    if all.is_empty() { log.trim().chars().take(200).collect() } else { all.join("; ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_told_with_its_hint_and_without_the_candidates_place() {
        let unit = "2026-11-30 07:36:04.287 GMT [27599] LOG:  invalid value for parameter \"work_mem\": \"12 potatoes\"\n\
                    2026-11-30 07:36:04.287 GMT [27599] HINT:  Valid units for this parameter are \"B\" and \"kB\".\n\
                    2026-11-30 07:36:04.287 GMT [27599] FATAL:  configuration file \"/run/p/postgresql.conf\" contains errors\n";
        let told = "invalid value for parameter \"work_mem\": \"12 potatoes\"; Valid units for this parameter are \"B\" and \"kB\".";
        assert_eq!(parse_reason(unit), told);
        let unknown = "t GMT [1] LOG:  unrecognized configuration parameter \"no_such\" in file \"/run/p/postgresql.conf\" line 2\n\
                       t GMT [1] FATAL:  configuration file \"/run/p/postgresql.conf\" contains errors\n";
        assert_eq!(parse_reason(unknown), "unrecognized configuration parameter \"no_such\"");
        assert_eq!(parse_reason("postgres: not found\n"), "postgres: not found");
    }

    #[test]
    fn an_unknown_time_zone_is_told_with_what_to_write() {
        assert!(
            explain_refusal("timezone", "invalid").starts_with("timezone: invalid; use a name from pg_timezone_names")
        );
        assert_eq!(explain_refusal("work_mem", "invalid"), "work_mem: invalid");
    }
}
