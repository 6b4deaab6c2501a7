//! What every reconciler gets: the client, the settings, the stores, the clock and the memories that outlive
//! one reconciliation. Nothing here decides.

pub mod book;
pub mod declared_script;
pub mod migrations;
pub mod mirrors;
pub mod roles;
pub mod scripts;
pub mod sources;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak},
    time::Duration,
};

use jiff::SignedDuration;
use k8s_openapi::NamespaceResourceScope;
use kube::{Api, Resource, ResourceExt};

use self::{
    migrations::MigrationBook, mirrors::MirrorBook, roles::RolesBook, scripts::ScriptsBook, sources::SourceBook,
};
use crate::{
    clock::{Clock, Now},
    kubernetes::{
        agent_client::AgentClients, cache::Stores, client::ApiClient, events::Recorder, refusals::Refusals,
        scope::Scope,
    },
    leader::Leadership,
    settings::Settings,
    telemetry::metrics::Metrics,
};

/// Shared by all controllers; cheap to clone behind an `Arc`.
pub struct Context {
    /// The client of the API server. Its writes wait while this process does not lead.
    pub client: ApiClient,
    /// The namespaces that this context's controllers watch.
    pub scope: Scope,
    pub settings: Settings,
    /// Publishes Events; one for all, because it remembers the latest.
    pub recorder: Recorder,
    /// What watches have seen: pods, claims, backups and the objects that the operator owns.
    pub stores: Stores,
    /// Clients of the agents, one a cluster.
    pub agents: AgentClients,
    /// Whether this process leads: to be asked before anything that another leader could be doing as well.
    pub leadership: Leadership,
    pub metrics: Metrics,
    /// The only clock.
    pub clock: Clock,
    /// When the archive was last looked at for a Backup.
    pub archive_scan_times: ArchiveScanTimes,
    /// Why pods are missing.
    pub refusals: Refusals,
    /// What came of declared roles.
    pub roles: RolesBook,
    /// What came of declared scripts.
    pub scripts: ScriptsBook,
    /// What `spec.migration` has come to.
    pub migrations: MigrationBook,
    /// How `spec.backup.mirror` stands.
    pub mirrors: MirrorBook,
    /// What is known of the running servers that clusters follow, or have taken over from.
    pub sources: SourceBook,
    /// The contexts of all watched namespaces, including this one.
    pub all: OnceLock<Vec<Weak<Context>>>,
}

impl Context {
    /// The API of a kind in the watched scope, for watches. Everything else goes through `client`.
    #[must_use]
    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        self.client.watch(&self.scope)
    }

    /// The context that watches this namespace, if there is one.
    #[must_use]
    pub fn watching(&self, namespace: &str) -> Option<Arc<Self>> {
        self.list_all().find(|context| context.scope.namespace().is_none_or(|watched| watched == namespace))
    }

    /// The contexts of all watched namespaces.
    pub fn list_all(&self) -> impl Iterator<Item = Arc<Self>> {
        self.all.get().into_iter().flatten().filter_map(Weak::upgrade)
    }

    /// A time limit for the API server, which grows while that is slow.
    #[must_use]
    pub fn api_timeout(&self, usual: Duration) -> Duration {
        self.leadership.slowdown().stretch(usual)
    }

    /// Drops what the books hold of all clusters but these. An ordinary deletion gives no controller a last reconcile.
    pub(crate) fn retain_clusters(&self, uids: &BTreeSet<String>) {
        let of_roles = self.stores.postgres_roles.all().into_iter().filter_map(|role| role.uid());
        self.roles.retain(&of_roles.chain(uids.iter().cloned()).collect());
        self.migrations.clusters.retain(uids);
        self.mirrors.retain(uids);
        self.scripts.retain(uids);
        self.sources.retain(uids);
    }
}

/// When the archive was last looked at for a Backup, by its UID, in milliseconds of the monotonic clock; of this process alone.
#[derive(Debug, Default)]
pub struct ArchiveScanTimes {
    by_uid: Mutex<BTreeMap<String, u64>>,
}

impl ArchiveScanTimes {
    /// How long ago that was; none: not yet.
    #[must_use]
    pub fn age(&self, uid: &str, now: Now) -> Option<SignedDuration> {
        let all = lock(&self.by_uid);
        let ago = now.monotonic_ms.saturating_sub(*all.get(uid)?);
        Some(SignedDuration::from_millis(i64::try_from(ago).unwrap_or(i64::MAX)))
    }

    /// It is looked at now.
    pub fn note(&self, uid: &str, now: Now) {
        let mut all = lock(&self.by_uid);
        all.insert(uid.to_owned(), now.monotonic_ms);
    }

    /// It need not be looked at any more.
    pub fn forget(&self, uid: &str) {
        lock(&self.by_uid).remove(uid);
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
