//! The steps of a migration, as a user takes them on the cluster that has `spec.migration`.

pub use pgherd_crds::v1alpha1::postgres_cluster::WritesGo;
use serde_json::json;

use crate::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::kubectl,
    postgres::psql,
    wait::{Polled, until},
};

impl Cluster {
    /// Waits until `status.migration` has a phase in which nothing is left to do, and returns why it was refused, if it was.
    ///
    /// # Errors
    /// It was not so in time.
    pub async fn wait_migration(&self, phase: &str) -> Result<String> {
        until(&format!("the migration to be {phase}"), TIMEOUT, async || {
            let migration = self.status().await?.migration.unwrap_or_default();
            let is_there = migration.phase.as_str() == phase && (phase == "Refused" || migration.message.is_none());
            Ok(if is_there {
                Polled::Done(migration.message.unwrap_or_default())
            } else {
                Polled::NotYet(format!("{migration:?}"))
            })
        })
        .await
    }

    /// Waits for the first copy of large databases, which takes longer than the usual waits allow.
    ///
    /// # Errors
    /// The copy did not end within 30 minutes.
    pub async fn wait_large_copy(&self) -> Result<()> {
        let (following, cluster) = ("--for=jsonpath={.status.migration.phase}=Following", format!("pgc/{}", self.name));
        kubectl(&self.namespace, &["wait", following, &cluster, "--timeout=30m"]).await.map(drop)
    }

    /// Sets `spec.migration.writes`, and does not wait for the move.
    ///
    /// # Errors
    /// The API server refused the change.
    pub async fn request_writes(&self, writes: WritesGo) -> Result<()> {
        self.patch(json!({"spec": {"migration": {"writes": writes}}})).await
    }

    /// Requests the cutover, and waits until it is over.
    ///
    /// # Errors
    /// The cutover did not end in time.
    pub async fn cut_over(&self, writes: WritesGo) -> Result<()> {
        let phase = match writes {
            WritesGo::Here => "Leading",
            WritesGo::Source => "Following",
        };
        self.request_writes(writes).await?;
        self.wait_migration(phase).await.map(drop)
    }

    /// Checks that a migration which has ended left nothing in the database `app`.
    ///
    /// # Errors
    /// A logical slot, a subscription or a publication is still there.
    pub async fn check_no_migration_leftovers(&self) -> Result<()> {
        let count = "SELECT (SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical') \
                     + (SELECT count(*) FROM pg_subscription) + (SELECT count(*) FROM pg_publication)";
        match psql(&self.namespace, &self.primary().await?, "app", count).await?.as_str() {
            "0" => Ok(()),
            left => Err(format!("{} still has {left} slots, subscriptions and publications", self.name).into()),
        }
    }
}
