//! A new cluster: Ready, its Services lead to the right instances, TLS or nothing, and then silence.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    requests::{self, Counters},
    toolbox::Toolbox,
    wait::{Polled, until},
    writer::WriterPod,
};

use crate::{alone_in_namespace, checks::claim, manifests, secrecy};

/// How long a settled cluster is watched.
const SILENCE: Duration = Duration::from_secs(20);

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_of_three_becomes_ready_serves_over_tls_alone_and_settles() -> Result<()> {
    alone_in_namespace("e2e-create", async |client, namespace| {
        let more = format!("{}{}", manifests::REQUIRED, manifests::backup_to_store());
        // With a backup, the status would follow the end of the archive.
        apply(namespace, &manifests::no_backups("c")).await?;
        apply(namespace, &manifests::cluster("c", 3, &more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let status = cluster.wait_ready(3).await?;
        let nodes: BTreeSet<_> = status.members.iter().filter_map(|member| member.node.clone()).collect();
        claim(nodes.len() == 3, || format!("three instances run on {nodes:?}"))?;
        check_services(&cluster).await?;
        check_connections(&cluster).await?;
        let primary = cluster.primary().await?;
        // Under load, since a busy cluster is settled as well.
        let writer = WriterPod::start(client, namespace, "c", &cluster.node_of(&primary).await?).await?;
        check_silence(client, namespace).await?;
        writer.wait_progress(10).await?;
        secrecy::check(client, &cluster).await
    })
    .await
}

async fn check_services(cluster: &Cluster) -> Result<()> {
    let primary = cluster.primary().await?;
    let all: BTreeSet<String> = ["c-0", "c-1", "c-2"].map(str::to_string).into();
    let replicas: BTreeSet<String> = all.iter().filter(|pod| **pod != primary).cloned().collect();
    let expected = [("rw", BTreeSet::from([primary])), ("ro", replicas), ("r", all.clone()), ("pods", all)];
    for (service, pods) in expected {
        until(&format!("c-{service} to lead to {pods:?}"), TIMEOUT, async || {
            let found = cluster.endpoints(service).await?;
            Ok(if found == pods { Polled::Done(()) } else { Polled::NotYet(format!("{found:?}")) })
        })
        .await?;
    }
    Ok(())
}

async fn check_connections(cluster: &Cluster) -> Result<()> {
    let toolbox = Toolbox::start(&cluster.namespace, &cluster.name).await?;
    let strict = "sslmode=verify-full sslrootcert=/etc/ca/ca.crt";
    let encrypted = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    for service in ["rw", "ro", "r"] {
        let ssl = toolbox.app_psql(service, strict, encrypted).await?;
        claim(ssl == "t", || format!("the connection through c-{service} is not encrypted: {ssl}"))?;
    }
    for (service, expected) in [("rw", "f"), ("ro", "t")] {
        let recovering = toolbox.app_psql(service, strict, "SELECT pg_is_in_recovery()").await?;
        claim(recovering == expected, || format!("pg_is_in_recovery() through c-{service} is {recovering}"))?;
    }
    check_from_outside(&toolbox, &cluster.namespace).await?;
    match toolbox.app_psql("rw", "sslmode=disable", "SELECT 1").await {
        Ok(_) => Err("a connection without TLS is let in".into()),
        Err(error) => claim(error.to_string().contains("pg_hba.conf"), || {
            format!("a connection without TLS fails otherwise: {error}")
        }),
    }
}

/// By a name that the certificate does not have, the server can be checked all the same.
async fn check_from_outside(toolbox: &Toolbox, namespace: &str) -> Result<()> {
    let address = kubectl(namespace, &["get", "service", "c-rw", "-o", "jsonpath={.spec.clusterIP}"]).await?;
    // Of two settings of one name the last one holds.
    let ask = async |mode: &str| {
        let outside = format!("host=db.example.test hostaddr={address} sslmode={mode} sslrootcert=/etc/ca/ca.crt");
        toolbox.app_psql("rw", &outside, "SELECT 1").await
    };
    claim(ask("verify-ca").await? == "1", || "verify-ca says nothing".to_string())?;
    let refused = ask("verify-full").await.err().map(|error| error.to_string()).unwrap_or_default();
    claim(refused.contains("does not match host name"), || format!("verify-full by another name: {refused}"))
}

/// Every object's version but those of Leases and of events that are not pgherd's.
async fn observe_versions(namespace: &str) -> Result<BTreeMap<String, String>> {
    let kinds = "pgc,pgb,pgbs,sts,pods,svc,cm,secrets,pvc,pdb,netpol,sa,roles,rolebindings,jobs,endpointslices,events";
    let list: serde_json::Value = serde_json::from_str(&kubectl(namespace, &["get", kinds, "-o", "json"]).await?)?;
    let mut versions = BTreeMap::new();
    for item in list["items"].as_array().into_iter().flatten() {
        let component =
            item["reportingComponent"].as_str().or(item["source"]["component"].as_str()).unwrap_or_default();
        // The test's own pods are written to by their kubelet while they start.
        let ours = match item["kind"].as_str() {
            Some("Event") => component.contains("pgherd"),
            Some("Pod") => item["metadata"]["labels"]["pgherd.dev/cluster"].is_string(),
            _ => true,
        };
        if ours {
            let name = format!(
                "{} {}",
                item["kind"].as_str().unwrap_or_default(),
                item["metadata"]["name"].as_str().unwrap_or_default()
            );
            versions.insert(name, item["metadata"]["resourceVersion"].as_str().unwrap_or_default().to_string());
        }
    }
    Ok(versions)
}

/// A write that changes nothing leaves the versions as they are, so the API server's count of writes is compared too.
async fn check_silence(client: &Client, namespace: &str) -> Result<()> {
    requests::start_counting(namespace).await?;
    let observe = async || -> Result<_> {
        let mut seen = observe_versions(namespace).await?;
        seen.insert("writes".to_owned(), Counters::observe(client).await?.of(namespace)?.writes.to_string());
        Ok(seen)
    };
    let before = until("a moment of silence", TIMEOUT, async || {
        let first = observe().await?;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let second = observe().await?;
        Ok(if first == second { Polled::Done(second) } else { Polled::NotYet(describe_changes(&first, &second)) })
    })
    .await?;
    // A span to watch, not a wait for something.
    tokio::time::sleep(SILENCE).await;
    let after = observe().await?;
    claim(before == after, || {
        format!(
            "a settled cluster was written to within {} s: {}",
            SILENCE.as_secs(),
            describe_changes(&before, &after)
        )
    })?;
    println!("settled: no writes within {} s", SILENCE.as_secs());
    Ok(())
}

fn describe_changes(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> String {
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let changed = names.into_iter().filter(|name| before.get(*name) != after.get(*name));
    changed
        .map(|name| format!("{name}: {:?} -> {:?}", before.get(name), after.get(name)))
        .collect::<Vec<_>>()
        .join("; ")
}
