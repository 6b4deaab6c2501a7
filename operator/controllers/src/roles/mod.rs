//! Roles, databases and connection Secrets: those of `spec.roles` and those of PostgresRoles. Apart from the clusters' own controller, so that an
//! extension that takes its time holds up no failover.

mod author;
pub mod keep;
mod of_cluster;
mod owners;
pub(crate) mod passwords;
mod postgres_role;
pub(crate) mod refusal;
mod state;
mod tenants;
mod waits;

use std::{sync::Arc, time::Duration};

use futures::FutureExt;
use kube::runtime::Controller;
use pgherd_crds::PostgresRole;

use super::control_loop::ControlLoop;
use crate::{
    context::Context,
    kubernetes::{connection::watch_config, watched::Watched},
};

const RETRY_AFTER: Duration = Duration::from_secs(3);
const OF_CLUSTERS: ControlLoop =
    ControlLoop { name: "cluster-roles", object: "cluster", concurrency: 8, retry_after: RETRY_AFTER };
const OF_ROLES: ControlLoop =
    ControlLoop { name: "postgres-role", object: "role", concurrency: 8, retry_after: RETRY_AFTER };

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    let shutdown = shutdown.shared();
    let clusters = context.stores.cluster_feed.control();
    let roles = Controller::new(context.api::<Watched<PostgresRole>>(), watch_config());
    tokio::join!(
        OF_CLUSTERS.run(clusters, of_cluster::reconcile, Arc::clone(&context), shutdown.clone()),
        OF_ROLES.run(roles, postgres_role::reconcile, Arc::clone(&context), shutdown),
    );
}
