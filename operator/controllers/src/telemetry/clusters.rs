//! What is known of each cluster, for Prometheus. These are the only metrics with names of objects as labels; they go with
//! the cluster. Values are those of the last reconcile: nobody is asked when they are read.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};

/// A cluster as the last reconcile saw it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterSample {
    pub namespace: String,
    pub cluster: String,
    /// The condition Ready is True.
    pub ready: bool,
    /// The condition PrimaryAvailable is True. None for a standby.
    pub primary_available: Option<bool>,
    /// For a standby: the condition Standby is True.
    pub standby_following: Option<bool>,
    /// For a standby: the time that it has reached, in seconds since the Unix epoch.
    pub standby_reached_at: Option<i64>,
    /// For a standby with both an archive and a server: it streams.
    pub standby_streams: Option<bool>,
    /// For such a standby: what a promotion would lose.
    pub standby_seconds_at_risk: Option<u32>,
    /// The WAL that the hosted source of a migration keeps for it.
    pub migration_source_wal_bytes: Option<i64>,
    /// The condition FailoverBlocked is True.
    pub failover_blocked: bool,
    /// How many replicas an acknowledged commit is on, at least.
    pub synchronous_replicas: u32,
    /// Commits whose wait for replicas was cancelled, since the primary started.
    pub cancelled_waits: u64,
    /// When the newest restorable backup was complete, in seconds since the Unix epoch.
    pub last_backup_at: Option<i64>,
    /// Since when it has had a store and no backup to restore, likewise.
    pub without_backup_since: Option<i64>,
    /// The words of `status.attention`.
    pub attention: Vec<String>,
    /// The words that say why clients are slow or stuck.
    pub waits: Vec<String>,
    /// When the store was last seen to lack backups or WAL, in seconds since the Unix epoch. It stays: a new backup can end that between two scrapes.
    pub loss_seen_at: Option<i64>,
    /// WAL that the archive has yet to get, in bytes.
    pub archive_lag_bytes: Option<u64>,
    /// From when on the mirror counts as behind, in seconds since the Unix epoch.
    pub mirror_deadline: Option<i64>,
    /// By Secret and key: when the certificate expires, in seconds since the Unix epoch.
    pub certificate_ends: BTreeMap<(String, &'static str), i64>,
    /// By pod: how far its replay is behind the primary, in bytes. Only of those that could be asked.
    pub lag_bytes: BTreeMap<String, u64>,
    /// By replica: the age of the oldest change that it has not replayed.
    pub lag_seconds: BTreeMap<String, u64>,
    /// By replica: 1 if its replay has stood still for a minute.
    pub replay_stalled: BTreeMap<String, u64>,
    /// By pod: how often a page on its volume has failed its checksum.
    pub checksum_failures: BTreeMap<String, u64>,
}

/// The words for which a cluster needs the user. A cluster without a sample has them too, such as one whose spec is invalid.
#[derive(Clone, Debug)]
pub struct ClusterNeeds {
    pub namespace: String,
    pub cluster: String,
    pub words: Vec<String>,
}

/// The samples of all clusters, by UID. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ClusterMetrics {
    samples: Arc<Mutex<BTreeMap<String, ClusterSample>>>,
    needs: Arc<Mutex<BTreeMap<String, ClusterNeeds>>>,
}

impl ClusterMetrics {
    /// Takes in what a reconcile saw; None for a cluster that has no figures now.
    pub fn set(&self, uid: &str, sample: Option<ClusterSample>) {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        match sample {
            Some(sample) => {
                let loss_seen_at = sample.loss_seen_at.or_else(|| samples.get(uid)?.loss_seen_at);
                samples.insert(uid.to_owned(), ClusterSample { loss_seen_at, ..sample });
            }
            None => _ = samples.remove(uid),
        }
    }

    /// Takes in what the newest status asks of the user.
    pub fn set_needs(&self, uid: &str, needs: ClusterNeeds) {
        self.needs.lock().unwrap_or_else(PoisonError::into_inner).insert(uid.to_owned(), needs);
    }

