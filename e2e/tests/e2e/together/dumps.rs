//! A schedule dumps its backup, and the plugin downloads files that a newer PostgreSQL loads.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl, run},
    postgres::psql,
};
use serde_json::json;

use super::{
    examples::{read, start},
    plugin::call::Plugin,
};
use crate::{checks::claim, in_namespace, manifests};

const FILL: &str = "CREATE EXTENSION hstore; CREATE ROLE archivist; \
    CREATE TABLE goods AS SELECT g AS id, hstore('name', md5(g::text)) AS facts FROM generate_series(1, 50000) g; \
    CREATE TABLE scans AS SELECT g AS id, lo_from_bytea(0, convert_to(repeat(md5(g::text), 1000), 'UTF8')) AS scan FROM generate_series(1, 20) g; \
    ALTER TABLE goods OWNER TO app; ALTER TABLE scans OWNER TO archivist";
const CONTENT: &str = "SELECT (SELECT md5(string_agg(id || facts::text, '' ORDER BY id)) FROM goods), \
    (SELECT md5(string_agg(lo_get(scan), '' ORDER BY id)) FROM scans), \
    (SELECT string_agg(tablename || ' of ' || tableowner, ', ' ORDER BY tablename) FROM pg_tables WHERE schemaname = 'public'), \
    (SELECT string_agg(extname, ', ' ORDER BY extname) FROM pg_extension)";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_scheduled_dump_loads_into_a_newer_postgresql_with_equal_rows() -> Result<()> {
    in_namespace("e2e-dumps", async |client, namespace| {
        let (mut objects, plugin) = (read("dumps")?, Plugin::with_role(namespace, "edit").await?);
        objects[0]["spec"]["version"] = json!(15);
        apply(namespace, &manifests::cluster("newer", 1, "").replace(&manifests::version(), "version: 17")).await?;
        start(client, namespace, &objects[..1]).await?;
        psql(namespace, "shop-0", "app", FILL).await?;
        plugin.expect("dumps shop", 0, "no complete dump").await?;
        start(client, namespace, &objects[1..]).await?;
        kubectl(namespace, &["wait", "pgbs/shop-nightly", "--for=condition=Dumped", "--timeout=5m"]).await?;
        println!("{}", kubectl(namespace, &["get", "pgbs/shop-nightly", "-ojsonpath={.status.dump.message}"]).await?);
        plugin.expect("dumps shop", 0, "shop-nightly-").await?;

        let folder = tempfile::tempdir()?;
        let [dump, roles] = ["app.dump", "roles.sql"].map(|name| folder.path().join(name).display().to_string());
        plugin.expect(&format!("dumps shop --database app --file {dump}"), 0, "Wrote").await?;
        plugin.expect(&format!("dumps shop --roles --file {dump}"), 5, "exists already").await?;
        plugin.expect(&format!("dumps shop --roles --file {roles}"), 0, "Wrote").await?;
        plugin.expect("dumps shop --database absent", 1, "no complete dump of the database absent").await?;

        Cluster::new(client, namespace, "newer").wait_ready(1).await?;
        let exec = format!("kubectl exec -i -n {namespace} newer-0 -c postgres --");
        run(
            "sh",
            &["-c", &format!("{exec} psql -q <{roles} && {exec} pg_restore --exit-on-error -d app <{dump}")],
            None,
        )
        .await?;
        let (original, loaded) =
            (psql(namespace, "shop-0", "app", CONTENT).await?, psql(namespace, "newer-0", "app", CONTENT).await?);
        claim(original == loaded, || format!("{original} was loaded as {loaded}"))?;

        let other = json!({"spec": {"dump": {"databases": ["absent"]}}}).to_string();
        kubectl(namespace, &["patch", "pgbs/shop-nightly", "--type=merge", "-p", &other]).await?;
        let (reason, message) =
            Cluster::new(client, namespace, "shop").wait_condition("SchedulesHealthy", "False").await?;
        claim(reason == "DumpFailed" && message.contains("absent"), || format!("{reason}: {message}"))
    })
    .await
}
