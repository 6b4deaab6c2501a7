//! What an instance reports of its unlogged tables and sequences. PostgreSQL does not replicate their contents.

use serde::{Deserialize, Serialize};

/// A list of relations has at most so many names.
pub const UNLOGGED_NAMED: usize = 10;

/// The result of an instance's last look at its unlogged relations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnloggedReport {
    /// The look is a few seconds old at most. Each name begins with that of its database.
    Found {
        /// The first unlogged tables and sequences. A replica knows them too.
        relations: Vec<String>,
        /// On a primary: the first of them that may hold something.
        used: Vec<String>,
    },
    /// PostgreSQL is down, or the look has failed.
    Unknown,
}

impl UnloggedReport {
    /// There is no unlogged relation.
    pub const NOTHING: Self = Self::Found { relations: Vec::new(), used: Vec::new() };
}

impl super::Health {
    /// The first unlogged relations. None if they are not known.
    #[must_use]
    pub fn unlogged_relations(&self) -> Option<&[String]> {
        match self.unlogged.as_ref()? {
            UnloggedReport::Found { relations, .. } => Some(relations),
            UnloggedReport::Unknown => None,
        }
    }

    /// On a primary: the first unlogged relations that may hold something. None if they are not known.
    #[must_use]
    pub fn used_unlogged_relations(&self) -> Option<&[String]> {
        match self.unlogged.as_ref()? {
            UnloggedReport::Found { used, .. } => Some(used),
            UnloggedReport::Unknown => None,
        }
    }
}
