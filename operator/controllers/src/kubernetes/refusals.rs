//! Why Kubernetes makes no pod of a Job or a StatefulSet: a quota, a limit range, pod security, a policy. Only the Events of the one
//! that was to have the pod tell. They are read while a pod is missing, and seldom. The same holds for a claim that gets no volume,
//! and for a pod whose volume is not mounted.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use jiff::Timestamp;
use k8s_openapi::{api::core::v1::Event, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::api::ListParams;
use tokio::time::timeout;

use super::client::ApiClient;
use crate::{clock::Now, telemetry::error_chain};

/// A pod may be missing for so long, in milliseconds, before that is worth a question.
const GRACE_MS: u64 = 1_500;
/// The Events of one object are read this often at most, in milliseconds.
const AGAIN_MS: u64 = 10_000;
/// Who is not asked about for so long, in milliseconds, is forgotten.
const FORGET_MS: u64 = 600_000;
/// Nothing waits longer for an answer.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Some policies explain themselves at length.
const MAX_CHARS: usize = 500;

/// What is known of those whose pods are missing, by their UID.
#[derive(Debug, Default)]
pub struct Refusals {
    by_uid: Mutex<BTreeMap<String, MissingPod>>,
}

#[derive(Clone, Debug)]
struct MissingPod {
    missing_since_ms: u64,
    asked_ms: u64,
    read_ms: Option<u64>,
    said: Option<String>,
}

impl Refusals {
    /// What is known, and whether it is time to read again.
    fn ask(&self, uid: &str, now: Now) -> (Option<String>, bool) {
        let mut all = self.by_uid.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        all.retain(|_, look| now.monotonic_ms.saturating_sub(look.asked_ms) < FORGET_MS);
        let first = MissingPod { missing_since_ms: now.monotonic_ms, asked_ms: 0, read_ms: None, said: None };
        let look = all.entry(uid.to_owned()).or_insert(first);
        look.asked_ms = now.monotonic_ms;
        let since = |ms: u64| now.monotonic_ms.saturating_sub(ms);
        let due = since(look.missing_since_ms) >= GRACE_MS && look.read_ms.is_none_or(|read| since(read) >= AGAIN_MS);
        if due {
            look.read_ms = Some(now.monotonic_ms);
        }
        (look.said.clone(), due)
    }

    fn note(&self, uid: &str, said: Option<String>) {
        let mut all = self.by_uid.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if let Some(look) = all.get_mut(uid) {
            look.said = said;
        }
    }

    /// Why this object, a pod of which is missing now, gets none.
    pub async fn explain(&self, client: &ApiClient, now: Now, object: &ObjectMeta) -> Option<String> {
        self.read_newest(client, now, object, &["FailedCreate"]).await
    }

    /// Why this claim, which has no volume now, gets none.
    pub async fn explain_claim(&self, client: &ApiClient, now: Now, claim: &ObjectMeta) -> Option<String> {
        self.read_newest(client, now, claim, &["ProvisioningFailed"]).await
    }

    /// Why a volume of this pod, which has not started, is not mounted.
    pub async fn explain_mount(&self, client: &ApiClient, now: Now, pod: &ObjectMeta) -> Option<String> {
        self.read_newest(client, now, pod, &["FailedMount", "FailedAttachVolume"]).await
    }

    async fn read_newest(&self, client: &ApiClient, now: Now, object: &ObjectMeta, reasons: &[&str]) -> Option<String> {
        let (namespace, name, uid) = (object.namespace.as_ref()?, object.name.as_ref()?, object.uid.as_ref()?);
        let (known, due) = self.ask(uid, now);
        if !due {
            return known;
        }
        // A field selector can't ask for one of several values.
        let filter = if let [reason] = reasons { format!("reason={reason}") } else { "type=Warning".to_owned() };
        let params = ListParams::default().fields(&format!("involvedObject.uid={uid},{filter}"));
        let said = match timeout(TIMEOUT, client.list::<Event>(namespace, &params)).await {
            Ok(Ok(mut events)) => {
                events.retain(|event| event.reason.as_deref().is_some_and(|reason| reasons.contains(&reason)));
                find_newest(&events).map(|message| render_refusal(message, name))
            }
            Ok(Err(error)) => {
                tracing::warn!(namespace, name, error = error_chain(&error), "cannot read why a pod is missing");
                known
            }
            Err(_) => known,
        };
        self.note(uid, said.clone());
        said
    }

    /// Its pods are there.
    pub fn forget(&self, uid: &str) {
        self.by_uid.lock().unwrap_or_else(std::sync::PoisonError::into_inner).remove(uid);
    }
}

fn find_newest(events: &[Event]) -> Option<&str> {
    let time = |event: &&Event| -> Option<Timestamp> {
        let series = event.series.as_ref().and_then(|series| series.last_observed_time.as_ref()).map(|time| time.0);
        let last = event.last_timestamp.as_ref().map(|time| time.0);
        series.max(last).max(event.event_time.as_ref().map(|time| time.0))
    };
    events.iter().max_by_key(time)?.message.as_deref()
}

/// The words of whoever refuses, and nothing that differs from one try to the next: the pods of a Job have other names each time.
fn render_refusal(message: &str, owner: &str) -> String {
    let why = ["is forbidden: ", "failed error: ", "Error creating: "]
        .into_iter()
        .find_map(|before| Some(message.split_once(before)?.1))
        .unwrap_or(message);
    let prefix = format!("{owner}-");
    let mut parts = why.split(&prefix);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let random = part.chars().take_while(char::is_ascii_alphanumeric).count();
        let rest = if random == 5 { part.get(random..).unwrap_or_default() } else { part };
        text.push_str(&format!("{prefix}{}{rest}", if random == 5 { "…" } else { "" }));
    }
    let words: Vec<&str> = text.split_whitespace().collect();
    let mut text = words.join(" ");
    if let Some((end, _)) = text.char_indices().nth(MAX_CHARS) {
        text.truncate(end);
        text.push('…');
    }
    if text.contains("must specify") {
        text.push_str(
            "; set limits and requests in spec.resources of the PostgresCluster: its Jobs then have them too",
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;
    use serde_json::json;

    use super::*;

    fn at(ms: u64) -> Now {
        Now { wall: Timestamp::UNIX_EPOCH + SignedDuration::from_millis(ms as i64), monotonic_ms: ms }
    }

    #[test]
    fn a_refusal_is_the_same_at_each_try() {
        let quota = |pod: &str| {
            format!("Error creating: pods \"{pod}\" is forbidden: failed quota: q: must specify limits.cpu for: backup")
        };
        let said = render_refusal(&quota("b1-zwncq"), "b1");
        assert!(said.starts_with("failed quota: q: must specify limits.cpu for: backup; "), "{said}");
        assert_eq!(said, render_refusal(&quota("b1-x5k2p"), "b1"));
        let policy = "Error creating: admission webhook \"v.example\" denied the request: \n\nresource Pod/prod/b1-zwncq was \
                      blocked by b1-policy";
        assert_eq!(
            render_refusal(policy, "b1"),
            "admission webhook \"v.example\" denied the request: resource Pod/prod/b1-… was blocked by b1-policy"
        );
        let of_set =
            "create Pod shop-0 in StatefulSet shop failed error: pods \"shop-0\" is forbidden: exceeded quota: q";
        assert_eq!(render_refusal(of_set, "shop"), "exceeded quota: q");
        assert_eq!(render_refusal(&"ü".repeat(900), "shop").chars().count(), MAX_CHARS + 1);
    }

    #[test]
    fn the_newest_event_counts() {
        let event = |message: &str, second: u32| -> Event {
            serde_json::from_value(json!({"metadata": {}, "involvedObject": {}, "message": message,
                "lastTimestamp": format!("2026-11-22T02:00:{second:02}Z")}))
            .unwrap()
        };
        assert_eq!(find_newest(&[event("b", 9), event("c", 12), event("a", 3)]), Some("c"));
        assert_eq!(find_newest(&[]), None);
    }

    #[test]
    fn events_are_read_seldom_and_not_for_a_pod_that_is_only_being_made() {
        let refusals = Refusals::default();
        assert_eq!(refusals.ask("u", at(10_000)), (None, false));
        assert_eq!(refusals.ask("u", at(11_000)), (None, false));
        assert_eq!(refusals.ask("u", at(11_600)), (None, true));
        refusals.note("u", Some("no".to_owned()));
        assert_eq!(refusals.ask("u", at(12_600)), (Some("no".to_owned()), false));
        assert_eq!(refusals.ask("u", at(21_600)), (Some("no".to_owned()), true));
        refusals.forget("u");
        assert_eq!(refusals.ask("u", at(22_000)), (None, false), "its pod was there meanwhile");
    }
}
