//! `accept`: shows a loss that the cluster waits for, asks, and writes the consent.

use pgherd_crds::{Reason, consent::Offer};
use serde_json::{Value, json};

use super::gitops::refuse_patch_if_managed;
use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    objects::Cluster,
    operations,
    session::{Session, update},
    terminal,
};

/// A consent that the status offers, and that the user has not given yet.
#[derive(Debug, PartialEq, Eq)]
struct Question {
    reason: String,
    message: String,
    offer: Offer,
}

pub(crate) async fn run(session: &Session, change: &Change, word: Option<&str>) -> Result<i32> {
    let (seen, name) = (session.api.get(CLUSTERS, &change.name).await?, &change.name);
    // A script must name the loss, or it would accept whichever one the cluster shows by then.
    let Question { reason, message, offer } = choose(&seen, word, change.confirm.is_none())?;
    terminal::warn(&format!("{reason}: {}", message.lines().next().unwrap_or_default()));
    if change.dry_run {
        return session.print_object(&build_patch(&seen, &offer));
    }
    if !offer.consent.is_removed() {
        refuse_patch_if_managed(session, &seen, &build_patch(&seen, &offer))?;
    }
    session.api.require("patch", CLUSTERS, name).await?;
    terminal::confirm_loss(change, offer.consent.effect()).await?;
    let build = |cluster: &Cluster| {
        if cluster.metadata.uid != seen.metadata.uid || list_questions(cluster).iter().all(|it| it.offer != offer) {
            return Err(Error::Refused(format!("{name} no longer waits for this consent. Look at it again.")));
        }
        Ok(Some(build_patch(cluster, &offer)))
    };
    let patched = update(&session.api, name, build).await?;
    let status = session.style().command(&format!("kubectl pgherd status {name}"));
    session.say(&format!("{name} has the annotation {offer}. See how it goes on: {status}"))?;
    session.finish(&patched.unwrap_or(seen))
}

fn build_patch(cluster: &Cluster, offer: &Offer) -> Value {
    let value = offer.add_to(&cluster.metadata.annotations.clone().unwrap_or_default());
    json!({"metadata": {"annotations": {offer.consent.key(): value}}})
}

/// Several conditions can repeat one message, so each consent is listed only once.
fn list_questions(cluster: &Cluster) -> Vec<Question> {
    let blockers = operations::list(cluster).into_iter().flat_map(|operation| operation.blockers);
    let of_operations = blockers.filter_map(|it| Some((it.reason, it.message, Offer::list_in(&it.consent?).next()?)));
    let of_conditions = cluster
        .status
        .conditions
        .iter()
        .flat_map(|it| Offer::list_in(&it.message).map(|offer| (it.reason.clone(), it.message.clone(), offer)));
    let annotations = cluster.metadata.annotations.clone().unwrap_or_default();
    let mut questions: Vec<Question> = Vec::new();
    for (reason, message, offer) in of_operations.chain(of_conditions) {
        if !offer.is_given(&annotations) && questions.iter().all(|known| known.offer != offer) {
            questions.push(Question { reason, message, offer });
        }
    }
    questions
}

fn choose(cluster: &Cluster, word: Option<&str>, may_guess: bool) -> Result<Question> {
    let (name, mut questions) = (cluster.name(), list_questions(cluster));
    let words = Vec::from_iter(questions.iter().map(|question| question.reason.as_str())).join(", ");
    let is_named = |it: &Question| word.is_some_and(|word| it.reason.eq_ignore_ascii_case(word));
    match (questions.iter().position(is_named), word, questions.len()) {
        (Some(index), ..) => Ok(questions.swap_remove(index)),
        (_, _, 0) => Err(Error::Refused(format!("{name} waits for no consent."))),
        (_, None, 1) if may_guess => Ok(questions.swap_remove(0)),
        (_, Some(word), _) if Reason::parse(word).is_some() => {
            Err(Error::Refused(format!("{name} waits for no consent to {word}, but to: {words}")))
        }
        _ => Err(Error::WrongCall(format!("Name what you accept, behind the cluster's name: {words}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::typed;

    fn cluster(annotations: &Value) -> Value {
        let found = "backups exist\nkubectl annotate pgc shop --overwrite pgherd.dev/start-empty=uid";
        let refused = "rows would be lost\nkubectl annotate pgc shop --overwrite pgherd.dev/accept-loss=rows-1";
        json!({
            "metadata": {"name": "shop", "annotations": annotations},
            "status": {
                "conditions": [
                    {"type": "Ready", "reason": "BackupsFound", "message": found},
                    {"type": "Stalled", "reason": "BackupsFound", "message": found},
                ],
                "upgrade": {"version": 17, "phase": "Refused", "message": refused},
            },
        })
    }

    #[test]
    fn the_user_names_the_loss_unless_there_is_one_and_a_question_follows() {
        let choose = |annotations: Value, word, may_guess| {
            let chosen = choose(typed(&cluster(&annotations)), word, may_guess);
            chosen.map(|question| question.offer.value).map_err(|error| error.exit_code())
        };
        let given = || json!({"pgherd.dev/accept-loss": "rows-1"});
        assert_eq!(choose(json!({}), None, true), Err(2));
        assert_eq!(choose(json!({}), Some("UpgradeRefused"), false), Ok("rows-1".to_owned()));
        assert_eq!(choose(given(), None, true), Ok("uid".to_owned()));
        assert_eq!(choose(given(), None, false), Err(2));
        assert_eq!(choose(given(), Some("UpgradeRefused"), true), Err(5));
    }

    #[test]
    fn a_new_loss_is_added_to_those_that_were_accepted_before() {
        let cluster = cluster(&json!({"pgherd.dev/accept-loss": "incremental-b1"}));
        let question = choose(typed(&cluster), Some("UpgradeRefused"), false).unwrap();
        let patch = build_patch(typed(&cluster), &question.offer);
        assert_eq!(patch["metadata"]["annotations"], json!({"pgherd.dev/accept-loss": "incremental-b1,rows-1"}));
    }
}
