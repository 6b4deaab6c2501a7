//! The programs of this image, for pg_upgrade in a container of another one. It finds a folder with a script for each. A script hands its arguments over a unix
//! socket, and gets back what the program printed.

use std::{
    fs,
    io::{self, BufRead, BufReader, Write},
    os::unix::{
        fs::PermissionsExt,
        net::{UnixListener, UnixStream},
    },
    path::{Path, PathBuf},
    process::{Command, ExitCode, Output, Stdio},
    thread::JoinHandle,
};

use serde::{Deserialize, Serialize};

use crate::{
    base::file_work::remove_stale,
    postgres::binaries::{Binaries, ProgramError},
};

/// What pg_upgrade calls of the former version.
const PROGRAMS: [&str; 4] = ["postgres", "pg_ctl", "pg_controldata", "pg_resetwal"];
const SOCKET: &str = "former.sock";
/// What a shell says of a program that it can't start.
const NOT_STARTED: u8 = 126;
const KILLED: u8 = 125;

/// A program that is to be run, or none: then no more are.
#[derive(Debug, Serialize, Deserialize)]
struct Call {
    program: Option<String>,
    arguments: Vec<String>,
    folder: PathBuf,
}

/// How it ended.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Answer {
    code: u8,
    stdout: String,
    stderr: String,
}

/// What pg_upgrade takes for the former version's folder of programs.
#[must_use]
pub fn bin(folder: &Path) -> PathBuf {
    folder.join("former")
}

/// Runs what the scripts ask for.
pub struct FormerPrograms {
    folder: PathBuf,
    thread: JoinHandle<()>,
}

impl FormerPrograms {
    /// Makes the scripts, and runs programs for them until [`Self::end`].
    ///
    /// # Errors
    /// If that can't be done in this folder, or the image has no PostgreSQL.
    pub fn serve(folder: &Path) -> Result<Self, Box<dyn std::error::Error>> {
        let (binaries, executable) = (Binaries::observe()?, std::env::current_exe()?);
        fs::create_dir_all(bin(folder))?;
        for name in PROGRAMS {
            let path = bin(folder).join(name);
            fs::write(&path, render_script(&executable, folder, name))?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        }
        let socket = folder.join(SOCKET);
        remove_stale(&socket)?;
        let listener = UnixListener::bind(&socket)?;
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                match answer(&binaries, stream) {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) => tracing::warn!(error = %error, "failed to run a program for pg_upgrade"),
                }
            }
        });
        Ok(Self { folder: folder.to_owned(), thread })
    }

    /// No more programs are needed.
    pub fn end(self) {
        let told = ask(&self.folder, &Call { program: None, arguments: Vec::new(), folder: PathBuf::new() });
        if told.is_ok() {
            let _ = self.thread.join();
        }
    }
}

fn render_script(executable: &Path, folder: &Path, name: &str) -> String {
    let quote = |path: &Path| format!("'{}'", path.display().to_string().replace('\'', r"'\''"));
    format!("#!/bin/sh\nexec {} former-program {} {name} \"$@\"\n", quote(executable), quote(folder))
}

/// `pgherd former-program FOLDER NAME ARGUMENTS…`: what a script calls.
///
/// # Errors
/// If nobody runs the program.
pub fn call(folder: &Path, program: &str, arguments: Vec<String>) -> io::Result<ExitCode> {
    let answer = ask(folder, &Call { program: Some(program.to_owned()), arguments, folder: std::env::current_dir()? })?;
    io::stdout().write_all(answer.stdout.as_bytes())?;
    io::stderr().write_all(answer.stderr.as_bytes())?;
    Ok(ExitCode::from(answer.code))
}

fn ask(folder: &Path, call: &Call) -> io::Result<Answer> {
    let mut stream = UnixStream::connect(folder.join(SOCKET))?;
    serde_json::to_writer(&mut stream, call)?;
    stream.write_all(b"\n")?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// False where no more programs are needed.
fn answer(binaries: &Binaries, mut stream: UnixStream) -> io::Result<bool> {
    let mut line = String::new();
    BufReader::new(stream.try_clone()?).read_line(&mut line)?;
    let call: Call = serde_json::from_str(&line)?;
    let answer = match &call.program {
        Some(program) => run(binaries, program, &call).unwrap_or_else(|error| Answer {
            code: NOT_STARTED,
            stderr: format!("{error}\n"),
            ..Answer::default()
        }),
        None => Answer::default(),
    };
    serde_json::to_writer(&mut stream, &answer)?;
    stream.write_all(b"\n")?;
    Ok(call.program.is_some())
}

fn run(binaries: &Binaries, program: &str, call: &Call) -> Result<Answer, ProgramError> {
    let mut command = Command::new(binaries.program(program));
    command
        .args(&call.arguments)
        .current_dir(&call.folder)
        .env("LC_ALL", "C")
        .env_remove("PGDATA")
        .stdin(Stdio::null());
    let spawn = |source| ProgramError::Spawn { program: program.to_owned(), source };
    let Output { status, stdout, stderr } = command.output().map_err(spawn)?;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let code = status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(KILLED);
    Ok(Answer { code, stdout: text(stdout), stderr: text(stderr) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_keeps_whatever_is_in_a_path() {
        let script = render_script(Path::new("/a b/pgherd"), Path::new("/it's"), "pg_ctl");
        assert_eq!(script, "#!/bin/sh\nexec '/a b/pgherd' former-program '/it'\\''s' pg_ctl \"$@\"\n");
    }
}
