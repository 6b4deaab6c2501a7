//! What is remembered of roles and their Secrets. Losing it costs a question.

use std::collections::BTreeMap;

use kube::ResourceExt;
use pgherd_core::postgres::roles::RoleProblem;
use pgherd_crds::{PostgresCluster, v1alpha1::role::ClusterRole};

use super::lock;
use crate::clock::Now;

/// After this time, in milliseconds, the agent is asked again and a Secret looked at again: somebody may have changed them by hand.
const REPEAT_MS: u64 = 600_000;

/// What came of declared roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It waits; for people.
    Pending(String),
    /// It was done, but for these.
    Done(Vec<RoleProblem>),
}

/// What came of `spec.roles`. It says nothing of other roles, or of another term: a restore or a failover may have undone it.
#[derive(Clone, Debug, PartialEq)]
pub struct SpecVerdict {
    pub roles: Vec<ClusterRole>,
    /// The term whose primary was asked, if one served.
    pub term: Option<u64>,
    pub verdict: Verdict,
    /// Connection Secrets of databases' owners that don't exist.
    pub missing_secrets: Vec<String>,
}

/// The UID of the primary's pod, and the term that it serves: after a restore in place the same pod has other data.
pub(crate) type Primary = (String, Option<u64>);

/// What the agent was asked last, and what it said.
#[derive(Clone, Debug)]
struct Asked {
    primary: Primary,
    digest: Vec<u8>,
    at_ms: u64,
    problems: Vec<RoleProblem>,
}

/// What is remembered, by the UID of the object that declares the roles. Losing it costs a question.
#[derive(Debug, Default)]
pub struct RolesBook {
    asked: std::sync::Mutex<BTreeMap<String, Asked>>,
    verdicts: std::sync::Mutex<BTreeMap<String, SpecVerdict>>,
    /// What Secrets go with.
    pub(crate) owners: OwnersBook,
}

impl RolesBook {
    /// What came of the roles that this object declares.
    #[must_use]
    pub fn verdict(&self, uid: &str) -> Option<SpecVerdict> {
        lock(&self.verdicts).get(uid).cloned()
    }

    /// True if that is new.
    pub fn note(&self, uid: &str, verdict: SpecVerdict) -> bool {
        lock(&self.verdicts).insert(uid.to_owned(), verdict.clone()) != Some(verdict)
    }

    pub fn forget(&self, uid: &str) {
        self.ask_again(uid);
        lock(&self.verdicts).remove(uid);
    }

    /// What the agent said to the very same question, if that was lately and all was done.
    pub(crate) fn answered(&self, uid: &str, primary: &Primary, digest: &[u8], now: Now) -> Option<Vec<RoleProblem>> {
        let all = lock(&self.asked);
        let asked = all.get(uid).filter(|asked| {
            asked.primary == *primary && asked.digest == digest && asked.problems.iter().all(RoleProblem::is_warning)
        })?;
        (now.monotonic_ms.saturating_sub(asked.at_ms) < REPEAT_MS).then(|| asked.problems.clone())
    }

    /// Some primary was asked the very same before: what differs now was changed in PostgreSQL.
    pub(crate) fn is_repeated(&self, uid: &str, digest: &[u8]) -> bool {
        lock(&self.asked).get(uid).is_some_and(|asked| asked.digest == digest)
    }

    /// Has the next round ask the agent.
    pub fn ask_again(&self, uid: &str) {
        lock(&self.asked).remove(uid);
    }

    /// Returns the problems of the answer before.
    pub(crate) fn note_answer(
        &self,
        uid: &str,
        primary: Primary,
        digest: Vec<u8>,
        now: Now,
        problems: Vec<RoleProblem>,
    ) -> Vec<RoleProblem> {
        let asked = Asked { primary, digest, at_ms: now.monotonic_ms, problems };
        lock(&self.asked).insert(uid.to_owned(), asked).map(|before| before.problems).unwrap_or_default()
    }
}

/// The Secrets that were as they should be when they were looked at, by the cluster's namespace and name.
#[derive(Debug, Default)]
pub(crate) struct OwnersBook(std::sync::Mutex<BTreeMap<(String, String), Settled>>);

#[derive(Debug, Default)]
struct Settled {
    cluster_uid: String,
    /// The UID of the owner, and when that was, by Secret.
    owners: BTreeMap<String, (Option<String>, u64)>,
}

impl Settled {
    fn is_settled(&self, secret: &str, owner_uid: Option<&String>, now_ms: u64) -> bool {
        let seen = self.owners.get(secret).filter(|(_, at_ms)| now_ms.saturating_sub(*at_ms) < REPEAT_MS);
        seen.is_some_and(|(seen, _)| seen.as_ref() == owner_uid)
    }
}

impl OwnersBook {
    /// The Secret went with this owner when it was looked at lately.
    pub(crate) fn is_settled(&self, cluster: &PostgresCluster, secret: &str, owner: Option<&String>, now: Now) -> bool {
        self.with(cluster, |known| known.is_settled(secret, owner, now.monotonic_ms))
    }

    pub(crate) fn note(&self, cluster: &PostgresCluster, secret: &str, owner: Option<String>, now: Now) {
        self.with(cluster, |known| known.owners.insert(secret.to_owned(), (owner, now.monotonic_ms)));
    }

    /// What is known of this cluster; of a former one of its name nothing is.
    fn with<T>(&self, cluster: &PostgresCluster, work: impl FnOnce(&mut Settled) -> T) -> T {
        let mut all = lock(&self.0);
        let known = all.entry((cluster.namespace().unwrap_or_default(), cluster.name_any())).or_default();
        let uid = cluster.uid().unwrap_or_default();
        if known.cluster_uid != uid {
            *known = Settled { cluster_uid: uid, owners: BTreeMap::new() };
        }
        work(known)
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    #[test]
    fn of_a_former_cluster_of_the_name_nothing_is_known() {
        let cluster = |uid: &str| -> PostgresCluster {
            serde_json::from_value(json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster",
                "metadata": {"name": "shop", "namespace": "web", "uid": uid}, "spec": {"instances": 1, "storage": {"size": "1Gi"}}}))
            .unwrap()
        };
        let (book, now) = (OwnersBook::default(), Now { wall: Timestamp::UNIX_EPOCH, monotonic_ms: 5 });
        book.note(&cluster("c"), "shop-ca", None, now);
        assert!(book.is_settled(&cluster("c"), "shop-ca", None, now));
        assert!(!book.is_settled(&cluster("d"), "shop-ca", None, now));
    }
}
