//! Warns if the installed CRDs are older than the operator. Helm does not update CRDs, and the API server silently drops the fields
//! that they lack.

use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use pgherd_crds::PostgresCluster;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{context::Context, kubernetes::events::EventType, telemetry::error_chain};

const AGAIN_AFTER: Duration = Duration::from_mins(10);

/// Returns once the CRDs are current. Until then, it warns in the log and in an Event of the operator's pod.
pub async fn warn_of_old_crds(context: &Context) {
    let pod = ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Pod".to_owned()),
        namespace: Some(context.settings.pod_namespace.clone()),
        name: Some(context.settings.pod_name.clone()),
        ..ObjectReference::default()
    };
    loop {
        match context.client.get_schemas::<PostgresCluster>().await.map(|served| list_missing(&served)) {
            Ok(missing) if missing.is_empty() => return,
            Ok(missing) => {
                let note = format!(
                    "the CRDs are older than this operator. Apply those of pgherd {} with kubectl apply --server-side. They lack {}",
                    env!("CARGO_PKG_VERSION"),
                    missing.join(", ")
                );
                context.recorder.publish(&pod, EventType::Warning, "CrdsOutdated", "Start", &note);
            }
            Err(error) => tracing::warn!(error = error_chain(&error), "failed to check whether the CRDs are current"),
        }
        sleep(AGAIN_AFTER).await;
    }
}

/// The kinds and the fields that the API server's OpenAPI document lacks.
fn list_missing(document: &Value) -> Vec<String> {
    let mut missing = Vec::new();
    for crd in pgherd_crds::all() {
        for version in &crd.spec.versions {
            let kind = &crd.spec.names.kind;
            let served = &document["components"]["schemas"][format!("dev.pgherd.{}.{kind}", version.name)];
            let schema = json!(version.schema);
            for part in ["spec", "status"] {
                let own = &schema["openAPIV3Schema"]["properties"][part];
                compare(own, &served["properties"][part], &format!("{kind}.{part}"), &mut missing);
            }
        }
    }
    missing
}

fn compare(own: &Value, served: &Value, path: &str, missing: &mut Vec<String>) {
    if own.is_object() && served.is_null() {
        missing.push(path.to_owned());
    } else if own.is_object() {
        for (name, field) in own["properties"].as_object().into_iter().flatten() {
            compare(field, &served["properties"][name], &format!("{path}.{name}"), missing);
        }
        compare(&own["items"], &served["items"], path, missing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_field_that_the_server_lacks_is_named() {
        let mut document = json!({});
        for crd in pgherd_crds::all() {
            let name = format!("dev.pgherd.v1alpha1.{}", crd.spec.names.kind);
            document["components"]["schemas"][name] = json!(crd.spec.versions[0].schema)["openAPIV3Schema"].take();
        }
        assert_eq!(list_missing(&document), [""; 0]);
        let cluster = &mut document["components"]["schemas"]["dev.pgherd.v1alpha1.PostgresCluster"];
        let member = &mut cluster["properties"]["status"]["properties"]["members"]["items"]["properties"];
        member["ofLaterRelease"] = member["lagBytes"].take();
        assert_eq!(list_missing(&document), ["PostgresCluster.status.members.lagBytes"]);
    }
}
