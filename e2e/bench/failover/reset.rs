//! What the pooler's reset costs in mode `Transaction`: short transactions with the reset, without it, and from a client that changes
//! its `search_path`.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    namespace::with_namespace,
    postgres::major,
    wait::{Polled, until},
};
use serde_json::json;

use crate::pgbench::parse_rate;

pub(crate) const NAME: &str = "reset";
const NAMESPACE: &str = "bench-reset";
const ROUNDS: usize = 3;
const PGBENCH: &str = "pgbench -n -M prepared -c 8 -T 6";
/// Prints 0 if the pooler has reset the session of the first client.
const PROBE: &str = "psql -Xqc 'SET statement_timeout = 77000' && psql -XAtc 'SHOW statement_timeout'";

/// Turns the reset on and off in turns, and prints the transactions a second of each run.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    with_namespace(NAMESPACE, async |_| measure_in_namespace(client).await).await
}

async fn measure_in_namespace(client: &kube::Client) -> Result<()> {
    let spec = json!({
        "version": major().parse::<u32>()?, "instances": 1, "storage": {"size": "1Gi"}, "pooler": {"mode": "Transaction", "instances": 1},
    });
    let metadata = json!({"name": "p", "annotations": {"pgherd.dev/accept-pooler-flaw": "CVE-2026-145683"}});
    let manifest =
        json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": metadata, "spec": spec});
    apply(NAMESPACE, &manifest.to_string()).await?;
    let cluster = Cluster::new(client, NAMESPACE, "p");
    cluster.wait_ready(1).await?;
    call("pgbench -i -q -s 2 -h p-rw").await?;
    for _ in 0..ROUNDS {
        set_reset(&cluster, false).await?;
        let without = count(&format!("{PGBENCH} -S")).await?;
        set_reset(&cluster, true).await?;
        let with = count(&format!("{PGBENCH} -S")).await?;
        let changed = count(&format!("{PGBENCH} -f <(echo 'SET search_path = tenant')")).await?;
        println!(
            "{NAME}, PostgreSQL {}: {without:.0} transactions a second without, {with:.0} with ({:.2}), {changed:.0} with a changed search_path",
            major(),
            with / without
        );
    }
    Ok(())
}

/// A new pod has the setting sooner than the kubelet would bring it to the old one.
async fn set_reset(cluster: &Cluster, resets: bool) -> Result<()> {
    cluster.patch(json!({"spec": {"pooler": {"resetAfterTransaction": resets}}})).await?;
    until("the pooler to have the setting", TIMEOUT, async || {
        kubectl(NAMESPACE, &["delete", "pods", "--selector=app.kubernetes.io/name=pgbouncer"]).await?;
        let seen =
            call(&format!("for _ in {{1..100}}; do pg_isready -q -t 1 && break; sleep 0.2; done; {PROBE}")).await?;
        Ok(if (seen.trim() == "0") == resets { Polled::Done(()) } else { Polled::NotYet(seen) })
    })
    .await
}

async fn count(pgbench: &str) -> Result<f64> {
    parse_rate(&call(pgbench).await?)
}

/// Runs a script in the instance's pod, as a client of the pooler.
async fn call(script: &str) -> Result<String> {
    let password = kubectl(NAMESPACE, &["get", "secret/p-app", "--template={{.data.password | base64decode}}"]).await?;
    let script = format!(
        "export PGHOST=p-pooler PGUSER=app PGDATABASE=app PGSSLMODE=require PGPASSWORD='{password}'\n{script}\n"
    );
    run("kubectl", &["-n", NAMESPACE, "exec", "-i", "p-0", "-c", "postgres", "--", "bash"], Some(&script)).await
}
