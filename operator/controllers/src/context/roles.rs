//! What is remembered of roles and their Secrets. Losing it costs a question.

use std::collections::BTreeMap;

use kube::ResourceExt;
use pgherd_core::postgres::roles::RoleProblem;
use pgherd_crds::{PostgresCluster, v1alpha1::role::ClusterRole};

use super::book::Book;
use crate::clock::Now;

/// After this time, in milliseconds, the agent is asked again and a Secret looked at again: somebody may have changed them by hand.
const REPEAT_MS: u64 = 600_000;
/// However many roles a cluster has, each role's Secrets are read whole within this many milliseconds.
const LONGEST_PAUSE_MS: u64 = 120_000;

/// The end of the message of a role that waits for a migration.
pub(crate) const AWAITS_MIGRATION: &str = "does not exist until the migration has copied it";

/// What came of declared roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolesVerdict {
    /// It waits; for people.
    Pending(String),
    /// A standby can't change its roles. It has written their Secrets, unless `message` says why not.
    OnStandby { message: String, has_secrets: bool },
    /// It was done, but for these.
    Done(Vec<RoleProblem>),
}

/// What came of `spec.roles`. It says nothing of other roles, or of another term: a restore or a failover may have undone it.
#[derive(Clone, Debug, PartialEq)]
pub struct SpecVerdict {
    pub roles: Vec<ClusterRole>,
    /// The term whose primary was asked, if one served.
    pub term: Option<u64>,
    pub verdict: RolesVerdict,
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

/// What a PostgresRole depends on, apart from its further Secrets and PostgreSQL's catalogs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RoleInputs {
    pub(crate) role_version: Option<String>,
    /// Its UID and its generation.
    pub(crate) cluster: (Option<String>, Option<i64>),
    pub(crate) term: Option<u64>,
    /// The cluster's record of undos and database restores.
    pub(crate) undos: Option<String>,
    /// The number of PostgresRoles of that cluster.
    pub(crate) roles: u64,
    /// The version of the Secret with its password.
    pub(crate) password_version: Option<String>,
    /// The certificates of the cluster's CA.
    pub(crate) ca: Option<String>,
}

/// What is remembered of one object that declares roles.
#[derive(Debug, Default)]
pub struct Roles {
    asked: Option<Asked>,
    verdict: Option<SpecVerdict>,
    /// Of a PostgresRole: what it depended on when it was last found ready, and the time.
    ready: Option<(RoleInputs, u64)>,
    /// Of a cluster: the certificates of the CA with which its roles were last applied.
    ca: Option<String>,
    /// Of a cluster: its record of undos and database restores when its roles were last applied.
    undos: Option<String>,
    /// Of a cluster: the Secrets that had the right owner when they were looked at, with that owner's UID and the time.
    owners: BTreeMap<String, (Option<String>, u64)>,
}

pub type RolesBook = Book<Roles>;

impl RolesBook {
    /// What came of the roles that this object declares.
    #[must_use]
    pub fn verdict(&self, uid: &str) -> Option<SpecVerdict> {
        self.read(uid, |known| known.verdict.clone())
    }

    /// True if that is new.
    pub fn note(&self, uid: &str, verdict: SpecVerdict) -> bool {
        self.update(uid, |known| known.verdict.replace(verdict) != known.verdict)
    }

    /// What the agent said to the very same question, if that was lately and all was done.
    pub(crate) fn answered(&self, uid: &str, primary: &Primary, digest: &[u8], now: Now) -> Option<Vec<RoleProblem>> {
        // Rights that remain are revoked by SQL, and the status should follow soon.
        let is_settled = |problem: &RoleProblem| problem.is_warning() && problem.last_declarer.is_none();
        let asked = self.read(uid, |known| known.asked.clone()).filter(|asked| {
            asked.primary == *primary && asked.digest == digest && asked.problems.iter().all(is_settled)
        })?;
        (now.monotonic_ms.saturating_sub(asked.at_ms) < REPEAT_MS).then_some(asked.problems)
    }

    /// Some primary was asked the very same before: what differs now was changed in PostgreSQL.
    pub(crate) fn is_repeated(&self, uid: &str, digest: &[u8]) -> bool {
        self.read(uid, |known| Some(known.asked.as_ref()?.digest == digest)).unwrap_or(false)
    }

