//! The operator's part in a restore in place, by its real decisions.

use std::time::Duration;

use pgherd_agent::api::restore_check;
use pgherd_core::{
    agent_api::{InstanceStatus, RecoveryTarget, RestoreQuestion},
    cluster::{
        in_place::InPlaceStep,
        observation::Observation,
        register::Register,
        restore::{RestoreInput, RestoreRequest, decide_restore},
        transitions::register_observed,
        view::{ClusterView, PodView},
    },
};
use tokio::time::{Instant, sleep};

use super::{
    Cluster, Instance,
    takeover::{TIMEOUT, wake},
};

pub fn request(id: &str, target: RecoveryTarget) -> RestoreRequest {
    let question = RestoreQuestion { backup_id: None, target, timeline: None, wants_shortage: true };
    RestoreRequest { id: id.to_owned(), question }
}

/// The restore of this id is over, and a primary has been seen since.
pub fn has_ended(register: &Register, id: &str) -> bool {
    let mark = register.restore.as_ref().filter(|mark| mark.id == id);
    mark.is_some() && !register.awaits_restore() && register.timeline.is_some()
}

/// Runs reconciles with this request in the spec until the register is as wanted. Gives the refusal if there is one. No Lease ever expires.
pub async fn operate(
    cluster: &Cluster,
    instances: &[&Instance],
    request: Option<&RestoreRequest>,
    until: impl Fn(&Register) -> bool,
) -> Result<(), String> {
    let (end, mut answer) = (Instant::now() + TIMEOUT, None);
    loop {
        let register = cluster.register.view().register;
        if until(&register) {
            return Ok(());
        }
        let statuses: Vec<InstanceStatus> = instances.iter().map(|instance| instance.agent.board.status()).collect();
        assert!(Instant::now() < end, "the restore does not get there: {register:?} {statuses:?}");
        let pods = statuses.iter().map(|it| (it.pod.as_str(), PodView { uid: &it.pod_uid, status: Some(it) }));
        let view = ClusterView { register: &register, pods: pods.collect() };
        let (observation, known) = (&Observation::default(), answer.as_ref());
        let input =
            RestoreInput { request, view: &view, observation, answer: known, take_over_ms: u64::MAX, is_forced: false };
        let next = match decide_restore(&input) {
            InPlaceStep::Refused { why } => return Err(why),
            InPlaceStep::Write { register, .. } => Some(*register),
            InPlaceStep::Check { pod } | InPlaceStep::Await { ask: Some(pod), .. } => {
                let asked = instances.iter().find(|instance| instance.agent.identity.pod == pod).unwrap();
                answer = Some(restore_check::answer(&asked.agent, request.unwrap().question.clone()).await);
                None
            }
            _ => view.primary().and_then(|primary| register_observed(&register, primary)),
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
