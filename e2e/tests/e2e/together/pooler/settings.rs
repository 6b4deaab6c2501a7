//! No mistake in its settings takes a pooler down, and its default pools fit the application.

use pgherd_e2e::{
    Result,
    certificates::put_certificate,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use super::clients::{Clients, POOLERS};
use crate::{checks::claim, in_namespace, manifests};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_refused_setting_is_named_and_later_pods_start_with_the_last_accepted_one() -> Result<()> {
    in_namespace("e2e-pooler-settings", async |client, namespace| {
        put_certificate(client, namespace, "own", &[format!("c-pooler.{namespace}.svc")]).await?;
        let more = "  pooler: {tlsSecretRef: {name: own}, parameters: {query_wait_timeout: 77}}\n  \
                    roles: [{name: app, databases: [{name: app}], secret: {via: Pooler}}]\n";
        apply(namespace, &manifests::cluster("c", 1, more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        kubectl(namespace, &["wait", "configmap/c-pooler", r"--for=jsonpath={.data.parameters\.json}", "--timeout=1m"]).await?;
        kubectl(namespace, &["wait", "secret/c-pooler-kept-tls", "--for=create", "--timeout=2m"]).await?;
        let ca = kubectl(namespace, &["get", "secret/c-app", r#"--template={{index .data "ca.crt" | base64decode}}"#]).await?;

        // The kernel refuses the third value only when a connection comes, and a reload ignores the fourth.
        let wrong = json!({"pool_size": 30, "query_wait_timeout": "soon", "tcp_keepidle": 99_999, "pkt_buf": "x", "verbose": 0});
        cluster.patch(json!({"spec": {"pooler": {"parameters": wrong}}})).await?;
        cluster.wait_reason("InstancesCurrent", "ParametersRefused").await?;
        let (_, message) = cluster.wait_condition("InstancesCurrent", "False").await?;
        let said = ["pool_size: PgBouncer has no such setting", "run with \"77\"", "tcp_keepidle: PgBouncer refuses", "pkt_buf"];
        claim(said.iter().all(|words| message.contains(words)) && !message.contains("verbose"), || message.clone())?;

        kubectl(namespace, &["patch", "secret/own", r#"-p={"stringData": {"tls.key": "broken"}}"#]).await?;
        kubectl(namespace, &["delete", "pods", POOLERS]).await?;
        let clients = Clients { namespace, primary: "c-0" };
        clients.wait_poolers().await?;
        let read = ["exec", "deployment/c-pooler", "-c", "pgbouncer", "--", "cat", "/run/pgherd/pooler/pgbouncer.ini"];
        let settings = kubectl(namespace, &read).await?;
        claim(settings.contains("query_wait_timeout = 77\n") && !settings.contains("\npool_size"), || settings.clone())?;
        // The CA is an intermediate one, which libpq does not trust without its root.
        let verify = format!(
            "echo '{ca}' >/tmp/ca; sql -c '' && openssl s_client -starttls postgres -connect c-pooler:5432 -CAfile /tmp/ca -partial_chain \
             -verify_return_error -verify_hostname c-pooler.{namespace}.svc </dev/null"
        );
        until("a client that verifies the pooler", TIMEOUT / 10, async || Ok(Polled::Done(clients.call(&verify).await?))).await?;
        claim(clients.call("PGSSLMODE=disable sql -c ''").await.is_err(), || "a client got in without TLS".to_owned())?;

        put_certificate(client, namespace, "own", &[format!("c-pooler.{namespace}.svc")]).await?;
        cluster.patch(json!({"spec": {"pooler": {"parameters": null}}})).await?;
        cluster.wait_condition("InstancesCurrent", "True").await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn one_application_keeps_its_sessions_and_two_leave_room_for_direct_clients() -> Result<()> {
    in_namespace("e2e-pooler-size", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "  pooler: {}\n")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        let clients = Clients { namespace, primary: "c-0" };
        clients.wait_poolers().await?;
        until("the Service", TIMEOUT, async || Ok(Polled::Done(clients.call("sql -c ''").await?))).await?;
        // That is more than the 40 of two usual pools. Chance sends more than 40 of them to one pod only once in 6,000 times.
        clients.call("hold alone 54").await?;
        wait_sessions(namespace, "alone", 54).await?;
        claim(cluster.status().await?.condition("PoolsHaveRoom").is_none(), || "a false alarm".to_owned())?;
        psql(namespace, "c-0", "app", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")
            .await?;

        psql(namespace, "c-0", "app", "CREATE ROLE wiki LOGIN PASSWORD 'wiki'").await?;
        psql(namespace, "c-0", "app", "CREATE DATABASE wiki OWNER wiki").await?;
        clients.call("hold first 70").await?;
        wait_sessions(namespace, "first", 40).await?;
        clients.call("PGUSER=wiki PGPASSWORD=wiki PGDATABASE=wiki hold second 70").await?;
        wait_sessions(namespace, "second", 40).await?;
        let (reason, message) = cluster.wait_condition("PoolsHaveRoom", "False").await?;
        claim(reason == "PoolFull" && message.contains("role app in database app"), || message.clone())?;
        wait_sessions(namespace, "first", 40).await?;
        clients.call("sql -h c-rw -c ''").await?;
        let attention = cluster.status().await?.attention.unwrap_or_default();
        claim(!attention.contains("PoolFull"), || "a full pool would change the exit code of older plugins".to_owned())
    })
    .await
}

async fn wait_sessions(namespace: &str, name: &str, wanted: u32) -> Result<()> {
    let count =
        format!("SELECT count(*) FROM pg_stat_activity WHERE application_name = '{name}' AND wait_event = 'PgSleep'");
    until(&format!("{wanted} sessions of {name}"), TIMEOUT / 5, async || {
        let sessions = psql(namespace, "c-0", "app", &count).await?;
        Ok(Polled::done_if(sessions.trim().parse() == Ok(wanted), || sessions))
    })
    .await
}