    /// Notes that a PostgresRole is ready with these inputs, or with None that it is not.
    pub(crate) fn note_ready(&self, uid: &str, inputs: Option<RoleInputs>, now: Now) {
        self.update(uid, |known| known.ready = inputs.map(|inputs| (inputs, now.monotonic_ms)));
    }

    /// Whether its Secrets need not be read yet. The ready roles of a cluster take turns, one each second.
    pub(crate) fn is_still_ready(&self, uid: &str, inputs: &RoleInputs, now: Now) -> bool {
        let pause_ms = inputs.roles.saturating_mul(1_000).min(LONGEST_PAUSE_MS);
        let ready = self.read(uid, |known| known.ready.clone());
        ready.is_some_and(|(known, at_ms)| known == *inputs && now.monotonic_ms.saturating_sub(at_ms) < pause_ms)
    }

    /// Notes the CA with which the Secrets of `spec.roles` have been written, as far as they can be.
    pub(crate) fn note_ca(&self, uid: &str, ca: Option<String>) {
        self.update(uid, |known| known.ca = ca);
    }

    /// Whether the Secrets of this object's roles still have another CA, and will get `ca` within seconds.
    pub(crate) fn awaits_ca(&self, uid: &str, ca: &str) -> bool {
        let written = self.read(uid, |known| known.ca.clone().or_else(|| known.ready.as_ref()?.0.ca.clone()));
        written.is_some_and(|written| written != ca)
    }

    /// Notes the cluster's record of undos with which its roles have been applied.
    pub(crate) fn note_undos(&self, uid: &str, undos: Option<String>) {
        self.update(uid, |known| known.undos = undos);
    }

    /// Whether the roles were applied after the last undo of this record.
    pub(crate) fn has_seen_undos(&self, uid: &str, undos: Option<&String>) -> bool {
        self.read(uid, |known| known.undos.clone()).as_ref() == undos
    }

    /// Has the next reconcile ask the agent.
    pub fn ask_again(&self, uid: &str) {
        self.update(uid, |known| known.asked = None);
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
        self.update(uid, |known| known.asked.replace(asked)).map(|before| before.problems).unwrap_or_default()
    }

    /// The Secret went with this owner when it was looked at lately.
    pub(crate) fn is_settled(&self, cluster: &PostgresCluster, secret: &str, owner: Option<&String>, now: Now) -> bool {
        let seen = self.read(&cluster.uid().unwrap_or_default(), |known| known.owners.get(secret).cloned());
        seen.is_some_and(|(seen, at_ms)| seen.as_ref() == owner && now.monotonic_ms.saturating_sub(at_ms) < REPEAT_MS)
    }

    pub(crate) fn note_owner(&self, cluster: &PostgresCluster, secret: &str, owner: Option<String>, now: Now) {
        self.update(&cluster.uid().unwrap_or_default(), |known| {
            known.owners.insert(secret.to_owned(), (owner, now.monotonic_ms))
        });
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
        let (book, now) = (RolesBook::default(), Now { wall: Timestamp::UNIX_EPOCH, monotonic_ms: 5 });
        book.note_owner(&cluster("c"), "shop-ca", None, now);
        assert!(book.is_settled(&cluster("c"), "shop-ca", None, now));
        assert!(!book.is_settled(&cluster("d"), "shop-ca", None, now));
    }

    #[test]
    fn many_ready_roles_read_their_secrets_seldom_but_at_once_after_a_change() {
        let book = RolesBook::default();
        let at = |monotonic_ms| Now { monotonic_ms, wall: Timestamp::UNIX_EPOCH };
        for (roles, pause_ms) in [(3, 3_000), (100, 100_000), (1_000, 120_000)] {
            let inputs = RoleInputs { roles, ..RoleInputs::default() };
            book.note_ready("a", Some(inputs.clone()), at(0));
            assert_eq!([pause_ms - 1, pause_ms].map(|ms| book.is_still_ready("a", &inputs, at(ms))), [true, false]);
            assert!(!book.is_still_ready("a", &RoleInputs { term: Some(2), ..inputs.clone() }, at(1)));
            assert!(!book.is_still_ready("a", &RoleInputs { password_version: Some("7".into()), ..inputs }, at(1)));
        }
    }
}
