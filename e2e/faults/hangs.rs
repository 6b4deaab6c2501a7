//! So many instances hang that no failover can help. The advice must lead to those instances. Number 68.

use pgherd_e2e::{Result, advice::Advice, containers::Container};

use crate::scene::{Scene, claim};

/// The instances go on when the fault ends, which stands for the user who brings them back.
fn freeze(scene: &Scene, pods: &[String]) -> Result<()> {
    let containers: Vec<Container> = pods.iter().map(|pod| scene.container(pod)).collect::<Result<_>>()?;
    containers.iter().try_for_each(|container| container.set_frozen(true))
}

/// The advice's command must be about one of the instances that hang.
async fn expect_advice(scene: &Scene, hanging: &[String], word: &str, expected: &str) -> Result<()> {
    freeze(scene, hanging)?;
    let advice = Advice::read(&scene.cluster, word, expected).await?;
    let output = advice.follow(&[]).await?;
    claim(hanging.iter().any(|pod| advice.names(pod)), || format!("{hanging:?} hang, but it shows {output}"))
}

pub(crate) async fn replicas(scene: &Scene) -> Result<()> {
    expect_advice(scene, &scene.replicas(), "CommitsWait", "bring a replica back").await
}

pub(crate) async fn all_but_one(scene: &Scene) -> Result<()> {
    let hanging = [scene.primary()?, scene.replicas().pop().ok_or("there is no replica")?];
    expect_advice(scene, &hanging, "FailoverBlocked", "bring back the missing instances").await
}

pub(crate) async fn all(scene: &Scene) -> Result<()> {
    let hanging: Vec<_> = scene.before.members.iter().map(|member| member.pod.clone()).collect();
    expect_advice(scene, &hanging, "FailoverBlocked", "bring an instance back").await
}