    /// Forgets the clusters of this scope that are gone; those of other scopes are not this caller's.
    pub fn retain(&self, namespace: Option<&str>, uids: &BTreeSet<String>) {
        let stays = |uid: &String, its: &str| uids.contains(uid) || namespace.is_some_and(|own| own != its);
        self.samples.lock().unwrap_or_else(PoisonError::into_inner).retain(|uid, it| stays(uid, &it.namespace));
        self.needs.lock().unwrap_or_else(PoisonError::into_inner).retain(|uid, it| stays(uid, &it.namespace));
    }
}

/// Name, help and value of a gauge; no value, no line.
type Figure = (&'static str, &'static str, fn(&ClusterSample) -> Option<i64>);

const FIGURES: [Figure; 15] = [
    ("pgherd_cluster_ready", "1 when the cluster is Ready", |sample| Some(i64::from(sample.ready))),
    ("pgherd_cluster_primary_available", "1 when the primary takes writes", |sample| {
        sample.primary_available.map(i64::from)
    }),
    ("pgherd_cluster_standby_following", "1 when every instance of a standby follows its source", |sample| {
        sample.standby_following.map(i64::from)
    }),
    (
        "pgherd_cluster_standby_reached_timestamp_seconds",
        "The time of the last commit that a standby has replayed",
        |sample| sample.standby_reached_at,
    ),
    (
        "pgherd_cluster_standby_streaming",
        "1 when a standby streams from its source, and 0 when it has fallen back to the archive",
        |sample| sample.standby_streams.map(i64::from),
    ),
    (
        "pgherd_cluster_standby_seconds_at_risk",
        "The most seconds of commits that the promotion of a streaming standby would lose",
        |sample| sample.standby_seconds_at_risk.map(i64::from),
    ),
    ("pgherd_cluster_migration_source_wal_bytes", "The WAL that a hosted source keeps for a migration", |sample| {
        sample.migration_source_wal_bytes
    }),
    ("pgherd_failover_blocked", "1 when a failover can't be decided", |sample| {
        Some(i64::from(sample.failover_blocked))
    }),
    ("pgherd_cluster_synchronous_replicas", "Replicas that an acknowledged commit is on, at least", |sample| {
        Some(i64::from(sample.synchronous_replicas))
    }),
    (
        "pgherd_cluster_cancelled_waits",
        "Commits whose wait for replicas was cancelled, since the primary started",
        |sample| i64::try_from(sample.cancelled_waits).ok(),
    ),
    (
        "pgherd_cluster_last_backup_timestamp_seconds",
        "When the newest restorable backup was complete; its age is time() less this",
        |sample| sample.last_backup_at,
    ),
    (
        "pgherd_cluster_without_backup_timestamp_seconds",
        "Since when the cluster has had an object store and no backup to restore",
        |sample| sample.without_backup_since,
    ),
    (
        "pgherd_cluster_backup_loss_timestamp_seconds",
        "When the object store was last seen to lack backups or WAL",
        |sample| sample.loss_seen_at,
    ),
    ("pgherd_cluster_archive_lag_bytes", "WAL that the archive in the object store has yet to get", |sample| {
        sample.archive_lag_bytes.and_then(|lag| i64::try_from(lag).ok())
    }),
    (
        "pgherd_cluster_mirror_deadline_timestamp_seconds",
        "From when on the second object store counts as behind",
        |sample| sample.mirror_deadline,
    ),
];

/// The same for a gauge with one line for each pod.
type PodFigure = (&'static str, &'static str, fn(&ClusterSample) -> &BTreeMap<String, u64>);

const POD_FIGURES: [PodFigure; 4] = [
    ("pgherd_instance_lag_bytes", "How far the instance's replay is behind the primary", |sample| &sample.lag_bytes),
    ("pgherd_instance_lag_seconds", "Age of the oldest change that the replica has not replayed", |sample| {
        &sample.lag_seconds
    }),
    ("pgherd_instance_replay_stalled", "1 when the replica has WAL and has replayed none for a minute", |sample| {
        &sample.replay_stalled
    }),
    ("pgherd_instance_checksum_failures", "Checksum failures since the instance's data directory was made", |sample| {
        &sample.checksum_failures
    }),
];

