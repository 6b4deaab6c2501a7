//! What the commands that use a temporary copy ask the user, and show while they work.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use pgherd_loader::runner::messages::Event;

use crate::{
    cli::{Change, Look},
    error::{Error, Result},
    session::{NotedLoad, Session},
    terminal,
};

/// Each table has several steps, and hundreds of quick ones would push the plan off the screen.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Shows what the runner in this `pod` reports. It leaves out a step if it has just shown another one.
pub(super) fn listen<'a>(session: &'a Session, pod: &'a str) -> impl Fn(Event) -> Result<()> + 'a {
    let shown = Cell::new(None::<Instant>);
    move |event| {
        match event {
            Event::Progress(_) if shown.get().is_some_and(|time| time.elapsed() < PROGRESS_INTERVAL) => {}
            Event::Progress(step) => {
                shown.set(Some(Instant::now()));
                session.say_step(&step)?;
            }
            Event::Warning(sentence) => terminal::warn(&sentence),
            Event::Recorded(id) => *session.run_id.borrow_mut() = Some(id),
            Event::Loading { name, database } => session.note_load(NotedLoad { pod: pod.to_owned(), name, database }),
        }
        Ok(())
    }
}

/// Only a refusal or a failure gets the `sentence`. After any other error, the runner may have gone on.
pub(super) fn add_sentence(error: Error, sentence: &str) -> Error {
    let explain = |why: &str| format!("{}. {sentence}", why.trim_end_matches('.'));
    match error {
        Error::Refused(why) => Error::Refused(explain(&why)),
        Error::Failed(why) => Error::Failed(explain(&why)),
        error => error,
    }
}

pub(super) async fn confirm(call: &Look, effect: &str) -> Result<()> {
    terminal::confirm(&Change { name: call.name.clone(), yes: call.yes, confirm: None, dry_run: false }, effect).await
}

/// Only the first line of a statement is indented, because the later ones may be inside of a text.
pub(super) fn print_statements(statements: &[String]) -> Result<()> {
    let text = statements.iter().map(|statement| format!("  {statement}")).collect::<Vec<_>>().join("\n");
    let steers_terminal = |character: char| character.is_control() && !['\n', '\t'].contains(&character);
    terminal::print(&text.replace(steers_terminal, " "))?;
    if text.contains(steers_terminal) {
        terminal::warn(
            "Control characters in these statements are shown as spaces. With -o json they stay as they are.",
        );
    }
    Ok(())
}
