//! Scripts run exactly once, on each change, or in each copy before it admits clients.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    postgres::psql,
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
        let (_, said) = cluster.wait_condition("ScriptsCurrent", "True").await?;
        claim(said.contains("seed has changed since it ran") && said.contains("mask runs only"), || said.clone())?;

        check_secret_script(&cluster).await?;
        take_backup(client, namespace, "b", "c").await?;
        check_copy(&Cluster::new(client, namespace, "copy")).await?;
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
    Ok(())
}
