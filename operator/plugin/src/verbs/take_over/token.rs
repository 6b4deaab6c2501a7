//! Notes on the demoted source which standby gets its token. This protects also where a standby may not write to the source's archive.

use pgherd_crds::{demotion::DemotionNote, names::keys};
use serde_json::{Value, json};

use crate::{
    api::Api,
    error::{Error, Result},
    objects::{Cluster, Text},
    session::update,
};

/// How far the standby has come with the token.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TokenStage {
    /// It is about to get it. The source may still go back into service.
    Given,
    /// It has been promoted.
    Used,
}

/// Fails if the token is another standby's. Of two calls at the same time, only one succeeds.
pub(super) async fn note_token(api: &Api, source: &str, standby: &Cluster, stage: TokenStage) -> Result<()> {
    update(api, source, |source| build_note(source, standby, stage).map(Some)).await.map(drop)
}

/// The note as a merge patch of the source.
pub(super) fn build_note(source: &Cluster, standby: &Cluster, stage: TokenStage) -> Result<Value> {
    let not_demoted = || Error::Refused(format!("the source {} is no longer demoted.", source.name()));
    let token = source.status.handover.given().ok_or_else(not_demoted)?.to_owned();
    let name = format!("{}/{}", standby.namespace(), standby.name());
    let identity = format!("{name} ({})", standby.metadata.uid.text());
    let known = source.annotation(keys::HANDOVER).map(str::parse::<DemotionNote>).transpose();
    let known = known
        .map_err(|error| Error::Refused(format!("the source's annotation {} is damaged: {error}", keys::HANDOVER)))?;
    let known = known.filter(|note| note.token == token).unwrap_or_default();
    if let Some(other) = known.given_to.filter(|other| *other != identity) {
        return Err(Error::Refused(match known.used_by {
            Some(_) => {
                format!("the source's token has already promoted {other}. Make {name} a standby of that cluster.")
            }
            None => format!(
                "the source's token was given to {other}. If that standby has not been promoted, remove its promote, and then the \
                 source's annotation {}.",
                keys::HANDOVER
            ),
        }));
    }
    let note = DemotionNote {
        token,
        given_to: Some(identity),
        used_by: known.used_by.or((stage == TokenStage::Used).then_some(name)),
    };
    Ok(json!({"metadata": {"annotations": {keys::HANDOVER: note.to_string()}}}))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn a_token_goes_to_one_standby_even_if_another_has_the_same_name() {
        let [east, west] =
            ["east", "west"].map(|uid| json!({"metadata": {"namespace": "web", "name": "shop", "uid": uid}}));
        let mut source = json!({"status": {"handover": "pgherd1-A"}});
        for (stage, words) in [(TokenStage::Given, "given to web/shop (east)"), (TokenStage::Used, "already promoted")]
        {
            source["metadata"] = build_note(typed(&source), typed(&east), stage).unwrap()["metadata"].take();
            assert!(
                build_note(typed(&source), typed(&west), TokenStage::Given).unwrap_err().to_string().contains(words)
            );
        }
        source["status"]["handover"] = json!("pgherd1-B");
        build_note(typed(&source), typed(&west), TokenStage::Given).unwrap();
    }
}
