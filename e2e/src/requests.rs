//! Counts the requests of the operator, the agents and the Jobs in one namespace. The API server does the counting, so a request that
//! pgherd's own metrics miss is counted too, and so is a write that changes nothing.
//!
//! The API server has a counter for each FlowSchema. Those of this module only sort requests, and leave them their usual priority.

use kube::Client;
use serde_json::{Value, json};

use crate::{
    Result,
    cluster::OPERATOR_NAMESPACE,
    kubectl::{apply, kubectl},
};

const METRIC: &str = "apiserver_flowcontrol_dispatched_requests_total";
/// Kubernetes' own FlowSchema for the requests of service accounts.
const DEFAULT_SCHEMA: &str = "service-accounts";
const WRITE_VERBS: [&str; 5] = ["create", "update", "patch", "delete", "deletecollection"];

/// Numbers of requests in a namespace. Only the difference between two of them has a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requests {
    /// Writes of Leases.
    pub renewals: u64,
    /// All other writes, including those of Events.
    pub writes: u64,
    /// Reads and watches.
    pub reads: u64,
}

/// The API server's metrics at one moment.
pub struct Counters(String);

impl Counters {
    /// Reads the metrics.
    ///
    /// # Errors
    /// The API server did not answer.
    pub async fn observe(client: &Client) -> Result<Self> {
        Ok(Self(client.request_text(http::Request::get("/metrics").body(Vec::new())?).await?))
    }

    /// The requests in a namespace for which [`start_counting`] was called.
    ///
    /// # Errors
    /// A counter is not a number.
    pub fn of(&self, namespace: &str) -> Result<Requests> {
        let count = |what| self.count(&name_schema(namespace, what));
        Ok(Requests { renewals: count("renewals")?, writes: count("writes")?, reads: count("reads")? })
    }

    /// The requests of service accounts outside the counted namespaces, such as the operator's watches and the renewals of its own Lease.
    ///
    /// # Errors
    /// As [`Self::of`].
    pub fn elsewhere(&self) -> Result<u64> {
        self.count(DEFAULT_SCHEMA)
    }

    /// A series appears only with its first request.
    fn count(&self, schema: &str) -> Result<u64> {
        let label = format!("flow_schema=\"{schema}\"");
        let series = self.0.lines().filter(|line| line.starts_with(METRIC) && line.contains(&label));
        // Large counts have an exponent.
        series.map(|line| Ok(line.rsplit(' ').next().unwrap_or_default().parse::<f64>()? as u64)).sum()
    }
}

/// Makes the API server count the requests in a namespace, until that namespace is deleted.
///
/// # Errors
/// kubectl failed.
pub async fn start_counting(namespace: &str) -> Result<()> {
    let uid = kubectl(namespace, &["get", "namespace", namespace, "-o", "jsonpath={.metadata.uid}"]).await?;
    let accounts = [namespace, OPERATOR_NAMESPACE]
        .map(|of| json!({"kind": "ServiceAccount", "serviceAccount": {"namespace": of, "name": "*"}}));
    let build = |what: &str, precedence: u32, verbs: &[&str], resource: &str| -> Value {
        json!({"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema",
            "metadata": {"name": name_schema(namespace, what),
                "ownerReferences": [{"apiVersion": "v1", "kind": "Namespace", "name": namespace, "uid": uid}]},
            "spec": {"priorityLevelConfiguration": {"name": "workload-low"}, "distinguisherMethod": {"type": "ByUser"},
                "matchingPrecedence": precedence,
                "rules": [{"subjects": accounts, "resourceRules": [
                    {"verbs": verbs, "apiGroups": ["*"], "resources": [resource], "namespaces": [namespace]}]}]}})
    };
    // The lowest precedence that matches counts. The renewals come last, so a counted renewal proves that writes are counted too.
    let schemas = [
        build("writes", 8_501, &WRITE_VERBS, "*"),
        build("reads", 8_502, &["*"], "*"),
        build("renewals", 8_500, &WRITE_VERBS, "leases"),
    ];
    apply(namespace, &json!({"apiVersion": "v1", "kind": "List", "items": schemas}).to_string()).await.map(drop)
}

fn name_schema(namespace: &str, what: &str) -> String {
    format!("{namespace}.{what}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_gets_only_its_own_series() {
        let line =
            |metric, schema, value| format!("{metric}{{flow_schema=\"{schema}\",priority_level=\"low\"}} {value}\n");
        let lines = [
            line(METRIC, "shop.renewals", "1.000002e+06"),
            line(METRIC, "shop.reads", "7"),
            line(METRIC, "my-shop.writes", "3"),
            line("apiserver_flowcontrol_current_executing_requests", "shop.writes", "1"),
            line(METRIC, DEFAULT_SCHEMA, "9"),
        ];
        let counters = Counters(lines.concat());
        assert_eq!(counters.of("shop").unwrap(), Requests { renewals: 1_000_002, writes: 0, reads: 7 });
        assert_eq!(counters.elsewhere().unwrap(), 9);
    }
}
