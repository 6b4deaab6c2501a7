//! Runs real checks in a small checkout, whose units are lines of a script.

use std::{
    os::unix::fs::PermissionsExt,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use tempfile::TempDir;

use super::*;
use crate::{
    part::{Work, minutes},
    plan::State,
    process::POLL,
    record::UnitVerdict,
    summary::CheckOutcome,
};

/// Its units are `a`, `b` and `c`. The file `state/UNIT` can make one fail, hang or crash.
const PROGRAM: &str = r#"#!/bin/sh
[ "$1" != --units ] || { printf 'a\nb\nc\n'; exit; }
results=$2
shift 2
say() { echo "{\"type\": \"test\", \"event\": \"$1\", \"name\": \"$unit\"}" >>"$results"; }
trap 'say failed; exit 1' TERM
for unit; do
  say started
  printf %s "$unit" >>state/ran
  case $(cat "state/$unit") in
    fail) say failed ;;
    hang) touch state/hangs; sleep 600 ;;
    crash) exit 9 ;;
    *) say ok ;;
  esac
done
"#;
const MAKEFILE: &str = "test-programs: ; @test ! -e state/broken\ncluster-down: ; @printf - >>state/ran\n";

struct Checkout {
    folder: TempDir,
    is_interrupted: Arc<AtomicBool>,
}

