//! What the check of an upgrade leaves for later, in the folder where both containers meet. That folder lasts as long as the pod.

use std::{fs, io, path::Path};

use crate::volume::inherited::read_text;

/// Each note is one file with a sentence. An empty file says nothing.
#[derive(Clone, Copy)]
pub(super) enum Note {
    /// Why the last check has made no dry run of the upgrade.
    Skipped,
    /// Why no further check may make one. It continues the words "no dry run, because".
    Stopped,
    /// What the upgrade loses. Only a check that has found no other blocker writes it.
    Losses,
}

impl Note {
    fn name(self) -> &'static str {
        match self {
            Self::Skipped => "rehearsal.skipped",
            Self::Stopped => "rehearsal.stopped",
            Self::Losses => "losses",
        }
    }

    pub(super) fn read(self, folder: &Path) -> Option<String> {
        Some(read_text(&folder.join(self.name()))).filter(|text| !text.is_empty())
    }

    pub(super) fn write(self, folder: &Path, text: &str) -> io::Result<()> {
        fs::write(folder.join(self.name()), text)
    }
}

/// What the user has to know of the last check.
pub(crate) fn read_warnings(folder: &Path) -> Vec<String> {
    [Note::Skipped, Note::Losses].into_iter().filter_map(|note| note.read(folder)).collect()
}
