//! `kubectl pgherd` as a script uses it: every verb on one cluster, with Kubernetes' roles `view` and `edit`.

mod away;
pub(super) mod call;
mod look;
mod report;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::json;

use self::call::Plugin;
use crate::{
    checks::{NOW, archive_segment, claim},
    in_namespace, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn every_verb_of_the_plugin_does_its_job() -> Result<()> {
    in_namespace("e2e-plugin", async |client, namespace| {
        apply(
            namespace,
            &manifests::cluster("c", 2, &(manifests::backup_to_store() + "    automatic: false\n" + report::SPEC)),
        )
        .await?;
        let (view, edit) = (Plugin::with_role(namespace, "view").await?, Plugin::with_role(namespace, "edit").await?);
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        edit.expect("backup c", 0, "is restorable").await?;
        cluster.wait_condition("BackupHealthy", "True").await?;
        only_looks(&view).await?;
        report::has_no_secret(&cluster, &view).await?;
        moves_and_rebuilds(&cluster, &edit).await?;
        restarts(&cluster, &edit).await?;
        view.expect("history c", 0, "switchover  c-").await?;
        view.expect("history c", 0, "of the spec: Completed").await?;
        restores(&cluster, &edit).await?;
        view.expect("history c -o json", 0, r#""kind": "Restore""#).await?;
        names_the_earlier_store(&cluster, &edit).await?;

        cluster.patch(json!({"spec": {"suspend": true}})).await?;
        edit.expect("move c --yes", 5, "is suspended").await?;
        cluster.wait_condition("Suspended", "True").await?;
        view.expect("explain c", 3, "! Suspended").await?;
        names_what_is_left(&cluster, &edit).await
    })
    .await
}

async fn only_looks(view: &Plugin) -> Result<()> {
    view.expect("status c", 0, "c takes writes, 2/2 ready. No backups are scheduled.").await?;
    view.expect("explain c -o json", 0, r#""state": "writes""#).await?;
    view.expect("-A", 0, "You may not list postgresclusters in all namespaces; here is e2e-plugin.").await?;
    view.expect("status nothing", 1, "not found").await?;
    view.expect("complete -- -n e2e-plugin move c c", 0, "c-0\nc-1\n:4").await?;
    view.expect("complete -- sw", 0, "switchover\n:4").await?;
    view.expect("complete -- check -f e", 0, ":0").await?;
    view.expect("backups c", 0, "restorable").await?;
    view.expect("logs cluster c", 2, "pgherd.dev/cluster=c ").await?;
    // A question would end with 2, since there is no terminal.
    for line in ["psql c", "backup c", "move c", "restart c"] {
        view.expect(line, 1, "You may not").await?;
    }
    Ok(())
}

async fn moves_and_rebuilds(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    let old = cluster.primary().await?;
    edit.expect("move c", 2, "add --yes").await?;
    edit.expect("move c c-1 --force --confirm c", 5, "Leave out --force").await?;
    edit.expect(&format!("rebuild c {old} --yes"), 5, "is the primary").await?;
    edit.expect("move c --yes", 0, "is the primary").await?;
    claim(cluster.primary().await? != old, || format!("{old} is still the primary"))?;

    let identity = async || -> Result<_> {
        Ok(cluster.status().await?.members.into_iter().find(|member| member.pod == old).and_then(|found| found.member))
    };
    cluster.wait_ready(2).await?;
    let before = identity().await?;
    edit.expect(&format!("rebuild c {old} --delete-volumes --yes"), 2, "add --confirm c").await?;
    edit.expect(&format!("rebuild c {old} --yes"), 0, &format!("{old} streams")).await?;
    claim(identity().await? != before, || format!("{old} has its old data directory"))
}

async fn restarts(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    let before = cluster.pods().await?;
    edit.expect("restart c", 2, "add --yes").await?;
    edit.expect("restart c --yes", 0, "all instances of c have restarted").await?;
    let after = cluster.pods().await?;
    let is_new = after.iter().all(|pod| before.iter().all(|old| old.metadata.uid != pod.metadata.uid));
    claim(after.len() == 2 && is_new, || "a pod has not restarted".to_owned())
}

async fn names_the_earlier_store(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    let target = psql(&cluster.namespace, &cluster.primary().await?, "app", NOW).await?;
    let earliest = async || cluster.status().await.map(|status| status.backup?.earliest_time);
    let before = earliest().await?;
    cluster
        .patch(json!({"spec": {"backup": {"objectStore": {"prefix": format!("{}/second", cluster.namespace)}}}}))
        .await?;
    until("a window in the second store", TIMEOUT, async || {
        let now = earliest().await?;
        Ok(if now > before { Polled::Done(()) } else { Polled::NotYet(format!("{now:?}")) })
    })
    .await?;
    let place = format!("in the earlier store s3://{}/{}", store::BUCKET, cluster.namespace);
    edit.expect("backups c", 0, &place).await?;
    edit.expect(&format!("restore c --to {target} --into early --yes"), 5, &place).await
}

async fn restores(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    let (namespace, primary) = (&cluster.namespace, cluster.primary().await?);
    psql(namespace, &primary, "app", "CREATE TABLE orders AS SELECT 'precious'").await?;
    let target = psql(namespace, &primary, "app", NOW).await?;
    let query = "SELECT ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int";
    let timeline = psql(namespace, &primary, "postgres", query).await?;
    edit.expect("psql c -- -c TRUNCATE\torders", 0, "TRUNCATE").await?;
    archive_segment(namespace, &primary).await?;

    edit.expect("restore c --to 2020-01-01T00:00:00Z --yes", 5, "only as far as").await?;
    edit.expect(&format!("restore c --to {target} --in-place --yes"), 2, "add --confirm c").await?;
    for (name, how) in [("copy", "--into copy --yes"), ("c", "--in-place --confirm c")] {
        edit.expect(&format!("restore c --to {target} {how}"), 0, &format!("{name} has what was committed by")).await?;
        edit.expect(&format!("psql {name} -- -c TABLE\torders"), 0, "precious").await?;
    }
    // A copy of the same name gets no old data, and a timeline leads to what the restore in place has left behind.
    kubectl(namespace, &["delete", "pgc/copy"]).await?;
    let undo = format!("restore pgc/c --to latest --timeline {timeline} --into copy --yes");
    edit.expect(&undo, 0, "kubectl delete pgc copy").await?;
    edit.expect("psql copy pod/copy-0 -- -c TABLE\torders", 0, "(0 rows)").await?;
    edit.expect("status cpy", 1, "The clusters there are: c, copy.").await
}

async fn names_what_is_left(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    cluster.patch(json!({"spec": {"suspend": false}})).await?;
    kubectl(&cluster.namespace, &["delete", "pgc/c"]).await?;
    edit.expect("restore c --to latest", 1, "These Backups of c are left").await?;
    edit.expect("restore c --to latest", 1, "The volumes of c are still there").await
}
