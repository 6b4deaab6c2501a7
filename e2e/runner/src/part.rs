//! What a row of the table says, and the command lines that follow from it. No I/O.

use std::{path::Path, time::Duration};

use crate::{Error, record::Unit};

pub(crate) const NEXTEST: &str = "e2e/run/nextest.sh";

/// A selection of parts that a verb of `make` runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Set {
    /// What `make test` runs before it starts Kubernetes.
    Quick,
    /// What `make test` runs on Kubernetes.
    Main,
    /// What `make test-more` runs.
    More,
    /// What `make release-check` runs.
    Release,
}

/// How a part uses the local Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cluster {
    Unused,
    /// The part leaves the cluster usable for the next one.
    Shared,
    /// The cluster is taken down before and after the part.
    Own,
}

/// Which of the tests with `#[ignore]` run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ignored {
    LeftOut,
    Included,
    Only,
}

impl Ignored {
    /// The value of nextest's flag `--run-ignored`.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::LeftOut => "default",
            Self::Included => "all",
            Self::Only => "only",
        }
    }
}

/// How to learn the names of a part's tests or faults.
pub(crate) struct Listing {
    /// The goal of `make` that must come first.
    pub(crate) need: &'static str,
    /// Prints one on each line.
    pub(crate) command: Vec<String>,
}

/// Tests that nextest runs.
#[derive(Clone, Debug)]
pub(crate) struct Tests {
    /// The arguments that choose the test programs. `--benches` stands for those that plain `cargo test` leaves out.
    pub(crate) programs: &'static str,
    pub(crate) ignored: Ignored,
    /// A filter in nextest's language.
    pub(crate) filter: String,
}

/// What a part runs, and what its units are. The release check records one result for each unit.
#[derive(Clone, Debug)]
pub(crate) enum Work {
    /// A command, which is one unit.
    Command(&'static str),
    /// Quick tests, which together are one unit.
    Suite(Tests),
    /// Slow tests, each of which is a unit.
    EachTest(Tests),
    /// A program that prints its units for `--units ARGUMENTS`, and runs some for `--results FILE UNITS`.
    Program { name: &'static str, arguments: &'static str },
}

/// A row of the table.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) name: &'static str,
    pub(crate) sets: &'static [Set],
    /// About how long the whole part takes on two cores, without its needs.
    pub(crate) cost: Duration,
    /// A unit that takes longer has failed.
    pub(crate) limit: Duration,
    pub(crate) work: Work,
    /// The goals of `make` that must come first.
    pub(crate) needs: Vec<&'static str>,
    /// The scripts of `e2e/with` that the command runs in, the outermost first.
    pub(crate) wrappers: Vec<&'static str>,
    /// Variables for the needs and the command. In a run by hand, the caller's own values win.
    pub(crate) variables: Vec<(&'static str, &'static str)>,
    /// Further arguments for `cargo nextest run`.
    pub(crate) options: &'static str,
    /// How many tests or seeds run at the same time.
    pub(crate) together: u32,
    pub(crate) cluster: Cluster,
    /// A change of the manual outdates the results.
    pub(crate) reads_pages: bool,
}

pub(crate) const fn minutes(count: u64) -> Duration {
    Duration::from_secs(count * 60)
}

impl Part {
    pub(crate) fn new(name: &'static str, sets: &'static [Set], cost_minutes: u64, work: Work) -> Self {
        let (limit, together) = match work {
            Work::Command(_) => (minutes(10 + 3 * cost_minutes), 1),
            // Many tests wait for a server, so more of them run than there are processors.
            Work::Suite(_) => (minutes(10 + 3 * cost_minutes), 4),
            // This is longer than nextest's own limit for a test, which tells more about a failure.
            Work::EachTest(_) => (minutes(65), 4),
            Work::Program { .. } => (minutes(30), 1),
        };
        Self {
            name,
            sets,
            cost: minutes(cost_minutes),
            limit,
            work,
            needs: Vec::new(),
            wrappers: Vec::new(),
            variables: Vec::new(),
            options: "",
            together,
            cluster: Cluster::Unused,
            reads_pages: false,
        }
    }

    pub(crate) fn needs(mut self, goals: &'static str) -> Self {
        self.needs.extend(goals.split_whitespace());
        self
    }

