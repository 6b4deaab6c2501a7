//! One node follows the changes of Services only every ten seconds, as the nodes of GKE do. Number 69.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    kubectl::{kubectl, script},
};
use tokio::time::{Instant, sleep};

use crate::{
    former_primary::NodeClient,
    membership, pods, rollouts,
    scene::{Scene, claim},
};

const NODE: &str = "kn1";
const PERIOD: Duration = Duration::from_secs(10);
const ASK_EVERY: Duration = Duration::from_millis(100);

/// What a client on the slow node has got through `-rw`, each time in a new session.
#[derive(Default)]
struct Sessions {
    on_primary: u32,
    /// A pool would have kept these.
    on_replica: u32,
    longest_pause: Duration,
}

async fn keep_connecting(client: &NodeClient, sessions: &mut Sessions) {
    let mut served_at = Instant::now();
    loop {
        // A refused connection is a right answer during a change.
        match client.ask("SELECT pg_is_in_recovery()").await.as_deref() {
            Ok("f") => {
                sessions.on_primary += 1;
                sessions.longest_pause = sessions.longest_pause.max(served_at.elapsed());
                served_at = Instant::now();
            }
            Ok(_) => sessions.on_replica += 1,
            Err(_) => {}
        }
        sleep(ASK_EVERY).await;
    }
}

async fn with_slow_node(scene: &Scene, change: impl Future<Output = Result<()>>) -> Result<()> {
    let (client, mut sessions) = (NodeClient::new(scene, NODE).await?, Sessions::default());
    script("node.sh", &["slow", NODE]).await?;
    // The times that the fault is defined by: the node may change its rules when the change begins, and has followed it in the end.
    let fault = async {
        sleep(PERIOD * 2 + Duration::from_secs(2)).await;
        change.await?;
        sleep(PERIOD).await;
        scene.cluster.wait_ready(scene.before.instances).await
    };
    tokio::select! {
        outcome = fault => drop(outcome?),
        () = keep_connecting(&client, &mut sessions) => {}
    }
    let Sessions { on_primary, on_replica, longest_pause } = sessions;
    scene.note(format!("the slow node reached no primary for {:.1} s", longest_pause.as_secs_f64()));
    claim(on_primary > 0 && on_replica == 0, || {
        format!("through -rw, {on_replica} sessions reached a replica, and {on_primary} the primary")
    })
}

pub(crate) async fn switchover(scene: &Scene) -> Result<()> {
    with_slow_node(scene, membership::switchover(scene)).await
}

/// Another application has just used up the node's update.
pub(crate) async fn switchover_after_other_change(scene: &Scene) -> Result<()> {
    let change = async {
        kubectl(scene.namespace(), &["create", "service", "clusterip", "other", "--tcp=80"]).await?;
        kubectl(scene.namespace(), &["delete", "service", "other"]).await?;
        membership::switchover(scene).await
    };
    with_slow_node(scene, change).await
}

pub(crate) async fn pod_deleted(scene: &Scene) -> Result<()> {
    with_slow_node(scene, pods::deleted(scene)).await
}

pub(crate) async fn rollout(scene: &Scene) -> Result<()> {
    with_slow_node(scene, rollouts::alone(scene)).await
}
