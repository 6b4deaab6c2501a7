//! The report of a soak: its figures, and the result of each check. No I/O.

use std::fmt::Write as _;

use pgherd_e2e::Result;

#[derive(Default)]
pub(crate) struct Report {
    pub(crate) tables: Vec<String>,
    /// What each check claims, and the problems that it found.
    checks: Vec<(String, Vec<String>)>,
}

impl Report {
    /// A check that could not be made has failed.
    pub(crate) fn add(&mut self, check: &str, problems: Result<Vec<String>>) {
        self.checks.push((check.to_owned(), problems.unwrap_or_else(|error| vec![error.to_string()])));
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.checks.iter().all(|(_, problems)| problems.is_empty())
    }

    pub(crate) fn render(&self, seed: u64) -> String {
        let mut text = format!("\n{}\n", self.tables.join("\n"));
        for (check, problems) in &self.checks {
            let _ = writeln!(text, "seed {seed} {}: {check}", if problems.is_empty() { "passed" } else { "FAILED" });
            for problem in problems {
                let _ = writeln!(text, "    {problem}");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_and_an_error_each_fail_the_soak() {
        for outcome in [Ok(vec!["it broke".to_owned()]), Err("it broke".into())] {
            let mut report = Report::default();
            report.add("first", Ok(Vec::new()));
            assert!(report.has_passed());
            report.add("second", outcome);
            assert!(!report.has_passed());
            assert!(report.render(3).ends_with("seed 3 passed: first\nseed 3 FAILED: second\n    it broke\n"));
        }
    }
}
