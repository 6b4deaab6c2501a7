//! How long nobody can write after each event, with each operator's defaults and with its strictest synchronous mode.

use pgherd_e2e::{
    Result,
    cloudnative_pg::OPERATOR,
    cluster::TIMEOUT,
    kubectl::{kubectl, run},
    nodes, operators,
    postgres::psql,
    toolbox::Toolbox,
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

use super::{CLUSTER, Side, with_sides};
use crate::psql::write_beside;

pub(crate) const NAME: &str = "side-by-side-failovers";
const INSTANCES: u32 = 3;

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    let quorum = json!({"method": "any", "number": 1, "dataDurability": "required", "failoverQuorum": true});
    let synchronous = [json!({"synchronous": {"mode": "Required"}}), json!({"postgresql": {"synchronous": quorum}})];
    for (mode, specs) in [("defaults", [json!({}), json!({})]), ("synchronous", synchronous)] {
        let print = |event: &str, side: &Side, result| println!("{NAME}, {mode}, {event}, {}: {result}", side.name());
        with_sides(client, INSTANCES, specs, async |sides| {
            for side in (0..runs).flat_map(|_| sides) {
                let writer = start_writer(client, side).await?;
                side.switch_over().await?;
                print("switchover", side, end_writer(side, &writer).await?);
                print("pod deleted", side, format!("{} ms without a write", delete_primary(side).await?));
            }
            for _ in 0..runs {
                for (side, writer) in sides.iter().zip(cut_node(client, sides).await?) {
                    print("node cut", side, end_writer(side, &writer).await?);
                }
            }
            Ok(())
        })
        .await?;
    }
    Ok(())
}

async fn find_primary_node(side: &Side) -> Result<String> {
    kubectl(side.namespace(), &["get", "pod", &side.primary().await?, "-o=jsonpath={.spec.nodeName}"]).await
}

async fn start_writer(client: &kube::Client, side: &Side) -> Result<WriterPod> {
    psql(side.namespace(), &side.primary().await?, "app", "DROP TABLE IF EXISTS ledger, lists").await?;
    let writer = WriterPod::start(client, side.namespace(), CLUSTER, &find_primary_node(side).await?).await?;
    writer.wait_progress(200).await?;
    writer.reset_gap().await.map(|()| writer)
}

/// Returns the result as text. Only pgherd fails the benchmark by losing a row, because CloudNativePG's default may lose some.
async fn end_writer(side: &Side, writer: &WriterPod) -> Result<String> {
    side.wait_ready().await?;
    let gap_ms = writer.wait_progress(100).await?.longest_gap_ms;
    writer.pause_and_settle().await?;
    let verified = writer.verify().await?;
    writer.stop().await?;
    let result = format!("{gap_ms} ms without a write, {} of {} rows lost", verified.lost, verified.acknowledged);
    if verified.lost > 0 && matches!(side, Side::Pgherd { .. }) { Err(result.into()) } else { Ok(result) }
}

/// Cuts off a node that has both primaries and neither operator, until both writers go on.
async fn cut_node(client: &kube::Client, [ours, theirs]: &[Side; 2]) -> Result<[WriterPod; 2]> {
    let find_operator = ["get", "pods", "--all-namespaces", OPERATOR, "-o=jsonpath={.items[0].spec.nodeName}"];
    if run("kubectl", &find_operator, None).await? == find_primary_node(theirs).await? {
        theirs.switch_over().await?;
    }
    let node = find_primary_node(theirs).await?;
    let on_node = format!("--field-selector=spec.nodeName={node}");
    if find_primary_node(ours).await? != node {
        let find = ["get", "pods", "--selector=pgherd.dev/role", &on_node, "-o=jsonpath={.items[0].metadata.name}"];
        let pod = kubectl(ours.namespace(), &find).await?;
        run("kubectl-pgherd", &["switchover", CLUSTER, &pod, "--yes", "-n", ours.namespace()], None).await?;
        ours.wait_ready().await?;
    }
    operators::lead_elsewhere(&node).await?;

    let writers = [start_writer(client, ours).await?, start_writer(client, theirs).await?];
    let primaries = [ours.primary().await?, theirs.primary().await?];
    nodes::while_cut(&node, async || {
        for ((side, former), writer) in [ours, theirs].into_iter().zip(&primaries).zip(&writers) {
            await_successor(side, former).await?;
            writer.wait_progress(100).await?;
        }
        Ok(())
    })
    .await?;
    Ok(writers)
}

/// This client connects anew for each row, because an open session delays CloudNativePG's shutdown by minutes.
async fn delete_primary(side: &Side) -> Result<u64> {
    let primary = &side.primary().await?;
    let toolbox = Toolbox::start(side.namespace(), CLUSTER).await?;
    psql(side.namespace(), primary, "app", "DROP TABLE IF EXISTS by_psql").await?;
    let delete = async {
        until("the client's first row", TIMEOUT, async || {
            let rows = psql(side.namespace(), primary, "app", "SELECT count(*) FROM by_psql").await?;
            Ok(Polled::done_if(rows != "0", || "no row".to_owned()))
        })
        .await?;
        kubectl(side.namespace(), &["delete", "pod", primary, "--wait=false"]).await?;
        await_successor(side, primary).await?;
        side.wait_ready().await
    };
    Ok(write_beside(&toolbox, delete).await?.1)
}

async fn await_successor(side: &Side, former: &str) -> Result<()> {
    until("another primary", TIMEOUT, async || {
        Ok(Polled::done_if(side.primary().await? != former, || format!("{former} is the primary")))
    })
    .await
}
