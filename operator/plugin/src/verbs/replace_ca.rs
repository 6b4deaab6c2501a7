//! `replace-ca`: begins the replacement of a cluster's CA, or confirms it, and follows its stages.

use jiff::Timestamp;
use pgherd_crds::{
    Reason,
    names::{CA_CONFIRMED, keys},
    v1alpha1::postgres_cluster::{CaPhase, CaReplacementStatus, OperationKind},
};
use serde_json::json;

use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    objects::{Cluster, Text},
    operations::{self, Requested, Seen},
    session::{Session, update},
    terminal,
    wait::Step,
};

pub(crate) async fn run(session: &Session, change: &Change, finishes: bool) -> Result<i32> {
    let (cluster, name) = (session.api.get(CLUSTERS, &change.name).await?, &change.name);
    let value = choose_value(&cluster, finishes, Timestamp::now())?;
    let patch = json!({"metadata": {"annotations": {keys::REPLACE_CA: value}}});
    if change.dry_run {
        return session.print_object(&patch);
    }
    session.api.require("patch", CLUSTERS, name).await?;
    let effect = match finishes {
        false => format!("{name} gets a second CA. No certificate changes yet."),
        true => format!("The certificates of {name} change. Clients that trust only the old CA can no longer connect."),
    };
    terminal::confirm(change, &effect).await?;
    update(&session.api, name, |_| Ok(Some(patch.clone()))).await?;
    session.note_begun(name, &format!("kubectl pgherd status {name}"));
    let cluster = operations::follow(session, &cluster, &Replacement { value: &value }).await?;
    if read_status(&cluster).phase != CaPhase::Completed {
        let next = session.style().command(&format!("kubectl pgherd replace-ca {name} --finish"));
        session.say(&format!(
            "Give the key ca.crt of your connection Secrets to each client that verifies the server. Then run: {next}"
        ))?;
    }
    session.finish(&cluster)
}

/// A replacement that is under way keeps its name, so the command can be repeated.
fn choose_value(cluster: &Cluster, finishes: bool, now: Timestamp) -> Result<String> {
    let status = read_status(cluster);
    match (status.name.given().filter(|_| status.phase != CaPhase::Completed), finishes) {
        _ if cluster.spec.suspend == Some(true) => {
            Err(Error::Refused(format!("{} is suspended. Remove spec.suspend first.", cluster.name())))
        }
        (Some(name), true) => Ok(format!("{name}{CA_CONFIRMED}")),
        (Some(name), false) => Ok(name.to_owned()),
        (None, false) => Ok(now.strftime("%Y%m%d-%H%M%S").to_string()),
        (None, true) => {
            Err(Error::Refused("no replacement of the CA is under way. Begin one without --finish.".to_owned()))
        }
    }
}

fn read_status(cluster: &Cluster) -> CaReplacementStatus {
    cluster.status.ca_replacement.clone().unwrap_or_default()
}

/// The value of the annotation.
struct Replacement<'a> {
    value: &'a str,
}

impl Requested for Replacement<'_> {
    const KIND: OperationKind = OperationKind::CaReplacement;

    fn is_answered_by(&self, seen: Seen<'_>) -> bool {
        seen.operation.target == self.value.trim_end_matches(CA_CONFIRMED)
    }

    fn judge(&self, seen: Seen<'_>) -> Result<Step> {
        match seen.find_blocker(Reason::AwaitingConfirmation) {
            Some(_) if self.value.ends_with(CA_CONFIRMED) => Ok(Step::Unanswered),
            Some(_) => Ok(Step::Done("both CAs are trusted and published".to_owned())),
            None => seen.describe(|| "the old CA is withdrawn, and its sessions have ended".to_owned()),
        }
    }
}
