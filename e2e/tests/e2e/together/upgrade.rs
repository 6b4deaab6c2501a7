//! A major upgrade in place: what pg_upgrade refuses changes nothing, and what it takes serves again with all rows.

use kube::Client;
use pgherd_crds::v1alpha1::postgres_cluster::UpgradeStatus;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    kubectl::{apply, kubectl},
    loss_consent::{find_command, run_command, wait_command},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    checks::{claim, take_backup, wait_follows},
    in_namespace, manifests,
};

const SETUP: &str = include_str!("../../../../operator/agent/tests/agent/answers/setup.sql");
const ASK: &str = include_str!("../../../../operator/agent/tests/agent/answers/ask.sql");
const INDEX_FILE: &str = "SELECT pg_relation_filepath('t_name_idx')";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_gets_another_major_version_in_place() -> Result<()> {
    in_namespace("e2e-upgrade", async |client, namespace| {
        let more = manifests::backup_to_store() + manifests::REQUIRED;
        let manifest = manifests::cluster("c", 3, &more).replace(&manifests::version(), "version: 15");
        apply(namespace, &manifest).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let before = cluster.wait_ready(3).await?;
        let table = "CREATE TABLE t (id int PRIMARY KEY, name text); CREATE INDEX ON t (name); \
                     INSERT INTO t SELECT n, md5(n::text) FROM generate_series(1, 100000) n; CREATE TABLE odd (a aclitem); \
                     CREATE UNLOGGED TABLE cache AS SELECT n FROM generate_series(1, 1000) n; \
                     CREATE TABLE used AS SELECT n, repeat('x', 100) AS x FROM generate_series(1, 50000) n; \
                     CREATE INDEX ON used (x, n); UPDATE used SET x = 'y' WHERE n % 3 = 0; DELETE FROM used WHERE n > 40000";
        psql(namespace, &cluster.primary().await?, "app", table).await?;
        psql(namespace, &cluster.primary().await?, "app", SETUP).await?;
        let answers = ask(&cluster, &cluster.primary().await?).await?;
        let index = psql(namespace, &cluster.primary().await?, "app", INDEX_FILE).await?;

        cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
        let refused = wait_phase(&cluster, 17, "Refused").await?;
        let why = refused.message.unwrap_or_default();
        claim(why.contains("aclitem") && why.contains("public.odd.a"), || why.clone())?;
        claim(cluster.status().await?.term == before.term, || "the primary changed for what was refused".into())?;
        check_and_end_helper(namespace, &cluster.primary().await?).await?;

        psql(namespace, &cluster.primary().await?, "app", "DROP TABLE odd").await?;
        run_command(&cluster, &wait_command(&cluster).await?).await?;
        let done = wait_phase(&cluster, 17, "Completed").await?;
        println!("from {:?} to {:?}", done.started_at, done.completed_at);
        let after = cluster.wait_ready(2).await?;
        claim(after.system_id != before.system_id, || "the data is the one of before".into())?;
        check(&cluster, "17.", 2, 100_000).await?;
        check_answers(&cluster, &cluster.primary().await?, &answers).await?;
        let now = psql(namespace, &cluster.primary().await?, "app", INDEX_FILE).await?;
        claim(now == index, || "an index was rebuilt although it sorts as before".into())?;
        check_replica(&cluster, &answers).await?;
        wait_backup(client, namespace, "c-postgresql-17", |_| ()).await?;
        psql(namespace, &cluster.primary().await?, "app", "DELETE FROM t").await?;

        // Back to what one replica has kept.
        let first = revert_without_consent(&cluster, client, "first").await?;
        cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
        until("the refusal to end", TIMEOUT, async || {
            Ok(find_command(&cluster.status().await?).map_or(Polled::Done(()), |it| Polled::NotYet(it.to_owned())))
        })
        .await?;
        run_command(&cluster, &first).await?;
        let second = revert_without_consent(&cluster, client, "second").await?;
        claim(second != first, || format!("{first} was printed on two occasions"))?;
        run_command(&cluster, &second).await?;
        wait_phase(&cluster, 15, "Completed").await?;
        let after = cluster.wait_ready(3).await?;
        claim(after.system_id == before.system_id, || "the data is not the one of before".into())?;
        check(&cluster, "15.", 3, 100_000).await?;

        // And on again, for good.
        cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
        wait_phase(&cluster, 17, "Completed").await?;
        cluster.wait_ready(2).await?;
        cluster.patch(json!({"metadata": {"annotations": {"pgherd.dev/upgrade": "accept"}}})).await?;
        cluster.wait_ready(3).await?;
        check(&cluster, "17.", 3, 100_000).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn an_only_instance_completes_its_upgrade_after_its_pod_was_deleted() -> Result<()> {
    in_namespace("e2e-upgrade-cut", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "").replace(&manifests::version(), "version: 15")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        // ANALYZE waits on this index until the new data directory is in its place, and then fails for its search path.
        let table = "CREATE TABLE t AS SELECT md5(n::text) AS name FROM generate_series(1, 1000) n; \
            CREATE FUNCTION norm(t text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT lower(t)'; \
            CREATE FUNCTION label(t text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN \
                PERFORM pg_sleep(600) WHERE current_setting('data_directory') LIKE '%.upgrade'; RETURN norm(t); END $$; \
            CREATE INDEX ON t (label(name))";
        psql(namespace, "c-0", "app", table).await?;
        psql(namespace, "c-0", "app", SETUP).await?;
        let answers = ask(&cluster, "c-0").await?;

        cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
        wait_phase(&cluster, 17, "Upgrading").await?;
        until("the new version to run on the data", TIMEOUT, async || {
            let sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
            Ok(match psql(namespace, "c-0", "host=/run/pgherd/upgrade port=5433 dbname=postgres", sleepers).await {
                Ok(count) if count == "1" => Polled::Done(()),
                other => Polled::NotYet(format!("{other:?}")),
            })
        })
        .await?;
        // Too late: only the new version starts this data.
        cluster.patch(json!({"spec": {"version": 15}})).await?;
        kubectl(namespace, &["delete", "pod", "c-0", "--wait=false"]).await?;

        let warning = wait_phase(&cluster, 17, "Completed").await?.message.unwrap_or_default();
        claim(warning.starts_with("in database app, ANALYZE public.t failed"), || warning.clone())?;
        cluster.patch(json!({"spec": {"version": 17}})).await?;
        cluster.wait_ready(1).await?;
        check(&cluster, "17.", 1, 1000).await?;
        check_answers(&cluster, "c-0", &answers).await
    })
    .await
}

/// Reverts the manifest. The upgraded database must keep serving and make this backup. Returns the command that the status prints.
async fn revert_without_consent(cluster: &Cluster, client: &Client, backup: &str) -> Result<String> {
    let before = cluster.status().await?;
    cluster.patch(json!({"spec": {"version": 15, "updates": null}})).await?;
    let command = wait_command(cluster).await?;
    take_backup(client, &cluster.namespace, backup, &cluster.name).await?;
    let after = cluster.wait_ready(2).await?;
    claim((after.term, after.system_id) == (before.term, before.system_id), || "the primary has changed".into())?;
    check(cluster, "17.", 2, 0).await?;
    Ok(command)
}

/// Debian reaches awk through /etc/alternatives, like the libraries of PostGIS. Kubernetes never starts the helper again, so the upgrade
/// needs another one.
async fn check_and_end_helper(namespace: &str, pod: &str) -> Result<()> {
    let names = kubectl(namespace, &["get", "pod", pod, "-o=jsonpath={.spec.ephemeralContainers[*].name}"]).await?;
    let helper = names.split(' ').find(|name| name.starts_with("upgrade-")).ok_or("the primary has no helper")?;
    kubectl(namespace, &["exec", pod, "-c", helper, "--", "ls", "-L", "/usr/bin/awk", "/etc/ld.so.cache"]).await?;
    // The shell is gone before its container is.
    kubectl(namespace, &["exec", pod, "-c", helper, "--", "sh", "-c", "(sleep 1; kill 1) >/dev/null 2>&1 &"]).await?;
    let ended =
        format!("--for=jsonpath={{.status.ephemeralContainerStatuses[?(@.name==\"{helper}\")].state.terminated}}");
    kubectl(namespace, &["wait", "pod", pod, &ended, "--timeout=120s"]).await.map(drop)
}

/// Settings, rights and results of queries, as the roles of [`SETUP`] see them.
async fn ask(cluster: &Cluster, pod: &str) -> Result<String> {
    let mut answers = Vec::new();
    for role in ["clerk", "report"] {
        let login = format!("host=localhost dbname=app user={role} password=answers");
        answers.push(psql(&cluster.namespace, pod, &login, ASK).await?);
    }
    Ok(answers.join("\n"))
}

async fn check_answers(cluster: &Cluster, pod: &str, before: &str) -> Result<()> {
    let after = ask(cluster, pod).await?;
    let changed: Vec<_> = before.lines().zip(after.lines()).filter(|(before, after)| before != after).collect();
    claim(after == before && after.starts_with("clerk: "), || format!("{pod} answers differently: {changed:?}"))
}

/// The replica that follows kept its tables, and what is written from now on fits them.
async fn check_replica(cluster: &Cluster, answers: &str) -> Result<()> {
    let (namespace, primary) = (&cluster.namespace, cluster.primary().await?);
    let status = cluster.status().await?;
    let replica =
        status.members.iter().find(|member| member.phase.as_str() == "Replica").ok_or("no replica follows")?;
    let source = replica.source.clone().unwrap_or_default();
    claim(source.source == "upgrade", || format!("{} was made by {}: {}", replica.pod, source.source, source.reason))?;
    let changes = [
        "CREATE EXTENSION amcheck; INSERT INTO used SELECT n, 'z' FROM generate_series(1, 20000) n",
        "VACUUM used",
        "INSERT INTO cache VALUES (1); UPDATE used SET x = 'new' WHERE n % 7 = 0",
    ];
    for change in changes {
        psql(namespace, &primary, "app", change).await?;
    }
    wait_follows(cluster, &replica.pod).await?;
    check_answers(cluster, &replica.pod, answers).await?;
    let digest = "SELECT (SELECT count(*) FROM verify_heapam('used')) || ' ' || count(bt_index_check('used_x_n_idx', true)) || ' ' \
                  || (SELECT count(*) || ' ' || sum(hashtext(used::text)::bigint) FROM used)";
    let (expected, found) =
        (psql(namespace, &primary, "app", digest).await?, psql(namespace, &replica.pod, "app", digest).await?);
    claim(expected.starts_with("0 1 ") && found == expected, || format!("{found} instead of {expected}"))
}

/// The version, and that so many instances have all rows.
pub(super) async fn check(cluster: &Cluster, version: &str, instances: usize, rows: u32) -> Result<()> {
    let status = cluster.status().await?;
    let found = status.version.unwrap_or_default();
    claim(found.starts_with(version), || format!("the version is {found}"))?;
    let serving = status.members.iter().filter(|member| ["Primary", "Replica"].contains(&member.phase.as_str()));
    let serving: Vec<&str> = serving.map(|member| member.pod.as_str()).collect();
    claim(serving.len() == instances, || format!("{serving:?} serve"))?;
    for pod in serving {
        let found =
            psql(&cluster.namespace, pod, "app", "SELECT count(*) || ' ' || count(DISTINCT name) FROM t").await?;
        claim(found == format!("{rows} {rows}"), || format!("{pod} has {found} rows and names"))?;
    }
    Ok(())
}

pub(super) async fn wait_phase(cluster: &Cluster, version: u32, phase: &str) -> Result<UpgradeStatus> {
    until(&format!("the upgrade to be {phase}"), TIMEOUT, async || {
        let upgrade = cluster.status().await?.upgrade.unwrap_or_default();
        Ok(if upgrade.version == version && upgrade.phase.as_str() == phase {
            Polled::Done(upgrade)
        } else {
            Polled::NotYet(format!("{upgrade:?}"))
        })
    })
    .await
}
