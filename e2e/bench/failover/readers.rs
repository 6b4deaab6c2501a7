//! How fast readers are on a new primary whose volume allows only 1,000 reads a second.

use std::{collections::BTreeSet, time::Duration};

use pgherd_e2e::{
    Result,
    containers::{self, Container},
    kubectl::{kubectl, run},
    namespace::with_namespace,
};
use serde_json::json;
use tokio::time::sleep;

use crate::{
    pgbench::{Pgbench, parse_rate},
    ways::{Way, roll_out, switch_over},
};

/// The name of each part, and its scale. The instances have 512 MiB of buffers.
pub(crate) const SMALL: (&str, u32) = ("readers-300mb", 20);
pub(crate) const LARGE: (&str, u32) = ("readers-900mb", 60);
const NAMESPACE: &str = "bench-readers";
const READS_A_SECOND: u32 = 1_000;
/// Readers have recovered when they get this part of their earlier rate.
const RECOVERED: f64 = 0.8;
const READERS: &str = "pgbench -n -S -M prepared -c 4";

pub(crate) async fn measure(client: &kube::Client, (name, scale): (&str, u32)) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        let spec = json!({"instances": 2, "resources": {"limits": {"memory": "2Gi"}}});
        let bench = Pgbench::start(client, NAMESPACE, spec, scale).await?;
        let mut missed = Vec::new();
        // In this order, each successor has been restarted, so its buffers are empty too.
        for way in [Way::Rollout, Way::PodDeleted, Way::Switchover] {
            let (before, after) = measure_rates(&bench, way).await?;
            let share = after.iter().take(10).sum::<f64>() / 10.0 / before;
            let slow_seconds = after.iter().take_while(|rate| **rate < RECOVERED * before).count();
            let bound = if slow_seconds == after.len() { "at least " } else { "" };
            let result = format!(
                "{name}, {}: {before:.0} queries a second before, {share:.2} of that in the first 10 s, slow for {bound}{slow_seconds} s",
                way.name()
            );
            println!("{result}; each second: {after:.0?}");
            missed.extend((way != Way::PodDeleted && share < RECOVERED).then_some(result));
        }
        if missed.is_empty() { Ok(()) } else { Err(missed.join("; ").into()) }
    })
    .await
}

/// The queries a second before the event, and in each second on the new primary.
async fn measure_rates(bench: &Pgbench, way: Way) -> Result<(f64, Vec<f64>)> {
    let status = bench.cluster.wait_ready(2).await?;
    let primary = bench.cluster.primary().await?;
    let fill = "find /var/lib/pgherd/data/pgdata/base -ignore_readdir_race -type f -size +1M -exec cat {} + >/dev/null; psql -c CHECKPOINT";
    kubectl(NAMESPACE, &["exec", &primary, "-c", "postgres", "--", "bash", "-ec", fill]).await?;
    let report = bench.bash(&format!("{READERS} -T 5 >&2; {READERS} -T 10")).await?;
    let before = parse_rate(&report)?;
    let mut limited = BTreeSet::new();
    limit_new_pods(&mut limited, Some(&primary)).await?;
    let keep_limiting = async {
        loop {
            sleep(Duration::from_millis(500)).await;
            limit_new_pods(&mut limited, None).await?;
        }
    };
    let happen = async {
        let cluster = &bench.cluster;
        match way {
            Way::Rollout => {
                roll_out(cluster, &status, json!({"env": [{"name": "ROLLED", "value": "yes"}]})).await.map(drop)
            }
            Way::Switchover => switch_over(cluster).await.map(drop),
            _ => kubectl(NAMESPACE, &["delete", "pod", &primary, "--wait=false"]).await.map(drop),
        }
    };
    let script = render_readers(RECOVERED * before);
    let (rates, ()) = tokio::select! {
        measured = async { tokio::try_join!(bench.bash(&script), happen) } => measured?,
        failed = keep_limiting => return failed,
    };
    Ok((before, rates.lines().map(str::parse).collect::<std::result::Result<_, _>>()?))
}

/// Reads until the primary stops. Then it prints the rate of each second on the next primary: for at least 10 seconds, until the rate
/// has reached the `goal`, and for at most a minute.
fn render_readers(goal: f64) -> String {
    format!(
        r#"{READERS} -T 300 >&2 || [ $? -le 2 ]
        for _ in {{1..600}}; do PGTARGETSESSIONATTRS=primary psql -c '' && break; sleep 0.1; done
        exec 3< <(exec {READERS} -T 61 -P 1 2>&1)
        seconds=0 best=0
        while read -r -u 3 word _ _ rate _; do
          [ "$word" = progress: ] || continue
          echo "$rate"
          seconds=$((seconds + 1)) best=$((${{rate%.*}} > best ? ${{rate%.*}} : best))
          if ((seconds >= 10 && best > {goal:.0})); then kill $!; break; fi
        done
        ((seconds >= 10))"#
    )
}

/// A new pod mounts its volume anew, which empties the kernel's cache. The local volumes are only folders, so this does it for them.
async fn limit_new_pods(limited: &mut BTreeSet<String>, stays_warm: Option<&str>) -> Result<()> {
    for container in containers::observe(NAMESPACE)?.iter().filter(|it| limited.insert(it.uid.clone())) {
        container.limit_reads(READS_A_SECOND).await?;
        if stays_warm != Some(&container.pod) {
            empty_cache(container).await?;
        }
    }
    Ok(())
}

async fn empty_cache(container: &Container) -> Result<()> {
    let script = r#"find "$0/base" -ignore_readdir_race -type f -size +1M -exec dd of={} oflag=nocache conv=notrunc,fdatasync count=0 status=none \;"#;
    run("bash", &["-c", script, &container.pgdata()?.to_string_lossy()], None).await.map(drop)
}
