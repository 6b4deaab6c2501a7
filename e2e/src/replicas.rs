//! Checks that every replica has the same rows as its primary.

use futures::future::try_join_all;
use pgherd_test_kit::rows::{ADD_UP, DATABASES, Rows, SUMS};

use crate::{
    Result,
    cluster::{Cluster, TIMEOUT},
    postgres::quick_psql,
    wait::{Polled, until},
};

/// Compares all tables but the `skipped` ones, into which clients may still write. Name those with their schema.
///
/// Call it before anything else reads the tables on the primary, because such a read can repair a replica. For the same reason the rows
/// are compared only once.
///
/// # Errors
/// A replica differs, or it did not catch up in time.
pub async fn compare_replicas(cluster: &Cluster, skipped: &[&str]) -> Result<()> {
    let namespace = &cluster.namespace;
    let status = cluster.wait_ready(cluster.object().await?.spec.instances).await?;
    let primary = status.primary.ok_or("Ready without a primary")?;
    let flushed = quick_psql(namespace, &primary, "postgres", "SELECT pg_current_wal_flush_lsn()").await?;
    let has_replayed = format!("SELECT pg_last_wal_replay_lsn() >= '{flushed}'");
    let replicas: Vec<_> = status.members.iter().map(|member| &member.pod).filter(|pod| **pod != primary).collect();
    if replicas.is_empty() {
        return Ok(());
    }
    let found = try_join_all(replicas.iter().map(|replica| async {
        // The replay may cancel a query, so a read that fails is repeated.
        until(&format!("the rows of {} at {flushed}", *replica), TIMEOUT, async || {
            if quick_psql(namespace, replica, "postgres", &has_replayed).await? != "t" {
                return Ok(Polled::NotYet("it has not replayed that far".to_owned()));
            }
            read_rows(namespace, replica, skipped).await.map(Polled::Done)
        })
        .await
    }))
    .await?;
    let expected = read_rows(namespace, &primary, skipped).await?;
    for (replica, rows) in replicas.iter().zip(found) {
        if let Some(difference) = rows.compare(&expected) {
            return Err(format!("the replica {replica} differs from its primary {primary}: {difference}").into());
        }
    }
    Ok(())
}

async fn read_rows(namespace: &str, pod: &str, skipped: &[&str]) -> Result<Rows> {
    let mut rows = Rows::default();
    for database in quick_psql(namespace, pod, "postgres", DATABASES).await?.lines() {
        rows.add(database, &quick_psql(namespace, pod, database, &format!("{ADD_UP}; {SUMS}")).await?, skipped);
    }
    Ok(rows)
}
