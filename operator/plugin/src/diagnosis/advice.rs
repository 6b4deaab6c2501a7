//! What to type about a trouble: the help of its [`Reason`], with this cluster's names filled in.

use pgherd_crds::{
    Reason, names,
    reasons::{Help, LastResort, Urgency},
    v1alpha1::{
        conditions::{BACKUP_HEALTHY, FAILOVER_BLOCKED, HISTORY_COMPLETE, REPLICAS_READY, STORE_USABLE},
        postgres_cluster::MemberPhase::Known,
    },
};

use super::{State, find_state};
use crate::{
    error::FIND_OPERATOR,
    objects::{Cluster, Text},
};

/// The one trouble that no operator can report.
pub(super) const NO_OPERATOR: &str = "NoOperator";

/// The reasons of a blocked failover that a user can force.
const BLOCKED: [Reason; 5] = [
    Reason::FailoverBlocked,
    Reason::QuorumMissing,
    Reason::FormerPrimaryAwaited,
    Reason::RestoreWouldBeUndone,
    Reason::OldData,
];
/// The commands that fail or are refused while no instance is the primary.
const NEED_PRIMARY: [&str; 3] = ["pgherd rebuild", "pgherd switchover", "pgherd backup"];

/// Such a command is not advised during an outage.
const PRIMARY_FIRST: &str = "bring the primary back first, and then ask again: `kubectl pgherd explain CLUSTER`";
/// The advice that takes the place of one that needs an object store.
const WITHOUT_STORE: [(Reason, &str); 5] = [
    (
        Reason::OldData,
        "let the instance with the newer data start, or bring back its volume: `kubectl get pods,pvc -l pgherd.dev/cluster=CLUSTER`",
    ),
    (
        Reason::CommitsLost,
        "no copy can open them, so let your application repeat its last writes. This shows their time: `kubectl describe pgc CLUSTER`",
    ),
    (Reason::VolumeFull, "raise `spec.storage.size` or `spec.walStorage.size`: `kubectl edit pgc CLUSTER`"),
    (
        Reason::AllInstancesDamaged,
        "dump what can still be read. The log names the damaged files: `kubectl logs POD -c postgres`",
    ),
    (
        Reason::DatabaseDropped,
        "bring the volumes back from a snapshot, or create the database again and load a dump of your own: `kubectl pgherd psql CLUSTER`",
    ),
];
/// Before there is a database, nothing can be rebuilt or restored.
const FIRST_START_FAILED: &str =
    "correct what the message names: `kubectl edit pgc CLUSTER`; the log has more: `kubectl logs POD -c postgres`";
/// An instance can be rebuilt only from another one that is the primary.
const READ_LOG: &str = "remove the cause that its log shows: `kubectl logs POD -c postgres`";
/// A replay stands still although no client is in its way.
const NO_BLOCKER: &str = "remove the cause that the message names, or restart the replica: `kubectl delete pod POD`";
/// The store refuses pods that have no Secret to correct.
const IDENTITY_REFUSED: &str =
    "give the pods' cloud identity the rights on the bucket, or name another identity: `kubectl edit pgc CLUSTER`";
/// Most remedies are on the source, and each blocker names its own.
const REMOVE_BLOCKERS: &str = "correct what is named above. The migration then goes on by itself";
/// Work has lasted too long for the advice to wait.
const HELD_UP: &str = "see what holds it up: `kubectl describe pod POD`";

/// Advice that can lose data.
#[derive(Debug)]
pub(crate) struct Loss {
    /// What to type, with commands in backticks.
    pub action: String,
    /// It continues the words "which loses".
    pub loses: &'static str,
}

/// The advice that loses nothing.
pub(super) fn advise(cluster: &Cluster, word: &str, message: &str) -> String {
    if word == NO_OPERATOR {
        return format!("bring it back: `{FIND_OPERATOR}`");
    }
    let reason = find_reason(cluster, word);
    if let Some(cause) = find_store_cause(cluster, reason) {
        return advise_on_store(cluster, cause).replace("CLUSTER", cluster.name());
    }
    fill_in(&choose_action(cluster, reason, find_named_pod(cluster, message)), cluster, reason, message)
}

