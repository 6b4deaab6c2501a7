//! The commands that go on from an undo, and the neighbours that they include.

use pgherd_loader::{
    accident::{Accident, neighbours::Group},
    entry_id::EntrySpan,
};

use super::build_list;
use crate::{
    cli::{Inclusion, Look},
    session::Session,
};

pub(super) struct Commands<'a> {
    pub session: &'a Session,
    pub call: &'a Look,
    pub id: EntrySpan,
}

impl Commands<'_> {
    pub(super) fn build(&self, verb: &str, flags: &str) -> String {
        self.session.style().command(&format!("kubectl pgherd {verb} {} {flags}", self.call.name))
    }

    pub(super) fn repeat(&self, neighbours: Option<Inclusion>, merges: bool) -> String {
        let since = self.call.since.as_ref().map(|since| format!(" --since '{since}'")).unwrap_or_default();
        let min_rows = self.call.min_rows.map(|rows| format!(" --min-rows {rows}")).unwrap_or_default();
        let neighbours = match neighbours {
            None => "",
            Some(Inclusion::Similar) => " --neighbours similar",
            Some(Inclusion::All) => " --neighbours all",
        };
        self.build("undo", &format!("{}{since}{min_rows}{neighbours}{}", self.id, if merges { " --merge" } else { "" }))
    }

    /// For the neighbours that look like a part of the accident, or for the others.
    pub(super) fn advise_on_neighbours(&self, are_similar: bool) -> String {
        match (self.call.neighbours, are_similar) {
            (None, true) => format!("To undo those too: {}", self.repeat(Some(Inclusion::Similar), self.call.merge)),
            (None | Some(Inclusion::Similar), false) => {
                format!("If all of them belong to the accident: {}", self.repeat(Some(Inclusion::All), self.call.merge))
            }
            _ => "To undo one of them, give its own id.".to_owned(),
        }
    }

    pub(super) fn describe_neighbours(&self, accident: &Accident, are_similar: bool) -> Vec<String> {
        let groups = accident.neighbours.iter().filter(|group| group.is_similar == are_similar);
        let heading = match are_similar {
            true => "These neighbours look like a part of the accident, and are left out:",
            false => "These neighbours look like the application's own writes, and are left out:",
        };
        let mut lines = build_list(heading, &groups.map(Group::describe).collect::<Vec<_>>());
        if !lines.is_empty() {
            lines.push(self.advise_on_neighbours(are_similar));
        }
        lines
    }
}
