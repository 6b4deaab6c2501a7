//! The metrics. Labels come from closed sets only: controllers, stages and reasons. Those of single clusters are in
//! [`super::clusters`].

use std::time::Duration;

use pgherd_core::cluster::register::FailoverKind;
use pgherd_crds::v1alpha1::postgres_cluster::LastFailover;
use prometheus_client::{
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::{Registry, Unit},
};

use super::clusters::ClusterMetrics;

/// Names and values of labels.
type Labels<const N: usize> = [(&'static str, &'static str); N];
type Histograms = Family<Labels<1>, Histogram, fn() -> Histogram>;

/// The parts of a failover, in their order.
const PARTS: [&str; 4] = ["detect", "seal", "promote", "route"];

/// Every stage in which a reconcile can fail.
const STAGES: [&str; 6] = ["secrets", "observe", "execute", "build", "apply", "status"];

/// All metrics of the operator. Clones count together.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// The metrics of single clusters.
    pub clusters: ClusterMetrics,
    failovers: Family<Labels<1>, Counter>,
    parts: Histograms,
    /// Requests to the API server that changed or could have changed an object.
    pub api_writes: Counter,
    /// 1 on the pod that leads.
    pub leader: Gauge,
    duration: Histograms,
    failures: Family<Labels<2>, Counter>,
}

fn reconciles() -> Histogram {
    Histogram::new([0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0])
}

fn parts() -> Histogram {
    Histogram::new([0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 60.0])
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            clusters: ClusterMetrics::default(),
            failovers: Family::default(),
            parts: Family::new_with_constructor(parts),
            api_writes: Counter::default(),
            leader: Gauge::default(),
            duration: Family::new_with_constructor(reconciles),
            failures: Family::default(),
        }
    }
}

impl Metrics {
    /// Makes the metrics and registers them. Only the program knows its `commit`.
    #[must_use]
    pub fn registered(registry: &mut Registry, commit: &'static str) -> Self {
        let metrics = Self::default();
        // A counter that first appears as 1 has not increased, as Prometheus sees it.
        for kind in FailoverKind::ALL {
            drop(metrics.failovers.get_or_create(&[("reason", name_reason(kind))]));
        }
        for part in PARTS {
            drop(metrics.parts.get_or_create(&[("part", part)]));
        }
        // A gauge, because scrapers that read Prometheus' older text format don't know the type `info`.
        let build = Family::<Labels<2>, Gauge>::default();
        build.get_or_create(&[("version", env!("CARGO_PKG_VERSION")), ("commit", commit)]).set(1);
        registry.register("pgherd_build_info", "Always 1; the labels name the operator's version and commit", build);
        registry.register(
            "pgherd_failovers",
            "Failovers and switchovers that were decided, by what set them off",
            metrics.failovers.clone(),
        );
        registry.register_with_unit(
            "pgherd_failover_duration",
            "Time of the parts of a failover",
            Unit::Seconds,
            metrics.parts.clone(),
        );
        registry.register_collector(Box::new(metrics.clusters.clone()));
        registry.register("pgherd_api_writes", "Writing requests to the API server", metrics.api_writes.clone());
        registry.register("pgherd_leader", "1 on the pod that leads", metrics.leader.clone());
        registry.register_with_unit(
            "pgherd_reconcile_duration",
            "Time of a reconcile",
            Unit::Seconds,
            metrics.duration.clone(),
        );
        registry.register("pgherd_reconcile_failures", "Reconciles that failed, by stage", metrics.failures.clone());
        metrics
    }

    /// Counts a decided failover.
    pub fn failed_over(&self, kind: FailoverKind) {
        self.failovers.get_or_create(&[("reason", name_reason(kind))]).inc();
    }

    /// Takes in where the time of a complete failover went.
    pub fn failover_took(&self, record: &LastFailover) {
        let took = [record.detect_ms, record.seal_ms, record.promote_ms, record.route_ms];
        for (part, ms) in PARTS.into_iter().zip(took) {
            let seconds = Duration::from_millis(u64::try_from(ms).unwrap_or(0)).as_secs_f64();
            self.parts.get_or_create(&[("part", part)]).observe(seconds);
        }
    }

    /// Counts one reconcile.
    pub fn reconciled(&self, controller: &'static str, took: Duration, failed_stage: Option<&'static str>) {
        self.duration.get_or_create(&[("controller", controller)]).observe(took.as_secs_f64());
        for stage in STAGES {
            drop(self.failures.get_or_create(&[("controller", controller), ("stage", stage)]));
        }
        if let Some(stage) = failed_stage {
            self.failures.get_or_create(&[("controller", controller), ("stage", stage)]).inc();
        }
    }
}

fn name_reason(kind: FailoverKind) -> &'static str {
    match kind {
        FailoverKind::Released => "released",
        FailoverKind::LeaseExpired => "lease_expired",
        FailoverKind::Silent => "silent",
        FailoverKind::PodGone => "pod_gone",
        FailoverKind::Switchover => "switchover",
        FailoverKind::Forced => "forced",
        FailoverKind::Unknown => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;

    use super::*;

    /// One row for each metric that the registry describes.
    fn render_table(text: &str) -> String {
        let row = |line: &str| {
            let (name, help) = line.strip_prefix("# HELP ")?.split_once(' ')?;
            let kind = text.lines().find_map(|line| line.strip_prefix(&format!("# TYPE {name} ")))?;
            let suffix = if kind == "counter" { "_total" } else { "" };
            Some(format!("| `{name}{suffix}` | {kind} | {} |\n", help.trim_end_matches('.')))
        };
        let mut rows: Vec<String> = text.lines().filter_map(row).collect();
        rows.sort();
        format!("| metric | type | meaning |\n|---|---|---|\n{}\n", rows.concat())
    }

    #[test]
    fn the_manual_has_the_table_of_all_metrics() {
        let (mut registry, mut text) = (Registry::default(), String::new());
        Metrics::registered(&mut registry, "unknown").reconciled("backup", Duration::ZERO, None);
        encode(&mut text, &registry).unwrap();
        let root = std::path::Path::new("../..");
        let (table, page) = (render_table(&text), std::fs::read_to_string(root.join("docs/monitoring.md")).unwrap());
        assert!(page.contains(&table), "put this table into docs/monitoring.md:\n\n{table}");
    }

    #[test]
    fn counters_are_there_as_0_before_they_count() {
        let mut registry = Registry::default();
        let metrics = Metrics::registered(&mut registry, "unknown");
        metrics.reconciled("backup", Duration::from_millis(3), None);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        for line in [
            "pgherd_failovers_total{reason=\"silent\"} 0\n",
            "pgherd_failovers_total{reason=\"switchover\"} 0\n",
            "pgherd_failover_duration_seconds_count{part=\"seal\"} 0\n",
            "pgherd_reconcile_failures_total{controller=\"backup\",stage=\"observe\"} 0\n",
            "pgherd_api_writes_total 0\n",
        ] {
            assert!(text.contains(line), "{line}{text}");
        }
    }
}
