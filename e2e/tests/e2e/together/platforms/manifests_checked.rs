//! `kubectl pgherd check` judges every object of pgherd's API group.

use pgherd_e2e::{Result, cluster::Cluster, kubectl::apply};
use serde_json::json;

use super::{check, has_blocker};
use crate::{checks::claim, in_namespace, manifests};

const ROLE: &str =
    "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresRole\nmetadata: {name: wiki}\nspec: {clusterRef: {name: c}}\n";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn check_passes_no_object_that_would_do_nothing() -> Result<()> {
    in_namespace("e2e-check-objects", async |client, namespace| {
        let store = manifests::backup_to_store();
        let (cluster, schedule) = (manifests::cluster("c", 1, &store), manifests::schedule("s", "c", "0 3 * * *"));
        let good = [cluster.as_str(), &schedule, &manifests::backup("b", "c"), ROLE].join("---\n");
        let mut missed = Vec::new();
        for (right, wrong, words) in [
            ("kind: BackupSchedule", "kind: BackupShedule", "BackupShedule"),
            ("  clusterRef:", "  clusterref:", "clusterref"),
            ("  clusterRef: {name: c}", "  clusterRef: {name: d}", "no PostgresCluster d"),
            ("0 3 * * *", "0 25 * * *", "spec.schedule"),
            ("  schedule:", "  timeZone: Europe/Berln\n  schedule:", "spec.timeZone"),
            ("  schedule:", "  dump: {every: 0d}\n  schedule:", "spec.dump.every"),
            (&store, "", "no spec.backup.objectStore"),
            ("{name: b}\nspec: {", "{name: b}\nspec: {metod: Local, ", "metod"),
            ("{name: wiki}\nspec: {", "{name: wiki}\nspec: {inRoles: [pgherd_pooler], ", "pgherd_pooler"),
        ] {
            let (code, findings) = check(namespace, &["-f", "-"], &good.replace(right, wrong)).await?;
            if code != Some(3) || !has_blocker(&findings, words, "") {
                missed.push(format!("{words} gave {code:?}: {}", json!(findings)));
            }
        }
        let with_namespace = format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: e2e-absent}}\n---\n{good}");
        let (code, findings) = check("e2e-absent", &["-f", "-"], &with_namespace).await?;
        missed.extend((code != Some(8)).then(|| format!("a new namespace gave {code:?}: {}", json!(findings))));
        claim(missed.is_empty(), || missed.join("\n"))?;

        let expect = async |arguments: &[&str], manifest: &str, expected: i32, words: &str| {
            let (code, findings) = check(namespace, arguments, manifest).await?;
            let said = json!(findings).to_string();
            claim(code == Some(expected) && said.contains(words), || format!("{arguments:?} gave {code:?}: {said}"))
        };
        expect(&["-f", "-"], &good, 0, "would be accepted").await?;
        apply(namespace, &cluster).await?;
        let running = Cluster::new(client, namespace, "c");
        running.wait_ready(1).await?;
        expect(&["-f", "-"], &schedule, 0, "would be accepted").await?;
        expect(&["c", "--store"], "", 0, "The object store passes").await?;
        running.patch(json!({"spec": {"backup": {"objectStore": {"bucket": "absent"}}}})).await?;
        running.wait_condition("StoreUsable", "False").await?;
        expect(&["c", "--store"], "", 3, "absent").await
    })
    .await
}
