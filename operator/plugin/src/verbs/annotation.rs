//! Asks the operator by an annotation, and tells its answer from earlier ones without comparing clocks.

use kube::api::ListParams;
use serde_json::Value;

use crate::{
    api::{CLUSTERS, EVENTS},
    cli::Change,
    error::{Error, Result},
    json::Fields,
    request::Request,
    session::Session,
    terminal,
    wait::{self, Step},
};

pub(super) struct Annotation {
    pub key: &'static str,
    pub value: String,
    /// The reason of the Event by which an older operator refuses it.
    pub refusal: &'static str,
    /// What the user agrees to.
    pub effect: String,
    pub loses_data: bool,
}

impl Annotation {
    /// `judge` gets the cluster as it was when the annotation was written, and as it is.
    pub(super) async fn carry_out(
        &self,
        session: &Session,
        change: &Change,
        seen: &Value,
        mut judge: impl FnMut(&Value, &Value) -> Result<Step>,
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
        let earlier = self.list_refusals(session, seen).await?;
        let before = session.submit(seen, &request).await?;
        let look = async |cluster: &Value| {
            let refusals = self.list_refusals(session, cluster).await?;
            match refusals.iter().find(|refusal| !earlier.contains(refusal)) {
                Some(refusal) => Err(Error::Refused(refusal.text("message").to_owned())),
                None => judge(&before, cluster),
            }
        };
        session.finish(&wait::follow(session, CLUSTERS, seen.name(), look).await?)
    }

    async fn list_refusals(&self, session: &Session, cluster: &Value) -> Result<Vec<Value>> {
        if !cluster.at("status.operator").is_null() {
            let is_ours = |answer: &&Value| answer["annotation"] == self.key && answer["value"] == self.value;
            let answers = cluster.items("status.requests").iter().filter(is_ours);
            return Ok(answers.filter(|answer| answer["phase"] == "Refused").cloned().collect());
        }
        let fields = format!("involvedObject.uid={},reason={}", cluster.text("metadata.uid"), self.refusal);
        session.api.list(EVENTS, &ListParams::default().fields(&fields)).await
    }
}
