//! Databases move to a cluster of another major version and back while clients write to them, by the Service that they know.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    migration::WritesGo,
    plain_server,
    postgres::psql,
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

use super::plugin::call::Plugin;
use crate::{checks::claim, in_namespace, manifests};

const LOGICAL: &str = "  postgresql: {parameters: {wal_level: logical}}\n";
/// Names the writer as a client, and neither cluster: the two sides of a migration must admit each other by themselves.
const CLIENTS: &str = "  networkPolicy: {clients: [{podSelector: {matchExpressions: [{key: pgherd.dev/cluster, operator: DoesNotExist}]}}]}\n";
/// How long clients may wait at most, on a machine that runs two clusters.
const LONGEST_GAP: Duration = Duration::from_secs(10);

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn databases_move_to_another_version_and_back_while_clients_write() -> Result<()> {
    in_namespace("e2e-migration", async |client, namespace| {
        let spec = format!("{}{LOGICAL}{CLIENTS}", manifests::REQUIRED);
        let manifest = manifests::cluster("old", 2, &spec).replace(&manifests::version(), "version: 15");
        apply(namespace, &manifest).await?;
        let old = Cluster::new(client, namespace, "old");
        old.wait_ready(2).await?;
        let things = "CREATE TABLE things (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text); \
                      INSERT INTO things (name) SELECT md5(n::text) FROM generate_series(1, 5000) n; CREATE TABLE log (line text)";
        psql(namespace, &old.primary().await?, "app", things).await?;
        let roles = "CREATE ROLE sales ROLE app; ALTER ROLE app SET lock_timeout = '33s'; SELECT lo_create(0)";
        psql(namespace, &old.primary().await?, "app", roles).await?;
        let writer = WriterPod::start(client, namespace, "old", "none").await?;

        let migration = "  migration: {from: {clusterRef: {name: old}}}\n";
        apply(namespace, &manifests::cluster("new", 2, &format!("{spec}{migration}"))).await?;
        let new = Cluster::new(client, namespace, "new");
        let why = new.wait_migration("Refused").await?;
        claim(why.contains("no primary key") && !why.contains("ALTER"), || why.clone())?;
        let blockers = new.status().await?.migration.unwrap_or_default().obstacles.concat();
        claim(blockers.ends_with("\nALTER TABLE public.log REPLICA IDENTITY FULL;"), || blockers.clone())?;
        psql(namespace, &old.primary().await?, "app", "ALTER TABLE log REPLICA IDENTITY FULL").await?;
        new.wait_migration("Following").await?;
        check_final_sync(namespace, &new).await?;
        let plugin = Plugin::with_role(namespace, "edit").await?;
        psql(namespace, &new.primary().await?, "app", "SET pgherd.migration_guard = off; INSERT INTO log VALUES ('only here')").await?;
        plugin.expect("compare new", 3, "These tables differ: public.log in app.").await?;

        psql(namespace, &new.primary().await?, "app", "SET pgherd.migration_guard = off; DELETE FROM log").await?;
        check_following(&plugin, &new).await?;

        for (flag, place, leader, rows) in [("", "here", &new, 5001), (" --back", "back", &old, 5002), ("", "here", &new, 5003)] {
            writer.reset_gap().await?;
            plugin.expect(&format!("move-writes new --yes{flag}"), 0, &format!("the writes moved {place}")).await?;
            let ledger = writer.wait_progress(100).await?;
            println!("writes go to {}: the longest gap was {} ms", leader.name, ledger.longest_gap_ms);
            claim(u128::from(ledger.longest_gap_ms) < LONGEST_GAP.as_millis(), || "clients waited for too long".into())?;
            let insert = "INSERT INTO things (name) VALUES ('one more') RETURNING id";
            let id = psql(namespace, &leader.primary().await?, "app", insert).await?;
            claim(id.lines().next() == Some(rows.to_string().as_str()), || format!("the next number is {id}, not {rows}"))?;
            let verified = writer.verify().await?;
            claim(verified.lost == 0 && verified.phantom == 0, || format!("{verified:?}"))?;
        }

        // Accepted: the old cluster has nothing to do any more, and its clients stay with the new one.
        plugin.expect("status old", 0, "old has passed its writes on").await?;
        plugin.expect("move-writes new --finish --yes", 0, "the migration is completed").await?;
        plugin.expect("history new", 0, "migration  the writes moved back to the source").await?;
        writer.wait_progress(100).await?;
        for cluster in [&old, &new] {
            cluster.check_no_migration_leftovers().await?;
            wait_logins(namespace, cluster, "0").await?;
        }
        psql(namespace, &new.primary().await?, "app", "ALTER TABLE things ADD COLUMN price int").await?;
        let objects = psql(namespace, &new.primary().await?, "app", "SELECT count(*) FROM pg_largeobject_metadata").await?;
        claim(objects == "1", || format!("there are {objects} large objects"))?;

        // This one is refused, since the tables are there. Deleting the cluster takes the login from the other one.
        new.patch(json!({"spec": {"migration": {"from": {"clusterRef": {"name": "old"}}}}})).await?;
        wait_logins(namespace, &old, "1").await?;
        kubectl(namespace, &["delete", "pgc", "new", "--wait=false"]).await?;
        wait_logins(namespace, &old, "0").await
    })
    .await
}

