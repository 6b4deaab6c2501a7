//! `kubectl pgherd restore --database`: one database goes back while a pooler and a replica have sessions in it.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use super::plugin::call::Plugin;
use crate::{
    checks::{NOW, claim, fail_over},
    in_namespace, manifests,
};

const FILL: &str = "INSERT INTO visits (page) SELECT 'home' FROM generate_series(1, 100)";
const COUNT: &str = "SELECT count(*) FROM visits";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn one_database_goes_back_behind_a_pooler() -> Result<()> {
    in_namespace("e2e-database-restore", async |client, namespace| {
        let spec = manifests::backup_to_store() + "  pooler: {mode: Transaction}\n";
        apply(namespace, &manifests::cluster_accepting_pooler_flaw("c", 2, &spec)).await?;
        let edit = Plugin::with_role(namespace, "edit").await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let primary = cluster.primary().await?;
        let replica = if primary == "c-0" { "c-1" } else { "c-0" };
        edit.expect("backup c", 0, "is restorable").await?;
        await_pooled(namespace, "SELECT 1", "1").await?;
        ask_pooler(namespace, &format!("CREATE TABLE visits (id serial, page text); {FILL}")).await?;
        let target = psql(namespace, &primary, "app", NOW).await?;
        ask_pooler(namespace, FILL).await?;
        psql(namespace, &primary, "postgres", "CREATE DATABASE other").await?;

        let restore = format!("restore c --to {target} --database");
        edit.expect(&format!("{restore} postgres --confirm c"), 5, "no database of an application").await?;
        edit.expect(&format!("{restore} ap --confirm c"), 5, "The cluster has app, other.").await?;
        edit.expect(&format!("{restore} app --yes"), 2, "add --confirm c").await?;
        edit.expect(&format!("{restore} app --confirm app"), 2, "not the cluster's name").await?;
        edit.expect(&format!("{restore} app --dry-run"), 0, "replaced: app_replaced").await?;
        let clusters = kubectl(namespace, &["get", "pgc", "-o=jsonpath={..metadata.name}"]).await?;
        claim(clusters == "c", || format!("calls that change nothing have left the clusters {clusters}"))?;

        let restore_database = async {
            let readers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
            until("a session on the replica", TIMEOUT, async || {
                let number = psql(namespace, replica, "postgres", readers).await?;
                Ok(Polled::done_if(number == "1", || number.clone()))
            })
            .await?;
            edit.expect(&format!("{restore} app --confirm c"), 0, "The newer writes are in app_replaced.").await
        };
        let read = async {
            let error = psql(namespace, replica, "app", "SELECT pg_sleep(600)").await.err();
            let error = error.ok_or("the session on the replica has stayed")?.to_string();
            claim(error.contains("administrator command"), || error.clone())
        };
        tokio::try_join!(restore_database, read)?;

        await_pooled(namespace, COUNT, "100").await?;
        let is_new = ask_pooler(namespace, "INSERT INTO visits DEFAULT VALUES RETURNING id > 100").await?;
        claim(is_new == "t", || "the sequence gives a value again".to_owned())?;
        let kept = psql(namespace, &primary, "app_replaced", COUNT).await?;
        claim(kept == "200", || format!("the replaced database has {kept} rows"))?;
        psql(namespace, &primary, "other", "SELECT").await?;
        edit.expect("history c", 0, "The database app was restored to").await?;
        edit.expect(&format!("{restore} app --confirm c -o json"), 0, r#""replaced": "app_replaced_2""#).await
    })
    .await
}

/// In any other database than `app`, the check of this table waits until the role `released` exists.
const GATED: &str = "SET ROLE app; CREATE FUNCTION gate() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
        WHILE current_database() <> 'app' AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'released') LOOP PERFORM pg_sleep(0.2); END LOOP;
        RETURN true;
    END $$; CREATE TABLE visits (id int CHECK (gate())); INSERT INTO visits VALUES (1)";
const SCRIPT: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: sql}, data: {countries: 'CREATE TABLE countries (code citext)'}}";
const LOADS: &str = "SELECT count(*) FROM pg_database WHERE datname LIKE 'pgherd_undo%'";
const AT_GATE: &str =
    "SELECT count(*) FROM pg_stat_activity WHERE datname LIKE 'pgherd_undo%' AND wait_event = 'PgSleep'";
