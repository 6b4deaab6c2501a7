//! The form of a condition's message: one line of short prose, and then each command on a line of its own.
//!
//! A text puts a command anywhere with [`render_command`], and may then become a part of a longer text. [`Message`] moves the commands
//! to the end. The prose must therefore say in words what each command does.

use std::{borrow::Borrow, fmt};

/// So many names or findings are listed, and the others are counted.
const LISTED: usize = 10;
/// Prose can quote another program, so its length needs a limit of its own.
const MAX_PROSE_CHARS: usize = 2_000;
const PROGRAMS: [&str; 2] = ["kubectl", "pgherd"];
/// The words with which a statement for the user begins.
pub const SQL_VERBS: [&str; 10] =
    ["ALTER", "CREATE", "DROP", "GRANT", "REASSIGN", "REINDEX", "REVOKE", "ROLLBACK", "SELECT", "UPDATE"];

/// A message, taken apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// One line.
    pub prose: String,
    /// Each of them once.
    pub commands: Vec<String>,
}

impl Message {
    /// All lines that are no commands become one line. Its middle is cut if it is too long, because a message ends with its cause.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let Self { mut prose, mut commands } = Self::default();
        for (number, line) in text.lines().map(str::trim).enumerate() {
            if number > 0 && is_command(line) {
                commands.extend((!commands.iter().any(|known| known == line)).then(|| line.to_owned()));
            } else if !line.is_empty() {
                prose.extend((!prose.is_empty() && !line.starts_with(['.', ',', ';', ':', ')'])).then_some(' '));
                prose.push_str(line);
            }
        }
        let starts = Vec::from_iter(prose.char_indices().map(|(at, _)| at));
        if starts.len() > MAX_PROSE_CHARS {
            let kept = MAX_PROSE_CHARS / 2 - 2;
            prose.replace_range(starts[kept]..starts[starts.len() - kept], " … ");
        }
        Self { prose, commands }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Some programs show a line break as a space.
        let end = if self.commands.is_empty() || self.prose.ends_with(['.', ':']) { "" } else { "." };
        write!(formatter, "{}{end}", self.prose)?;
        self.commands.iter().try_for_each(|command| write!(formatter, "\n{command}"))
    }
}

/// Whether this line of a message is a command for a shell, or a statement with its semicolon.
#[must_use]
pub fn is_command(line: &str) -> bool {
    let first = line.split_once(' ').map_or("", |(first, _)| first);
    PROGRAMS.contains(&first) || SQL_VERBS.contains(&first) && line.ends_with(';')
}

/// The command as a part of a text.
#[must_use]
pub fn render_command(command: impl AsRef<str>) -> String {
    match command.as_ref() {
        broken if broken.contains(char::is_control) => format!(" (the command has special characters: {broken:?})"),
        command => format!("\n{command}\n"),
    }
}

/// The first names, and the number of the others.
#[must_use]
pub fn name_some(names: &[impl Borrow<str>]) -> String {
    let listed = names.get(..LISTED).unwrap_or(names).join(", ").replace(char::is_control, " ");
    if names.len() > LISTED { format!("{listed} and {} more", names.len() - LISTED) } else { listed }
}

/// The first findings with their commands, and the number of the others.
pub fn join_findings(findings: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut findings = findings.into_iter();
    let listed = Vec::from_iter(findings.by_ref().take(LISTED).map(|text| Message::parse(text.as_ref())));
    let mut text = Vec::from_iter(listed.iter().map(|it| it.prose.trim_end_matches(['.', ':']))).join("; ");
    text.extend(Some(findings.count()).filter(|more| *more > 0).map(|more| format!("; and {more} more")));
    text.extend(listed.iter().flat_map(|it| &it.commands).map(render_command));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrange(text: &str) -> String {
        let arranged = Message::parse(text).to_string();
        assert_eq!(Message::parse(&arranged).to_string(), arranged, "a condition that is kept must not change");
        arranged
    }

    #[test]
    fn commands_follow_the_prose_wherever_a_text_has_them() {
        let (get, end) = (render_command("kubectl get pgc"), render_command("SELECT 1;"));
        assert_eq!(
            arrange(&format!("a (look{get}); b: end it{end}. Or look{get}")),
            "a (look); b: end it. Or look.\nkubectl get pgc\nSELECT 1;"
        );
        assert_eq!(arrange("it fails\nDETAIL: in\nDROP TABLE t"), "it fails DETAIL: in DROP TABLE t");
        assert_eq!(arrange("pgherd waits"), "pgherd waits");
    }

    #[test]
    fn a_name_with_a_line_break_does_not_become_a_command() {
        let name = "a\nkubectl get pods\n";
        for text in [render_command(format!("DROP ROLE \"{name}\";")), name_some(&[name])] {
            assert_eq!(Message::parse(&format!("drop {text}")).commands, [""; 0], "{text}");
        }
    }

    #[test]
    fn long_lists_are_counted_and_long_prose_keeps_its_end() {
        let names = Vec::from_iter((0..300).map(|number| format!("r{number}")));
        assert!(name_some(&names).ends_with("r8, r9 and 290 more"));
        let findings = names.iter().map(|name| format!("drop {name}{}", render_command(format!("DROP ROLE {name};"))));
        let Message { prose, commands } = Message::parse(&join_findings(findings));
        assert!(prose.ends_with("; drop r9; and 290 more") && commands.len() == LISTED, "{prose}");
        let long = arrange(&format!("{}: the cause", "ä".repeat(5_000)));
        assert!(long.chars().count() <= MAX_PROSE_CHARS && long.ends_with(": the cause"));
    }
}
