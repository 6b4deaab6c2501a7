//! Asks the installed operator which objects it would create. `pgherd preview` runs in its pod and with its flags, so the answer has the
//! operator's version, images and settings.

use std::process::Stdio;

use kube::api::ListParams;
use pgherd_crds::names::{self, keys};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;

use super::report::{Level, Report, Topic};
use crate::{
    api::{Api, BACKUPS, CLUSTERS, Kind, PODS},
    cli::{Check, Connection},
    error::{Error, FIND_OPERATOR, Result},
    exec::{EXEC, describe_failure, failed_to_run},
    json::Fields,
    objects::Cluster,
    session::Session,
};

const WHAT: &str = "The operator's objects";
const CONTAINER: &str = "operator";

/// None if the operator can't be asked, which the report then says.
pub(super) async fn ask(
    session: &Session,
    call: &Check,
    api: &Api,
    cluster: &Cluster,
    mut question: Value,
    report: &mut Report,
) -> Result<Option<Value>> {
    let search = session.api.within(call.operator_namespace.as_deref().unwrap_or_default());
    let pods = match search.list(PODS, &ListParams::default().labels(&format!("{}=operator", keys::COMPONENT))).await {
        Err(error @ Error::Forbidden(_)) => {
            let fix = "Name the operator's namespace with --operator-namespace. You need the rights to list pods and to create pods/exec there.";
            report.add(Level::Unchecked, Topic::Operator, &format!("{WHAT} were not checked. {error}"), fix);
            return Ok(None);
        }
        outcome => outcome?,
    };
    let Some(pod) = choose_pod(&pods, &api.namespace) else {
        report.add(
            Level::Blocker,
            Topic::Operator,
            "No pod of pgherd's operator is ready.",
            &format!("Look for it: {FIND_OPERATOR}"),
        );
        return Ok(None);
    };
    let allowed = session.api.within(pod.text("metadata.namespace")).require("create", EXEC, pod.name()).await;
    let existing = add_existing(api, cluster, &mut question).await;
    if report.keep(Topic::Operator, WHAT, allowed.and(existing))?.is_none() {
        return Ok(None);
    }
    match run_preview(session, pod, &question).await {
        Ok(preview) => {
            for problem in preview.items("problems").iter().filter_map(Value::as_str) {
                let message = format!("The operator would refuse this: {problem}");
                report.add(Level::Blocker, Topic::Operator, &message, "Correct the setting that the message names.");
            }
            for warning in preview.items("warnings").iter().filter_map(Value::as_str) {
                report.add(Level::Warning, Topic::Operator, warning, "Correct the setting that the message names.");
            }
            Ok(Some(preview))
        }
        Err(error) => {
            let fix = "This needs kubectl, which must be able to run programs in the operator's pod.";
            report.add(Level::Unchecked, Topic::Operator, &format!("{WHAT} were not checked. {error}"), fix);
            Ok(None)
        }
    }
}

/// The flags behind the subcommand.
fn list_flags(pod: &Value) -> impl Iterator<Item = &str> {
    let container = pod.items("spec.containers").iter().filter(|container| container["name"] == CONTAINER);
    container.flat_map(|container| container.items("args").iter().skip(1)).filter_map(Value::as_str)
}

/// Several operators may be installed, each for some namespaces. If none watches this one, any of them will say so.
fn choose_pod<'a>(pods: &'a [Value], namespace: &str) -> Option<&'a Value> {
    let watches = |pod: &Value| {
        let watched = list_flags(pod).find_map(|flag| flag.strip_prefix("--namespaces="));
        watched.is_none_or(|watched| watched.split(',').any(|name| name == namespace))
    };
    let is_ready =
        |pod: &&Value| pod.condition("Ready", "True").is_some() && pod.at("metadata.deletionTimestamp").is_null();
    pods.iter().filter(is_ready).min_by_key(|pod| !watches(pod))
}

/// The operator fits its objects to those that exist.
async fn add_existing(api: &Api, cluster: &Cluster, question: &mut Value) -> Result<()> {
    let own = ListParams::default().labels(&format!(
        "{}={},{}={}",
        keys::CLUSTER,
        cluster.name(),
        keys::MANAGED_BY,
        names::MANAGER
    ));
    question["pods"] = json!(api.list(PODS, &own).await?);
    question["services"] = json!(api.list(Kind("v1", "services"), &own).await?);
    question["statefulSet"] = json!(api.list(Kind("apps/v1", "statefulsets"), &own).await?.first());
    question["configMap"] = json!(api.find(Kind("v1", "configmaps"), &names::config_map(cluster.name())).await?);
    if let Some(named) = cluster.recovery().and_then(|recovery| recovery.from.backup_ref.as_ref())
        && let Some(backup) = api.find(BACKUPS, &named.name).await?
    {
        question["backupCluster"] = json!(api.find(CLUSTERS, &backup.spec.cluster_ref.name).await?.map(|it| it.json));
        question["backup"] = backup.json;
    }
    Ok(())
}

async fn run_preview(session: &Session, pod: &Value, question: &Value) -> Result<Value> {
    let connection =
        Connection { namespace: Some(pod.text("metadata.namespace").to_owned()), ..session.connection.clone() };
    let mut kubectl = tokio::process::Command::new("kubectl");
    kubectl.arg("exec").args(connection.to_arguments());
    kubectl.args(connection.request_timeout.map(|limit| format!("--request-timeout={}ms", limit.as_millis())));
    kubectl.args(["-i", pod.name(), "-c", CONTAINER, "--", "/usr/bin/pgherd", "preview"]).args(list_flags(pod));
    kubectl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = kubectl.spawn().map_err(failed_to_run)?;
    let input = child.stdin.take();
    let send = async move {
        match input {
            Some(mut input) => input.write_all(question.to_string().as_bytes()).await,
            None => Ok(()),
        }
    };
    let (sent, output) = tokio::join!(send, child.wait_with_output());
    let output = output.map_err(failed_to_run)?;
    if !output.status.success() {
        return Err(Error::Failed(format!("{} has answered: {}", pod.name(), describe_failure(&output))));
    }
    sent.map_err(failed_to_run)?;
    serde_json::from_slice(&output.stdout)
        .map_err(|error| Error::Failed(format!("The answer of {} can't be read: {error}", pod.name())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ready_operator_that_watches_the_namespace_is_preferred() {
        let pod = |name: &str, ready: &str, flag: &str| {
            json!({"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": ready}]},
                "spec": {"containers": [{"name": CONTAINER, "args": ["operator", flag]}]}})
        };
        let pods = [
            pod("a", "False", "--image=x"),
            pod("b", "True", "--namespaces=webs"),
            pod("c", "True", "--namespaces=db,web"),
        ];
        assert_eq!(
            ["web", "other"].map(|namespace| choose_pod(&pods, namespace).map(Fields::name)),
            [Some("c"), Some("b")]
        );
        assert_eq!(choose_pod(&pods[..1], "web"), None);
    }
}
