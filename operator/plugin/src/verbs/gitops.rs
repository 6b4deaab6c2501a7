//! Keeps the plugin from changing a spec that Argo CD or Flux would change back.

mod suspension;

use serde_json::Value;

pub(super) use self::suspension::require_suspended;
use crate::{
    error::{Error, Result},
    json::Fields,
    objects::Cluster,
    request::Request,
    session::Session,
    terminal,
};

/// Prints the patch and fails, if such a tool manages the cluster.
pub(super) fn refuse_if_managed(session: &Session, cluster: &Cluster, request: &Request) -> Result<()> {
    refuse_patch_if_managed(session, cluster, &request.build_patch(cluster))
}

/// The same for a patch that is no request.
pub(super) fn refuse_patch_if_managed(session: &Session, cluster: &Cluster, patch: &Value) -> Result<()> {
    let Some(tool) = find_gitops(&cluster.json) else { return Ok(()) };
    session.print_object(patch)?;
    let name = cluster.name();
    Err(Error::Refused(format!("{tool} manages {name}, and could undo the change. Commit this patch instead.")))
}

/// Shows what Git must have for this object, so that the next sync does not undo a change.
pub(super) fn print_for_git(session: &Session, object: &Value, change: &Value) -> Result<()> {
    let name = format!("{} {}/{}", object.text("kind"), object.text("metadata.namespace"), object.name());
    session.say(&match find_gitops(object) {
        Some(tool) => format!("Commit this for the {name}, before {tool} resumes:"),
        None => format!("Put this into your manifest of the {name}:"),
    })?;
    let text = serde_saphyr::to_string(change)?;
    if session.wants_json {
        terminal::prompt(&text);
        return Ok(());
    }
    terminal::print(&text)
}

pub(super) fn find_gitops(object: &Value) -> Option<&'static str> {
    let keys = ["metadata.labels", "metadata.annotations"].into_iter().filter_map(|path| object.at(path).as_object());
    let managers = object.items("metadata.managedFields").iter().map(|entry| entry.text("manager"));
    keys.flatten().map(|(key, _)| key.as_str()).chain(managers).find_map(|mark| match mark {
        "argocd.argoproj.io/tracking-id" | "argocd.argoproj.io/instance" | "argocd-controller" => Some("Argo CD"),
        "kustomize.toolkit.fluxcd.io/name" | "helm.toolkit.fluxcd.io/name" => Some("Flux"),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn argo_and_flux_are_recognised_and_helm_is_not() {
        let find = |metadata: Value| find_gitops(&json!({"metadata": metadata}));
        assert_eq!(find(json!({"managedFields": [{"manager": "argocd-controller"}]})), Some("Argo CD"));
        assert_eq!(find(json!({"labels": {"helm.toolkit.fluxcd.io/name": "shop"}})), Some("Flux"));
        assert_eq!(find(json!({"labels": {"app.kubernetes.io/instance": "shop"}})), None);
    }
}