/// No summary may say that the cluster takes writes.
async fn check_following(plugin: &Plugin, new: &Cluster) -> Result<()> {
    new.wait_migration("Following").await?;
    new.wait_ready(2).await?;
    let table = kubectl(&new.namespace, &["get", "pgc", "new"]).await?;
    claim(table.contains(" Following "), || table.clone())?;
    plugin.expect("status new", 0, "new follows its source and admits no clients").await?;
    plugin.expect("status new -o json", 0, r#""state": "following""#).await?;
    plugin.expect("move-writes new --dry-run", 0, "writes: Here").await
}

async fn check_final_sync(namespace: &str, new: &Cluster) -> Result<()> {
    // From 17 on this fires the trigger that refuses changes of the schema.
    psql(namespace, &new.primary().await?, "app", "REINDEX TABLE things").await?;
    let app = "SELECT pg_has_role(oid, 'sales', 'USAGE'), rolconfig FROM pg_roles WHERE rolname = 'app'";
    let app = psql(namespace, &new.primary().await?, "app", app).await?;
    claim(app == "t|{lock_timeout=33s}", || format!("the role app has {app}"))?;
    let differences = new.status().await?.migration.unwrap_or_default().differences;
    claim(differences.is_empty(), || format!("{differences:?}"))
}

async fn wait_logins(namespace: &str, cluster: &Cluster, count: &str) -> Result<()> {
    until(&format!("{} to have {count} logins of a migration", cluster.name), TIMEOUT, async || {
        let roles = "SELECT count(*) FROM pg_roles WHERE rolname = 'pgherd_migration'";
        let found = psql(namespace, &cluster.primary().await?, "postgres", roles).await?;
        Ok(if found == count { Polled::Done(()) } else { Polled::NotYet(found) })
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn databases_come_from_a_server_that_is_no_cluster_and_go_back() -> Result<()> {
    in_namespace("e2e-migration-plain", async |client, namespace| {
        plain_server::start(namespace, 15).await?;
        let ask = async |pod: &str, database: &str, sql: &str| psql(namespace, pod, database, sql).await;
        ask("plain", "postgres", "CREATE DATABASE shop").await?;
        let things = "CREATE ROLE clerk LOGIN PASSWORD 'x'; CREATE TABLE things (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text); \
                      ALTER TABLE things OWNER TO clerk; INSERT INTO things (name) SELECT md5(n::text) FROM generate_series(1, 1000) n";
        ask("plain", "shop", things).await?;
        let spec = format!("{LOGICAL}  migration: {{from: {{connectionSecretRef: {{name: plain}}}}}}\n");
        apply(namespace, &manifests::cluster("new", 1, &spec)).await?;
        let new = Cluster::new(client, namespace, "new");
        new.wait_migration("Following").await?;
        let insert = "INSERT INTO things (name) VALUES ('one more') RETURNING (SELECT count(*) + 1 FROM things)";
        for (pod, count, writes) in [("plain", "1001", WritesGo::Here), ("new-0", "1002", WritesGo::Source), ("plain", "1003", WritesGo::Here)] {
            let said = ask(pod, "shop", insert).await?;
            claim(said.lines().next() == Some(count), || format!("{pod} has {said} rows, not {count}"))?;
            new.cut_over(writes).await?;
        }
        ask("plain", "shop", "DELETE FROM things WHERE id = 1").await?;
        wait_word(&new, "FormerServerWrites", true).await?;
        Plugin::with_role(namespace, "view").await?.expect("explain new", 3, "public.things in the database shop").await?;
        new.patch(json!({"spec": {"migration": null}})).await?;
        new.wait_migration("Completed").await?;
        wait_word(&new, "FormerServerWrites", false).await?;
        let found = ask("new-0", "shop", "SELECT count(*), tableowner FROM things, pg_tables WHERE tablename = 'things' GROUP BY 2").await?;
        claim(found == "1003|clerk", || found.clone())?;
        // This cluster has no spec.roles, unlike the one of the roles' own test.
        super::roles::check_app_role(namespace, &new).await
    })
    .await
}

async fn wait_word(cluster: &Cluster, word: &str, is_shown: bool) -> Result<()> {
    until(&format!("{word} to come or go"), TIMEOUT, async || {
        let words = cluster.status().await?.attention.unwrap_or_default();
        Ok(Polled::done_if(words.contains(word) == is_shown, || words))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_database_comes_from_a_server_without_a_superuser() -> Result<()> {
    in_namespace("e2e-migration-hosted", async |client, namespace| {
        plain_server::start(namespace, 15).await?;
        let on_source = async |sql: &str| psql(namespace, "plain", "postgres", sql).await;
        on_source(
            "CREATE ROLE web LOGIN PASSWORD 'web-secret'; ALTER DATABASE postgres OWNER TO web; CREATE ROLE mover LOGIN PASSWORD 'mover'; \
             CREATE SCHEMA vault; CREATE TABLE vault.keys (); SET ROLE web; CREATE TABLE things (id serial PRIMARY KEY); INSERT INTO things DEFAULT VALUES",
        )
        .await?;
        let spec = "  migration:\n    from: {connectionSecretRef: {name: plain-mover}}\n    rename: {postgresDatabase: shop}\n    \
            leaveOut: {schemas: [vault]}\n";
        apply(namespace, &manifests::cluster("new", 1, &format!("{spec}{}", manifests::backup_to_store()))).await?;
        let new = Cluster::new(client, namespace, "new");
        let why = new.wait_migration("Refused").await?;
        let plugin = Plugin::with_role(namespace, "edit").await?;
        plugin.expect("explain new", 3, "copy-by-dump.sh new postgres").await?;
        claim(why.contains("lacks rights") && !why.contains("GRANT"), || why.clone())?;
        let blockers = new.status().await?.migration.unwrap_or_default().obstacles;
        let rights = blockers.iter().find(|blocker| blocker.contains("lacks rights")).and_then(|blocker| blocker.split_once('\n'));
        on_source(rights.ok_or("no blocker has the missing rights")?.1).await?;
        // The postmaster inherits this process, and would take its failure for a crash.
        let application = "(psql postgresql://web:web-secret@localhost/postgres -c 'SELECT pg_sleep(3600)'; true) >/dev/null 2>&1 &";
        kubectl(namespace, &["exec", "plain", "--", "sh", "-c", application]).await?;
        new.wait_migration("Following").await?;
        plugin.expect("compare new --strict", 0, "The schemas and grants are equal.").await?;

        check_refusals(&plugin, &new).await?;
        kubectl(namespace, &["create", "secret", "generic", "web", "--from-literal=password=web-secret"]).await?;
        let databases = json!([{"name": "shop", "access": "Connect"}]);
        new.patch(json!({"spec": {"roles": [{"name": "web", "passwordSecretRef": {"name": "web"}, "databases": databases}]}})).await?;
        wait_blockers(&new, 0).await?;
        plugin.expect("move-writes new --yes", 0, "the writes moved here").await?;
        wait_backup_after_move(&new).await?;
        plugin.expect("move-writes new --back --yes", 5, "the writes can't go back").await?;
        let insert = ["psql", "postgresql://web:web-secret@new-rw/shop", "-XAtqc", "INSERT INTO things DEFAULT VALUES RETURNING id"];
        let id = kubectl(namespace, &[&["exec", "plain", "--"], insert.as_slice()].concat()).await?;
        claim(id.trim() == "2", || format!("the next number is {id}"))?;
        plugin.expect("move-writes new --finish --yes", 0, "the source stays closed").await
    })
    .await
}

/// The role `web` is in use, and lacks its password.
async fn check_refusals(plugin: &Plugin, new: &Cluster) -> Result<()> {
    wait_blockers(new, 1).await?;
    plugin.expect("status new", 0, "The writes can't move yet.").await?;
    plugin.expect("move-writes new --dry-run", 5, "lack their passwords here").await?;
    plugin.expect("move-writes new --yes", 5, "The request was taken back").await?;
    wait_word(new, "MigrationFailing", false).await?;

    // A sync would undo the plugin's change, so the user sets the field.
    let label = async |label: &str| kubectl(&new.namespace, &["label", "pgc", "new", label]).await;
    label("kustomize.toolkit.fluxcd.io/name=databases").await?;
    plugin.expect("move-writes new --yes", 5, "writes: Here").await?;
    label("kustomize.toolkit.fluxcd.io/name-").await?;
    new.request_writes(WritesGo::Here).await?;
    wait_word(new, "MigrationFailing", true).await?;
    plugin.expect("status new", 3, "Needs you.").await?;
    plugin.expect("move-writes new --back --yes", 0, "the phase is Following").await
}

async fn wait_blockers(cluster: &Cluster, count: usize) -> Result<()> {
    until(&format!("{count} blockers"), TIMEOUT, async || {
        let blockers = cluster.status().await?.migration.unwrap_or_default().obstacles;
        Ok(Polled::done_if(blockers.len() == count, || format!("{blockers:?}")))
    })
    .await
}

async fn wait_backup_after_move(cluster: &Cluster) -> Result<()> {
    let reasons = r"-o=jsonpath={.items[?(@.status.restorable==true)].metadata.annotations}";
    until("a backup after the move", TIMEOUT, async || {
        let reasons = kubectl(&cluster.namespace, &["get", "pgb", reasons]).await?;
        Ok(Polled::done_if(reasons.contains("a migration had moved the writes here"), || reasons))
    })
    .await
}
