//! Sends objects and changes through dry runs, and turns the answers into findings.

use pgherd_crds::{Reason, names::keys, v1alpha1::conditions::STALLED};
use serde_json::{Value, json};

use super::{
    fixes::find_fix,
    manifest::Manifest,
    report::{Level, Report, Topic},
};
use crate::{
    api::{Answer, Api, Write, is_of_admission},
    error::Result,
    json::Fields,
    objects::Cluster,
};

/// These kinds are created and never applied again. The plugin also never reads a Secret.
const CREATED: [&str; 5] = ["Job", "Lease", "PersistentVolumeClaim", "Pod", "Secret"];
/// The API server's words for a user who lacks a right that the operator has.
const OF_RIGHTS: [&str; 4] =
    ["\" cannot ", "attempting to grant RBAC permissions", "cannot set blockOwnerDeletion", "cannot set an ownerRef"];

pub(super) struct Trials<'a> {
    api: &'a Api,
    pub report: Report,
    manifest: &'a Manifest,
}

/// Such as `Pod/shop-0`.
pub(super) fn name(object: &Value) -> String {
    format!("{}/{}", object.text("kind"), object.name())
}

impl<'a> Trials<'a> {
    pub(super) fn new(api: &'a Api, manifest: &'a Manifest, cluster: &str) -> Self {
        Self { api, manifest, report: Report::new(cluster, &api.namespace) }
    }

    pub(super) async fn try_objects(&mut self, cluster: &Cluster, objects: &[Value]) -> Result<()> {
        // The cluster says that one of its pods is refused. That need not be the pod that is tried.
        let lacks_pod = cluster.condition(STALLED, "True").is_some_and(|stall| stall.reason == Reason::PodRefused);
        let accounts = objects
            .iter()
            .filter(|object| object["kind"] == "ServiceAccount")
            .chain(self.manifest.list("ServiceAccount"));
        let coming: Vec<&str> = accounts.map(Fields::name).collect();
        let mut accepted = 0;
        for object in objects {
            if let Some(answer) = self.try_object(object, &coming, lacks_pod).await? {
                accepted += usize::from(self.note(Topic::Admission, &name(object), object, &answer) == Level::Fine);
            }
        }
        if !objects.is_empty() {
            let message = format!("{accepted} of {} objects would be accepted.", objects.len());
            self.report.add(Level::Fine, Topic::Admission, &message, "");
        }
        Ok(())
    }

    /// None if the name is taken. `coming` are the ServiceAccounts that will exist by the time of the first pod.
    async fn try_object(&mut self, object: &Value, coming: &[&str], lacks_pod: bool) -> Result<Option<Answer>> {
        if !CREATED.contains(&object.text("kind")) {
            let live = self.api.look_up(object).await?;
            if live.code == 200 && live.body["metadata"]["labels"][keys::CLUSTER] != self.report.cluster.as_str() {
                let (message, fix) = (
                    "The name belongs to another object.",
                    "Delete that object, or choose another name for the cluster.",
                );
                self.report.add_about(Level::Blocker, Topic::Admission, message, fix, Some(name(object)));
                return Ok(None);
            }
            return self.api.dry_run(Write::Apply, object).await.map(Some);
        }
        let mut answer = self.api.dry_run(Write::Create, object).await?;
        let account = object.text("spec.serviceAccountName");
        if coming.contains(&account)
            && answer.body.text("message").contains(&format!("serviceaccount \"{account}\" not found"))
        {
            let mut pod = object.clone();
            pod["spec"]["serviceAccountName"] = json!("default");
            answer = self.api.dry_run(Write::Create, &pod).await?;
        }
        // A quota counts the dry run of an existing object a second time. Quotas come last, so all other rules have passed.
        let is_counted_twice = object["kind"] != "Secret"
            && !(lacks_pod && object["kind"] == "Pod")
            && answer.body.text("message").contains("exceeded quota")
            && self.api.look_up(object).await?.code == 200;
        if is_counted_twice || answer.body["reason"] == "AlreadyExists" {
            answer.code = 200;
        }
        Ok(Some(answer))
    }

