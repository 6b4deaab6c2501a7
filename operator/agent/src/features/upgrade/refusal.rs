//! Why pg_upgrade failed, from what it printed and wrote down, short enough for a status.

use std::{fs, path::Path};

use crate::{
    postgres::binaries::list_errors,
    volume::{folders::read_entries, inherited::read_text},
};

/// Lines that are told of each of pg_upgrade's reports.
const REPORTED: usize = 5;
const MAX_CHARS: usize = 800;
/// pg_upgrade stops its server after a failure, so these errors are only a consequence.
const CONSEQUENCES: [&str; 2] = ["due to administrator command", "the database system is "];
/// pg_upgrade finds out that the old server runs by trying to start it. Nobody must take that as advice to delete the file.
const RUNS_ALREADY: &str = "lock file \"postmaster.pid\" already exists";

/// The errors in a log of a server, of pg_dump or of pg_restore.
pub(super) fn read_errors(log: &Path) -> Vec<String> {
    let mut errors = list_errors(&read_text(log));
    errors.retain(|error| !CONSEQUENCES.iter().chain([&RUNS_ALREADY]).any(|words| error.contains(words)));
    errors
}

/// What pg_upgrade wrote down of what is in its way: names of tables, columns, libraries.
pub(super) fn read_reports(folder: &Path, found: &mut Vec<String>) {
    for path in read_entries(folder).into_iter().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            read_reports(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "txt") {
            let text = fs::read_to_string(&path).unwrap_or_default();
            found.extend(text.lines().take(REPORTED).map(|line| line.trim().to_owned()));
        } else if path.extension().is_some_and(|extension| extension == "log") {
            for error in read_errors(&path).into_iter().take(REPORTED) {
                if !found.contains(&error) {
                    found.push(error);
                }
            }
        }
    }
}

/// What it said beside the checks that passed, and what its reports name.
pub(super) fn describe_refusal(printed: &str, reports: &[String]) -> String {
    let is_news = |line: &&str| {
        let is_check = ["Checking ", "Performing ", "failed check:", "---"].iter().any(|word| line.starts_with(word));
        let leads_to_report = ["A list of ", "/", "\"/", "Consult the last", "the probable cause"]
            .iter()
            .any(|word| line.starts_with(word));
        !(line.is_empty() || is_check || leads_to_report || ["Failure, exiting", "*failure*"].contains(line))
    };
    // A step's "ok" can stand on a later line than its name.
    let printed = printed
        .split_once("Performing Upgrade")
        .map_or(printed, |(_, steps)| steps.rsplit_once(" ok\n").map_or(steps, |(_, last)| last));
    let said: Vec<&str> = printed.lines().map(str::trim).filter(is_news).filter(|line| !is_ok(line)).collect();
    let named = if reports.is_empty() { String::new() } else { format!(" ({})", reports.join("; ")) };
    format!("{}{named}", said.join(" ")).chars().take(MAX_CHARS).collect()
}

fn is_ok(line: &str) -> bool {
    line == "ok" || line.ends_with(" ok")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_says_what_is_in_the_way_and_where() {
        let printed = "Performing Consistency Checks\n-----------------------------\nChecking cluster versions      ok\n\
                       Checking for incompatible \"aclitem\" data type     fatal\n\n\
                       Your installation contains the \"aclitem\" data type in user tables.\nYou can drop the\nproblem columns.\n\n\
                       A list of the problem columns is in the file:\n    /run/x/tables_using_aclitem.txt\n\nFailure, exiting\n";
        let reports = ["In database: shop".to_owned(), "public.t.b".to_owned()];
        assert_eq!(
            describe_refusal(printed, &reports),
            "Your installation contains the \"aclitem\" data type in user tables. You can drop the problem columns. \
             (In database: shop; public.t.b)"
        );
    }
}
