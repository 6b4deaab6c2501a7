//! Manifests of CloudNativePG are converted, pass `check`, become Ready and make a backup.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl, run},
    postgres::psql,
    store,
};

use crate::{
    checks::{claim, take_backup},
    in_namespace,
};

const SAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../operator/plugin/src/verbs/convert/samples");
/// The file, the new cluster, its instances, a database, and a query that is true there.
const CASES: [(&str, &str, u32, &str, &str); 3] = [
    ("exported", "wiki-pg", 1, "app", "SELECT current_setting('wal_level') = 'logical'"),
    ("two-volumes", "ledger-pg", 1, "app", "SELECT 'a' < 'B'"),
    (
        "barman-plugin",
        "shop-pg",
        2,
        "shop",
        "SELECT EXISTS (SELECT FROM orders, pg_settings WHERE name = 'pg_stat_statements.max')",
    ),
];

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn converted_manifests_serve_and_make_a_backup() -> Result<()> {
    in_namespace("e2e-convert", async |client, namespace| {
        store::forget("converted/").await?;
        kubectl(
            namespace,
            &["create", "secret", "generic", "ledger-admin", "--from-literal=password=of-the-superuser"],
        )
        .await?;
        for (file, ..) in CASES {
            let old = std::fs::read_to_string(format!("{SAMPLES}/{file}.yaml"))?
                .replace("postgres:17", "localhost/pgherd-postgres:17");
            let new = run("kubectl", &["pgherd", "convert", "-n", namespace, "-f", "-"], Some(&old)).await?;
            run("kubectl", &["pgherd", "check", "-n", namespace, "-f", "-"], Some(&new)).await?;
            apply(namespace, &new).await?;
        }
        for (_, name, instances, database, query) in CASES {
            let cluster = Cluster::new(client, namespace, name);
            cluster.wait_ready(instances).await?;
            take_backup(client, namespace, name, name).await?;
            let answer = psql(namespace, &cluster.primary().await?, database, query).await?;
            claim(answer == "t", || format!("{name}: {query} gives {answer}"))?;
        }
        store::forget("converted/").await
    })
    .await
}
