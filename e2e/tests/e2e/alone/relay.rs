//! The relay's life: it is added, replaced, cut off from the API server and removed. `make e2e-lost-node` tries it with a lost node.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    control_plane,
    kubectl::{apply, kubectl},
    toolbox::Toolbox,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{checks::fail_over, in_namespace, manifests};

/// One client keeps its session, and another one connects again and again. Each adds a line for an answer, and ends at its first error.
const CLIENTS: &str = r"
export PGPASSWORD=$(cat /etc/app/password) PGHOST=c-relay PGUSER=app PGCONNECT_TIMEOUT=10
(psql -XAtq <<<'SELECT 1 \watch 0.2' >>/work/session || true; touch /work/session.ended) >>/work/log 2>&1 &
(while psql -XAtqc 'SELECT 1' >>/work/connections; do sleep 0.2; done; touch /work/connections.ended) >>/work/log 2>&1 &";
const BOTH: &[&str] = &["session", "connections"];

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_relay_admits_only_the_named_clients_and_its_own_troubles_do_not_reach_them() -> Result<()> {
    in_namespace("e2e-relay", async |client, namespace| {
        let policy = "  networkPolicy: {clients: [{podSelector: {matchLabels: {app: shop}}}]}\n";
        apply(namespace, &manifests::cluster("c", 2, policy)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let toolbox = Toolbox::start(namespace, "c").await?;
        cluster.patch(json!({"spec": {"relay": {}}})).await?;
        wait_host(namespace, "c-relay").await?;

        kubectl(namespace, &["label", "pod/toolbox", "app=shop"]).await?;
        wait_answer(&toolbox, Some("f")).await?;
        kubectl(namespace, &["label", "pod/toolbox", "app-"]).await?;
        wait_answer(&toolbox, None).await?;
        kubectl(namespace, &["label", "pod/toolbox", "app=shop"]).await?;
        fail_over(&cluster, 2).await?;
        wait_answer(&toolbox, Some("f")).await?;

        toolbox.bash(CLIENTS).await?;
        check_clients_go_on(&toolbox, BOTH, "their start").await?;
        control_plane::kill_for(Duration::from_secs(15)).await?;
        check_clients_go_on(&toolbox, BOTH, "the loss of the API server").await?;

        let node = format!("--field-selector=spec.nodeName={}", cluster.node_of("toolbox").await?);
        let own_relay = kubectl(namespace, &["get", "pods", "-l=pgherd.dev/relay-of=c", &node, "-o=name"]).await?;
        kubectl(namespace, &["delete", own_relay.trim(), "--wait=false"]).await?;
        check_clients_go_on(&toolbox, BOTH, "the deletion of their relay").await?;
        cluster.patch(json!({"spec": {"relay": {"resources": {"requests": {"cpu": "30m"}}}}})).await?;
        kubectl(namespace, &["wait", "daemonset/c-relay", CHANGED, "--timeout=5m"]).await?;
        kubectl(namespace, &["rollout", "status", "daemonset/c-relay", "--timeout=5m"]).await?;
        toolbox.bash("timeout 120 sh -c 'until [ -e /work/session.ended ]; do sleep 0.2; done'").await?;
        check_clients_go_on(&toolbox, &["connections"], "the replacement of all relays").await?;

        cluster.patch(json!({"spec": {"relay": {"useInSecrets": false}}})).await?;
        wait_host(namespace, "c-rw").await?;
        check_clients_go_on(&toolbox, &["connections"], "the change of the Secret").await?;
        kubectl(namespace, &["delete", "pod/toolbox", "--now"]).await?;
        cluster.patch(json!({"spec": {"relay": null}})).await?;
        let objects = ["daemonset/c-relay", "service/c-relay", "networkpolicy/c-relay"];
        kubectl(namespace, &[&["wait", "--for=delete", "--timeout=5m"], &objects[..]].concat()).await.map(drop)
    })
    .await
}

const CHANGED: &str = "--for=jsonpath={.spec.template.spec.containers[0].resources.requests.cpu}=30m";

async fn wait_host(namespace: &str, service: &str) -> Result<()> {
    until(&format!("the Secret to lead to {service}"), TIMEOUT, async || {
        let host = kubectl(namespace, &["get", "secret/c-app", "-o=go-template={{.data.host|base64decode}}"]).await?;
        Ok(if host == format!("{service}.{namespace}.svc") { Polled::Done(()) } else { Polled::NotYet(host) })
    })
    .await
}

/// Asks through the relay whether the server is a replica, and verifies its certificate. None stands for a failed connection.
async fn wait_answer(toolbox: &Toolbox, expected: Option<&str>) -> Result<()> {
    until(&format!("the answer {expected:?} through the relay"), TIMEOUT, async || {
        let settings = "sslmode=verify-full sslrootcert=/etc/app/ca.crt";
        let answer = toolbox.app_psql("relay", settings, "SELECT pg_is_in_recovery()").await;
        Ok(if answer.as_deref().ok() == expected { Polled::Done(()) } else { Polled::NotYet(format!("{answer:?}")) })
    })
    .await
}

async fn check_clients_go_on(toolbox: &Toolbox, clients: &[&str], event: &str) -> Result<()> {
    for client in clients {
        toolbox.bash(&format!("truncate -s 0 /work/{client}")).await?;
        until(&format!("the client {client} to get answers after {event}"), TIMEOUT, async || {
            let look = format!("if [ -e /work/{client}.ended ]; then cat /work/log; else wc -l </work/{client}; fi");
            let said = toolbox.bash(&look).await?;
            let answers: u32 = said.trim().parse().map_err(|_| format!("{client} has failed after {event}: {said}"))?;
            Ok(Polled::done_if(answers >= 10, || format!("{answers} answers")))
        })
        .await?;
    }
    Ok(())
}
