//! The operator's pods: which one leads, on which node, and leadership where a test needs it.

use std::time::Duration;

use crate::{
    Result,
    cluster::{OPERATOR_NAMESPACE, TIMEOUT},
    containers::{self, Kind},
    kubectl::{kubectl, run},
    wait::{Polled, until},
};

/// The pod that leads.
///
/// # Errors
/// Nobody leads, or the API server did not answer.
pub async fn leader() -> Result<String> {
    let identity =
        kubectl(OPERATOR_NAMESPACE, &["get", "lease", "pgherd-operator", "-o", "jsonpath={.spec.holderIdentity}"])
            .await?;
    let pod = identity.split(['/', '_']).next().unwrap_or_default().trim().to_string();
    if pod.is_empty() { Err("no operator leads".into()) } else { Ok(pod) }
}

/// The operator's pods that run: name, node and address.
///
/// # Errors
/// The API server did not answer.
pub async fn pods() -> Result<Vec<(String, String, String)>> {
    let path = "jsonpath={range .items[*]}{.metadata.name} {.spec.nodeName} {.status.podIP}{\"\\n\"}{end}";
    let list =
        ["get", "pods", "-l", "app.kubernetes.io/name=pgherd", "--field-selector=status.phase=Running", "-o", path];
    let lines = kubectl(OPERATOR_NAMESPACE, &list).await?;
    let mut pods = Vec::new();
    for line in lines.lines() {
        let mut words = line.split_whitespace().map(str::to_string);
        if let (Some(name), Some(node), Some(address)) = (words.next(), words.next(), words.next()) {
            pods.push((name, node, address));
        }
    }
    Ok(pods)
}

/// Waits until both pods of the operator are available and one leads.
///
/// # Errors
/// It was not so in time.
pub async fn wait_available() -> Result<()> {
    until("both operators", TIMEOUT, async || {
        let rolled = kubectl(OPERATOR_NAMESPACE, &["rollout", "status", "deployment/pgherd", "--timeout=5s"]).await;
        Ok(rolled.map_or_else(|error| Polled::NotYet(error.to_string()), |_| Polled::Done(())))
    })
    .await?;
    until("an operator that leads", TIMEOUT, async || {
        let (leader, pods) = (leader().await?, pods().await?);
        let known = pods.iter().any(|(name, ..)| *name == leader);
        Ok(if known { Polled::Done(()) } else { Polled::NotYet(format!("{leader} of {pods:?}")) })
    })
    .await
}

/// Makes a pod on a node the leader: by removing pods until it is so.
///
/// # Errors
/// It was not so after several attempts.
pub async fn lead_on(node: &str) -> Result<()> {
    for _ in 0..6 {
        wait_available().await?;
        let (leader, pods) = (leader().await?, pods().await?);
        if pods.iter().any(|(name, at, _)| *name == leader && at == node) {
            return Ok(());
        }
        if pods.iter().any(|(_, at, _)| at == node) {
            replace(&leader).await?;
        } else if let Some((other, ..)) = pods.iter().find(|(name, ..)| *name != leader) {
            // The scheduler would choose any node; only one is left to it.
            let others: Vec<String> = (1..=3).map(|n| format!("kn{n}")).filter(|name| name != node).collect();
            for name in &others {
                run("kubectl", &["cordon", name], None).await?;
            }
            let replaced = replace(other).await;
            for name in &others {
                run("kubectl", &["uncordon", name], None).await?;
            }
            replaced?;
        }
    }
    Err(format!("no operator on {node} leads after several attempts").into())
}

/// Makes a pod that is not on a node the leader.
///
/// # Errors
/// It was not so after several attempts.
pub async fn lead_elsewhere(node: &str) -> Result<()> {
    for _ in 0..4 {
        wait_available().await?;
        let (leader, pods) = (leader().await?, pods().await?);
        if pods.iter().any(|(name, at, _)| *name == leader && at != node) {
            return Ok(());
        }
        replace(&leader).await?;
    }
    Err(format!("the operator that leads stays on {node}").into())
}

async fn replace(pod: &str) -> Result<()> {
    kubectl(OPERATOR_NAMESPACE, &["delete", "pod", pod]).await?;
    wait_available().await
}

/// Kills all operators that run after each of these waits, in milliseconds; how many died.
///
/// # Errors
/// The containers can't be read.
pub async fn kill_after_each(waits: &[u64]) -> Result<u32> {
    let mut kills = 0;
    for wait in waits {
        tokio::time::sleep(Duration::from_millis(*wait)).await;
        for operator in containers::observe(OPERATOR_NAMESPACE)? {
            // One that has just begun may have no process yet.
            kills += u32::from(operator.signal("KILL", &[Kind::Supervisor]).await.is_ok());
        }
    }
    Ok(kills)
}

/// A node that an interrupted run left closed to new pods is opened again.
pub async fn heal() {
    drop(run("kubectl", &["uncordon", "kn1", "kn2", "kn3"], None).await);
}
