//! `pgherd check-store`: whether an object store does what pgherd needs, as a table.

use std::{io::Write, process::ExitCode};

use pgherd_backup::store::{Finding, ObjectStore, Tried, check_store as try_store};
use serde_json::json;

use super::{CheckStoreArgs, CommandResult, Unused, print};
use crate::commands::process::build_runtime;

/// `pgherd check-store`: ends with 1 where pgherd can't work with the store.
///
/// # Errors
/// What kept it from trying, for standard error.
pub fn check_store(CheckStoreArgs { store: args, json }: &CheckStoreArgs) -> CommandResult {
    args.location.warn_of("check-store", &[Unused::SystemId, Unused::BackupId, Unused::Recipients, Unused::Identity]);
    let location = if args.instance { args.read_location()? } else { args.location.read_open()?.cluster };
    args.lower_priority()?;
    let parts = [location.store.prefix.trim_matches('/'), location.cluster.as_str()];
    let prefix: String = parts.iter().filter(|part| !part.is_empty()).map(|part| format!("{part}/")).collect();
    let tried = build_runtime()?.block_on(async {
        let store = ObjectStore::connect(&location.store).await?;
        Ok::<_, Box<dyn std::error::Error>>(try_store(&store, &prefix).await)
    })?;
    if *json {
        let describe = |tried: &Tried| {
            let (word, more) = describe(&tried.finding);
            json!({"what": tried.what, "result": word.to_lowercase(), "message": more})
        };
        print(&tried.iter().map(describe).collect())?;
    } else {
        write!(std::io::stdout().lock(), "{}", render(&tried))?;
    }
    let usable = !tried.iter().any(|tried| matches!(tried.finding, Finding::Fails(_)));
    if !usable {
        eprintln!("pgherd: this store can't be used as it is");
    }
    Ok(if usable { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn describe(finding: &Finding) -> (&'static str, Option<&String>) {
    match finding {
        Finding::Works => ("works", None),
        Finding::Otherwise(how) => ("lacks", Some(how)),
        Finding::Fails(why) => ("FAILS", Some(why)),
    }
}

fn render(tried: &[Tried]) -> String {
    let width = tried.iter().map(|tried| tried.what.len()).max().unwrap_or_default();
    let line = |Tried { what, finding }: &Tried| {
        let (word, more) = describe(finding);
        format!("{what:width$}  {word}{}\n", more.map_or(String::new(), |more| format!("  {more}")))
    };
    tried.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_try_is_a_line_that_says_what_came_of_it() {
        let tried = |what, finding| Tried { what, finding };
        let text = render(&[
            tried("list", Finding::Works),
            tried("replace", Finding::Otherwise("how".to_owned())),
            tried("read", Finding::Fails("why".to_owned())),
        ]);
        assert_eq!(text, "list     works\nreplace  lacks  how\nread     FAILS  why\n");
    }
}