impl Checkout {
    fn new() -> Self {
        let checkout = Self { folder: TempDir::new().unwrap(), is_interrupted: Arc::default() };
        for (name, text) in [
            ("program", PROGRAM),
            ("skip", "#!/bin/sh\necho 'skipped: no such store'\nexit 77\n"),
            ("e2e/with/cluster.sh", "#!/bin/sh\nexec \"$@\"\n"),
            ("Makefile", MAKEFILE),
            (".gitignore", "state\n"),
        ] {
            checkout.write(name, text);
        }
        assert!(Command::new("git").args(["init", "--quiet"]).arg(checkout.folder.path()).status().unwrap().success());
        checkout
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        // A script that this process has open for writing could not be started after another test's fork.
        let script = r#"printf %s "$1" >"$2""#;
        assert!(Command::new("sh").args(["-c", script, "sh", text]).arg(&path).status().unwrap().success());
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Returns the summary, and the units that have started. A dash stands for `make cluster-down`.
    fn check(&self, parts: &[Part]) -> (Summary, String) {
        self.check_within(parts, minutes(100))
    }

    fn check_within(&self, parts: &[Part], time: Duration) -> (Summary, String) {
        self.write("state/ran", "");
        let root = self.folder.path();
        let steps = Steps {
            root: root.to_owned(),
            logs: root.join("state/logs"),
            deadline: Instant::now() + time,
            is_interrupted: Arc::clone(&self.is_interrupted),
        };
        let summary = Check::new(steps).run(&parts.iter().collect::<Vec<_>>()).unwrap();
        (summary, fs::read_to_string(root.join("state/ran")).unwrap())
    }

    fn read_verdict(&self, unit: &str) -> Option<UnitVerdict> {
        let record = RecordFile::in_checkout(self.folder.path()).read().unwrap();
        record.get(&Unit::new("letters", unit)).map(|entry| entry.verdict)
    }
}

fn letters() -> [Part; 1] {
    [Part::new("letters", &[], 1, Work::Program { name: "./program", arguments: "" })]
}

#[test]
fn a_second_check_runs_nothing_until_the_code_changes() {
    let checkout = Checkout::new();
    let (summary, ran) = checkout.check(&letters());
    assert_eq!((summary.outcome(), ran.as_str()), (CheckOutcome::Passed, "abc"));
    checkout.write("README.md", "A page.");
    assert_eq!(checkout.check(&letters()).1, "");
    checkout.write("code.rs", "fn main() {}");
    let (summary, ran) = checkout.check_within(&letters(), Duration::ZERO);
    assert_eq!(
        (summary.outcome(), summary.count(State::PassedEarlier), ran.as_str()),
        (CheckOutcome::Incomplete, 3, "")
    );
    assert_eq!(checkout.check(&letters()).1, "abc");
}

#[test]
fn a_failure_fails_the_check_and_a_later_pass_is_shown_as_flaky() {
    let checkout = Checkout::new();
    checkout.write("state/b", "fail");
    let (summary, ran) = checkout.check(&letters());
    assert_eq!((summary.outcome(), summary.count(State::Passed), ran.as_str()), (CheckOutcome::Failed, 2, "abc"));
    checkout.write("state/b", "pass");
    let (summary, ran) = checkout.check(&letters());
    assert_eq!(ran, "b");
    assert!(summary.to_string().contains("flaky    letters: b"), "{summary}");
}

#[test]
fn a_failed_unit_runs_again_in_less_time_than_its_whole_part_needs() {
    let (checkout, parts) = (Checkout::new(), letters().map(|part| Part { cost: minutes(30), ..part }));
    checkout.write("state/b", "fail");
    checkout.check(&parts);
    assert_eq!(checkout.check_within(&parts, minutes(20)).1, "b");
}

#[test]
fn an_interrupted_check_resumes_with_the_unit_that_was_running() {
    let (checkout, parts) = (Checkout::new(), letters().map(|part| part.on(Cluster::Shared)));
    checkout.write("state/b", "hang");
    let (summary, ran) = thread::scope(|scope| {
        let check = scope.spawn(|| checkout.check(&parts));
        while !check.is_finished() && !checkout.folder.path().join("state/hangs").try_exists().unwrap() {
            thread::sleep(POLL);
        }
        checkout.is_interrupted.store(true, Ordering::Relaxed);
        check.join().unwrap()
    });
    assert_eq!((summary.outcome(), ran.as_str()), (CheckOutcome::Incomplete, "-ab-"));
    assert_eq!(["a", "b"].map(|unit| checkout.read_verdict(unit)), [Some(UnitVerdict::Passed), None]);
    checkout.is_interrupted.store(false, Ordering::Relaxed);
    checkout.write("state/b", "pass");
    let (summary, ran) = checkout.check(&parts);
    assert_eq!((summary.outcome(), ran.as_str()), (CheckOutcome::Passed, "-bc-"));
}

#[test]
fn a_unit_that_hangs_or_crashes_fails_and_the_others_run_on_a_new_cluster() {
    for trouble in ["hang", "crash"] {
        let checkout = Checkout::new();
        checkout.write("state/b", trouble);
        let parts = letters().map(|part| Part { limit: Duration::from_secs(5), ..part.on(Cluster::Shared) });
        let (summary, ran) = checkout.check(&parts);
        assert_eq!((summary.count(State::Passed), ran.as_str()), (2, "-ab-c-"), "{trouble}");
        assert_eq!(checkout.read_verdict("b"), Some(UnitVerdict::Failed));
    }
}

#[test]
fn a_skipped_part_is_no_pass() {
    let parts =
        [("good", "true"), ("store", "./skip")].map(|(name, line)| Part::new(name, &[], 1, Work::Command(line)));
    let (summary, _) = Checkout::new().check(&parts);
    assert_eq!((summary.outcome(), summary.count(State::Passed)), (CheckOutcome::Incomplete, 1));
    assert!(summary.to_string().contains("skipped  store (no such store)"), "{summary}");
}

#[test]
fn a_command_that_reports_no_unit_is_no_pass() {
    let checkout = Checkout::new();
    checkout.write("program", "#!/bin/sh\necho a\n");
    let (summary, _) = checkout.check(&letters());
    assert_eq!((summary.outcome(), summary.count(State::NeverRun)), (CheckOutcome::Failed, 1));
}

#[test]
fn a_broken_build_fails_the_check_and_keeps_the_record() {
    let checkout = Checkout::new();
    checkout.check(&letters());
    checkout.write("state/broken", "");
    let (summary, ran) = checkout.check(&letters());
    assert_eq!((summary.outcome(), summary.count(State::Passed), ran.as_str()), (CheckOutcome::Failed, 3, ""));
}
