//! What to type about a trouble: the help of its [`Reason`], with this cluster's names filled in.

use pgherd_crds::{
    Reason, names,
    reasons::{Help, Urgency},
    v1alpha1::conditions::{FAILOVER_BLOCKED, STORE_USABLE},
};
use serde_json::Value;

use crate::{error::FIND_OPERATOR, json::Fields};

/// The one trouble that no operator can report.
pub(super) const NO_OPERATOR: &str = "NoOperator";

/// The primary can't be rebuilt, since there is no other instance to copy from.
const PRIMARY_FAILED: &str = "read its log: `kubectl logs POD -c postgres`; if its data is lost, restore a backup: \
    `kubectl pgherd restore CLUSTER --to TIME`";
/// Before there is a database, nothing can be rebuilt or restored.
const FIRST_START_FAILED: &str =
    "correct what the message names: `kubectl edit pgc CLUSTER`; the log has more: `kubectl logs POD -c postgres`";
/// An error that repeats on the primary is rarely a loss of data.
const PRIMARY_REPEATS: &str = "remove the cause that its log shows: `kubectl logs POD -c postgres`";
/// A replay stands still although no client is in its way.
const NO_BLOCKER: &str = "remove the cause that the message names, or restart the replica: `kubectl delete pod POD`";
/// The store refuses pods that have no Secret to correct.
const IDENTITY_REFUSED: &str =
    "give the pods' cloud identity the rights on the bucket, or name another identity: `kubectl edit pgc CLUSTER`";
/// Work has lasted too long for the advice to wait.
const HELD_UP: &str = "see what holds it up: `kubectl describe pod POD`";

/// A placeholder stays where the status does not tell the name.
pub(super) fn advise(cluster: &Value, word: &str, message: &str) -> String {
    let word = match cluster.condition(FAILOVER_BLOCKED, "True") {
        _ if word == NO_OPERATOR => return format!("bring it back: `{FIND_OPERATOR}`"),
        Some(blocked) if word == FAILOVER_BLOCKED => blocked.text("reason"),
        _ => word,
    };
    let reason = Reason::parse(word).unwrap_or(Reason::Stalled);
    if let Some(cause) = find_store_cause(cluster, reason) {
        return advise_on_store(cluster, cause).replace("CLUSTER", cluster.name());
    }
    let pod = match reason {
        // The message names the missing pods. Promoting any but the one furthest ahead loses more.
        Reason::FailoverBlocked | Reason::QuorumMissing | Reason::FormerPrimaryAwaited => {
            cluster.at("status.election.answered")[0].given("pod")
        }
        _ => find_named_pod(cluster, message),
    };
    let blocker = pod.and_then(|pod| cluster.member(pod).number("blockingPid"));
    let secrets = list_secrets(cluster);
    let secret = split_names(message).find(|word| secrets.iter().any(|known| known == word));
    let account = cluster.given("spec.serviceAccount.name").unwrap_or("NAME");
    // A guess will do for a command that only reads.
    let awaited = find_awaited_pod(cluster, message).filter(|_| reason == Reason::FormerPrimaryAwaited);
    let suspect = awaited.or(pod).or_else(|| find_unready_pod(cluster)).unwrap_or("POD");
    choose_action(cluster, reason, pod, blocker.is_some())
        .replace("secret NAME", &format!("secret {}", secret.unwrap_or("NAME")))
        .replace("serviceaccount NAME", &format!("serviceaccount {account}"))
        .replace("pgbs NAME", &format!("pgbs {}", cluster.given("status.unhealthySchedule").unwrap_or("NAME")))
        .replace("PID", &blocker.map_or("PID".to_owned(), |pid| pid.to_string()))
        .replace("CLUSTER", cluster.name())
        .replace("describe pod POD", &format!("describe pod {suspect}"))
        .replace("logs POD", &format!("logs {suspect}"))
        .replace("POD", pod.unwrap_or("POD"))
}

/// The action of the reason's help, unless the cluster's state rules it out.
fn choose_action(cluster: &Value, reason: Reason, pod: Option<&str>, has_blocker: bool) -> String {
    let Help { action, urgency, .. } = reason.help();
    let is_primary = pod.is_some() && pod == cluster.given("status.primary");
    let has_data = cluster.given("status.systemId").is_some();
    let action = match reason {
        Reason::InstanceFailed | Reason::CrashLoopBackOff | Reason::ErrorRepeats if !has_data => {
            return match cluster.given("spec.bootstrap.recovery.from.backupRef.name") {
                Some(backup) => format!("the cluster is recovered from the Backup {backup}; {FIRST_START_FAILED}"),
                None => FIRST_START_FAILED.to_owned(),
            };
        }
        Reason::InstanceFailed | Reason::CrashLoopBackOff if is_primary => PRIMARY_FAILED,
        Reason::ErrorRepeats if is_primary => PRIMARY_REPEATS,
        Reason::ReplayStalled if !has_blocker => NO_BLOCKER,
        // This wait has a deadline, and its help says how to end it sooner.
        Reason::FormerPrimaryAwaited => action,
        _ if action.starts_with("wait") && matches!(urgency, Urgency::Passing | Urgency::Lengthy) => HELD_UP,
        _ => action,
    };
    action.to_owned()
}

/// Why requests to the object store fail, for a trouble that only says that they do. Releases up to 0.4.0 do not report the cause.
fn find_store_cause(cluster: &Value, reason: Reason) -> Option<Reason> {
    let is_of_store = matches!(reason, Reason::ArchiveFailing | Reason::NotArchiving | Reason::WindowUnknown);
    if is_of_store { Reason::parse(cluster.condition(STORE_USABLE, "False")?.text("reason")) } else { None }
}

fn advise_on_store(cluster: &Value, cause: Reason) -> String {
    match (cause, cluster.given("spec.backup.objectStore.credentialsSecretRef.name")) {
        (Reason::WrongCredentials, Some(secret)) => {
            format!(
                "correct the keys, or their rights on the bucket; no restart is needed: `kubectl edit secret {secret}`"
            )
        }
        (Reason::WrongCredentials, None) => IDENTITY_REFUSED.to_owned(),
        _ => cause.help().action.to_owned(),
    }
}

fn find_unready_pod(cluster: &Value) -> Option<&str> {
    let mut members = cluster.items("status.members").iter();
    members.find(|member| !matches!(member.text("phase"), "Primary" | "Replica"))?.given("pod")
}

/// The pod in the message that a failover misses. That pod may not exist at present, so it need not be among the members.
fn find_awaited_pod<'a>(cluster: &Value, message: &'a str) -> Option<&'a str> {
    let missing = cluster.items("status.election.missing");
    split_names(message).find(|word| missing.iter().any(|pod| pod == word)).or_else(|| find_named_pod(cluster, message))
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
        "backup.objectStore.caSecretRef",
        "backup.mirror.objectStore.caSecretRef",
        "backup.encryption.identitySecretRef",
    ];
    let named = references.into_iter().filter_map(|field| cluster.given(&format!("spec.{field}.name")));
    named.map(str::to_owned).chain([names::app_secret(cluster.name())]).collect()
}
