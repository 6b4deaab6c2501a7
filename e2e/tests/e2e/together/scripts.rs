//! Scripts run exactly once, on each change, or in each copy before it admits clients.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use crate::{
    checks::{claim, fail_over, take_backup, wait_answer, wait_complaint},
    in_namespace, manifests,
};

const SCRIPTS: &str = "  scripts:
  - {name: seed, configMapKeyRef: {name: sql, key: seed}}
  - {name: grants, run: OnChange, configMapKeyRef: {name: sql, key: grants}}
  - {name: mask, run: EachCopy, role: postgres, configMapKeyRef: {name: sql, key: mask}}
";
/// As an editor on Windows saves it.
const SEED: &str = "\u{feff}CREATE TABLE runs (name text, who text DEFAULT session_user);\r\nINSERT INTO runs VALUES ('seed');\r\n\
    CREATE TABLE people AS SELECT 'größe@example.com' AS mail;\r\n";
const RUNS: &str = "SELECT string_agg(name || ':' || who, ' ' ORDER BY name) FROM runs";

async fn put_scripts(namespace: &str, data: Value) -> Result<()> {
    kubectl(namespace, &["patch", "configmap", "sql", "--type=merge", "-p", &json!({"data": data}).to_string()])
        .await
        .map(drop)
}

