//! Databases move to a cluster of another major version and back while clients write to them, by the Service that they know.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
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
        claim(why.contains("public.log") && why.contains("REPLICA IDENTITY FULL"), || why.clone())?;
        psql(namespace, &old.primary().await?, "app", "ALTER TABLE log REPLICA IDENTITY FULL").await?;
        new.wait_migration("Following").await?;
        check_carried(namespace, &new).await?;
        let plugin = Plugin::with_role(namespace, "edit").await?;
        psql(namespace, &new.primary().await?, "app", "INSERT INTO log VALUES ('only here')").await?;
        plugin.expect("compare new", 3, "These tables differ: public.log in app.").await?;

        for (writes, phase, leader, rows) in
            [("Here", "Leading", &new, 5001), ("Source", "Following", &old, 5002), ("Here", "Leading", &new, 5003)]
        {
            writer.reset_gap().await?;
            new.patch(json!({"spec": {"migration": {"writes": writes}}})).await?;
            new.wait_migration(phase).await?;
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
        new.patch(json!({"spec": {"migration": null}})).await?;
        new.wait_migration("Completed").await?;
        writer.wait_progress(100).await?;
        let left = "SELECT (SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical') + (SELECT count(*) FROM pg_subscription)";
        for cluster in [&old, &new] {
            let left = psql(namespace, &cluster.primary().await?, "app", left).await?;
            claim(left == "0", || format!("{left} slots and subscriptions are left on {}", cluster.name))?;
            wait_logins(namespace, cluster, "0").await?;
        }
        psql(namespace, &new.primary().await?, "app", "ALTER TABLE things ADD COLUMN price int").await?;

        // This one is refused, since the tables are there. Deleting the cluster takes the login from the other one.
        new.patch(json!({"spec": {"migration": {"from": {"clusterRef": {"name": "old"}}}}})).await?;
        wait_logins(namespace, &old, "1").await?;
        kubectl(namespace, &["delete", "pgc", "new", "--wait=false"]).await?;
        wait_logins(namespace, &old, "0").await
    })
    .await
}

async fn check_carried(namespace: &str, new: &Cluster) -> Result<()> {
    // From 17 on this fires the trigger that refuses changes of the schema.
    psql(namespace, &new.primary().await?, "app", "REINDEX TABLE things").await?;
    let app = "SELECT pg_has_role(oid, 'sales', 'USAGE'), rolconfig FROM pg_roles WHERE rolname = 'app'";
    let app = psql(namespace, &new.primary().await?, "app", app).await?;
    claim(app == "t|{lock_timeout=33s}", || format!("the role app has {app}"))?;
    let differences = new.status().await?.migration.unwrap_or_default().differences;
    claim(differences == ["not copied from the database app: large objects"], || format!("{differences:?}"))
}

async fn wait_logins(namespace: &str, cluster: &Cluster, count: &str) -> Result<()> {
    until(&format!("{} to have {count} logins of a migration", cluster.name), TIMEOUT, async || {
        let roles = "SELECT count(*) FROM pg_roles WHERE rolname = 'pgherd_migration'";
        let found = psql(namespace, &cluster.primary().await?, "postgres", roles).await?;
        Ok(if found == count { Polled::Done(()) } else { Polled::NotYet(found) })
    })
    .await
}

/// A server that nobody runs but a pod, without TLS.
const PLAIN: &str = r#"apiVersion: v1
kind: Pod
metadata: {name: plain, labels: {app: plain}}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: postgres
    image: localhost/pgherd-postgres:15
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    env: [{name: PGHOST, value: /tmp}]
    command: [sh, -ec]
    args:
    - |
      printf 'p@ss/w#rd' >/tmp/password
      initdb -D /tmp/data --auth-local=trust --auth-host=scram-sha-256 --pwfile=/tmp/password
      echo 'host all all all scram-sha-256' >>/tmp/data/pg_hba.conf
      exec postgres -D /tmp/data -c listen_addresses='*' -c unix_socket_directories=/tmp -c wal_level=logical
---
apiVersion: v1
kind: Service
metadata: {name: plain}
spec: {selector: {app: plain}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Secret
metadata: {name: plain}
stringData: {uri: "postgresql://postgres:p%40ss%2Fw%23rd@plain:5432/postgres?sslmode=disable"}
"#;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn databases_come_from_a_server_that_is_no_cluster_and_go_back() -> Result<()> {
    in_namespace("e2e-migration-plain", async |client, namespace| {
        apply(namespace, PLAIN).await?;
        let ask = async |pod: &str, database: &str, sql: &str| psql(namespace, pod, database, sql).await;
        until("the server to start", TIMEOUT, async || {
            let asked = ask("plain", "postgres", "CREATE DATABASE shop").await;
            Ok(asked.map_or_else(|error| Polled::NotYet(error.to_string()), Polled::Done))
        })
        .await?;
        let things = "CREATE ROLE clerk LOGIN PASSWORD 'x'; CREATE TABLE things (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text); \
                      ALTER TABLE things OWNER TO clerk; INSERT INTO things (name) SELECT md5(n::text) FROM generate_series(1, 1000) n";
        ask("plain", "shop", things).await?;
        let spec = format!("{LOGICAL}  migration: {{from: {{connectionSecretRef: {{name: plain}}}}}}\n");
        apply(namespace, &manifests::cluster("new", 1, &spec)).await?;
        let new = Cluster::new(client, namespace, "new");
        new.wait_migration("Following").await?;
        let insert = "INSERT INTO things (name) VALUES ('one more') RETURNING (SELECT count(*) + 1 FROM things)";
        for (pod, count, writes, phase) in
            [("plain", "1001", "Here", "Leading"), ("new-0", "1002", "Source", "Following"), ("plain", "1003", "Here", "Leading")]
        {
            let said = ask(pod, "shop", insert).await?;
            claim(said.lines().next() == Some(count), || format!("{pod} has {said} rows, not {count}"))?;
            new.patch(json!({"spec": {"migration": {"writes": writes}}})).await?;
            new.wait_migration(phase).await?;
        }
        new.patch(json!({"spec": {"migration": null}})).await?;
        new.wait_migration("Completed").await?;
        let found = ask("new-0", "shop", "SELECT count(*), tableowner FROM things, pg_tables WHERE tablename = 'things' GROUP BY 2").await?;
        claim(found == "1003|clerk", || found.clone())?;
        // This cluster has no spec.roles, unlike the one of the roles' own test.
        super::roles::check_app_role(namespace, &new).await
    })
    .await
}
