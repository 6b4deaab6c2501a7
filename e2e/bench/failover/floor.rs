//! The shortest pause that a switchover could have: three plain servers in one pod, with no election and no Service.

use pgherd_e2e::{Result, namespace::with_namespace, toolbox::Toolbox};

use crate::figures::percentile;

pub(crate) const NAME: &str = "floor";
const NAMESPACE: &str = "bench-floor";

pub(crate) async fn measure(runs: u32) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        let (toolbox, mut gaps) = (Toolbox::start(NAMESPACE, "none").await?, Vec::new());
        for _ in 0..runs {
            gaps.push(toolbox.bash(include_str!("floor.sh")).await?.trim().parse()?);
        }
        println!("{NAME}: {gaps:?} ms without a write; the median is {} ms", percentile(&gaps, 50).unwrap_or_default());
        Ok(())
    })
    .await
}
