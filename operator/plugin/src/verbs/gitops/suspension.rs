//! Finds out whether the syncs that manage an object are suspended. A sync that can't be read does not count as suspended.

use kube::api::ListParams;
use serde_json::Value;

use super::find_gitops;
use crate::{
    api::{Api, Kind},
    cli::Connection,
    error::{Error, Result},
    json::Fields,
    session::Session,
};

const APPLICATIONS: Kind = Kind("argoproj.io/v1alpha1", "applications");
/// For each of Flux's controllers: the beginning of its labels, its kind, and the word for that in `flux suspend`.
const OF_FLUX: [(&str, Kind, &str); 2] = [
    ("kustomize.toolkit.fluxcd.io", Kind("kustomize.toolkit.fluxcd.io/v1", "kustomizations"), "kustomization"),
    ("helm.toolkit.fluxcd.io", Kind("helm.toolkit.fluxcd.io/v2", "helmreleases"), "helmrelease"),
];
/// Applications can manage each other in a circle.
const MAX_PARENTS: usize = 8;

/// `context` is where Argo CD or Flux runs, if that is another Kubernetes than the object's.
pub(in crate::verbs) async fn require_suspended(
    session: &Session,
    context: Option<&str>,
    object: &Value,
) -> Result<()> {
    let Some(tool) = find_gitops(object) else { return Ok(()) };
    let api = match context {
        Some(context) => {
            Api::connect(&Connection { context: Some(context.to_owned()), ..session.connection.clone() }).await?
        }
        None => session.api.clone(),
    };
    let found = async { Result::Ok(observe_flux(&api, object).await?.or(observe_argo(&api, object).await?)) };
    let why = match found.await {
        Ok(None) => return Ok(()),
        Ok(Some(why)) => why,
        Err(Error::NotFound(_)) => {
            "its sync was not found. If that runs in another Kubernetes, name it with --sync-context.".to_owned()
        }
        Err(error) => format!("its sync can't be read. {error}"),
    };
    Err(Error::Refused(format!("{tool} manages {}, and {why}", object.name())))
}

/// None if Flux does not sync the object at present.
async fn observe_flux(api: &Api, object: &Value) -> Result<Option<String>> {
    let labels = object.at("metadata.labels");
    for (group, kind, word) in OF_FLUX {
        let Some(name) = labels[format!("{group}/name")].as_str() else { continue };
        let namespace = labels[format!("{group}/namespace")].as_str().unwrap_or(object.text("metadata.namespace"));
        if api.within(namespace).get(kind, name).await?.at("spec.suspend") != true {
            return Ok(Some(format!("its sync is not suspended. Run flux suspend {word} {name} -n {namespace}.")));
        }
    }
    Ok(None)
}

/// None if Argo CD does not sync the object at present. A parent Application would turn the sync of its child on again.
async fn observe_argo(api: &Api, object: &Value) -> Result<Option<String>> {
    let mut managed = object.clone();
    for _ in 0..MAX_PARENTS {
        let Some(name) = name_application(&managed) else { break };
        let application = find_application(api, name).await?;
        if let Some(why) = judge_application(&application) {
            return Ok(Some(why));
        }
        managed = application;
    }
    Ok(None)
}

/// Empty if Argo CD has written the object without naming its Application.
fn name_application(object: &Value) -> Option<&str> {
    let (labels, annotations) = (object.at("metadata.labels"), object.at("metadata.annotations"));
    let tracked = annotations["argocd.argoproj.io/tracking-id"].as_str().and_then(|id| id.split(':').next());
    let is_written = object.items("metadata.managedFields").iter().any(|entry| entry["manager"] == "argocd-controller");
    let by_default_label = is_written.then(|| labels["app.kubernetes.io/instance"].as_str().unwrap_or_default());
    tracked.or(labels["argocd.argoproj.io/instance"].as_str()).or(by_default_label)
}

/// Outside Argo CD's own namespace, an Application is named `NAMESPACE_NAME`.
async fn find_application(api: &Api, name: &str) -> Result<Value> {
    if let Some((namespace, name)) = name.split_once('_') {
        return api.within(namespace).get(APPLICATIONS, name).await;
    }
    let selection = ListParams::default().fields(&format!("metadata.name={name}"));
    let mut found = match api.within("").list(APPLICATIONS, &selection).await {
        Err(Error::Forbidden(_)) => api.within("argocd").list(APPLICATIONS, &selection).await?,
        outcome => outcome?,
    };
    // If several have this name, all of them must rest.
    found.sort_by_key(|application| judge_application(application).is_some());
    found.pop().ok_or_else(|| Error::NotFound(format!("There is no Application {name}.")))
}

fn judge_application(application: &Value) -> Option<String> {
    let (name, automated) = (application.name(), application.at("spec.syncPolicy.automated"));
    if application.at("metadata.annotations")["argocd.argoproj.io/skip-reconcile"] == "true" {
        None
    } else if automated.is_object() && automated["enabled"] != false {
        Some(format!("the Application {name} syncs by itself. Run argocd app set {name} --sync-policy none."))
    } else if application["operation"].is_object() {
        Some(format!("the Application {name} is syncing. Wait for that, or run argocd app terminate-op {name}."))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_application_rests_only_without_an_automated_or_running_sync() {
        let rests = |application: Value| judge_application(&application).is_none();
        assert!(rests(json!({"spec": {"syncPolicy": {"retry": {}}}})));
        assert!(rests(json!({"spec": {"syncPolicy": {"automated": {"enabled": false, "prune": true}}}})));
        assert!(!rests(json!({"spec": {"syncPolicy": {"automated": {}}}})));
        assert!(!rests(json!({"spec": {}, "operation": {"sync": {}}})));
    }

    #[test]
    fn the_application_is_found_by_each_way_of_tracking_but_not_by_the_label_of_helm() {
        let name = |metadata: Value| name_application(&json!({"metadata": metadata})).map(str::to_owned);
        let id = json!({"argocd.argoproj.io/tracking-id": "team_db:pgherd.dev/PostgresCluster:web/shop"});
        assert_eq!(name(json!({"annotations": id})).as_deref(), Some("team_db"));
        let (labels, managers) =
            (json!({"app.kubernetes.io/instance": "db"}), json!([{"manager": "argocd-controller"}]));
        assert_eq!(name(json!({"labels": labels, "managedFields": managers})).as_deref(), Some("db"));
        assert_eq!(name(json!({"labels": labels})), None);
    }
}
