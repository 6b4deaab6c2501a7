//! Starts the calling test again in a process of its own, for the few tests that need other variables or a mount. Linux only.

use std::{
    env,
    fs::{self, File},
    process::Command,
};

const IS_SECOND_RUN: &str = "PGHERD_TEST_SECOND_RUN";
/// The test program is passed on as the standard input, because its folder may be closed to this user.
const PROGRAM: &str = "/proc/self/fd/0";

/// This process was started by one of the functions here.
#[must_use]
pub fn is_second_run() -> bool {
    env::var_os(IS_SECOND_RUN).is_some()
}

/// Runs the test with these variables, and fails if that run fails. Returns what it has printed.
pub fn run_with(variables: &[(&str, String)]) -> String {
    run(Command::new(PROGRAM), variables)
}

/// The same after `mount` with these arguments. Only that run sees the mount, and it needs no root.
pub fn run_with_mount(arguments: &[&str], variables: &[(&str, String)]) -> String {
    let mut command = Command::new("unshare");
    if !nix::unistd::geteuid().is_root() {
        command.args(["--map-current-user", "--keep-caps"]);
    }
    let script = r#"mount "${@:1:$0}" && exec "${@:$0+1}""#;
    command.args(["--mount", "bash", "-c", script, &arguments.len().to_string()]).args(arguments).arg(PROGRAM);
    run(command, variables)
}

fn run(mut command: Command, variables: &[(&str, String)]) -> String {
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    command.args(["--exact", &test, "--include-ignored", "--nocapture"]);
    command.env(IS_SECOND_RUN, "1").envs(variables.iter().cloned()).stdin(File::open("/proc/self/exe").unwrap());
    // A server that a failed test leaves behind would keep a pipe open.
    let log = tempfile::NamedTempFile::new().unwrap();
    command.stdout(log.as_file().try_clone().unwrap()).stderr(log.as_file().try_clone().unwrap());
    let status = command.status().unwrap();
    let printed = String::from_utf8_lossy(&fs::read(log.path()).unwrap()).into_owned();
    print!("{printed}");
    assert!(status.success() && printed.contains(" 1 passed"), "{test} did not pass in its second process");
    printed
}
