//! `kubectl pgherd restore --database`: one database goes back while a pooler and a replica have sessions in it.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};

use super::plugin::call::Plugin;
use crate::{
    checks::{NOW, claim},
    in_namespace, manifests,
};

const FILL: &str = "INSERT INTO visits (page) SELECT 'home' FROM generate_series(1, 100)";
const COUNT: &str = "SELECT count(*) FROM visits";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn one_database_goes_back_behind_a_pooler() -> Result<()> {
    in_namespace("e2e-set-back", async |client, namespace| {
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

        let set_back = async {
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
        tokio::try_join!(set_back, read)?;

        await_pooled(namespace, COUNT, "100").await?;
        let is_new = ask_pooler(namespace, "INSERT INTO visits DEFAULT VALUES RETURNING id > 100").await?;
        claim(is_new == "t", || "the sequence gives a value again".to_owned())?;
        let kept = psql(namespace, &primary, "app_replaced", COUNT).await?;
        claim(kept == "200", || format!("the replaced database has {kept} rows"))?;
        psql(namespace, &primary, "other", "SELECT").await?;
        edit.expect("history c", 0, "The database app was set back to").await?;
        edit.expect(&format!("{restore} app --confirm c -o json"), 0, r#""replaced": "app_replaced_2""#).await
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
