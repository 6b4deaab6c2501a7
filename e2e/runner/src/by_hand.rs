//! Runs whole parts on the terminal, for `make test` and the other everyday verbs. It records nothing.

use std::{env, path::Path, time::Instant};

use crate::{
    Error,
    part::{Part, split},
    process::{self, SKIPPED},
};

/// Runs a part after its needs, and adds the `arguments` to its command. Returns false if it has failed.
pub(crate) fn run_part(root: &Path, part: &Part, arguments: &[String]) -> Result<bool, Error> {
    let run = |words: &[String]| {
        let variables = part.variables.iter().copied().filter(|(name, _)| env::var_os(name).is_none());
        process::run(process::build_command(root, words).envs(variables))
    };
    println!("\n==> the part {}", part.name);
    let begun = Instant::now();
    let is_prepared = part.needs.is_empty() || run(&split(&format!("make {}", part.needs.join(" "))))?.success();
    let code = if is_prepared { run(&[&part.build_whole(), arguments].concat())?.code() } else { None };
    let word = match code {
        Some(0) => "passed",
        Some(SKIPPED) => "skipped",
        _ => "FAILED",
    };
    println!("    the part {}: {word} after {}s", part.name, begun.elapsed().as_secs());
    Ok(matches!(code, Some(0 | SKIPPED)))
}
