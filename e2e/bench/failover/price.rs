//! What it costs that commits wait for a replica. One cluster of three instances runs pgbench with the default and in mode `Off` in turn.

use pgherd_e2e::{Result, namespace::with_namespace, postgres::psql};
use serde_json::{Value, json};

use crate::pgbench::{Pgbench, compare_in_turns};

pub(crate) const NAME: &str = "price";
const NAMESPACE: &str = "bench-price";
const SCALE: u32 = 15;
/// One client shows the longer wait of each commit, and several share their waits.
const CLIENTS: [u32; 2] = [1, 8];

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        let spec = json!({"instances": 3, "resources": {"limits": {"memory": "1Gi"}}});
        let bench = Pgbench::start(client, NAMESPACE, spec, SCALE).await?;
        let (primary, modes) = (bench.cluster.primary().await?, [Value::Null, json!({"mode": "Off"})]);
        for clients in CLIENTS {
            let (ratio, [default, off]) = compare_in_turns(runs, async |at| {
                bench.cluster.patch(json!({"spec": {"synchronous": modes[at]}})).await?;
                bench.cluster.wait_ready(3).await?;
                psql(NAMESPACE, &primary, "postgres", "CHECKPOINT").await?;
                bench.bash(&format!("pgbench -n -M prepared -c {clients} -T 8")).await
            })
            .await?;
            println!(
                "{NAME}, {clients} client(s): the default has {ratio:.2} of the rate of mode Off; transactions a second: {default:?} and {off:?}"
            );
        }
        Ok(())
    })
    .await
}
