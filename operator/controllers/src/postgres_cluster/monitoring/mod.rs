//! What `spec.monitoring` needs besides the instances: the texts of the user's queries, and the PodMonitor. Looked at now and then, since no
//! watch tells of either; a failure here keeps nothing else from being applied.

pub mod pod_monitor;
pub mod queries;

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use pgherd_core::agent_api::{InstanceConfig, QueriesText};
use pgherd_crds::names;
use tokio::time::timeout;

use self::{pod_monitor::PodMonitorMemory, queries::read_queries};
use super::{
    build::config_map::INSTANCE_JSON,
    problem::ApplyProblem,
    validate::{ValidatedCluster, ValidatedMonitoring},
};
use crate::{clock::Now, context::Context, kubernetes::events::EventType};

/// Between two looks, in milliseconds.
const RECHECK_MS: u64 = 30_000;
/// A look is part of a reconcile, and the next reconcile must not wait for an API server that does not answer.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What is remembered between reconciles.
#[derive(Debug, Default)]
pub struct MonitoringMemory {
    looked: Option<LastCheck>,
    pod_monitor: PodMonitorMemory,
    told: Vec<ApplyProblem>,
}

/// What the last look was for, and found.
#[derive(Clone, Debug)]
struct LastCheck {
    at_ms: u64,
    wanted: Option<ValidatedMonitoring>,
    found: Monitored,
}

/// What a look found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Monitored {
    /// The queries, for the instances.
    pub queries: Vec<QueriesText>,
    /// What can't be had, and why.
    pub problems: Vec<ApplyProblem>,
}

impl Monitored {
    /// The ConfigMap of the instances with the queries in it.
    #[must_use]
    pub fn fill_in(&self, built: &ConfigMap) -> ConfigMap {
        let mut filled = built.clone();
        let text = filled.data.as_mut().and_then(|data| data.get_mut(INSTANCE_JSON));
        if let Some(text) = text
            && let Ok(mut config) = serde_json::from_str::<InstanceConfig>(text)
            && let Some(monitoring) = config.monitoring.as_mut().filter(|_| !self.queries.is_empty())
        {
            monitoring.queries.clone_from(&self.queries);
            if let Ok(with_queries) = serde_json::to_string_pretty(&config) {
                *text = with_queries;
            }
        }
        filled
    }
}

/// Looks if it is time, and says in an Event what can't be had.
pub async fn keep_monitoring(
    context: &Context,
    cluster: &ValidatedCluster,
    memory: &mut MonitoringMemory,
    now: Now,
) -> Monitored {
    let wanted = &cluster.monitoring;
    let is_recent =
        |look: &&LastCheck| now.monotonic_ms.saturating_sub(look.at_ms) < RECHECK_MS && look.wanted == *wanted;
    if let Some(look) = memory.looked.as_ref().filter(is_recent) {
        return look.found.clone();
    }
    let before = match &memory.looked {
        Some(look) => look.found.queries.clone(),
        None => observe_live(context, cluster),
    };
    let references = wanted.as_ref().map(|wanted| wanted.queries.as_slice()).unwrap_or_default();
    let time_limit = context.api_timeout(TIMEOUT);
    let read = timeout(time_limit, read_queries(context, &cluster.namespace, references, &before)).await;
    let (queries, mut problems) = read.unwrap_or_else(|_| (before, Vec::new()));
    let wants_pod_monitor = wanted.as_ref().is_some_and(|wanted| wanted.pod_monitor);
    let kept = memory.pod_monitor.keep(context, cluster, wants_pod_monitor, now);
    match timeout(time_limit, kept).await {
        Ok(problem) => problems.extend(problem),
        Err(_) => tracing::warn!("failed to check the PodMonitor: the API server does not answer"),
    }
    for problem in problems.iter().filter(|problem| !memory.told.contains(problem)) {
        context.recorder.publish(
            &cluster.reference,
            EventType::Warning,
            problem.reason.as_str(),
            "Monitor",
            &problem.message,
        );
    }
    memory.told.clone_from(&problems);
    let found = Monitored { queries, problems };
    memory.looked = Some(LastCheck { at_ms: now.monotonic_ms, wanted: wanted.clone(), found: found.clone() });
    found
}

/// What the instances have now: after a restart of the operator there is nothing else to go by while a ConfigMap can't be read.
fn observe_live(context: &Context, cluster: &ValidatedCluster) -> Vec<QueriesText> {
    let map = context.stores.config_maps.get(&cluster.namespace, &names::config_map(&cluster.name));
    let config =
        map.and_then(|map| serde_json::from_str::<InstanceConfig>(map.data.as_ref()?.get(INSTANCE_JSON)?).ok());
    config.and_then(|config| config.monitoring).map(|monitoring| monitoring.queries).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::{build::config_map::build_config_map, test_support::validated};

    fn read(map: &ConfigMap) -> InstanceConfig {
        serde_json::from_str(&map.data.as_ref().unwrap()[INSTANCE_JSON]).unwrap()
    }

    #[test]
    fn the_queries_get_into_the_configuration_and_nothing_else_changes() {
        let built = build_config_map(&validated("{instances: 1, storage: {size: 1Gi}, monitoring: {}}"), 1).unwrap();
        assert_eq!(Monitored::default().fill_in(&built), built);
        let queries = vec![QueriesText { source: "ConfigMap q, key \"k\"".into(), text: "{}".into() }];
        let mut filled = read(&Monitored { queries: queries.clone(), ..Monitored::default() }.fill_in(&built));
        let monitoring = filled.monitoring.as_mut().unwrap();
        assert_eq!(std::mem::take(&mut monitoring.queries), queries);
        assert_eq!(filled, read(&built));
    }

    #[test]
    fn without_metrics_there_are_no_queries() {
        let built = build_config_map(&validated("{instances: 1, storage: {size: 1Gi}}"), 1).unwrap();
        let queries = vec![QueriesText::default()];
        assert_eq!(Monitored { queries, ..Monitored::default() }.fill_in(&built), built);
    }
}
