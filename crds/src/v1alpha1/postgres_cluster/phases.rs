//! The phases in a cluster's status. In JSON each is a plain string, so that an operator can read what a later release has written.

use std::{borrow::Cow, fmt};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::Reason;

/// The traits of a phase that has `as_str`, `From<&str>` and the variant `Other`.
macro_rules! as_string {
    ($name:ident) => {
        /// No phase has been written yet.
        impl Default for $name {
            fn default() -> Self {
                Self::Other(String::new())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.pad(self.as_str())
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer).map(|word| word.as_str().into())
            }
        }

        impl JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                String::schema_name()
            }

            fn json_schema(generator: &mut SchemaGenerator) -> Schema {
                String::json_schema(generator)
            }
        }
    };
}

/// An enum of words that also takes unknown ones.
macro_rules! words {
    ($($(#[$doc:meta])* $name:ident: $($word:ident)|+;)+) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = concat!("`", stringify!($word), "`.")] $word,)+
            /// A word that this release does not know. It is written back unchanged.
            Other(String),
        }

        impl $name {
            /// As the status spells it.
            #[must_use]
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$word => stringify!($word),)+
                    Self::Other(word) => word,
                }
            }
        }

        impl From<&str> for $name {
            fn from(word: &str) -> Self {
                match word {
                    $(stringify!($word) => Self::$word,)+
                    _ => Self::Other(word.to_owned()),
                }
            }
        }

        as_string!($name);
    )+};
}

/// Each phase must also be a [`Reason`], so that the manual and the plugin explain it.
macro_rules! phases {
    ($($(#[$doc:meta])* $name:ident: $($word:ident)|+;)+) => {$(
        words! { $(#[$doc])* $name: $($word)|+; }
        const _: &[Reason] = &[$(Reason::$word),+];
    )+};
}

phases! {
    /// The answer to a request by annotation.
    RequestPhase: Accepted | Refused;
    /// How far an operation is.
    OperationPhase: Pending | Running | Completed | Refused | Failed | Cancelled;
    /// How far a planned change of the primary is.
    SwitchoverPhase: Waiting | Running | Refused | Withdrawn | Completed;
    /// How far a change that needs restarts is.
    RolloutPhase: Running | Pending | Stopped | Completed;
    /// How far a restore in place is.
    RestorePhase: Checking | Refused | Stopping | Restoring | Completed | Failed | Ignored;
    /// How far a major upgrade in place is.
    UpgradePhase: Pending | Checking | Refused | Stopping | Upgrading | Starting | Completed | Failed | Cancelled;
    /// How far a standby is.
    StandbyPhase: Following | Promoting | Promoted;
    /// How far the replacement of the CA is.
    CaPhase: Publishing | AwaitingConfirmation | Reissuing | Withdrawing | Completed;
    /// How far a migration is.
    MigrationPhase: Pending | Refused | Copying | Following | Leading | Completed | Cancelled;
}

words! {
    /// How a standby with both an archive and a server gets its WAL.
    StandbyWay: Stream | Archive;
    /// What an operation does.
    OperationKind: Switchover | Rollout | Rebuild | Restore | DatabaseRestore | Undo | Take | Upgrade | Migration | CaReplacement;
}

impl RestorePhase {
    /// Nothing more happens for this id.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Ignored)
    }
}

impl MigrationPhase {
    /// One server follows the other.
    #[must_use]
    pub fn is_begun(&self) -> bool {
        matches!(self, Self::Copying | Self::Following | Self::Leading)
    }

    /// Neither server follows the other any more.
    #[must_use]
    pub fn is_over(&self) -> bool {
        matches!(self, Self::Completed | Self::Cancelled)
    }

    /// The cluster has never had a migration.
    #[must_use]
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

/// What an instance is doing, or why its pod does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberPhase {
    /// A status word.
    Known(Reason),
    /// A word that this release does not know. It is written back unchanged.
    Other(String),
}

impl MemberPhase {
    /// As the status spells it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Known(reason) => reason.as_str(),
            Self::Other(word) => word,
        }
    }
}

impl From<&str> for MemberPhase {
    fn from(word: &str) -> Self {
        Reason::parse(word).map_or_else(|| Self::Other(word.to_owned()), Self::Known)
    }
}

as_string!(MemberPhase);

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn known_and_unknown_phases_are_written_back_as_they_were_read() {
        for (word, phase) in [("Stopped", RolloutPhase::Stopped), ("Paused", RolloutPhase::Other("Paused".into()))] {
            assert_eq!(from_value::<RolloutPhase>(json!(word)).unwrap(), phase);
            assert_eq!(json!(phase), word);
        }
        assert_eq!(from_value::<MemberPhase>(json!("Replica")).unwrap(), MemberPhase::Known(Reason::Replica));
        assert_eq!(json!(from_value::<MemberPhase>(json!("Dreaming")).unwrap()), "Dreaming");
    }
}
