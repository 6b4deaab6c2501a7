//! Every word of a status, with what it means and what to type. The operator's conditions take a [`Reason`], so none exists without help.
//! `kubectl pgherd explain` and docs/status-words.md show these texts.

mod alerts;
pub mod page;
mod table;

use std::fmt;

pub use self::table::Reason;

/// Whether a person has to act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// All is well.
    Fine,
    /// Worth knowing, and it can wait.
    Notice,
    /// pgherd works on it. It needs a person only if it lasts.
    Passing,
    /// pgherd works on it, and with much data that takes hours.
    Lengthy,
    /// It stays until a person acts.
    NeedsYou,
}

/// The help for a [`Reason`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Help {
    /// Whether a person has to act.
    pub urgency: Urgency,
    /// What it means.
    pub means: &'static str,
    /// What to type, with commands in backticks; empty for [`Urgency::Fine`]. `CLUSTER` stands for the cluster, `POD` and `NAME` for what
    /// the message names.
    pub action: &'static str,
    /// What is left if the action is impossible.
    pub last_resort: Option<LastResort>,
    /// The page of the manual that says more, such as `backup.md#back-up-now`.
    pub page: Option<&'static str>,
}

/// Advice that can lose data. It is shown only after the advice that can't.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastResort {
    /// What to type, written like [`Help::action`].
    pub action: &'static str,
    /// What would be lost. It continues the words "which loses".
    pub loses: &'static str,
}

/// Words that were merged into another one. Programs of 0.12.0 write them, and stored objects have them.
const MERGED: [(Reason, &[&str]); 4] = [
    (Reason::AsExpected, &["Settled", "NotStalled", "NotBlocked", "NotSuspended"]),
    (
        Reason::AttemptFailed,
        &["ServerNotStarted", "ServerSlow", "NoSpace", "WrongVersion", "RestoreFailed", "VerificationFailed"],
    ),
    (Reason::NoPrimaryYet, &["NoRegister"]),
    (Reason::WaitingForBackup, &["BackupRunning"]),
];

impl Reason {
    /// None for a word that this version does not know.
    #[must_use]
    pub fn parse(word: &str) -> Option<Self> {
        let merged = || MERGED.iter().find(|(_, words)| words.contains(&word)).map(|(reason, _)| *reason);
        Self::ALL.iter().copied().find(|reason| reason.as_str() == word).or_else(merged)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.as_str())
    }
}

impl PartialEq<Reason> for String {
    fn eq(&self, reason: &Reason) -> bool {
        self == reason.as_str()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_trouble_has_something_to_type() {
        for reason in Reason::ALL {
            let Help { urgency, action, .. } = reason.help();
            assert_eq!(action.contains('`'), urgency != Urgency::Fine, "{reason}");
        }
    }

    #[test]
    fn only_a_last_resort_has_a_command_that_can_lose_data() {
        let losing = [
            "--force",
            "--in-place",
            "--delete-volumes",
            "delete pvc",
            "dismiss-lost-commits",
            "Preferred",
            "pg_resetwal",
        ];
        for reason in Reason::ALL {
            let action = reason.help().action;
            assert!(!losing.iter().any(|words| action.contains(words)), "{reason}: {action}");
        }
    }

    #[test]
    fn a_word_is_found_by_its_exact_spelling() {
        assert_eq!(Reason::parse("OOMKilled"), Some(Reason::OOMKilled));
        assert_eq!(Reason::parse("oomkilled"), None);
        assert_eq!(Reason::parse("NoRegister"), Some(Reason::NoPrimaryYet), "an operator of 0.12.0 writes it");
    }
}
