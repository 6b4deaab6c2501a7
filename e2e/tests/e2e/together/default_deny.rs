//! examples/default-deny.yaml on nodes that enforce NetworkPolicies. Only its addresses and its store are replaced.

mod look;
mod unnamed;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    kubectl::{apply, kubectl, run},
    namespace::with_namespace,
    postgres::psql,
    toolbox::Toolbox,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::examples;
use crate::{
    checks::{NOW, archive_segment, claim, fail_over},
    in_namespace,
};

const PRIMARY: &str = "pgherd.dev/cluster=shop,pgherd.dev/role=primary";
const POOLER: &str = "app.kubernetes.io/name=pgbouncer";

const POSTGRES: u16 = 5432;
const PROBES: u16 = 8080;
const AGENT: u16 = 8443;
const METRICS: u16 = 9187;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn under_default_deny_the_cluster_works_and_a_stranger_is_refused() -> Result<()> {
    in_namespace("e2e-default-deny", async |client, namespace| {
        examples::start(client, namespace, &read_example().await?).await?;
        let cluster = Cluster::new(client, namespace, "shop");
        let application = Toolbox::start(namespace, "shop").await?;
        kubectl(namespace, &["label", "pod/toolbox", "app=shop"]).await?;
        wait_answer(&application, "pooler", "SELECT 1", "1").await?;
        application.app_psql("pooler", "", "CREATE TABLE orders AS SELECT 42 AS id").await?;

        for method in ["Stream", "Local"] {
            check_first_attempt_completes(&cluster, method).await?;
        }
        check_look_stays_inside(&cluster).await?;
        fail_over(&cluster, 3).await?;
        for service in ["pooler", "rw"] {
            wait_answer(&application, service, "UPDATE orders SET id = id RETURNING id", "42").await?;
        }
        with_namespace("e2e-default-deny-stranger", async |outside| check_stranger(&cluster, outside).await).await
    })
    .await
}

async fn read_example() -> Result<Vec<Value>> {
    let mut objects = examples::read("default-deny")?;
    let [_, dns, of_pgherd, ..] = objects.as_mut_slice() else { return Err("the example lacks a policy".into()) };
    let address =
        kubectl("default", &["get", "endpointslice/kubernetes", "-o=jsonpath={.endpoints[0].addresses[0]}"]).await?;
    let control_plane = json!({"ipBlock": {"cidr": format!("{address}/32")}});
    let store = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "minio"}}});
    of_pgherd["spec"]["egress"][1]["to"] = json!([control_plane]);
    of_pgherd["spec"]["egress"][2] = json!({"to": [store], "ports": [{"port": 9000}]});
    // The embedded cluster's DNS server is not a pod.
    dns["spec"]["egress"][0]["to"].as_array_mut().ok_or("the example names no DNS server")?.push(control_plane);
    Ok(objects)
}

/// A Job's pod starts before the nodes admit it. If it gave up, a second Job would follow.
async fn check_first_attempt_completes(cluster: &Cluster, method: &str) -> Result<()> {
    let (namespace, name) = (&cluster.namespace, method.to_lowercase());
    let backup = json!({
        "apiVersion": "pgherd.dev/v1alpha1", "kind": "Backup", "metadata": {"name": name},
        "spec": {"clusterRef": {"name": "shop"}, "method": method},
    });
    apply(namespace, &backup.to_string()).await?;
    let status = json!(wait_backup(&cluster.client, namespace, &name, |_| ()).await?.status);
    claim(status["method"] == method && status["restorable"] == true, || format!("{name}: {status}"))?;
    let jobs = kubectl(namespace, &["get", "jobs", "-l", &format!("pgherd.dev/backup={name}"), "-o=name"]).await?;
    claim(jobs.lines().count() == 1, || format!("the backup {name} had these Jobs: {jobs}"))
}

