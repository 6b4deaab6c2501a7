//! Starts the commands of the table, and stops them with all their children.

use std::{
    fs::File,
    io,
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use nix::{
    errno::Errno,
    sys::signal::{Signal, killpg},
    unistd::Pid,
};

use crate::Error;

/// How often the runner looks at a command.
pub(crate) const POLL: Duration = Duration::from_millis(100);
/// How long a command may clean up before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// With this exit code, a command says that it can't run on this machine. Its last line says why.
pub(crate) const SKIPPED: i32 = 77;

/// A command that runs in the checkout's root, from which `env` also resolves a relative path.
pub(crate) fn build_command(root: &Path, words: &[String]) -> Command {
    let mut command = Command::new("env");
    command.args(words).current_dir(root);
    command
}

/// Runs a command on the terminal.
pub(crate) fn run(command: &mut Command) -> Result<ExitStatus, Error> {
    command.status().map_err(|source| Error::Process { command: describe(command), source })
}

/// Returns what a command has printed. Its errors go to the terminal.
pub(crate) fn read_output(command: &mut Command) -> Result<Vec<u8>, Error> {
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|source| Error::Process { command: describe(command), source })?;
    match output.status {
        status if status.success() => Ok(output.stdout),
        status => Err(Error::Command { command: describe(command), status }),
    }
}

fn describe(command: &Command) -> String {
    let words = [command.get_program()].into_iter().chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}

/// A command in a process group of its own.
pub(crate) struct Running {
    child: Child,
    description: String,
}

impl Running {
    /// The output goes to files. A server that a test leaves behind would keep a pipe open for ever.
    pub(crate) fn start(mut command: Command, output: File, errors: File) -> Result<Self, Error> {
        let description = describe(&command);
        match command.stdin(Stdio::null()).stdout(output).stderr(errors).process_group(0).spawn() {
            Ok(child) => Ok(Self { child, description }),
            Err(source) => Err(Error::Process { command: description, source }),
        }
    }

    pub(crate) fn observe_exit(&mut self) -> Result<Option<ExitStatus>, Error> {
        self.child.try_wait().map_err(|source| self.describe_error(source))
    }

    /// Asks the whole group to end, and kills what has not ended in time.
    pub(crate) fn stop(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + STOP_TIMEOUT;
        self.signal(Some(Signal::SIGTERM))?;
        while (self.observe_exit()?.is_none() || self.signal(None)?) && Instant::now() < deadline {
            thread::sleep(POLL);
        }
        self.signal(Some(Signal::SIGKILL))?;
        self.child.wait().map(drop).map_err(|source| self.describe_error(source))
    }

    /// Returns whether the group still has a process.
    fn signal(&self, signal: Option<Signal>) -> Result<bool, Error> {
        match killpg(Pid::from_raw(self.child.id().cast_signed()), signal) {
            Ok(()) => Ok(true),
            Err(Errno::ESRCH) => Ok(false),
            Err(errno) => Err(self.describe_error(errno.into())),
        }
    }

    fn describe_error(&self, source: io::Error) -> Error {
        Error::Process { command: self.description.clone(), source }
    }
}

/// An error of the runner must not leave tests running.
impl Drop for Running {
    fn drop(&mut self) {
        if matches!(self.observe_exit(), Ok(None))
            && let Err(error) = self.stop()
        {
            eprintln!("error: {error}");
        }
    }
}
