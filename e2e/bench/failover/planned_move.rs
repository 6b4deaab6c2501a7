//! A planned move to a standby in another region, and one from a server outside pgherd: how long nobody can write, and how long the command takes.

use std::time::Instant;

use pgherd_e2e::{
    Result,
    moving_in::with_move,
    regions::{INSTANCES, Way, with_regions},
};

pub(crate) const NAME: &str = "planned-move";
pub(crate) const STREAMING: &str = "streaming-move";
const GOAL_MS: u128 = 20_000;
/// There and back, twice.
const MOVES: usize = 4;

/// A move from an outside server must not pause the writes for longer than a regional switchover does.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    let (mut regional, mut moving_in) = (Vec::new(), Vec::new());
    // A missed goal still gives the times to compare with.
    let outcome = measure_regional(client, Way::Archive, &mut regional).await;
    if regional.len() < MOVES {
        return outcome;
    }
    for _ in 0..MOVES {
        with_move(client, "bench", INSTANCES, async |both| {
            both.writer.reset_gap().await?;
            both.take_over().await?;
            moving_in.push(both.writer.wait_progress(1).await?.longest_gap_ms);
            both.check_rows().await.map(drop)
        })
        .await?;
    }
    let percent = moving_in.iter().sum::<u64>() * 100 / regional.iter().sum::<u64>().max(1);
    let line = format!(
        "{NAME} from an outside server: {moving_in:?} ms without a write, {percent}% of a regional switchover (goal 100%)"
    );
    println!("{line}");
    if percent <= 100 { outcome } else { Err(line.into()) }
}

/// A standby that streams is to halve the pause of a regional switchover.
pub(crate) async fn measure_streaming(client: &kube::Client) -> Result<()> {
    let (mut by_archive, mut by_stream) = (Vec::new(), Vec::new());
    measure_regional(client, Way::Archive, &mut by_archive).await?;
    measure_regional(client, Way::Stream, &mut by_stream).await?;
    let percent = by_stream.iter().sum::<u64>() * 100 / by_archive.iter().sum::<u64>().max(1);
    let line = format!("{STREAMING}: writes pause for {percent}% of the time by the archive alone (goal 50%)");
    println!("{line}");
    if percent <= 50 { Ok(()) } else { Err(line.into()) }
}

/// The goal counts from the start of `kubectl pgherd take-over` until the writer has a commit on the other side.
async fn measure_regional(client: &kube::Client, way: Way, gaps: &mut Vec<u64>) -> Result<()> {
    with_regions(client, "bench", way, async |mut regions| {
        let mut totals = Vec::new();
        for _ in 0..MOVES {
            regions.writer.reset_gap().await?;
            let asked = Instant::now();
            regions.take_over().await?;
            gaps.push(regions.writer.wait_progress(1).await?.longest_gap_ms);
            totals.push(asked.elapsed().as_millis());
            regions.bring_back().await?;
        }
        let rows = regions.check_rows().await?;
        println!(
            "{NAME} ({way:?}): {gaps:?} ms without a write, {totals:?} ms from the command on, none of {rows} rows lost"
        );
        match totals.into_iter().find(|total| *total > GOAL_MS) {
            Some(total) => Err(format!("{NAME}: {total} ms from the command on (goal {GOAL_MS})").into()),
            None => Ok(()),
        }
    })
    .await
}