/// None if the trouble has no such advice, or if pgherd would refuse it. With a known cause of an outage, no data counts as lost.
pub(super) fn find_last_resort(cluster: &Cluster, word: &str, message: &str, knows_cause: bool) -> Option<Loss> {
    let reason = find_reason(cluster, word);
    let is_primary = find_named_pod(cluster, message).is_some_and(|pod| pod == cluster.status.primary.text());
    let LastResort { action, loses } = match reason {
        Reason::InstanceFailed | Reason::CrashLoopBackOff if is_primary && !knows_cause && has_archive(cluster) => {
            Reason::DataLost.help().last_resort
        }
        Reason::WalDestroyed if has_backup(cluster) => Reason::DataLost.help().last_resort,
        Reason::DataLost if !has_archive(cluster) => None,
        _ if BLOCKED.contains(&reason) && !can_be_forced(cluster) => None,
        _ => reason.help().last_resort,
    }?;
    Some(Loss { action: fill_in(action, cluster, reason, message), loses })
}

/// A blocked failover is shown as one trouble, and its condition has the reason.
fn find_reason(cluster: &Cluster, word: &str) -> Reason {
    let blocked = cluster.condition(FAILOVER_BLOCKED, "True").filter(|_| word == FAILOVER_BLOCKED);
    Reason::parse(blocked.map_or(word, |blocked| blocked.reason.as_str())).unwrap_or(Reason::Stalled)
}

fn has_archive(cluster: &Cluster) -> bool {
    cluster.status.system_id.given().is_some() && cluster.store().is_some()
}

fn has_backup(cluster: &Cluster) -> bool {
    let health = cluster.condition(BACKUP_HEALTHY, "False").and_then(|it| Reason::parse(&it.reason));
    has_archive(cluster) && !matches!(health, Some(Reason::NoBackup | Reason::FirstBackupPending))
}

fn has_member_in(cluster: &Cluster, phases: &[Reason]) -> bool {
    cluster.status.members.iter().any(|member| matches!(member.phase, Known(phase) if phases.contains(&phase)))
}

/// Only an instance whose PostgreSQL runs can be promoted.
fn can_be_forced(cluster: &Cluster) -> bool {
    match &cluster.status.election {
        None => has_member_in(cluster, &[Reason::Replica, Reason::Sealed]),
        Some(election) => !election.answered.is_empty(),
    }
}

/// A placeholder stays where the status does not tell the name.
fn fill_in(action: &str, cluster: &Cluster, reason: Reason, message: &str) -> String {
    // The message names the missing pods. Promoting any but the one furthest ahead loses more.
    let furthest = cluster.status.election.as_ref().and_then(|election| election.answered.first()?.pod.given());
    let pod = match reason {
        Reason::OldData => furthest.or_else(|| find_named_pod(cluster, message)),
        _ if BLOCKED.contains(&reason) => furthest,
        _ => find_named_pod(cluster, message),
    };
    let blocker = pod.and_then(|pod| cluster.member(pod)?.blocking_pid);
    let secrets = list_secrets(cluster);
    let secret = split_names(message).find(|word| secrets.iter().any(|known| known == word));
    let account = cluster.account().unwrap_or("NAME");
    // A guess will do for a command that only reads.
    let awaited = find_awaited_pod(cluster, message).filter(|_| BLOCKED.contains(&reason));
    let suspect = awaited.or(pod).or_else(|| guess_troubled_pod(cluster, reason)).unwrap_or("POD");
    let node = pod.and_then(|pod| cluster.member(pod)?.node.given()).unwrap_or("NODE");
    let report = cluster.condition(HISTORY_COMPLETE, "False").map_or("", |report| report.message.as_str());
    let found_at = report.rsplit_once('=').map_or("TIME", |(_, time)| time);
    action
        .replace("commits=TIME", &format!("commits={found_at}"))
        .replace("node NODE", &format!("node {node}"))
        .replace("secret NAME", &format!("secret {}", secret.unwrap_or("NAME")))
        .replace("serviceaccount NAME", &format!("serviceaccount {account}"))
        .replace("pgbs NAME", &format!("pgbs {}", cluster.status.unhealthy_schedule.given().unwrap_or("NAME")))
        .replace("PID", &blocker.map_or("PID".to_owned(), |pid| pid.to_string()))
        .replace("CLUSTER", cluster.name())
        .replace("describe pod POD", &format!("describe pod {suspect}"))
        .replace("logs POD", &format!("logs {suspect}"))
        .replace("POD", pod.unwrap_or("POD"))
}

