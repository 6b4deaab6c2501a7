//! Has an instance built anew: by its agent, or on new volumes.

use kube::runtime::events::EventType;
use pgherd_core::cluster::{
    rebuild::RebuildRequest,
    removal::volumes::{UnarchivedWal, count_unarchived},
};
use pgherd_crds::v1alpha1::postgres_cluster::RequestPhase;

use super::Execution;
use crate::{
    postgres_cluster::{decide::changes::Request, observe::ObservedPod},
    telemetry::error_chain,
};

impl Execution<'_> {
    /// Drops the request, then carries it out. What fails after that is answered, and not tried again.
    pub(super) async fn rebuild_instance(&mut self, request: &Request) {
        let asked = RebuildRequest::parse(&request.value);
        let Some(pod) = self.observed.pod(asked.pod) else { return };
        if self.drop_request(request).await != Some(true) {
            return;
        }
        let outcome = if asked.deletes_volumes {
            self.rebuild_on_new_volumes(pod, asked).await
        } else {
            self.ask_agent(pod).await
        };
        match outcome {
            Ok(note) => {
                self.record_answer(request, RequestPhase::Accepted, &note);
                self.tell(EventType::Normal, "InstanceRebuild", note);
            }
            Err(why) => self.refuse(request, &why),
        }
    }

    async fn ask_agent(&self, pod: &ObservedPod) -> Result<String, String> {
        let address = pod.address(self.cluster).ok_or("its container does not run")?;
        self.agents.rebuild(&address).await.map_err(|error| error_chain(&error))?;
        Ok(format!(
            "{} is being rebuilt; its old data directory is kept until the new one streams, if the volume has room for both",
            pod.name
        ))
    }

    async fn rebuild_on_new_volumes(&self, pod: &ObservedPod, asked: RebuildRequest<'_>) -> Result<String, String> {
        let is_archived = self.cluster.store.is_some();
        let wal =
            if is_archived && !asked.discards_wal { UnarchivedWal::KeptIfReported } else { UnarchivedWal::Ignored };
        self.discard_instance(pod, wal).await.map_err(|error| error_chain(&error))?;
        let warning = match self.observed.view().and_then(|view| count_unarchived(&view, &pod.name)) {
            _ if !is_archived => "",
            Some(0) => "",
            Some(_) => ". Its WAL that was not archived is lost: take a new backup",
            None => ". If it was a primary and held WAL that was not archived, that WAL is lost: take a new backup",
        };
        Ok(format!(
            "{} is being rebuilt on new volumes. If its node is lost, that begins once the Node object is deleted{warning}",
            pod.name
        ))
    }
}