/// The instances may reach everything but PostgreSQL's port of other clusters.
const NARROW: &str = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: narrow}, spec: {
    podSelector: {matchLabels: {pgherd.dev/cluster: c}}, policyTypes: [Egress], egress: [
      {ports: [{port: 1, endPort: 5431}, {port: 5433, endPort: 65535}, {protocol: UDP}]},
      {to: [{podSelector: {matchLabels: {pgherd.dev/cluster: c}}}]}]}}";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_load_outlives_the_plugin_but_not_ctrl_c_or_its_pod_and_declarations_follow_the_swap() -> Result<()> {
    in_namespace("e2e-database-restore-alone", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, &manifests::backup_to_store())).await?;
        let (edit, cluster) = (Plugin::with_role(namespace, "edit").await?, Cluster::new(client, namespace, "c"));
        cluster.wait_ready(2).await?;
        edit.expect("backup c", 0, "is restorable").await?;
        psql(namespace, &cluster.primary().await?, "app", GATED).await?;
        let target = psql(namespace, &cluster.primary().await?, "app", NOW).await?;
        apply(namespace, SCRIPT).await?;
        let roles = json!([{"name": "app", "databases": [{"name": "app", "extensions": [{"name": "citext"}]}]}]);
        let scripts = json!([{"name": "countries", "configMapKeyRef": {"name": "sql", "key": "countries"}}]);
        cluster.patch(json!({"spec": {"roles": roles, "scripts": scripts}})).await?;
        await_answer(&cluster, "app", "SELECT count(*) FROM countries", "0").await?;
        psql(namespace, &cluster.primary().await?, "app", "DELETE FROM visits").await?;
        let restore = format!("restore c --to {target} --database app --confirm c");

        apply(namespace, NARROW).await?;
        let rule = "egress on TCP port 5432, from the pods with the label pgherd.dev/cluster=c to the pods with the label pgherd.dev/cluster=c-look";
        edit.expect(&restore, 5, rule).await?;
        kubectl(namespace, &["delete", "networkpolicy", "narrow"]).await?;

        let call = edit.start(&restore)?;
        await_answer(&cluster, "postgres", AT_GATE, "1").await?;
        call.interrupt("The load was cancelled.").await?;
        await_answer(&cluster, "postgres", LOADS, "0").await?;

        let mut call = edit.start(&restore)?;
        await_answer(&cluster, "postgres", AT_GATE, "1").await?;
        call.child.kill().await?;
        fail_over(&cluster, 2).await?;
        await_answer(&cluster, "postgres", LOADS, "0").await?;

        let mut call = edit.start(&restore)?;
        await_answer(&cluster, "postgres", AT_GATE, "1").await?;
        call.child.kill().await?;
        let later = psql(namespace, &cluster.primary().await?, "app", NOW).await?;
        edit.expect(&format!("look c --at {later} --yes -o json"), 5, "c is loading rows from it").await?;
        psql(namespace, &cluster.primary().await?, "postgres", "CREATE ROLE released").await?;
        await_answer(&cluster, "postgres", AT_GATE, "0").await?;
        await_answer(&cluster, "app", COUNT, "0").await?;
        edit.expect(&restore, 0, "attaching to the load of app").await?;
        await_answer(&cluster, "app", COUNT, "1").await?;
        await_answer(&cluster, "app", "SELECT count(*) FROM countries", "0").await
    })
    .await
}

async fn await_answer(cluster: &Cluster, database: &str, sql: &str, expected: &str) -> Result<()> {
    until(sql, TIMEOUT, async || {
        let answer = psql(&cluster.namespace, &cluster.primary().await?, database, sql).await?;
        Ok(Polled::done_if(answer == expected, || answer.clone()))
    })
    .await
}

/// Runs SQL as the application, through the pooler. That keeps its connection to the server afterwards.
async fn ask_pooler(namespace: &str, sql: &str) -> Result<String> {
    let template = "-o=go-template={{.data.password | base64decode}}";
    let password = format!("PGPASSWORD={}", kubectl(namespace, &["get", "secret/c-app", template]).await?);
    let psql = ["psql", "-XAtq", "host=c-pooler port=5432 user=app dbname=app sslmode=require", "-c", sql];
    let arguments = [&["exec", "c-0", "-c", "postgres", "--", "env", &password], &psql[..]].concat();
    Ok(kubectl(namespace, &arguments).await?.trim().to_owned())
}

async fn await_pooled(namespace: &str, sql: &str, expected: &str) -> Result<()> {
    until(sql, TIMEOUT, async || {
        let answer = ask_pooler(namespace, sql).await?;
        Ok(Polled::done_if(answer == expected, || answer.clone()))
    })
    .await
}
