//! A logical consumer of the writer's rows, which confirms late. It runs in the writer's pod, and this module prepares and judges it.

use pgherd_crds::v1alpha1::postgres_cluster::LogicalSlotStatus;

use crate::{
    Result,
    cluster::{Cluster, TIMEOUT},
    postgres::quick_psql,
    wait::{Polled, until},
    writer::WriterPod,
};

/// The name of the slot, and of its publication.
pub const SLOT: &str = "feed";
/// The consumer's role.
pub const ROLE: &str = "capture";

/// A consumer that runs.
pub struct Feed {
    cluster_uid: Option<String>,
    /// A cluster is used for several runs, and its status remembers the loss of an earlier slot.
    earlier_loss: Option<String>,
}

/// What became of the consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FeedEnd {
    /// It has seen all of these many acknowledged rows.
    SawAll(u64),
    /// The status reports its slot as lost.
    SlotLost,
    /// The cluster was deleted and created again, so no status knows the slot.
    ClusterReplaced,
}

impl Feed {
    /// Creates the slot, and starts the consumer once each replica has a usable copy. The cluster needs `wal_level: logical`, and no
    /// transaction may stay open meanwhile.
    ///
    /// # Errors
    /// A statement failed, or the copies did not become usable in time.
    pub async fn start(cluster: &Cluster, writer: &WriterPod) -> Result<Self> {
        let (namespace, primary) = (&cluster.namespace, cluster.primary().await?);
        let members = cluster.status().await?.members.into_iter();
        let replicas: Vec<String> = members.map(|member| member.pod).filter(|pod| *pod != primary).collect();
        let has_failover = quick_psql(namespace, &primary, "app", &render_preparation()).await? == "t";
        let more = if has_failover { ", failover => true" } else { "" };
        let create = format!("SELECT lsn FROM pg_create_logical_replication_slot('{SLOT}', 'pgoutput'{more})");
        let created_at = quick_psql(namespace, &primary, "app", &create).await?;
        for replica in &replicas {
            if has_failover {
                wait_copy(namespace, &primary, replica, &created_at).await?;
            } else {
                // A former primary still has the slot of an earlier run.
                quick_psql(namespace, replica, "app", &render_drop()).await?;
            }
        }
        let slot = until("the status to list the slot", TIMEOUT, async || {
            let slot = find_slot(cluster).await?.filter(|slot| !slot.lost);
            Ok(slot.map_or_else(|| Polled::NotYet("it is not listed, or as lost".to_owned()), Polled::Done))
        })
        .await?;
        writer.start_consumer().await?;
        Ok(Self { cluster_uid: cluster.object().await?.metadata.uid, earlier_loss: slot.lost_at })
    }

    /// Waits until the consumer has seen every acknowledged row, or the status has reported its slot as lost. Pause the writer first.
    ///
    /// # Errors
    /// Neither happened in time.
    pub async fn finish(&self, cluster: &Cluster, writer: &WriterPod) -> Result<FeedEnd> {
        if cluster.object().await?.metadata.uid != self.cluster_uid {
            return Ok(FeedEnd::ClusterReplaced);
        }
        until(
            "the consumer to see every acknowledged row, or the status to report its slot as lost",
            TIMEOUT,
            async || {
                let report = writer.verify().await?.consumer.ok_or("the writer has no consumer")?;
                let slot = find_slot(cluster).await?;
                let is_lost =
                    slot.as_ref().is_some_and(|slot| slot.lost_at.is_some() && slot.lost_at != self.earlier_loss);
                Ok(match report.missed {
                    0 => Polled::Done(FeedEnd::SawAll(report.seen)),
                    _ if is_lost => Polled::Done(FeedEnd::SlotLost),
                    _ => Polled::NotYet(format!("{report:?}, {slot:?}")),
                })
            },
        )
        .await
    }
}

async fn find_slot(cluster: &Cluster) -> Result<Option<LogicalSlotStatus>> {
    Ok(cluster.status().await?.logical_slots.into_iter().find(|slot| slot.name == SLOT))
}

/// The sender of an earlier consumer may not have noticed yet that it is gone.
fn render_drop() -> String {
    let slot = format!("FROM pg_replication_slots WHERE slot_name = '{SLOT}'");
    format!(
        "DO $$ BEGIN PERFORM pg_terminate_backend(active_pid, 30000) {slot}; PERFORM pg_drop_replication_slot(slot_name) {slot}; END $$"
    )
}

/// The role gets the application's password. The result says whether PostgreSQL knows failover slots.
fn render_preparation() -> String {
    format!(
        "SET client_min_messages = warning; {}; DO $$ BEGIN IF to_regrole('{ROLE}') IS NULL THEN \
         EXECUTE format('CREATE ROLE {ROLE} LOGIN REPLICATION PASSWORD %L', \
            (SELECT rolpassword FROM pg_authid JOIN pg_tables ON tableowner = rolname WHERE tablename = 'ledger')); END IF; END $$; \
         GRANT CONNECT ON DATABASE app TO {ROLE}; DROP PUBLICATION IF EXISTS {SLOT}; CREATE PUBLICATION {SLOT} FOR TABLE ledger; \
         SELECT current_setting('server_version_num')::int >= 170000",
        render_drop()
    )
}

/// Moves the slot on, as a consumer would within a minute. The position tells its copy from that of an earlier slot.
async fn wait_copy(namespace: &str, primary: &str, replica: &str, created_at: &str) -> Result<()> {
    let advance = format!("SELECT pg_replication_slot_advance('{SLOT}', pg_log_standby_snapshot())");
    // A reload wakes the process that copies slots.
    let is_usable = format!(
        "SELECT pg_reload_conf() AND EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{SLOT}' \
         AND synced AND NOT temporary AND invalidation_reason IS NULL AND confirmed_flush_lsn >= '{created_at}')"
    );
    until(&format!("a usable copy of the slot on {replica}"), TIMEOUT, async || {
        if quick_psql(namespace, replica, "app", &is_usable).await? == "t" {
            return Ok(Polled::Done(()));
        }
        quick_psql(namespace, primary, "app", &advance).await.map(Polled::NotYet)
    })
    .await
}
