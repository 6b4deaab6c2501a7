//! What a screen depends on besides the cluster: the terminal, the time, and the user's flags.

use jiff::Zoned;

use super::layout::{clean, wrap};
use crate::{
    diagnosis::Trouble,
    error::{DONE, NEEDS_YOU, NO_WRITES},
};

pub(crate) struct Style {
    /// None in a pipe.
    pub width: Option<usize>,
    pub has_colours: bool,
    /// The present, in the zone in which times are shown.
    pub now: Zoned,
    /// The user's connection flags.
    pub flags: Vec<String>,
}

impl Style {
    /// A command of kubectl with the user's flags. Without them it could reach another cluster of the same name.
    pub(crate) fn command(&self, command: &str) -> String {
        command.split("; ").map(|one| self.add_flags(one)).collect::<Vec<_>>().join("; ")
    }

    /// The same for the commands of a message.
    pub(super) fn complete(&self, message: &str) -> String {
        let complete = |line: &str| if line.starts_with("kubectl ") { self.add_flags(line) } else { line.to_owned() };
        message.lines().map(complete).collect::<Vec<_>>().join("\n")
    }

    fn add_flags(&self, command: &str) -> String {
        // Only a NUL can't be quoted, and no argument has one.
        let flags: String =
            self.flags.iter().flat_map(|word| shlex::try_quote(word)).map(|it| format!(" {it}")).collect();
        let (own, passed_on) = command.split_at(command.find(" -- ").unwrap_or(command.len()));
        clean(&format!("{own}{}{passed_on}", if own.contains(&format!("{flags} ")) { "" } else { &flags }))
    }

    /// Prose and commands of kubectl in turns, beginning with prose.
    pub(super) fn split_advice(&self, advice: &str) -> Vec<String> {
        let (mut parts, mut prose) = (Vec::new(), String::new());
        for part in advice.split('`') {
            match part.starts_with("kubectl ") {
                true => parts.extend([std::mem::take(&mut prose), self.command(part)]),
                false => prose.push_str(part),
            }
        }
        parts.push(prose);
        parts
    }

    /// Colours a line by the exit code that it stands for.
    pub(super) fn paint(&self, line: &str, exit_code: i32) -> String {
        let styled = console::style(line).force_styling(self.has_colours);
        match exit_code {
            NO_WRITES => styled.red().to_string(),
            NEEDS_YOU => styled.yellow().to_string(),
            _ => line.to_owned(),
        }
    }

    pub(super) fn paint_trouble(&self, line: &str, trouble: &Trouble) -> String {
        self.paint(line, if trouble.needs_you() { NEEDS_YOU } else { DONE })
    }

    pub(super) fn indent(&self, text: &str) -> Vec<String> {
        wrap(text, "  ", "  ", self.width)
    }
}

pub(super) fn mark(trouble: &Trouble) -> char {
    if trouble.needs_you() { '!' } else { '~' }
}
