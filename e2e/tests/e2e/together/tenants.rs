//! Applications in two namespaces share a cluster in a third one. The agent's tests try more ways across that boundary.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    namespace::{remove, with_namespace},
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::examples::read;
use crate::{
    checks::{NOW, claim, take_backup},
    in_namespace, manifests,
};

const HOME: &str = "e2e-tenants";
const WIKI: &str = "e2e-tenants-wiki";
const CHAT: &str = "e2e-tenants-chat";
const FOREIGN: &str = "belongs to another namespace";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_tenant_has_its_secret_beside_it_and_reaches_nothing_of_another_one() -> Result<()> {
    in_namespace(HOME, async |client, _| {
        with_namespace(WIKI, async |_| {
            with_namespace(CHAT, async |_| share(&Cluster::new(client, HOME, "shared")).await).await
        })
        .await
    })
    .await
}

async fn share(cluster: &Cluster) -> Result<()> {
    let [mut shared, mut wiki] =
        <[Value; 2]>::try_from(read("tenants")?).map_err(|_| "the example has other objects")?;
    shared["metadata"]["namespace"] = json!(HOME);
    shared["spec"]["roleNamespaces"] = json!([WIKI]);
    shared["spec"]["backup"] = yaml_serde::from_str::<Value>(&manifests::backup_to_store())?["backup"].take();
    wiki["metadata"]["namespace"] = json!(WIKI);
    wiki["spec"]["clusterRef"]["namespace"] = json!(HOME);
    apply(HOME, &shared.to_string()).await?;
    apply(WIKI, &wiki.to_string()).await?;
    declare("chat", json!({"databases": [{"name": "chat"}]})).await?;
    expect(CHAT, "chat", "NamespaceRefused", "spec.roleNamespaces").await?;
    cluster.patch(json!({"spec": {"roleNamespaces": [WIKI, CHAT]}})).await?;
    expect(WIKI, "wiki", "Ready", "").await?;
    expect(CHAT, "chat", "Ready", "").await?;
    run_as(WIKI, "wiki", "wiki", "CREATE TABLE pages AS SELECT 'kept' AS text").await?;
    take_backup(&cluster.client, HOME, "before", "shared").await?;
    let before = psql(HOME, "shared-0", "app", NOW).await?;

    let attempts = [
        ("thief", json!({"name": "wiki"}), FOREIGN),
        ("app", json!({}), FOREIGN),
        ("member", json!({"inRoles": ["wiki"]}), FOREIGN),
        ("owner", json!({"databases": [{"name": "wiki", "connectionLimit": 0}]}), FOREIGN),
        ("reader", json!({"databases": [{"name": "wiki", "access": "ReadOnly"}]}), FOREIGN),
        ("power", json!({"inRoles": ["pg_read_all_data"]}), "special rights"),
    ];
    for (name, spec, _) in &attempts {
        declare(name, spec.clone()).await?;
    }
    for (name, _, words) in &attempts {
        expect(CHAT, name, "RoleRefused", words).await?;
    }
    psql(HOME, "shared-0", "app", "COMMENT ON ROLE chat IS 'Owner: team chat'").await?;
    expect_harmless_conflict(cluster).await?;
    expect_boundary().await?;
    expect_own_copy(cluster).await?;

    // The thief's object is now the older one.
    kubectl(WIKI, &["delete", "pgr/wiki"]).await?;
    cluster.patch(json!({"spec": {"restore": {"id": "a", "target": {"time": before}}}})).await?;
    kubectl(HOME, &["wait", "pgc/shared", "--for=jsonpath={.status.restore.phase}=Completed", "--timeout=5m"]).await?;
    cluster.wait_ready(1).await?;
    kubectl(CHAT, &["annotate", "pgr/thief", "look=again"]).await?;
    expect(CHAT, "thief", "RoleRefused", FOREIGN).await?;
    wiki["spec"]["deletionPolicy"] = json!("Delete");
    apply(WIKI, &wiki.to_string()).await?;
    expect(WIKI, "wiki", "Ready", "").await?;
    expect_boundary().await?;

    kubectl(CHAT, &["delete", "pgr/thief", "pgr/app", "pgr/owner", "pgr/chat", "--timeout=2m"]).await?;
    remove(WIKI).await?;
    kubectl("default", &["wait", "--for=delete", &format!("namespace/{WIKI}"), "--timeout=3m"]).await?;
    cluster.patch(json!({"spec": {"roleNamespaces": [WIKI]}})).await?;
    expect(CHAT, "reader", "NamespaceRefused", "").await?;
    kubectl(CHAT, &["delete", "pgr/reader", "--timeout=2m"]).await?;
    let roles = "SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles WHERE rolname IN ('app', 'chat', 'reader', 'wiki')";
    let left = psql(HOME, "shared-0", "wiki", &format!("SELECT text || ': ' || ({roles}) FROM pages")).await?;
    claim(left == "kept: app reader wiki", || format!("these are left: {left}"))
}