/// The action of the reason's help, unless the cluster's state rules it out.
fn choose_action(cluster: &Cluster, reason: Reason, pod: Option<&str>) -> String {
    let Help { action, urgency, .. } = reason.help();
    let is_primary = pod.is_some() && pod == cluster.primary();
    let has_data = cluster.status.system_id.given().is_some();
    let has_blocker = pod.and_then(|pod| cluster.member(pod)?.blocking_pid).is_some();
    let lacks_primary = find_state(cluster) == State::NoWrites && !has_member_in(cluster, &[Reason::Primary]);
    let without_store = WITHOUT_STORE.iter().find(|(word, _)| *word == reason && !has_archive(cluster));
    let action = without_store.map_or(action, |(_, action)| action);
    let action = match reason {
        Reason::InstanceFailed | Reason::CrashLoopBackOff | Reason::ErrorRepeats if !has_data => {
            return match cluster.recovery().and_then(|recovery| recovery.from.backup_ref.as_ref()?.name.given()) {
                Some(backup) => format!("the cluster is recovered from the Backup {backup}; {FIRST_START_FAILED}"),
                None => FIRST_START_FAILED.to_owned(),
            };
        }
        Reason::InstanceFailed | Reason::CrashLoopBackOff | Reason::ErrorRepeats if is_primary || lacks_primary => {
            READ_LOG
        }
        _ if lacks_primary && NEED_PRIMARY.iter().any(|command| action.contains(command)) => PRIMARY_FIRST,
        Reason::MigrationRefused => REMOVE_BLOCKERS,
        Reason::ReplayStalled if !has_blocker => NO_BLOCKER,
        // This wait has a deadline.
        Reason::FormerPrimaryAwaited => action,
        _ if action.starts_with("wait") && matches!(urgency, Urgency::Passing | Urgency::Lengthy) => HELD_UP,
        _ => action,
    };
    action.to_owned()
}

/// Why requests to the object store fail, for a trouble that only says that they do.
fn find_store_cause(cluster: &Cluster, reason: Reason) -> Option<Reason> {
    let is_of_store = matches!(reason, Reason::ArchiveFailing | Reason::NotArchiving | Reason::WindowUnknown);
    if is_of_store { Reason::parse(&cluster.condition(STORE_USABLE, "False")?.reason) } else { None }
}

fn advise_on_store(cluster: &Cluster, cause: Reason) -> String {
    match (cause, cluster.store().and_then(|store| store.credentials_secret_ref.as_ref()?.name.given())) {
        (Reason::WrongCredentials, Some(secret)) => {
            format!(
                "correct the keys, or their rights on the bucket; no restart is needed: `kubectl edit secret {secret}`"
            )
        }
        (Reason::WrongCredentials, None) => IDENTITY_REFUSED.to_owned(),
        _ => cause.help().action.to_owned(),
    }
}

fn guess_troubled_pod(cluster: &Cluster, reason: Reason) -> Option<&str> {
    let members = || cluster.status.members.iter();
    if let Some(unready) = members().find(|member| !matches!(member.phase, Known(Reason::Primary | Reason::Replica))) {
        return unready.pod.given();
    }
    if !matches!(reason, Reason::CommitsWait | Reason::TooFewVoters) {
        return None;
    }
    // A replica that does not stream keeps its phase, and the status may report waiting commits before it blames a replica.
    let blamed = cluster.condition(REPLICAS_READY, "False").and_then(|it| find_named_pod(cluster, it.message.as_str()));
    blamed.or_else(|| members().find(|member| member.phase == Known(Reason::Replica))?.pod.given())
}

/// The pod in the message that a failover misses. That pod may not exist at present, so it need not be among the members.
fn find_awaited_pod<'a>(cluster: &Cluster, message: &'a str) -> Option<&'a str> {
    let missing = cluster.status.election.as_ref().map_or(&[][..], |election| &election.missing);
    split_names(message).find(|word| missing.iter().any(|pod| pod == word)).or_else(|| find_named_pod(cluster, message))
}

/// The first of the cluster's pods that the message mentions, in whatever words.
fn find_named_pod<'a>(cluster: &Cluster, message: &'a str) -> Option<&'a str> {
    split_names(message).find(|word| cluster.member(word).is_some())
}

