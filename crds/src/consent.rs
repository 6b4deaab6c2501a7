//! The table of consents. pgherd stops before a loss, and its message offers an annotation with which the user accepts that loss.
//!
//! The value names one loss on one occasion, so that an annotation in a manifest permits no later one. A new consent needs no row of its
//! own: it is another value in the list of [`Consent::Loss`].

use std::{collections::BTreeMap, fmt};

use crate::names::keys;

/// Defines the enum and its table together, so that no consent lacks a row.
macro_rules! consents {
    ($($name:ident, $key:expr, $effect:literal;)+) => {
        /// An annotation with which the user accepts a loss or a risk.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Consent {
            $(#[doc = $effect] $name,)+
        }

        impl Consent {
            const ALL: &[Self] = &[$(Self::$name),+];

            /// The annotation.
            #[must_use]
            pub fn key(self) -> &'static str {
                match self { $(Self::$name => $key,)+ }
            }

            /// What the user agrees to.
            #[must_use]
            pub fn effect(self) -> &'static str {
                match self { $(Self::$name => $effect,)+ }
            }
        }
    };
}

consents! {
    Loss, keys::ACCEPT_LOSS, "pgherd goes on, and the data that the message names can be LOST.";
    StartEmpty, keys::START_EMPTY, "The cluster starts EMPTY, and does not restore any backup.";
    RestoreAnyway, keys::RESTORE_ANYWAY, "The cluster restores itself, and takes the archive over. Commits that the archive lacks are LOST.";
    LostCommits, keys::DISMISS_LOST_COMMITS, "The report ends, and the last copy of these commits can be DELETED.";
    Demotion, keys::RETIREMENT, "This cluster counts as the only one that takes writes. The commits of a promoted standby are LOST to it.";
    Upgrade, keys::UPGRADE, "The data of the old version is DELETED, so the upgrade can't be rolled back any more.";
    PoolerFlaw, keys::ACCEPT_POOLER_FLAW, "The pooler runs in mode Transaction, in which a client can run SQL as ANOTHER ROLE.";
    SortOrder, keys::ACCEPT_SORT_ORDER, "The promotion rebuilds the indexes that sort text, and takes longer.";
    EarlierDatabase, keys::EARLIER_DATABASE, "The report about the earlier database ends. Its backups stay.";
}

/// The value of [`Consent::Upgrade`]. The annotation's other value is a request, and accepts nothing.
pub const ACCEPT_UPGRADE: &str = "accept";

impl Consent {
    /// The values that the user has written. Only [`Self::Loss`] takes a list.
    #[must_use]
    pub fn list_given(self, annotations: &BTreeMap<String, String>) -> Vec<&str> {
        let text = annotations.get(self.key()).map_or("", String::as_str);
        text.split(|letter| letter == ',' && self == Self::Loss).map(str::trim).filter(|it| !it.is_empty()).collect()
    }

    /// The value that the user has written.
    #[must_use]
    pub fn find_given(self, annotations: &BTreeMap<String, String>) -> Option<&str> {
        self.list_given(annotations).pop()
    }

    /// This consent for one occasion.
    #[must_use]
    pub fn offer(self, value: impl fmt::Display) -> Offer {
        Offer { consent: self, value: value.to_string() }
    }

    /// The operator removes the annotation once it has acted, so it does not belong in a manifest.
    #[must_use]
    pub fn is_removed(self) -> bool {
        self == Self::Upgrade
    }
}

/// A consent with the value for one occasion. It is written as `KEY=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The annotation.
    pub consent: Consent,
    /// Its value.
    pub value: String,
}

impl Offer {
    /// The consents that a message offers. Agents write such messages too, and so does the previous release.
    pub fn list_in(message: &str) -> impl Iterator<Item = Self> {
        message.split_whitespace().filter_map(|word| {
            let (key, value) = word.trim_end_matches(['.', ',', ';']).split_once('=')?;
            let consent = *Consent::ALL.iter().find(|consent| consent.key() == key)?;
            (!value.is_empty() && (consent != Consent::Upgrade || value == ACCEPT_UPGRADE))
                .then(|| consent.offer(value))
        })
    }

    /// The user has written this value.
    #[must_use]
    pub fn is_given(&self, annotations: &BTreeMap<String, String>) -> bool {
        self.consent.list_given(annotations).contains(&self.value.as_str())
    }

    /// The annotation's text with this consent. A list keeps the losses that were accepted before.
    #[must_use]
    pub fn add_to(&self, annotations: &BTreeMap<String, String>) -> String {
        let mut values = self.consent.list_given(annotations);
        values.retain(|value| self.consent == Consent::Loss && *value != self.value);
        values.push(&self.value);
        values.join(",")
    }

    /// The command for a user without the plugin.
    #[must_use]
    pub fn render_command(&self, cluster: &str, namespace: &str) -> String {
        format!("kubectl annotate pgc {cluster} -n {namespace} --overwrite {self}")
    }
}

impl fmt::Display for Offer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}={}", self.consent.key(), self.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_consent_is_found_in_its_command_and_in_prose() {
        for consent in Consent::ALL {
            let offer = consent.offer(if *consent == Consent::Upgrade { "accept" } else { "2027-01-10T09:30:00.5Z" });
            for message in [offer.render_command("shop", "team"), format!("annotate {offer}. Or wait")] {
                assert_eq!(Vec::from_iter(Offer::list_in(&message)), std::slice::from_ref(&offer));
            }
        }
    }

    #[test]
    fn a_request_is_no_consent() {
        assert_eq!(Offer::list_in("annotate pgherd.dev/upgrade=retry or pgherd.dev/switchover=any").count(), 0);
    }

    #[test]
    fn only_the_list_of_losses_keeps_earlier_values() {
        for (consent, before, after) in
            [(Consent::Loss, " a, b,", "a,b,new"), (Consent::Loss, "new,a", "a,new"), (Consent::StartEmpty, "a", "new")]
        {
            let annotations = BTreeMap::from([(consent.key().to_owned(), before.to_owned())]);
            assert_eq!(consent.offer("new").add_to(&annotations), after);
            assert!(consent.offer("a").is_given(&annotations) && !consent.offer("c").is_given(&annotations));
        }
    }
}
