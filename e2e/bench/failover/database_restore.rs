//! `restore --database`: how long its load and its proof take, beside `pg_dump` piped into `psql` between the same two pods.

use std::time::{Duration, Instant};

use pgherd_e2e::{
    Result,
    cluster::{Cluster, wait_backup},
    kubectl::{apply, root},
    namespace::with_namespace,
    store,
};
use serde_json::Value;
use tokio::process::Command;

pub(crate) const NAME: &str = "set-back";
const NAMESPACE: &str = "bench-set-back";
const BACKUP: &str =
    "{apiVersion: pgherd.dev/v1alpha1, kind: Backup, metadata: {name: base}, spec: {clusterRef: {name: s}}}";

/// Each database, with the shell command that fills it. The first one shows what the plugin needs without rows.
const DATABASES: [(&str, &str); 3] = [
    ("tiny", "psql -qc 'CREATE TABLE one AS SELECT 1'"),
    (
        "rows",
        "pgbench -iq -s 70 && psql -qc \"CREATE TABLE events (id bigint PRIMARY KEY, at timestamptz, amount numeric CHECK (amount >= 0), doc jsonb, note text); \
         INSERT INTO events SELECT n, now() - n * interval '1s', n % 9973 / 100.0, jsonb_build_object('n', n, 'tag', md5(n::text)), repeat(md5(n::text), 4) \
         FROM generate_series(1, 3300000) n; CREATE INDEX ON events (at); ANALYZE\"",
    ),
    (
        "tables",
        "echo \"SELECT format('CREATE TABLE t%s (id serial PRIMARY KEY, note text); INSERT INTO t%1\\$s (note) SELECT md5(n::text) FROM generate_series(1, 10) n', n) \
         FROM generate_series(1, 15000) n \\gexec\" | PGOPTIONS=-csynchronous_commit=off psql -q",
    ),
];

/// The copy admits the members of the role that its first rule names.
const ADMIT: &str = "psql -q -v ON_ERROR_STOP=1 -c 'SET default_transaction_read_only = off' -c \"DO \\$\\$ BEGIN \
    EXECUTE (SELECT format('CREATE ROLE control SUPERUSER LOGIN PASSWORD ''control'' IN ROLE %I', rolname) FROM pg_roles WHERE rolname LIKE 'pgherd_readers%'); \
    END \\$\\$\"";

/// Measures each database in a cluster of its own with one instance.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    let mut missed = Vec::new();
    for (database, fill) in DATABASES {
        let mut times = [Duration::ZERO; 3];
        let outcome = with_namespace(NAMESPACE, async |_| {
            times = measure_one(client, database, fill).await?;
            Ok(())
        })
        .await;
        outcome.and(store::forget(NAMESPACE).await)?;
        let [control, load, proof] = times.map(|time| time.as_secs_f64());
        println!("{NAME} {database}: control {control:.1} s, load {load:.1} s, proof {proof:.1} s");
        if database != "tiny" && (load > control || proof > control / 2.0) {
            missed.push(database);
        }
    }
    if missed.is_empty() { Ok(()) } else { Err(format!("{NAME}: the goals are missed for {missed:?}").into()) }
}

/// The times of the control, of the load, and of the proof.
async fn measure_one(client: &kube::Client, database: &str, fill: &str) -> Result<[Duration; 3]> {
    store::provide_credentials(client, NAMESPACE).await?;
    let spec =
        format!("  version: 17\n  instances: 1\n  storage: {{size: 16Gi}}\n  backup:\n{}", store::object_store_yaml(4));
    apply(
        NAMESPACE,
        &format!("apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {{name: s}}\nspec:\n{spec}"),
    )
    .await?;
    Cluster::new(client, NAMESPACE, "s").wait_ready(1).await?;
    shell("s-0", &format!("createdb {database} && export PGDATABASE={database} && {fill}")).await?;
    apply(NAMESPACE, BACKUP).await?;
    wait_backup(client, NAMESPACE, "base", |_| ()).await?;
    let moment = shell("s-0", "psql -Atc 'SELECT now()' -c CHECKPOINT -q").await?;
    let size = shell("s-0", &format!("psql -Atc \"SELECT pg_size_pretty(pg_database_size('{database}'))\"")).await?;

    let (memory, mut plugin) = (root().join("target/plugin-memory.txt"), Command::new("/usr/bin/time"));
    plugin.args(["--format=%M", "--output"]).arg(&memory).args(["kubectl", "pgherd", "restore", "s", "-n", NAMESPACE]);
    let result: Value = serde_json::from_str(
        &finish(plugin.args(["--to", &moment, "--database", database, "--confirm=s", "-o=json"])).await?,
    )?;
    println!("{NAME} {database}: {size}, and the plugin needs {} KiB", std::fs::read_to_string(&memory)?.trim());
    let read = |field: &str| {
        result[field].as_u64().map(Duration::from_millis).ok_or_else(|| format!("{result} lacks {field}"))
    };

    shell("s-look-0", ADMIT).await?;
    shell("s-0", &format!("dropdb -f {database} && createdb control && psql -qc CHECKPOINT")).await?;
    let copy = format!("host=s-look-0.s-look-pods user=control password=control dbname={database} sslmode=require");
    let began = Instant::now();
    shell("s-0", &format!("set -o pipefail; pg_dump '{copy}' | psql -q -v ON_ERROR_STOP=1 -o /dev/null control"))
        .await?;
    Ok([began.elapsed(), read("loadMilliseconds")?, read("proofMilliseconds")?])
}

/// Unlike the tests' own way to run kubectl, this has no timeout.
async fn shell(pod: &str, script: &str) -> Result<String> {
    let exec = ["exec", "-n", NAMESPACE, pod, "-c", "postgres", "--", "bash", "-c", script];
    finish(Command::new("kubectl").args(exec)).await
}

async fn finish(command: &mut Command) -> Result<String> {
    let output = command.kill_on_drop(true).output().await?;
    if !output.status.success() {
        return Err(format!("{command:?} has failed: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}
