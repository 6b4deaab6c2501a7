//! `make suites`: checks that the release check leaves no test and no fault out, and that the table names only what exists.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use crate::{
    Error,
    part::{NEXTEST, Part, Set, Work, split},
    process,
};

/// Leaves the tests of each part in a file of the folder `lists`, and returns how many tests and faults there are.
pub(crate) fn check(root: &Path, parts: &[Part], lists: &Path) -> Result<usize, Error> {
    fs::create_dir_all(lists).map_err(Error::file(lists))?;
    let lister = Lister::build(root, lists)?;
    let tests = lister.list_tests("--run-ignored all", "all()")?;
    let mut left_out = &tests | &lister.read_lines(&split("e2e/with/cluster.sh faults --units"))?;
    let (count, mut problems) = (left_out.len(), Vec::new());
    for part in parts {
        let Some(found) = lister.list_part(part)? else { continue };
        let file = lists.join(part.name);
        fs::write(&file, found.iter().map(|line| format!("{line}\n")).collect::<String>())
            .map_err(Error::file(&file))?;
        if found.is_empty() {
            problems.push(format!("the part {} has no test", part.name));
        }
        if part.sets.contains(&Set::Release) {
            left_out.retain(|test| !found.contains(test));
        }
    }
    problems.extend(left_out.iter().map(|test| format!("the release check leaves this out: {test}")));
    let settings = root.join(".config/nextest.toml");
    let settings = fs::read_to_string(&settings).map_err(Error::file(&settings))?;
    let filters = parts.iter().filter_map(Part::tests).map(|tests| tests.filter.as_str()).chain([settings.as_str()]);
    for pattern in filters.flat_map(list_patterns).collect::<BTreeSet<_>>() {
        if lister.list_tests("--run-ignored all --ignore-default-filter", &format!("test(/{pattern}/)"))?.is_empty() {
            problems.push(format!("this pattern matches no test: {pattern}"));
        }
    }
    if problems.is_empty() { Ok(count) } else { Err(Error::Table(problems)) }
}

/// The regular expressions for the names of tests in a filter.
fn list_patterns(filter: &str) -> impl Iterator<Item = &str> {
    filter.split("test(/").skip(1).filter_map(|rest| Some(rest.split_once("/)")?.0))
}

/// Lists tests from one build of all test programs. cargo would take a second for each list.
struct Lister<'a> {
    root: &'a Path,
    metadata: PathBuf,
    programs: PathBuf,
}

impl<'a> Lister<'a> {
    fn build(root: &'a Path, folder: &Path) -> Result<Self, Error> {
        let lister = Self { root, metadata: folder.join("cargo.json"), programs: folder.join("programs.json") };
        let programs = "list --locked --workspace --tests --benches --list-type binaries-only --message-format json";
        for (file, line) in [
            (&lister.metadata, "cargo metadata --locked --format-version 1".to_owned()),
            (&lister.programs, format!("{NEXTEST} {programs}")),
        ] {
            let output = process::read_output(&mut process::build_command(root, &split(&line)))?;
            fs::write(file, output).map_err(Error::file(file))?;
        }
        Ok(lister)
    }

    fn list_part(&self, part: &Part) -> Result<Option<BTreeSet<String>>, Error> {
        match (&part.work, part.build_listing()) {
            (Work::Suite(tests) | Work::EachTest(tests), _) => {
                self.list_tests(&format!("--run-ignored {}", tests.ignored.word()), &tests.filter).map(Some)
            }
            (_, listing) => listing.map(|listing| self.read_lines(&listing.command)).transpose(),
        }
    }

    fn list_tests(&self, options: &str, filter: &str) -> Result<BTreeSet<String>, Error> {
        let mut words = split(&format!("NEXTEST_LOG=error {NEXTEST} list --message-format oneline {options} -E"));
        words.push(filter.to_owned());
        words.push(format!("--cargo-metadata={}", self.metadata.display()));
        words.push(format!("--binaries-metadata={}", self.programs.display()));
        self.read_lines(&words)
    }

    fn read_lines(&self, words: &[String]) -> Result<BTreeSet<String>, Error> {
        let output = process::read_output(&mut process::build_command(self.root, words))?;
        Ok(String::from_utf8_lossy(&output).lines().map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pattern_of_a_filter_is_found() {
        let filter = "binary(/^e2e$/) & (test(/^(a|b)::/) | test(=c) | test(/::d_/))";
        assert_eq!(list_patterns(filter).collect::<Vec<_>>(), ["^(a|b)::", "::d_"]);
    }
}
