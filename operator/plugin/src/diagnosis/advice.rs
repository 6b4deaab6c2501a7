//! What to type about a trouble: the help of its [`Reason`], with this cluster's names filled in.

use pgherd_crds::{Reason, names, reasons::Urgency, v1alpha1::conditions::FAILOVER_BLOCKED};
use serde_json::Value;

use crate::{error::FIND_OPERATOR, json::Fields};

/// The one trouble that no operator can report.
pub(super) const NO_OPERATOR: &str = "NoOperator";

/// The primary can't be rebuilt, since there is no other instance to copy from.
const PRIMARY_FAILED: &str = "read its log: `kubectl logs POD -c postgres`; if its data is lost, restore a backup: \
    `kubectl pgherd restore CLUSTER --to TIME`";
/// A replay stands still although no client is in its way.
const NO_BLOCKER: &str = "remove the cause that the message names, or restart the replica: `kubectl delete pod POD`";

/// A placeholder stays where the status does not tell the name.
pub(super) fn advise(cluster: &Value, word: &str, message: &str) -> String {
    let word = match cluster.condition(FAILOVER_BLOCKED, "True") {
        _ if word == NO_OPERATOR => return format!("bring it back: `{FIND_OPERATOR}`"),
        Some(blocked) if word == FAILOVER_BLOCKED => blocked.text("reason"),
        _ => word,
    };
    let reason = Reason::parse(word).unwrap_or(Reason::Stalled);
    let pod = match reason {
        // The message names the missing pods. Promoting any but the one furthest ahead loses more.
        Reason::FailoverBlocked | Reason::QuorumMissing => cluster.at("status.election.answered")[0].given("pod"),
        _ => find_named_pod(cluster, message),
    };
    let secret = cluster.given("spec.backup.objectStore.credentialsSecretRef.name");
    if let Some(secret) = secret.filter(|_| reason == Reason::ArchiveFailing) {
        return format!(
            "repair the object store, or create or correct its Secret; no restart is needed: `kubectl edit secret {secret}`"
        );
    }
    let blocker = pod.and_then(|pod| cluster.member(pod).number("blockingPid"));
    let action = match reason.help().action {
        _ if reason == Reason::InstanceFailed && pod.is_some() && pod == cluster.given("status.primary") => {
            PRIMARY_FAILED
        }
        _ if reason == Reason::ReplayStalled && blocker.is_none() => NO_BLOCKER,
        // It has lasted too long for that.
        action
            if action.starts_with("wait") && matches!(reason.help().urgency, Urgency::Passing | Urgency::Lengthy) =>
        {
            "see what holds it up: `kubectl describe pod POD`"
        }
        action => action,
    };
    let secrets = list_secrets(cluster);
    let secret = split_names(message).find(|word| secrets.iter().any(|known| known == word));
    action
        .replace("secret NAME", &format!("secret {}", secret.unwrap_or("NAME")))
        .replace("pgbs NAME", &format!("pgbs {}", cluster.given("status.unhealthySchedule").unwrap_or("NAME")))
        .replace("PID", &blocker.map_or("PID".to_owned(), |pid| pid.to_string()))
        .replace("CLUSTER", cluster.name())
        .replace("POD", pod.unwrap_or("POD"))
}

/// The first of the cluster's pods that the message mentions, in whatever words.
fn find_named_pod<'a>(cluster: &Value, message: &'a str) -> Option<&'a str> {
    split_names(message).find(|word| !cluster.member(word).is_null())
}

fn split_names(message: &str) -> impl Iterator<Item = &str> {
    message
        .split(|letter: char| !letter.is_alphanumeric() && letter != '-' && letter != '.')
        .map(|word| word.trim_end_matches('.'))
}

/// The Secrets that the cluster uses.
fn list_secrets(cluster: &Value) -> Vec<String> {
    let references = [
        "tls.secretRef",
        "tls.clientCaSecretRef",
        "pooler.tlsSecretRef",
        "replicaPooler.tlsSecretRef",
        "backup.objectStore.credentialsSecretRef",
        "backup.encryption.identitySecretRef",
    ];
    let named = references.into_iter().filter_map(|field| cluster.given(&format!("spec.{field}.name")));
    named.map(str::to_owned).chain([names::app_secret(cluster.name())]).collect()
}
