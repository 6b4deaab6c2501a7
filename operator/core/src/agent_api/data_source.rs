//! The ways in which an instance gets its data directory.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Where a data directory came from. In JSON it is one word in lower case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum DataSource {
    /// A replica was built from a backup.
    Backup,
    /// A replica was copied from a running server.
    Instance,
    /// `pg_rewind` turned a former primary into a replica.
    Rewind,
    /// A replica's files were converted to the next major version.
    Upgrade,
    /// The database began empty.
    Initdb,
    /// The database was recovered from a backup, or by the promotion of a standby.
    Recovery,
    /// The database was imported from another tool's backup.
    Import,
    /// A replica kept the data that it had as part of a standby.
    Standby,
    /// A word that this release does not know. It is written back unchanged.
    Other(String),
}

impl DataSource {
    const KNOWN: [Self; 8] = [
        Self::Backup,
        Self::Instance,
        Self::Rewind,
        Self::Upgrade,
        Self::Initdb,
        Self::Recovery,
        Self::Import,
        Self::Standby,
    ];

    /// The word for it in the status.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Backup => "backup",
            Self::Instance => "instance",
            Self::Rewind => "rewind",
            Self::Upgrade => "upgrade",
            Self::Initdb => "initdb",
            Self::Recovery => "recovery",
            Self::Import => "import",
            Self::Standby => "standby",
            Self::Other(word) => word,
        }
    }

    /// The database was made from existing data.
    #[must_use]
    pub fn is_recovered(&self) -> bool {
        matches!(self, Self::Recovery | Self::Import)
    }

    /// The other instances get their data from this one.
    #[must_use]
    pub fn is_first(&self) -> bool {
        *self == Self::Initdb || self.is_recovered()
    }

    /// A replica was built or repaired.
    #[must_use]
    pub fn is_built(&self) -> bool {
        matches!(self, Self::Backup | Self::Instance | Self::Rewind)
    }
}

impl Default for DataSource {
    fn default() -> Self {
        Self::Other(String::new())
    }
}

impl From<String> for DataSource {
    fn from(word: String) -> Self {
        Self::KNOWN.into_iter().find(|known| known.as_str() == word).unwrap_or(Self::Other(word))
    }
}

impl From<DataSource> for String {
    fn from(source: DataSource) -> Self {
        source.to_string()
    }
}

impl fmt::Display for DataSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn known_and_unknown_sources_are_written_back_as_they_were_read() {
        for (word, source) in [("rewind", DataSource::Rewind), ("snapshot", DataSource::Other("snapshot".into()))] {
            assert_eq!(from_value::<DataSource>(json!(word)).unwrap(), source);
            assert_eq!(json!(source), word);
        }
    }
}
