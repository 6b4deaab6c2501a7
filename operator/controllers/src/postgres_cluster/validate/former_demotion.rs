//! A PostgresCluster can be deleted and created again without `spec.retired`, which no rule of the API server can refuse. So the volume
//! claims remember the demotion.

use kube::ResourceExt;
use pgherd_core::postgres::demotion_token::DemotionToken;
use pgherd_crds::{PostgresCluster, PostgresClusterStatus, consent::Consent, demotion::DemotionNote, names::keys};

use super::{Problems, References};

/// The demotion of an earlier PostgresCluster on the same volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerDemotion {
    pub token: DemotionToken,
    /// The standby that is known to have been promoted with the token.
    pub used_by: Option<String>,
    /// What the annotation `pgherd.dev/retirement` says about this very token.
    pub consent: Option<RestartConsent>,
}

/// Why the user lets the volumes of a demoted cluster serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartConsent {
    /// No standby was promoted.
    Dismiss,
    /// A standby was promoted, and its commits are given up.
    Override,
}

impl RestartConsent {
    /// The value of the annotation. It names the token, so that a value that stays in a manifest does not cover the next demotion.
    #[must_use]
    pub fn render(self, token: &DemotionToken) -> String {
        match self {
            Self::Dismiss => format!("dismiss-{}", token.id()),
            Self::Override => format!("override-{}", token.id()),
        }
    }
}

/// The cluster has followed a source and was promoted, so an earlier demotion on its volumes is over.
#[must_use]
pub fn has_returned(status: &PostgresClusterStatus) -> bool {
    status.system_id.is_some() && status.standby.as_ref().is_some_and(|standby| standby.reached_time.is_some())
}

/// None while the cluster is demoted itself: the token on its claims is then still meant for its standby.
pub(super) fn find_former_demotion(
    cluster: &PostgresCluster,
    references: &References,
    problems: &mut Problems,
) -> Option<FormerDemotion> {
    let status = cluster.status.as_ref();
    if (cluster.spec.retired == Some(true) && cluster.spec.instances == 0)
        || status.is_some_and(|status| status.handover.is_some() || has_returned(status))
    {
        return None;
    }
    let notes = references.demotion_notes.iter().filter_map(|(claim, text)| {
        let note = text
            .parse::<DemotionNote>()
            .ok()
            .and_then(|note| Some((note.token.parse::<DemotionToken>().ok()?, note.used_by)));
        let why = format!(
            "is damaged on the PersistentVolumeClaim {claim}: remove that annotation if no standby was promoted"
        );
        problems.keep(keys::HANDOVER, note.ok_or(why))
    });
    let (token, used_by) = notes.max_by_key(|(token, used_by)| (token.timeline(), token.begin(), used_by.is_some()))?;
    let given = Consent::Demotion.find_given(cluster.annotations());
    let consent = [RestartConsent::Dismiss, RestartConsent::Override]
        .into_iter()
        .find(|consent| given == Some(&consent.render(&token)));
    Some(FormerDemotion { token, used_by, consent })
}
