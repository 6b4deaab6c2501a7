//! Prints, and asks. Results go to stdout; questions and errors go to stderr.

use std::io::{self, IsTerminal, Write};

use console::Term;

use crate::{
    cli::Change,
    error::{Error, Result},
    screens::layout::wrap,
};

/// The columns to use; None in a pipe.
pub(crate) fn width() -> Option<usize> {
    let terminal = Term::stdout();
    terminal.is_term().then(|| usize::from(terminal.size().1).clamp(60, 120))
}

pub(crate) fn print(text: &str) -> Result<()> {
    // One write, so that `| head -1` does not change the exit code.
    let text = format!("{}\n", text.trim_end());
    io::stdout().write_all(text.as_bytes()).map_err(|error| Error::Io("print".to_owned(), error))
}

/// Writes to stderr as it is. A failure there can't be reported anywhere.
pub(crate) fn prompt(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}

pub(crate) fn warn(text: &str) {
    prompt(&format!("{}\n", wrap(text, "", "", None).join("\n")));
}

pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal()
}

/// The answer, trimmed. The end of input declines.
pub(crate) async fn ask(question: &str) -> Result<String> {
    prompt(&format!("{} ", wrap(question, "", "", width()).join("\n")));
    let line = tokio::task::spawn_blocking(|| io::stdin().lines().next()).await;
    let line = line.unwrap_or_else(|error| Some(Err(error.into()))).ok_or_else(declined)?;
    Ok(line.map_err(|error| Error::Io("read the answer".to_owned(), error))?.trim().to_owned())
}

pub(crate) fn declined() -> Error {
    Error::Failed("Nothing was changed.".to_owned())
}

/// Gets consent to a change that loses no data.
pub(crate) async fn confirm(change: &Change, effect: &str) -> Result<()> {
    if is_confirmed(change)? || change.yes {
        return Ok(());
    }
    if !can_ask() {
        return Err(Error::WrongCall(format!("{effect} Without a terminal, add --yes.")));
    }
    let answer = ask(&format!("{effect} Go on? [y/N]")).await?.to_lowercase();
    if answer == "y" || answer == "yes" { Ok(()) } else { Err(declined()) }
}

/// Gets consent to a change that can lose data; `--yes` is not enough.
pub(crate) async fn confirm_loss(change: &Change, effect: &str) -> Result<()> {
    if is_confirmed(change)? {
        return Ok(());
    }
    if !can_ask() {
        return Err(Error::WrongCall(format!("{effect} Without a terminal, add --confirm {}.", change.name)));
    }
    let answer = ask(&format!("{effect} To go on, type the cluster's name:")).await?;
    if answer == change.name { Ok(()) } else { Err(declined()) }
}

fn is_confirmed(change: &Change) -> Result<bool> {
    match &change.confirm {
        Some(name) if *name != change.name => {
            Err(Error::WrongCall(format!("--confirm {name:?} is not the cluster's name, {}.", change.name)))
        }
        name => Ok(name.is_some()),
    }
}
