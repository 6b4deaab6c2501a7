//! Starts `pgherd run` in a pod, and talks to it. [`pgherd_loader::runner::messages`] has the order of the conversation.

use std::{
    io,
    process::{Output, Stdio},
};

use pgherd_loader::runner::messages::{Event, Message, PROCEED, Request};
use serde::de::DeserializeOwned;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_buf},
    process::{Child, ChildStdin, ChildStdout},
};

use crate::{
    error::{Error, Result},
    exec::{PROGRAM, Server, describe_failure, failed_to_run},
};

/// The exit code of a program that does not know a command.
const UNKNOWN_COMMAND: i32 = 2;
/// An instance of 0.12.0 has no runner until it restarts. It gets a newer program under the name that this prefers.
const RUN: &str = r#"[ -x "$0-runner" ] && exec "$0-runner" run; exec "$0" run"#;
/// A program that has not arrived whole, or that is for another processor, does not get that name.
const INSTALL: &str = r#"new="$0.$$"; trap 'rm -f "$new"' EXIT
    cat >"$new" && chmod 755 "$new" && "$new" run --help >/dev/null && mv "$new" "$0-runner""#;

/// It is told what happens before an answer.
pub(super) type Listener<'a> = &'a dyn Fn(Event) -> Result<()>;

/// Dropping it ends the runner's input, and so rolls its work back.
pub(super) struct Runner {
    pod: String,
    kubectl: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// The runner may commit without another word from the plugin.
    may_commit: bool,
}

impl Runner {
    /// If the pod's program has no runner, the first of the `lenders` that has one lends it.
    pub(super) async fn start<S: Server>(server: &S, lenders: &[&S]) -> Result<Self> {
        if let Some(runner) = Self::start_if_present(server).await? {
            return Ok(runner);
        }
        lend_program(server, lenders).await?;
        Self::start_if_present(server).await?.ok_or_else(|| refuse_old_program(server))
    }

    /// None if the pod's program has no runner.
    pub(super) async fn start_if_present(server: &impl Server) -> Result<Option<Self>> {
        let mut kubectl = server.start(&["sh", "-c", RUN, PROGRAM], Some(Stdio::piped()))?;
        let pipes = kubectl.stdin.take().zip(kubectl.stdout.take());
        let (input, output) = pipes.ok_or_else(|| failed_to_run(io::ErrorKind::BrokenPipe.into()))?;
        let (pod, output) = (server.name().to_owned(), BufReader::with_capacity(64 << 10, output));
        let mut runner = Self { pod, kubectl, input, output, may_commit: false };
        if runner.read_line().await?.is_some() {
            return Ok(Some(runner));
        }
        match runner.await_end().await? {
            end if end.status.code() == Some(UNKNOWN_COMMAND) => Ok(None),
            end => Err(runner.disconnected(&describe_failure(&end))),
        }
    }

    /// Returns the first answer. For most requests that is a plan, and nothing has changed yet.
    pub(super) async fn ask<T: DeserializeOwned>(&mut self, request: &Request, listener: Listener<'_>) -> Result<T> {
        self.may_commit = matches!(request, Request::Swap { .. });
        self.exchange(&serde_json::to_string(request).map_err(io::Error::from).map_err(failed_to_run)?, listener).await
    }

    /// Has the plan carried out, and returns the result. `commits` is false if that can't change the user's data.
    pub(super) async fn proceed<T: DeserializeOwned>(mut self, commits: bool, listener: Listener<'_>) -> Result<T> {
        self.may_commit = commits;
        self.exchange(PROCEED, listener).await
    }

    /// Passes the bytes between the two ends of a tunnel, until one of them fails. The sessions in the tunnel report that.
    pub(super) async fn join(mut self, mut other: Self) {
        tokio::select! {
            _ = copy_buf(&mut self.output, &mut other.input) => {}
            _ = copy_buf(&mut other.output, &mut self.input) => {}
        }
    }

    async fn exchange<T: DeserializeOwned>(&mut self, line: &str, listener: Listener<'_>) -> Result<T> {
        // If the runner is gone, its output says more about the cause.
        drop(self.input.write_all(format!("{line}\n").as_bytes()).await);
        while let Some(line) = self.read_line().await? {
            let unreadable = |error| self.disconnected(&format!("its answer can't be read: {error}"));
            match serde_json::from_slice(&line).map_err(unreadable)? {
                Message::Started => {}
                Message::Event(event) => listener(event)?,
                Message::Answer(answer) => return serde_json::from_value(answer).map_err(unreadable),
                Message::Failed(error) => return Err(error.into()),
            }
        }
        let end = self.await_end().await?;
        Err(self.disconnected(&describe_failure(&end)))
    }

    /// None if the output ends before the line does.
    async fn read_line(&mut self) -> Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        self.output.read_until(b'\n', &mut line).await.map_err(failed_to_run)?;
        Ok(line.ends_with(b"\n").then_some(line))
    }

    async fn await_end(&mut self) -> Result<Output> {
        let mut stderr = Vec::new();
        if let Some(errors) = &mut self.kubectl.stderr {
            errors.read_to_end(&mut stderr).await.map_err(failed_to_run)?;
        }
        Ok(Output { status: self.kubectl.wait().await.map_err(failed_to_run)?, stdout: Vec::new(), stderr })
    }

    fn disconnected(&self, why: &str) -> Error {
        let error = Error::Disconnected(format!("The runner in {} does not answer: {why}", self.pod));
        if self.may_commit { Error::UnknownOutcome(error.to_string()) } else { error }
    }
}

/// A temporary copy is a new pod, and so has the operator's present program.
async fn lend_program<S: Server>(borrower: &S, lenders: &[&S]) -> Result<()> {
    for lender in lenders {
        if !lender.feed(&[PROGRAM, "run", "--help"], "").await?.status.success() {
            continue;
        }
        let mut reader = lender.start(&["cat", PROGRAM], None)?;
        let program: Option<Stdio> = reader.stdout.take().map(TryInto::try_into).transpose().map_err(failed_to_run)?;
        let writer = borrower.start(&["sh", "-c", INSTALL, PROGRAM], program)?;
        let outputs = tokio::try_join!(reader.wait_with_output(), writer.wait_with_output()).map_err(failed_to_run)?;
        return match [outputs.0, outputs.1].iter().find(|output| !output.status.success()) {
            Some(output) => Err(Error::Failed(format!(
                "{} has no runner, and can't get one: {}. Restart the cluster first.",
                borrower.name(),
                describe_failure(output)
            ))),
            None => Ok(()),
        };
    }
    Err(refuse_old_program(borrower))
}

fn refuse_old_program(server: &impl Server) -> Error {
    Error::Refused(format!(
        "{} runs an older pgherd than this plugin, and no other pod can lend it a newer one. If the operator is older too, upgrade it, \
         or use its own plugin. Otherwise open a new temporary copy with look --at, or restart the cluster.",
        server.name()
    ))
}