    pub(crate) fn with(mut self, wrapper: &'static str) -> Self {
        self.wrappers.push(wrapper);
        self
    }

    pub(crate) fn variable(mut self, name: &'static str, value: &'static str) -> Self {
        self.variables.push((name, value));
        self
    }

    pub(crate) fn options(self, options: &'static str) -> Self {
        Self { options, ..self }
    }

    pub(crate) fn together(self, together: u32) -> Self {
        Self { together, ..self }
    }

    pub(crate) fn on(self, cluster: Cluster) -> Self {
        Self { cluster, ..self }
    }

    pub(crate) fn reading_pages(self) -> Self {
        Self { reads_pages: true, ..self }
    }

    pub(crate) fn is_one_unit(&self) -> bool {
        matches!(self.work, Work::Command(_) | Work::Suite(_))
    }

    pub(crate) fn tests(&self) -> Option<&Tests> {
        match &self.work {
            Work::Suite(tests) | Work::EachTest(tests) => Some(tests),
            Work::Command(_) | Work::Program { .. } => None,
        }
    }

    pub(crate) fn build_listing(&self) -> Option<Listing> {
        match &self.work {
            Work::Command(_) => None,
            Work::Suite(tests) | Work::EachTest(tests) => Some(Listing {
                need: "test-packages",
                command: build_nextest("list --message-format oneline", tests, &tests.filter),
            }),
            Work::Program { name, arguments } => Some(Listing {
                need: "test-programs",
                command: split(&format!("e2e/with/cluster.sh {name} --units {arguments}")),
            }),
        }
    }

    /// Reads a listing. nextest prints the program before each test, but a unit keeps its name if it moves to another program.
    pub(crate) fn parse_units(&self, listing: &str) -> Result<Vec<Unit>, Error> {
        let mut units = Vec::new();
        for unit in listing.lines().filter_map(|line| Some(Unit::new(self.name, line.split_whitespace().last()?))) {
            if units.contains(&unit) {
                return Err(Error::RepeatedUnit { part: self.name, unit: unit.name });
            }
            units.push(unit);
        }
        Ok(units)
    }

    /// The command that runs the whole part.
    pub(crate) fn build_whole(&self) -> Vec<String> {
        self.wrap(match &self.work {
            Work::Command(command) => split(command),
            Work::Suite(tests) | Work::EachTest(tests) => self.build_tests(tests, &tests.filter),
            Work::Program { name, arguments } => split(&format!("{name} {arguments}")),
        })
    }

    /// The command that runs some units, and appends to the file `results` when each of them starts and ends.
    pub(crate) fn build_units(&self, units: &[&str], results: &Path) -> Vec<String> {
        let results = results.display().to_string();
        match &self.work {
            Work::Command(_) | Work::Suite(_) => self.build_whole(),
            Work::EachTest(tests) => {
                let chosen: Vec<_> = units.iter().map(|unit| format!("test(={unit})")).collect();
                let run = self.build_tests(tests, &format!("({}) & ({})", tests.filter, chosen.join(" | ")));
                self.wrap([vec!["env".to_owned(), format!("PGHERD_RESULTS={results}")], run].concat())
            }
            Work::Program { name, .. } => {
                let arguments = [&[*name, "--results", &results], units].concat();
                self.wrap(arguments.into_iter().map(str::to_owned).collect())
            }
        }
    }

    fn build_tests(&self, tests: &Tests, filter: &str) -> Vec<String> {
        let mut command = build_nextest("run --no-tests fail", tests, filter);
        command.extend(split(self.options));
        // With a variable instead of a flag, a developer can still add `--test-threads` or `--no-capture`.
        [split(&format!("env NEXTEST_TEST_THREADS={}", self.together)), command].concat()
    }

    fn wrap(&self, command: Vec<String>) -> Vec<String> {
        self.wrappers.iter().flat_map(|wrapper| split(&format!("e2e/with/{wrapper}"))).chain(command).collect()
    }
}

fn build_nextest(verb: &str, tests: &Tests, filter: &str) -> Vec<String> {
    let (programs, ignored) = (tests.programs, tests.ignored.word());
    let mut command = split(&format!("{NEXTEST} {verb} --locked --workspace {programs} --run-ignored {ignored} -E"));
    command.push(filter.to_owned());
    command
}

pub(crate) fn split(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}
