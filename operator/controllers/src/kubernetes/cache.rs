//! The stores: what watches have seen, selected by the label `app.kubernetes.io/managed-by=pgherd`. Reads are
//! stale by the watch's delay; the register is never read from here.

use std::{fmt::Debug, future::ready};

use futures::StreamExt;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::{
    apps::v1::{DaemonSet, Deployment, StatefulSet},
    batch::v1::Job,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
    rbac::v1::{Role, RoleBinding},
};
use kube::{
    Client, ResourceExt,
    runtime::{WatchStreamExt, watcher, watcher::Event},
};
use pgherd_crds::{
    Backup, BackupSchedule, PostgresCluster, PostgresRole,
    names::{MANAGER, keys},
};
use tokio::task::JoinSet;

use super::{
    changes::Changes,
    cluster_feed::ClusterFeed,
    connection::watch_config,
    kept::{Form, Keepable, Keeper, Kept},
    nodes::Nodes,
    scope::Scope,
    watched::{Watched, keep_readable},
};
use crate::telemetry::error_chain;

/// All stores.
#[derive(Clone)]
#[expect(missing_docs, reason = "each field is named after its kind")]
pub struct Stores {
    pub clusters: Kept<PostgresCluster>,
    pub schedules: Kept<BackupSchedule>,
    pub backups: Kept<Backup>,
    /// `of_cluster` has only those whose cluster is in their own namespace.
    pub postgres_roles: Kept<PostgresRole>,
    pub pods: Kept<Pod>,
    pub claims: Kept<PersistentVolumeClaim>,
    pub jobs: Kept<Job>,
    pub stateful_sets: Kept<StatefulSet>,
    pub deployments: Kept<Deployment>,
    pub daemon_sets: Kept<DaemonSet>,
    pub services: Kept<Service>,
    pub config_maps: Kept<ConfigMap>,
    pub accounts: Kept<ServiceAccount>,
    pub roles: Kept<Role>,
    pub role_bindings: Kept<RoleBinding>,
    pub budgets: Kept<PodDisruptionBudget>,
    pub network_policies: Kept<NetworkPolicy>,
    pub nodes: Nodes,
    pub changes: Changes,
    pub cluster_feed: ClusterFeed,
}

/// The tasks that fill the stores; dropping them ends the watches.
pub struct Watches(#[expect(dead_code, reason = "held for its drop")] JoinSet<()>);

impl Stores {
    /// Starts one watch for each kind.
    #[must_use]
    pub fn start(client: &Client, scope: &Scope) -> (Self, Watches) {
        let mut starter = Starter { client, scope, tasks: JoinSet::new(), changes: Changes::default() };
        let (nodes, watch_nodes) = Nodes::start(client);
        starter.tasks.spawn(watch_nodes);
        let (cluster_feed, mut feeder) = ClusterFeed::new();
        let stores = Self {
            clusters: starter.start_shared(None, Form::Whole, |_| None, move |event| feeder.note(event)),
            schedules: starter
                .start(None, Form::Whole, |schedule: &BackupSchedule| Some(&schedule.spec.cluster_ref.name)),
            backups: starter.start(None, Form::Whole, |backup: &Backup| Some(&backup.spec.cluster_ref.name)),
            postgres_roles: starter.start(None, Form::Whole, |role: &PostgresRole| {
                role.tenant().is_none().then_some(&role.spec.cluster_ref.name)
            }),
            pods: starter.start_owned(),
            claims: starter.start_owned(),
            jobs: starter.start_owned(),
            stateful_sets: starter.start_owned(),
            deployments: starter.start_owned(),
            daemon_sets: starter.start_owned(),
            services: starter.start_owned(),
            config_maps: starter.start_owned(),
            accounts: starter.start_owned(),
            roles: starter.start_owned(),
            role_bindings: starter.start_owned(),
            budgets: starter.start_owned(),
            // The users' policies too, because the policy of a copy must not open what they deny.
            network_policies: starter.start(None, Form::Json, find_cluster),
            nodes,
            changes: starter.changes,
            cluster_feed,
        };
        (stores, Watches(starter.tasks))
    }

    /// Waits until every store holds what was there at the start: before, a missing object means nothing.
    pub async fn wait_until_ready(&self) {
        let Self {
            clusters,
            schedules,
            backups,
            pods,
            claims,
            jobs,
            stateful_sets,
            services,
            config_maps,
            accounts,
            roles,
            role_bindings,
            budgets,
            network_policies,
            // Failovers must not wait for them: the operator may have no right to read nodes, and be newer than the definitions that are there.
            nodes: _,
            postgres_roles: _,
            deployments: _,
            daemon_sets: _,
            changes: _,
            cluster_feed: _,
        } = self;
        clusters.wait_until_ready().await;
        schedules.wait_until_ready().await;
        backups.wait_until_ready().await;
        pods.wait_until_ready().await;
        claims.wait_until_ready().await;
        jobs.wait_until_ready().await;
        stateful_sets.wait_until_ready().await;
        services.wait_until_ready().await;
        config_maps.wait_until_ready().await;
        accounts.wait_until_ready().await;
        roles.wait_until_ready().await;
        role_bindings.wait_until_ready().await;
        budgets.wait_until_ready().await;
        network_policies.wait_until_ready().await;
    }
}

fn managed() -> String {
    format!("{}={MANAGER}", keys::MANAGED_BY)
}

fn find_cluster<K: ResourceExt>(object: &K) -> Option<&String> {
    object.labels().get(keys::CLUSTER)
}

struct Starter<'a> {
    client: &'a Client,
    scope: &'a Scope,
    tasks: JoinSet<()>,
    changes: Changes,
}

