//! The operator's part of a failover without synchronous replicas, decided by its own functions. No Lease ever expires.

use std::time::Duration;

use pgherd_core::{
    agent_api::{InstanceStatus, SealReport, SealRequest},
    cluster::{
        election::ElectionRules,
        failover::{FailoverInput, Step, decide_step},
        observation::Observation,
        promotions::register_promoted,
        register::{LeaseView, Register, VoterSet},
        transitions::{register_claimed, register_continued, register_observed, register_sealed},
        view::{ClusterView, PodView},
    },
};
use tokio::time::{Instant, sleep};

use super::{
    Cluster, Instance,
    takeover::{TIMEOUT, wait_report, wake},
};

/// Runs reconciles until a primary admits clients and is in the register. Gives the reason if the election is blocked.
pub async fn wait_primary(cluster: &Cluster, instances: &[&Instance]) -> Result<(), String> {
    let (end, mut reports) = (Instant::now() + TIMEOUT, None::<Vec<SealReport>>);
    loop {
        let LeaseView { register, position, .. } = cluster.register.view();
        let statuses: Vec<InstanceStatus> = instances.iter().map(|instance| instance.agent.board.status()).collect();
        assert!(Instant::now() < end, "no primary: {register:?} {statuses:?}");
        let pods = statuses.iter().map(|it| (it.pod.as_str(), PodView { uid: &it.pod_uid, status: Some(it) }));
        let view = ClusterView { register: &register, pods: pods.collect() };
        let step = decide_step(&FailoverInput {
            view: &view,
            observation: &Observation::default(),
            seals: reports.take().as_deref(),
            timings: &cluster.config.timings,
            delay_ms: 0,
            rules: ElectionRules { last: position, ..ElectionRules::default() },
            waited_ms: 0,
        });
        let next: Option<Register> = match step {
            _ if statuses.iter().any(|status| status.member.is_none()) => None,
            Step::Seal { .. } => Some(register_sealed(&register)),
            Step::CollectSeals { term, .. } => {
                let request = SealRequest { term, replays_archive: true };
                let seals = instances.iter().map(|instance| wait_report(instance, request.clone()));
                reports = Some(futures::future::join_all(seals).await);
                None
            }
            Step::Claim { pod, pod_uid, member, promotion, mark, .. } => {
                let claimed = register_promoted(register_claimed(&register, &pod, &pod_uid, &member), promotion);
                // A register that was made from the volumes has voters only for its election.
                Some(Register { quorum: VoterSet::default(), pending: None, mark: Some(mark), ..claimed })
            }
            Step::Regrant { pod, pod_uid, .. } => Some(register_continued(&register, &pod, &pod_uid)),
            Step::Blocked { why, .. } => return Err(why),
            _ => match view.admitting_primary().map(|primary| register_observed(&register, primary)) {
                Some(None) => return Ok(()),
                observed => observed.flatten(),
            },
        };
        if let Some(next) = next {
            cluster.register.edit(|present| {
                if *present == register {
                    *present = next;
                }
            });
            wake(instances).await;
        }
        sleep(Duration::from_millis(20)).await;
    }
}
