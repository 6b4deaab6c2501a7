//! Asks the operator by an annotation, and tells its answer from earlier ones without comparing clocks.

use pgherd_crds::v1alpha1::postgres_cluster::{RequestPhase, RequestStatus};

use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    objects::Cluster,
    operations::{Follower, Requested},
    request::Request,
    session::Session,
    terminal,
    wait::{self, Step},
};

pub(super) struct Annotation {
    pub key: &'static str,
    pub value: String,
    /// What the user agrees to.
    pub effect: String,
    pub loses_data: bool,
}

impl Annotation {
    /// Writes the annotation, and follows the operation that answers it.
    pub(super) async fn request(
        &self,
        session: &Session,
        change: &Change,
        seen: &Cluster,
        what: impl Requested,
    ) -> Result<i32> {
        let mut follower = None;
        let judge =
            |before: &Cluster, now: &Cluster| follower.get_or_insert_with(|| Follower::new(before)).look(now, &what);
        self.carry_out(session, change, seen, judge).await
    }

    /// `judge` gets the cluster as it was when the annotation was written, and as it is.
    pub(super) async fn carry_out(
        &self,
        session: &Session,
        change: &Change,
        seen: &Cluster,
        mut judge: impl FnMut(&Cluster, &Cluster) -> Result<Step>,
    ) -> Result<i32> {
        let request = Request::Annotation { key: self.key, value: self.value.clone() };
        request.check(seen)?;
        if change.dry_run {
            return session.print_object(&request.build_patch(seen));
        }
        session.api.require("patch", CLUSTERS, seen.name()).await?;
        match self.loses_data {
            true => terminal::confirm_loss(change, &self.effect).await?,
            false => terminal::confirm(change, &self.effect).await?,
        }
        let earlier = Vec::from_iter(self.list_refusals(seen));
        let before = session.submit(seen, &request).await?;
        let look =
            async |cluster: &Cluster| match self.list_refusals(cluster).find(|refusal| !earlier.contains(refusal)) {
                Some(refusal) => Err(Error::Refused(refusal.message.clone())),
                None => judge(&before, cluster),
            };
        session.finish(&wait::follow(session, CLUSTERS, seen.name(), look).await?)
    }

    fn list_refusals<'a>(&self, cluster: &'a Cluster) -> impl Iterator<Item = &'a RequestStatus> {
        let is_ours = |answer: &&RequestStatus| answer.annotation == self.key && answer.value == self.value;
        cluster.status.requests.iter().filter(is_ours).filter(|answer| answer.phase == RequestPhase::Refused)
    }
}
