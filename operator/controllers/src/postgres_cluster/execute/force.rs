//! A promotion that somebody forces while no quorum can be had: granted only for the present term, and only to who has
//! sealed in this reconcile.

use kube::runtime::events::EventType;
use pgherd_core::{
    agent_api::SealReport,
    cluster::{
        force::{decide_force, parse_force},
        promotions::promote,
        register::{CandidateVerdict, LeaseView},
        wal_rate::estimate_loss,
    },
};
use pgherd_crds::names::keys;

use super::{Execution, claim::Winner};
use crate::postgres_cluster::decide::changes::{Answer, Request};

impl Execution<'_> {
    /// The winner by force, if there is a request that is to be granted. One that is not is answered.
    pub(super) async fn grant_force(
        &mut self,
        seen: &LeaseView,
        reports: &[SealReport],
        candidates: &[CandidateVerdict],
    ) -> Option<Winner> {
        let request = Request { key: keys::FORCE_PROMOTE, value: self.cluster.requests.force_promote.clone()? };
        let asked = parse_force(&request.value, seen.register.term);
        let granted = asked.and_then(|asked| decide_force(&seen.register, Some(reports), &asked).cloned());
        let report = match granted {
            Ok(report) => report,
            Err(error) => {
                self.answer(&[Answer { request, refused: Some(error.to_string()) }]).await;
                return None;
            }
        };
        let pod_uid = self.observed.pod(&report.pod)?.uid.clone();
        if !self.request_stands(&request).await {
            return None;
        }
        let estimate = estimate_loss(&seen.register, seen.position, report.reach());
        let possible_loss_bytes = (!seen.register.is_rebuilt()).then_some(estimate);
        let mark = seen.register.known_mark(seen.position.mark).after_claim(seen.register.seal_term, &report.content());
        let cost = match seen.register.find_missed_restore(&report.member, report.term, Some(report.history.timeline)) {
            Some(restore) => format!("the restore {} is undone, and what was committed since then is lost", restore.id),
            None => "any acknowledged commit that it lacks is lost".to_owned(),
        };
        let note = format!("{} is promoted by force after term {}: {cost}", report.pod, seen.register.term);
        self.tell(EventType::Warning, "PromotionForced", note);
        let promotion = promote(seen.register.seal_term, &report);
        let (pod, member, candidates) = (report.pod, report.member, candidates.to_vec());
        Some(Winner { pod, pod_uid, member, promotion, candidates, possible_loss_bytes, mark, forced: Some(request) })
    }
}