    /// Tries the patches of a failover.
    pub(super) async fn try_changes(&mut self, changes: &[Value]) -> Result<()> {
        let mut is_fine = !changes.is_empty();
        for change in changes {
            let object = json!({"apiVersion": change["apiVersion"], "kind": change["kind"], "metadata": {"name": change["name"]}});
            let answer = self.api.dry_run(Write::Merge(&change["patch"]), &object).await?;
            let what = format!("{} of {}", change.text("purpose"), name(&object));
            is_fine &= self.note(Topic::Failover, &what, &object, &answer) == Level::Fine;
        }
        if is_fine {
            self.report.add(
                Level::Fine,
                Topic::Failover,
                "A failover could change the pods' labels, the Service and the Lease.",
                "",
            );
        }
        Ok(())
    }

    /// Adds the findings of one answer. It returns [`Level::Fine`] for an accepted request, also if that has warnings.
    pub(super) fn note(&mut self, topic: Topic, what: &str, object: &Value, answer: &Answer) -> Level {
        for warning in &answer.warnings {
            self.report.add_about(
                Level::Warning,
                topic,
                warning,
                &find_fix(topic, object, warning),
                Some(what.to_owned()),
            );
        }
        let is_missing = |namespace: &Value| answer.code == 404 && answer.body.at("details.name") == namespace.name();
        if answer.body.at("details.kind") == "namespaces" && self.manifest.list("Namespace").any(is_missing) {
            let message = "These objects can't be tried before the Namespace of the manifest exists.";
            let fix = "Create the namespace, and run this command again.";
            self.report.add_about(Level::Unchecked, topic, message, fix, Some(what.to_owned()));
            return Level::Unchecked;
        }
        let (level, message) = judge(object, answer);
        let fix = match level {
            Level::Unchecked => "Run this command as a user who may create and change these objects.".to_owned(),
            _ => find_fix(topic, object, &message),
        };
        if level != Level::Fine {
            self.report.add_about(level, topic, &message, &fix, Some(what.to_owned()));
        }
        level
    }
}

/// The message is without the object's name where possible, so that one rule gives one finding.
fn judge(object: &Value, answer: &Answer) -> (Level, String) {
    let message = answer.body.text("message");
    let reason = message.split_once(" is forbidden: ").map_or(message, |(_, reason)| reason);
    let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    match answer.code {
        200..300 => (Level::Fine, String::new()),
        _ if is_of_admission(message) => (Level::Blocker, reason),
        403 if OF_RIGHTS.iter().any(|words| message.contains(words)) => {
            (Level::Unchecked, "You lack the right to try these objects.".to_owned())
        }
        // Only a user who may bind every role can name one that does not exist yet.
        404 if object["kind"] == "RoleBinding" => {
            (Level::Unchecked, "You lack the right to try these objects.".to_owned())
        }
        404 if answer.body.given("details.name").is_none() => {
            (Level::Blocker, format!("This Kubernetes does not know the kind {}.", object.text("kind")))
        }
        401 | 429 | 500.. => (Level::Unchecked, format!("The API server has failed: {reason}")),
        _ => (Level::Blocker, reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_right_of_the_user_is_no_blocker_and_a_rule_is_one_whatever_its_code() {
        let judge = |code, message: &str| {
            judge(&json!({"kind": "Pod"}), &Answer { code, body: json!({"message": message}), warnings: Vec::new() })
        };
        let policy = "ValidatingAdmissionPolicy 'labels' with binding 'labels' denied request: team is missing";
        assert_eq!(judge(422, &format!("pods \"shop-0\" is forbidden: {policy}")), (Level::Blocker, policy.to_owned()));
        for (code, message, level) in [
            (201, "", Level::Fine),
            (403, "pods is forbidden: User \"ann\" cannot create resource \"pods\"", Level::Unchecked),
            (403, "admission webhook \"v.example\" denied the request: \"x\" cannot run", Level::Blocker),
            (403, "pods \"shop-0\" is forbidden: exceeded quota: team", Level::Blocker),
            (500, "Internal error occurred: failed calling webhook \"v.example\": refused", Level::Blocker),
            (500, "etcdserver: request timed out", Level::Unchecked),
        ] {
            assert_eq!(judge(code, message).0, level, "{message}");
        }
    }
}
