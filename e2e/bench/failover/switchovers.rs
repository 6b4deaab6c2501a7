//! Switchovers of special clusters: under full load, through a pooler, and with only two synchronous instances.

use pgherd_e2e::{Result, namespace::with_namespace, writer::WriterPod};
use serde_json::json;

use crate::{
    figures::{Run, percentile},
    pgbench::Pgbench,
    ways::switch_over,
};

pub(crate) const LOADED: &str = "loaded-switchover";
pub(crate) const POOLED: &str = "pooled-switchover";
pub(crate) const PAIR: &str = "pair-switchover";
const NAMESPACE: &str = "bench-switchovers";

/// The stop of the primary ends these clients, for which pgbench has the exit code 2.
const FULL_SPEED: &str = "pgbench -n -c 8 -T 300 || [ $? = 2 ]";
/// Four sessions write until they get SIGALRM, and any error fails the script. It prints their longest transaction in milliseconds.
const THROUGH_POOLER: &str = r"
rm -f pgbench_log.*
pgbench -n -h b-pooler -c 4 -T 300 --log -f <(printf '%s\n' 'INSERT INTO pgbench_history (tid) VALUES (1);' '\sleep 10 ms') >&2 &
echo $! >pid
wait $!
echo $(($(cut -d ' ' -f 3 pgbench_log.* | sort -n | tail -n 1) / 1000))";

/// Two instances with the defaults, on which eight clients write as fast as they can.
pub(crate) async fn measure_loaded(client: &kube::Client, runs: u32) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        let spec = json!({"instances": 2, "resources": {"limits": {"memory": "1Gi"}}});
        let bench = Pgbench::start(client, NAMESPACE, spec, 20).await?;
        let writer = WriterPod::start(client, NAMESPACE, "b", "none").await?;
        let mut gaps = Vec::new();
        for _ in 0..runs {
            bench.cluster.wait_ready(2).await?;
            let (run, _) = tokio::try_join!(measure_switchover(&bench, &writer, 800), bench.bash(FULL_SPEED))?;
            println!("{LOADED}: {run}");
            gaps.push(run.gap_ms);
        }
        println!("{LOADED}: the median is {} ms", percentile(&gaps, 50).unwrap_or_default());
        Ok(())
    })
    .await
}

/// Three instances in mode `Required`. Pooled clients must get no error, and must not wait longer than the direct writer.
pub(crate) async fn measure_pooled(client: &kube::Client, runs: u32) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        let spec = json!({"instances": 3, "synchronous": {"mode": "Required"}, "pooler": {"mode": "Transaction"}});
        let bench = Pgbench::start(client, NAMESPACE, spec, 1).await?;
        let writer = WriterPod::start(client, NAMESPACE, "b", "none").await?;
        bench.bash("for _ in {1..300}; do psql -h b-pooler -c '' && exit; sleep 0.2; done; false").await?;
        let (mut direct, mut pooled) = (Vec::new(), Vec::new());
        for _ in 0..runs {
            bench.cluster.wait_ready(3).await?;
            let switchover = async {
                let run = measure_switchover(&bench, &writer, 200).await?;
                bench.bash("kill -ALRM $(cat pid)").await.map(|_| run)
            };
            let (run, longest) = tokio::try_join!(switchover, bench.bash(THROUGH_POOLER))?;
            println!("{POOLED}: {} ms through the pooler; directly {run}", longest.trim());
            direct.push(run.gap_ms);
            pooled.push(longest.trim().parse()?);
        }
        let [direct, pooled] = [direct, pooled].map(|gaps| percentile(&gaps, 50).unwrap_or_default());
        let result = format!("{POOLED}: the medians are {pooled} ms through the pooler, and {direct} ms directly");
        println!("{result}");
        if pooled <= direct { Ok(()) } else { Err(result.into()) }
    })
    .await
}

/// Two instances in mode `Required` beside three. With two, commits need the former primary as their replica.
pub(crate) async fn measure_pair(client: &kube::Client, runs: u32) -> Result<()> {
    let mut medians = Vec::new();
    for instances in [2, 3] {
        let (namespace, mut gaps) = (format!("{NAMESPACE}-{instances}"), Vec::new());
        with_namespace(&namespace, async |_| {
            let spec = json!({"instances": instances, "synchronous": {"mode": "Required"}});
            let bench = Pgbench::start(client, &namespace, spec, 1).await?;
            let writer = WriterPod::start(client, &namespace, "b", "none").await?;
            for _ in 0..runs {
                bench.cluster.wait_ready(instances).await?;
                let run = measure_switchover(&bench, &writer, 200).await?;
                println!("{PAIR}, {instances} instances: {run}");
                gaps.push(run.gap_ms);
            }
            Ok(())
        })
        .await?;
        medians.push(percentile(&gaps, 50).unwrap_or_default() as f64);
    }
    println!("{PAIR}: two instances pause writes {:.2} times as long as three", medians[0] / medians[1]);
    Ok(())
}

/// The switchover begins after the writer has added so many rows, of which it writes 100 a second.
async fn measure_switchover(bench: &Pgbench, writer: &WriterPod, rows_before: u64) -> Result<Run> {
    writer.wait_progress(rows_before).await?;
    writer.reset_gap().await?;
    let failover = switch_over(&bench.cluster).await?;
    let gap_ms = writer.wait_progress(200).await?.longest_gap_ms;
    let verified = writer.verify().await?;
    let run = Run::new(gap_ms, verified.acknowledged, verified.lost, Some(&failover));
    if run.lost == 0 { Ok(run) } else { Err(run.to_string().into()) }
}