/// The status follows a moment after a script's changes can be read.
async fn wait_remark(cluster: &Cluster, words: &str) -> Result<String> {
    until(&format!("ScriptsCurrent to say {words}"), TIMEOUT, async || {
        let (_, said) = cluster.wait_condition("ScriptsCurrent", "True").await?;
        Ok(if said.contains(words) { Polled::Done(said) } else { Polled::NotYet(said) })
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn scripts_run_as_often_as_the_spec_says_across_failovers_and_copies() -> Result<()> {
    in_namespace("e2e-scripts", async |client, namespace| {
        let more = format!("{}{}{SCRIPTS}", manifests::REQUIRED, manifests::backup_to_store());
        apply(namespace, &manifests::cluster("c", 3, &more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        wait_complaint(&cluster, "Ready", "spec.scripts[0] (seed): the ConfigMap sql does not exist").await?;
        kubectl(namespace, &["create", "configmap", "sql"]).await?;
        let broken = "INSERT INTO runs VALUES ('lost');\nSELECT 1,\n  nothing;";
        put_scripts(namespace, json!({"seed": SEED, "grants": broken, "mask": "\nUPDATE people SET post = ''"}))
            .await?;
        wait_complaint(&cluster, "Ready", "spec.scripts[1] (grants): line 3 failed with SQLSTATE 42703").await?;
        put_scripts(namespace, json!({"grants": "INSERT INTO runs VALUES ('lost');\nCOMMIT;"})).await?;
        wait_complaint(&cluster, "ScriptsCurrent", "line 2 begins or ends a transaction").await?;

        // The primary is killed in the middle of the script, which ends at once on any other instance.
        let start_time = "SELECT pg_postmaster_start_time()";
        let started = psql(namespace, &cluster.primary().await?, "app", start_time).await?;
        let slow = format!(
            "INSERT INTO runs VALUES ('grants'); SELECT pg_sleep(600) WHERE pg_postmaster_start_time() = '{started}'"
        );
        put_scripts(namespace, json!({"grants": slow})).await?;
        wait_answer(&cluster, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1").await?;
        fail_over(&cluster, 3).await?;
        wait_answer(&cluster, RUNS, "grants:app seed:app").await?;

        put_scripts(namespace, json!({"seed": "DROP TABLE runs", "grants": "INSERT INTO runs VALUES ('grants2')"}))
            .await?;
        wait_answer(&cluster, RUNS, "grants:app grants2:app seed:app").await?;
        cluster.wait_ready(3).await?;
        let said = wait_remark(&cluster, "seed has changed since it ran").await?;
        claim(said.contains("mask runs only"), || said.clone())?;

        check_secret_script(&cluster).await?;
        take_backup(client, namespace, "b", "c").await?;
        let copy = Cluster::new(client, namespace, "copy");
        check_copy(&copy).await?;
        check_old_volumes(&copy).await?;
        wait_answer(&cluster, "TABLE people", "größe@example.com").await
    })
    .await
}

/// The status has none of its text, and the script can't become the superuser.
async fn check_secret_script(cluster: &Cluster) -> Result<()> {
    let namespace = &cluster.namespace;
    let script = "--from-literal=a=RESET ROLE; RESET SESSION AUTHORIZATION;\nCREATE ROLE hunter2 SUPERUSER";
    kubectl(namespace, &["create", "secret", "generic", "sql", script]).await?;
    cluster
        .patch(json!({"spec": {"scripts": [{"name": "hidden", "secretKeyRef": {"name": "sql", "key": "a"}}]}}))
        .await?;
    wait_complaint(cluster, "ScriptsCurrent", "line 2 failed with SQLSTATE 42501").await?;
    let shown = kubectl(namespace, &["get", "pgc,events", "-o=yaml"]).await?;
    claim(!shown.contains("hunter2"), || "the text of a Secret is shown".into())?;
    cluster.patch(json!({"spec": {"scripts": null}})).await?;
    cluster.wait_ready(3).await.map(drop)
}

/// The copy stays closed while its script fails, also after its pod was deleted.
async fn check_copy(copy: &Cluster) -> Result<()> {
    let namespace = &copy.namespace;
    apply(namespace, &manifests::cluster("copy", 2, &(manifests::recovery_from_object("b") + SCRIPTS))).await?;
    wait_complaint(copy, "Ready", "the script mask has not run, so this copy admits no clients: line 2 failed").await?;
    let address = kubectl(namespace, &["get", "pod", "copy-0", "-o=jsonpath={.status.podIP}"]).await?;
    let login = psql(namespace, "c-0", &format!("host={address} dbname=app connect_timeout=10"), "TABLE people").await;
    claim(login.as_ref().is_err_and(|error| error.to_string().contains("Connection refused")), || {
        format!("{login:?}")
    })?;
    kubectl(namespace, &["delete", "pod", "copy-0"]).await?;
    put_scripts(namespace, json!({"mask": "UPDATE people SET mail = 'masked'; INSERT INTO runs VALUES ('mask')"}))
        .await?;
    copy.wait_ready(2).await?;
    for pod in ["copy-0", "copy-1"] {
        let found = psql(namespace, pod, "app", &format!("TABLE people; {RUNS}")).await?;
        claim(found == "masked\ngrants:app grants2:app mask:postgres seed:app", || format!("{pod} has {found}"))?;
    }
    let (reason, said) = copy.wait_condition("ScriptsCurrent", "True").await?;
    claim(reason == "Current", || said)
}

/// The copy is applied again with another script, and finds its old volumes.
async fn check_old_volumes(copy: &Cluster) -> Result<()> {
    let namespace = &copy.namespace;
    copy.patch(json!({"spec": {"deletionPolicy": "Retain"}})).await?;
    kubectl(namespace, &["delete", "pgc", "copy", "--cascade=foreground"]).await?;
    let scripts = SCRIPTS.replace("name: mask", "name: mask-more");
    apply(namespace, &manifests::cluster("copy", 2, &(manifests::recovery_from_object("b") + &scripts))).await?;
    wait_complaint(copy, "Ready", "the data is not masked by mask-more").await.map(drop)
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_script_neither_moves_to_another_database_nor_crashes_one_primary_after_the_other() -> Result<()> {
    in_namespace("e2e-scripts-harm", async |client, namespace| {
        let role = |name: &str| json!({"name": name, "databases": [{"name": name}]});
        let schema = json!({"name": "schema", "configMapKeyRef": {"name": "sql", "key": "schema"}});
        let more = format!(
            "  roles: {}\n  scripts: [{schema}]\n  files: [{{name: bin, executable: true, configMapRef: {{name: sql}}}}]\n",
            json!([role("app"), role("wiki")])
        );
        kubectl(namespace, &["create", "configmap", "sql"]).await?;
        let texts = json!({
            "schema": "DROP TABLE IF EXISTS users; CREATE TABLE users (name text)",
            "kill": "#!/bin/sh\nkill -9 $PPID\n",
            "crash": "COPY (SELECT) TO PROGRAM 'exec /etc/pgherd/files/bin/kill'",
        });
        put_scripts(namespace, texts).await?;
        apply(namespace, &manifests::cluster("c", 2, &more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        psql(namespace, &cluster.primary().await?, "wiki", "CREATE TABLE users AS SELECT 'kept'").await?;

        let crash = json!({"name": "crash", "role": "postgres", "configMapKeyRef": {"name": "sql", "key": "crash"}});
        cluster.patch(json!({"spec": {"roles": [role("wiki"), role("app")], "scripts": [schema, crash]}})).await?;
        wait_complaint(&cluster, "Ready", "spec.scripts[1] (crash): it was interrupted twice").await?;
        put_scripts(namespace, json!({"crash": "SELECT 1"})).await?;
        cluster.wait_ready(2).await?;
        let (_, said) = cluster.wait_condition("ScriptsCurrent", "True").await?;
        claim(said == "schema stays with the database app", || said.clone())?;
        let users = psql(namespace, &cluster.primary().await?, "wiki", "TABLE users").await?;
        claim(users == "kept", || format!("the wiki has the users {users:?}"))
    })
    .await
}