fn split_names(message: &str) -> impl Iterator<Item = &str> {
    message
        .split(|letter: char| !letter.is_alphanumeric() && letter != '-' && letter != '.')
        .map(|word| word.trim_end_matches('.'))
}

/// The Secrets that the cluster uses.
fn list_secrets(cluster: &Cluster) -> Vec<String> {
    let (spec, backup) = (&cluster.spec, cluster.spec.backup.as_ref());
    let of_tls = spec.tls.iter().flat_map(|tls| [&tls.secret_ref, &tls.client_ca_secret_ref]);
    let of_poolers = spec.pooler.iter().chain(&spec.replica_pooler).map(|pooler| &pooler.tls_secret_ref);
    let mirror = backup.and_then(|backup| Some(&backup.mirror.as_ref()?.object_store));
    let of_stores = cluster.store().into_iter().chain(mirror).map(|store| &store.ca_secret_ref);
    let identity = backup.and_then(|backup| Some(&backup.encryption.as_ref()?.identity_secret_ref));
    let keys = cluster.store().and_then(|store| Some(&store.credentials_secret_ref.as_ref()?.name));
    let named = of_tls.chain(of_poolers).chain(of_stores).flatten().chain(identity).map(|secret| &secret.name);
    named.chain(keys).cloned().chain([names::app_secret(cluster.name())]).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::tests::typed;

    fn build_cluster(spec: &Value) -> Value {
        let report = json!({"type": HISTORY_COMPLETE, "status": "False", "message": "run kubectl annotate it=2026-12-01T10:00:00Z"});
        let members = json!([{"pod": "shop-0", "phase": "Primary", "node": "kn1"}]);
        json!({"metadata": {"name": "shop"}, "spec": spec, "status": {"systemId": "7", "members": members, "conditions": [report]}})
    }

    #[test]
    fn without_a_store_no_advice_speaks_of_one() {
        let cluster = build_cluster(&json!({}));
        let speaks_of_store = |text: &str| {
            ["object store", "archiv", "backup", "pgherd restore", "pgherd look"].iter().any(|it| text.contains(it))
        };
        for reason in
            [Reason::OldData, Reason::CommitsLost, Reason::VolumeFull, Reason::DataLost, Reason::NoRoomToRejoin]
                .into_iter()
                .chain([
                    Reason::AllInstancesDamaged,
                    Reason::DatabaseDropped,
                    Reason::WalDestroyed,
                    Reason::InstanceFailed,
                ])
        {
            let last_resort = find_last_resort(typed(&cluster), reason.as_str(), "shop-0", false).map(|it| it.action);
            let advice = advise(typed(&cluster), reason.as_str(), "shop-0") + &last_resort.unwrap_or_default();
            assert!(
                !speaks_of_store(&advice) && !["NAME", "TIME", "POD"].iter().any(|it| advice.contains(it)),
                "{advice}"
            );
        }
    }

    #[test]
    fn the_wal_is_reset_only_if_there_is_no_backup() {
        let resets = |spec| {
            find_last_resort(typed(&build_cluster(&spec)), "WalDestroyed", "shop-0", true)
                .unwrap()
                .action
                .contains("pg_resetwal")
        };
        assert!(resets(json!({})) && !resets(json!({"backup": {"objectStore": {}}})));
    }

    #[test]
    fn the_advice_for_a_dead_node_names_it() {
        assert!(
            advise(typed(&build_cluster(&json!({}))), "NodeDown", "shop-0: its node")
                .contains("kubectl taint node kn1 ")
        );
    }

    #[test]
    fn the_advice_for_waiting_commits_names_a_replica_even_if_all_seem_to_run() {
        let members = [("shop-0", "Primary"), ("shop-1", "Replica"), ("shop-2", "Replica")];
        let members = members.map(|(pod, phase)| json!({"pod": pod, "phase": phase}));
        let blame = json!({"type": REPLICAS_READY, "status": "False", "message": "shop-2 does not stream"});
        for (conditions, command) in [(json!([]), "logs shop-1 "), (json!([blame]), "logs shop-2 ")] {
            let cluster =
                json!({"metadata": {"name": "shop"}, "status": {"members": members, "conditions": conditions}});
            let advice = advise(typed(&cluster), "CommitsWait", "commits wait");
            assert!(advice.contains(command), "{advice}");
        }
    }
}