impl Collector for ClusterMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for (name, help, value) in FIGURES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for sample in samples.values() {
                let labels = [("namespace", sample.namespace.as_str()), ("cluster", sample.cluster.as_str())];
                if let Some(value) = value(sample) {
                    ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
                }
            }
        }
        for (name, help, values) in POD_FIGURES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for sample in samples.values() {
                for (pod, value) in values(sample) {
                    let labels = [("namespace", sample.namespace.as_str()), ("cluster", &sample.cluster), ("pod", pod)];
                    ConstGauge::new(i64::try_from(*value).unwrap_or(i64::MAX))
                        .encode(family.encode_family(&labels)?)?;
                }
            }
        }
        let (name, help) =
            ("pgherd_cluster_certificate_expiry_timestamp_seconds", "When a certificate or a CA expires");
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for ClusterSample { namespace, cluster, certificate_ends, .. } in samples.values() {
            for ((secret, key), end) in certificate_ends {
                let labels =
                    [("namespace", namespace.as_str()), ("cluster", cluster), ("secret", secret), ("key", key)];
                ConstGauge::new(*end).encode(family.encode_family(&labels)?)?;
            }
        }
        let about = ("pgherd_cluster_attention", "1 for each word in the cluster's column ATTENTION");
        encode_words(&mut encoder, about, samples.values().map(|it| (&it.namespace, &it.cluster, &it.attention)))?;
        let about = ("pgherd_cluster_clients_wait", "1 for each status word that says why clients are slow or stuck");
        encode_words(&mut encoder, about, samples.values().map(|it| (&it.namespace, &it.cluster, &it.waits)))?;
        let needs = self.needs.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let about = ("pgherd_cluster_needs_user", "1 for each status word for which you have to act");
        encode_words(&mut encoder, about, needs.values().map(|it| (&it.namespace, &it.cluster, &it.words)))
    }
}

/// A gauge with one line for each word of each cluster.
fn encode_words<'a>(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help): (&str, &str),
    clusters: impl Iterator<Item = (&'a String, &'a String, &'a Vec<String>)>,
) -> Result<(), fmt::Error> {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (namespace, cluster, words) in clusters {
        for reason in words {
            let labels = [("namespace", namespace.as_str()), ("cluster", cluster), ("reason", reason)];
            ConstGauge::new(1_i64).encode(family.encode_family(&labels)?)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use prometheus_client::{encoding::text::encode, registry::Registry};

    use super::*;

    fn text(metrics: &ClusterMetrics) -> String {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(metrics.clone()));
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        text
    }

    #[test]
    fn a_cluster_has_its_lines_until_it_is_gone() {
        let metrics = ClusterMetrics::default();
        let sample = ClusterSample {
            namespace: "web".into(),
            cluster: "shop".into(),
            ready: true,
            attention: vec!["BackupGone".into()],
            certificate_ends: [(("shop-ca".to_owned(), "ca.crt"), 9)].into(),
            lag_bytes: [("shop-1".to_owned(), 64)].into(),
            ..ClusterSample::default()
        };
        metrics.set("u1", Some(ClusterSample { loss_seen_at: Some(7), ..sample.clone() }));
        metrics.set("u1", Some(sample));
        let words = vec!["DumpFailed".into()];
        metrics.set_needs("u1", ClusterNeeds { namespace: "web".into(), cluster: "shop".into(), words });
        let seen = text(&metrics);
        assert!(seen.contains(r#"needs_user{namespace="web",cluster="shop",reason="DumpFailed"} 1"#), "{seen}");
        assert!(seen.contains(r#"loss_timestamp_seconds{namespace="web",cluster="shop"} 7"#), "{seen}");
        assert!(seen.contains("pgherd_cluster_ready{namespace=\"web\",cluster=\"shop\"} 1"), "{seen}");
        assert!(
            seen.contains("pgherd_instance_lag_bytes{namespace=\"web\",cluster=\"shop\",pod=\"shop-1\"} 64"),
            "{seen}"
        );
        assert!(seen.contains(r#"attention{namespace="web",cluster="shop",reason="BackupGone"} 1"#), "{seen}");
        assert!(seen.contains(r#"seconds{namespace="web",cluster="shop",secret="shop-ca",key="ca.crt"} 9"#), "{seen}");
        assert!(!seen.contains("last_backup_timestamp_seconds{"), "there was no backup: {seen}");
        metrics.retain(Some("other"), &BTreeSet::new());
        assert!(text(&metrics).contains("shop"), "another namespace's controller knows nothing of it");
        metrics.retain(Some("web"), &BTreeSet::new());
        assert!(!text(&metrics).contains("shop"));
    }
}
