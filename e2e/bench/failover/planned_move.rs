//! A planned move to a standby in another region: how long nobody can write, and how long the command takes.

use std::time::Instant;

use pgherd_e2e::{Result, regions::with_regions};

pub(crate) const NAME: &str = "planned-move";
const GOAL_MS: u128 = 20_000;
/// There and back, twice.
const MOVES: usize = 4;

/// The goal counts from the start of `kubectl pgherd take-over` until the writer has a commit on the other side.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    with_regions(client, "bench", async |mut regions| {
        let (mut totals, mut gaps) = (Vec::new(), Vec::new());
        for _ in 0..MOVES {
            regions.writer.reset_gap().await?;
            let asked = Instant::now();
            regions.take_over().await?;
            gaps.push(regions.writer.wait_progress(1).await?.longest_gap_ms);
            totals.push(asked.elapsed().as_millis());
            regions.bring_back().await?;
        }
        let rows = regions.check_rows().await?;
        println!("{NAME}: {gaps:?} ms without a write, {totals:?} ms from the command on, none of {rows} rows lost");
        match totals.into_iter().find(|total| *total > GOAL_MS) {
            Some(total) => Err(format!("{NAME}: {total} ms from the command on (goal {GOAL_MS})").into()),
            None => Ok(()),
        }
    })
    .await
}