async fn check_look_stays_inside(cluster: &Cluster) -> Result<()> {
    let (namespace, primary) = (cluster.namespace.as_str(), cluster.primary().await?);
    let moment = psql(namespace, &primary, "app", NOW).await?;
    archive_segment(namespace, &primary).await?;
    let open =
        ["pgherd", "look", "shop", "-n", namespace, "--at", &moment, "--timeout=5m", "--", "-Atc", "TABLE orders"];
    let printed = run("kubectl", &open, None).await?;
    claim(printed.lines().any(|line| line == "42"), || format!("the look printed {printed}"))?;

    let (look, source) = (Pod { namespace, name: "shop-look-0" }, find_address(namespace, PRIMARY).await?);
    look.wait_admitted(&find_address("minio", "app=minio").await?, 9000).await?;
    look.wait_refused(&source, POSTGRES).await?;
    // This port admits everybody, so only the look's own egress can refuse it.
    look.wait_refused(&source, PROBES).await?;
    // The primary can load a database from the copy, and the application can't reach the copy.
    let restore_database =
        ["pgherd", "restore", "shop", "-n", namespace, "--to", &moment, "--database=app", "--confirm=shop"];
    run("kubectl", &restore_database, None).await?;
    let copy = find_address(namespace, "pgherd.dev/cluster=shop-look").await?;
    Pod { namespace, name: "toolbox" }.wait_refused(&copy, POSTGRES).await?;
    run("kubectl", &["pgherd", "look", "shop", "-n", namespace, "--end"], None).await.map(drop)
}

/// The stranger has the application's label, in a namespace without policies.
async fn check_stranger(cluster: &Cluster, outside: &str) -> Result<()> {
    Toolbox::start(outside, "shop").await?;
    kubectl(outside, &["label", "pod/toolbox", "app=shop"]).await?;
    let (namespace, stranger) = (&cluster.namespace, Pod { namespace: outside, name: "toolbox" });
    let (primary, pooler) = (find_address(namespace, PRIMARY).await?, find_address(namespace, POOLER).await?);
    let for_clients = [(&primary, POSTGRES), (&pooler, POSTGRES), (&primary, METRICS)];
    stranger.wait_admitted(&primary, PROBES).await?;
    for (address, port) in for_clients {
        stranger.wait_refused(address, port).await?;
    }

    // A manifest without the field does not open the namespace.
    cluster.patch(json!({"spec": {"networkPolicy": null}})).await?;
    cluster.wait_reason("ClientsChosen", "NoClientAdmitted").await?;
    for (address, port) in for_clients {
        stranger.wait_refused(address, port).await?;
    }

    // Even a cluster that admits every pod does not admit it to the agent.
    let all = json!([{"namespaceSelector": {}}]);
    cluster.patch(json!({"spec": {"networkPolicy": {"clients": all, "metricsClients": all}}})).await?;
    for (address, port) in for_clients {
        stranger.wait_admitted(address, port).await?;
    }
    stranger.wait_refused(&primary, AGENT).await?;

    // Without pgherd's policy, only the namespace's own policies decide.
    cluster
        .patch(json!({"spec": {"networkPolicy": {"enabled": false, "clients": null, "metricsClients": null}}}))
        .await?;
    stranger.wait_refused(&primary, PROBES).await?;
    kubectl(namespace, &["delete", "networkpolicy/default-deny"]).await?;
    stranger.wait_admitted(&primary, AGENT).await
}

async fn wait_answer(application: &Toolbox, service: &str, sql: &str, expected: &str) -> Result<()> {
    until(&format!("shop-{service} to answer {sql}"), TIMEOUT, async || {
        let answer = application.app_psql(service, "", sql).await?;
        Ok(if answer == expected { Polled::Done(()) } else { Polled::NotYet(answer) })
    })
    .await
}

async fn find_address(namespace: &str, labels: &str) -> Result<String> {
    let address = kubectl(namespace, &["get", "pods", "-l", labels, "-o=jsonpath={.items[0].status.podIP}"]).await?;
    Ok(address.parse::<std::net::IpAddr>()?.to_string())
}

/// A pod that has bash, and opens connections with it.
struct Pod<'a> {
    namespace: &'a str,
    name: &'a str,
}

impl Pod<'_> {
    async fn wait_admitted(&self, address: &str, port: u16) -> Result<()> {
        self.wait_outcome(address, port, "admitted").await
    }

    async fn wait_refused(&self, address: &str, port: u16) -> Result<()> {
        self.wait_outcome(address, port, "refused").await
    }

    async fn wait_outcome(&self, address: &str, port: u16, expected: &str) -> Result<()> {
        let script = format!("timeout 10 bash -c 'exec 3<>/dev/tcp/{address}/{port}' && echo admitted || echo refused");
        until(&format!("{} to be {expected} at {address}:{port}", self.name), TIMEOUT, async || {
            let outcome = kubectl(self.namespace, &["exec", self.name, "--", "bash", "-c", &script]).await?;
            Ok(if outcome.trim() == expected { Polled::Done(()) } else { Polled::NotYet(outcome) })
        })
        .await
    }
}