impl Starter<'_> {
    fn start_owned<K>(&mut self) -> Kept<K>
    where
        K: Keepable<Scope = NamespaceResourceScope> + Clone + Debug + Send + Sync + 'static,
    {
        self.start(Some(managed()), Form::Json, find_cluster)
    }

    fn start<K>(&mut self, labels: Option<String>, form: Form, cluster_of: fn(&K) -> Option<&String>) -> Kept<K>
    where
        K: Keepable<Scope = NamespaceResourceScope> + Clone + Debug + Send + Sync + 'static,
    {
        self.start_shared(labels, form, cluster_of, |_| {})
    }

    /// `share` gets each event once the store has taken it in, also those of objects that can't be read.
    fn start_shared<K>(
        &mut self,
        labels: Option<String>,
        form: Form,
        cluster_of: fn(&K) -> Option<&String>,
        mut share: impl FnMut(&Event<Watched<K>>) + Send + 'static,
    ) -> Kept<K>
    where
        K: Keepable<Scope = NamespaceResourceScope> + Clone + Debug + Send + Sync + 'static,
    {
        let config = watcher::Config { label_selector: labels, ..watch_config() };
        let (mut keeper, kept) = Keeper::new(form, cluster_of);
        let (known, changes) = (kept.clone(), self.changes.clone());
        let events = watcher(self.scope.api::<Watched<K>>(self.client), config).default_backoff();
        self.tasks.spawn(events.for_each(move |event| {
            match event {
                Ok(event) => {
                    if let Some(readable) = keep_readable(event.clone(), &known) {
                        note(readable, &mut keeper, &changes, cluster_of);
                    }
                    share(&event);
                }
                Err(error) => {
                    tracing::warn!(kind = %K::kind(&()), error = error_chain(&error), "a watch failed and begins again");
                }
            }
            ready(())
        }));
        kept
    }
}

/// A cluster is told of a change once that can be read.
fn note<K: Keepable>(
    event: Event<K>,
    keeper: &mut Keeper<K>,
    changes: &Changes,
    cluster_of: fn(&K) -> Option<&String>,
) {
    let is_listed = matches!(event, Event::InitDone);
    let changed = match &event {
        Event::Apply(object) | Event::Delete(object) => object.namespace().zip(cluster_of(object).cloned()),
        Event::Init | Event::InitApply(_) | Event::InitDone => None,
    };
    keeper.note(event);
    if let Some((namespace, cluster)) = changed {
        changes.tell(namespace, cluster);
    } else if is_listed {
        changes.tell_all();
    }
}