/// The cluster's own spec declares the name of a tenant's role.
async fn expect_harmless_conflict(cluster: &Cluster) -> Result<()> {
    cluster.patch(json!({"spec": {"roles": [{"name": "chat"}]}})).await?;
    let (reason, message) = cluster.wait_condition("RolesCurrent", "False").await?;
    claim(reason == "RoleRefused" && message.contains(CHAT), || format!("{reason}: {message}"))?;
    cluster.wait_ready(1).await?;
    declare("chat", json!({"databases": [{"name": "chat"}], "connectionLimit": 7})).await?;
    kubectl(CHAT, &["wait", "pgr/chat", "--for=jsonpath={.status.observedGeneration}=2", "--timeout=5m"]).await?;
    expect(CHAT, "chat", "Ready", "").await?;
    cluster.patch(json!({"spec": {"roles": null}})).await
}

/// The wiki's team restores the shared cluster in its own namespace, and declares the roles of both tenants there.
async fn expect_own_copy(shared: &Cluster) -> Result<()> {
    store::provide_credentials(&shared.client, WIKI).await?;
    let roles = "  roles: [{name: wiki, databases: [{name: wiki}]}, {name: chat}]\n";
    let recovery = format!("{}          prefix: {HOME}\n", manifests::recovery_from_bucket("shared"));
    apply(WIKI, &manifests::cluster("own", 1, &format!("{roles}{recovery}"))).await?;
    let copy = Cluster::new(&shared.client, WIKI, "own");
    copy.wait_ready(1).await?;
    copy.wait_condition("RolesCurrent", "True").await?;
    kubectl(WIKI, &["delete", "pgc/own"]).await.map(drop)
}

/// A role of the chat's namespace, which is dropped with its object.
async fn declare(name: &str, mut spec: Value) -> Result<()> {
    spec["clusterRef"] = json!({"name": "shared", "namespace": HOME});
    spec["deletionPolicy"] = json!("Delete");
    let role =
        json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresRole", "metadata": {"name": name}, "spec": spec});
    apply(CHAT, &role.to_string()).await.map(drop)
}

async fn expect(namespace: &str, role: &str, reason: &str, words: &str) -> Result<()> {
    let ready = r#"-ojsonpath={range .status.conditions[?(@.type=="Ready")]}{.reason}: {.message}{end}"#;
    until(&format!("{role} to be {reason}"), TIMEOUT, async || {
        let said = kubectl(namespace, &["get", "pgr", role, ready]).await?;
        Ok(if said.starts_with(&format!("{reason}:")) && said.contains(words) {
            Polled::Done(())
        } else {
            Polled::NotYet(said)
        })
    })
    .await
}

async fn expect_boundary() -> Result<()> {
    let text = run_as(WIKI, "wiki", "wiki", "TABLE pages").await?;
    claim(text == "kept", || format!("the wiki reads {text}"))?;
    for database in ["wiki", "app"] {
        let outcome = run_as(CHAT, "chat", database, "SELECT").await.map_err(|error| error.to_string());
        let is_refused = outcome.as_ref().is_err_and(|error| error.contains("permission denied for database"));
        claim(is_refused, || format!("chat connects to {database}: {outcome:?}"))?;
    }
    Ok(())
}

/// Connects with the address and the password of the role's Secret.
async fn run_as(namespace: &str, role: &str, database: &str, query: &str) -> Result<String> {
    let template = "-ogo-template=host={{.data.host|base64decode}} user={{.data.user|base64decode}} password={{.data.password|base64decode}}";
    let connection = kubectl(namespace, &["get", "secret", &format!("shared-{role}-app"), template]).await?;
    let connection = format!("{connection} dbname={database}");
    let answer =
        kubectl(HOME, &["exec", "shared-0", "-c", "postgres", "--", "psql", "-XAtq", &connection, "-c", query]).await?;
    Ok(answer.trim().to_owned())
}
