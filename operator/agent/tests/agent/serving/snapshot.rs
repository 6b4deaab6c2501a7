//! A new cluster whose volumes were all made from one snapshot.

use std::sync::Arc;

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::cluster::register::{Term, Voter};

use super::{run_shell, start_cluster, wait_serving};
use crate::support::{
    electing::wait_primary,
    takeover::{rebuilt_register, streams, wait_for},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_volume_becomes_a_member_of_its_own() {
    let (mut cluster, all) = start_cluster(2).await;
    let status = all[0].agent.board.status();
    for instance in all {
        instance.lose_power().await;
    }
    run_shell(cluster.root.path(), "rm -r c-1/volume; cp -a c-0/volume c-1");
    let member = status.member.unwrap();
    let voters = [("c-1", member.of_copy("c-1", Term(2))), ("c-0", member)];
    let voters = voters.map(|(pod, member)| Voter { member, pod: pod.into() }).into();
    cluster.register = Arc::new(MemoryRegister::new(rebuilt_register(status.system_id, voters)));
    let [first, second] = ["c-0", "c-1"].map(|pod| cluster.start(pod, "new"));
    wait_primary(&cluster, &[&first, &second]).await.unwrap();
    wait_serving(&first).await;
    assert_ne!(wait_for(&second, "streaming", streams).await.member, first.agent.board.status().member);
    second.terminate().await;
    first.terminate().await;
}
