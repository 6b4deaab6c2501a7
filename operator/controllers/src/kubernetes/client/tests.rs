use std::{
    convert::Infallible,
    future::pending,
    sync::{Arc, Mutex},
};

use http_body_util::BodyExt;
use k8s_openapi::api::{core::v1::Pod, storage::v1::StorageClass};
use kube::client::Body;
use pgherd_crds::BackupSchedule;
use serde_json::json;

use super::*;
use crate::telemetry::error_chain;

/// The path and the body of each request.
type Requests = Arc<Mutex<Vec<(String, Value)>>>;

/// An API server that gives these answers in turn, and then never answers again.
fn script(answers: Vec<(u16, Value)>) -> (ApiClient, Requests) {
    let (answers, requests) = (Arc::new(Mutex::new(answers.into_iter())), Requests::default());
    let seen = Arc::clone(&requests);
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let (answer, seen) = (answers.lock().unwrap().next(), Arc::clone(&seen));
        async move {
            let path = request.uri().path().to_owned();
            let body = request.into_body().collect().await.unwrap().to_bytes();
            seen.lock().unwrap().push((path, serde_json::from_slice(&body).unwrap_or_default()));
            let Some((code, body)) = answer else { return pending().await };
            let body = Body::from(body.to_string().into_bytes());
            Ok::<_, Infallible>(http::Response::builder().status(code).body(body).unwrap())
        }
    });
    (ApiClient::new(Client::new(service, "web"), Leadership::default(), Counter::default()), requests)
}

fn refusal(code: u16, reason: &str) -> (u16, Value) {
    (code, json!({"status": "Failure", "message": "", "reason": reason, "code": code}))
}

fn stored(version: &str, status: &Value) -> (u16, Value) {
    (200, json!({"metadata": {"resourceVersion": version}, "status": status}))
}

/// Writes the status of a schedule that was read in version 7. Returns the new version, and the bodies of the requests.
async fn write(status: &Value, answers: Vec<(u16, Value)>) -> (kube::Result<Option<String>>, Vec<Value>) {
    write_guarded(status, StatusGuard::Unchanged, answers).await
}

async fn write_guarded(
    status: &Value,
    guard: StatusGuard,
    answers: Vec<(u16, Value)>,
) -> (kube::Result<Option<String>>, Vec<Value>) {
    let schedule: BackupSchedule = serde_json::from_value(json!({
        "metadata": {"name": "nightly", "namespace": "web", "uid": "u", "resourceVersion": "7"},
        "spec": {"clusterRef": {"name": "shop"}, "schedule": "0 3 * * *"},
    }))
    .unwrap();
    let (client, requests) = script(answers);
    let written = client.write_status(&schedule, status, "test", guard).await;
    let bodies = requests.lock().unwrap().iter().map(|(_, body)| body.clone()).collect();
    (written.map(|metadata| metadata.resource_version), bodies)
}

#[tokio::test(start_paused = true)]
async fn a_request_without_an_answer_ends_with_an_error() {
    let error = script(Vec::new()).0.get::<Pod>("web", "shop-0").await.unwrap_err();
    assert!(error_chain(&error).contains("did not answer in time"), "{error}");
}

#[tokio::test]
async fn writes_are_counted_but_reads_and_dry_runs_are_not() {
    let (client, requests) = script(vec![(200, json!({"metadata": {}})); 4]);
    client.get::<StorageClass>("", "fast").await.unwrap();
    client.patch::<Pod>("web", "a", &PatchParams::default().dry_run(), &Patch::Merge(json!({}))).await.unwrap();
    assert_eq!(client.writes.get(), 0);
    client.merge::<Pod>("web", "a", json!({})).await.unwrap();
    client.delete::<Pod>("web", "a", &DeleteParams::default()).await.unwrap();
    assert_eq!(client.writes.get(), 2);
    let requests = requests.lock().unwrap();
    assert_eq!(requests[0].0, "/apis/storage.k8s.io/v1/storageclasses/fast");
    assert_eq!(requests[3].0, "/api/v1/namespaces/web/pods/a");
}

#[tokio::test]
async fn an_answer_that_is_no_list_does_not_count_as_an_empty_one() {
    let (client, _) = script(vec![(200, json!({"items": null})), (200, json!({"status": "Success"}))]);
    assert_eq!(client.list::<Pod>("web", &ListParams::default()).await.unwrap(), []);
    assert!(client.list::<Pod>("web", &ListParams::default()).await.is_err());
}

#[tokio::test]
async fn a_status_without_leftovers_takes_one_request_even_if_the_schema_drops_a_field() {
    let status = json!({"dump": {"job": "a", "newField": 1}});
    let (version, requests) = write(&status, vec![stored("8", &json!({"dump": {"job": "a"}}))]).await;
    assert_eq!((version.unwrap().as_deref(), requests.len()), (Some("8"), 1));
    assert_eq!((&requests[0]["status"], &requests[0]["metadata"]["resourceVersion"]), (&status, &json!("7")));
}

#[tokio::test]
async fn a_field_or_a_condition_that_stays_after_the_apply_is_removed() {
    let status = json!({"dump": {"job": "a"}, "conditions": [{"type": "Ready"}]});
    for left in [
        json!({"dump": {"job": "a", "failures": 1}, "conditions": [{"type": "Ready"}]}),
        json!({"dump": {"job": "a"}, "conditions": [{"type": "Ready"}, {"type": "Dumped"}]}),
    ] {
        let (version, requests) = write(&status, vec![stored("8", &left), stored("9", &status)]).await;
        assert_eq!(version.unwrap().as_deref(), Some("9"));
        assert_eq!(requests[1][1], json!({"op": "add", "path": "/status", "value": status}));
        assert_eq!(requests[1][2]["value"], "8", "it must not overwrite what a Job has written since");
    }
}

#[tokio::test]
async fn a_status_reaches_a_changed_object_but_not_one_that_was_created_again() {
    let answers = |uid: &str| {
        let found = json!({"metadata": {"uid": uid, "resourceVersion": "8"}});
        vec![refusal(409, "Conflict"), (200, found), stored("9", &json!({}))]
    };
    let (version, requests) = write_guarded(&json!({}), StatusGuard::SameObject, answers("u")).await;
    let demanded = [0, 2].map(|at| requests[at]["metadata"]["resourceVersion"].as_str());
    assert_eq!((version.unwrap().as_deref(), demanded), (Some("9"), [Some("7"), Some("8")]));
    for (guard, uid, count) in [(StatusGuard::SameObject, "another", 2), (StatusGuard::Unchanged, "u", 1)] {
        let (refused, requests) = write_guarded(&json!({}), guard, answers(uid)).await;
        assert!(matches!(refused, Err(kube::Error::Api(refusal)) if refusal.is_conflict()), "{guard:?}");
        assert_eq!(requests.len(), count, "{guard:?}");
    }
}

#[tokio::test]
async fn a_status_that_leftovers_make_invalid_is_replaced() {
    let (version, requests) = write(&json!({}), vec![refusal(422, "Invalid"), stored("8", &json!({}))]).await;
    assert_eq!((version.unwrap().as_deref(), &requests[1][2]["value"]), (Some("8"), &json!("7")));
}

#[tokio::test]
async fn a_conflict_is_an_error_only_if_the_status_was_not_published() {
    let conflict = || refusal(409, "Conflict");
    let (refused, requests) = write(&json!({}), vec![conflict()]).await;
    assert!(matches!(refused, Err(kube::Error::Api(status)) if status.is_conflict()) && requests.len() == 1);
    let (version, _) = write(&json!({}), vec![stored("8", &json!({"old": 1})), conflict()]).await;
    assert_eq!(version.unwrap().as_deref(), Some("8"));
}

#[tokio::test]
async fn a_status_with_a_field_that_an_older_crd_lacks_is_written_without_it() {
    let message = "failed to create typed patch object: .status.dump.attempts: field not declared in schema";
    let unknown = (500, json!({"status": "Failure", "message": message, "code": 500}));
    let (version, _) = write(&json!({}), vec![unknown, stored("8", &json!({}))]).await;
    assert_eq!(version.unwrap().as_deref(), Some("8"));
}

/// An API server that takes `delay` for each answer, and asks for a pause of five seconds until `busy_for` has passed.
fn serve_slowly(delay: Duration, busy_for: Duration) -> ApiClient {
    let began = tokio::time::Instant::now();
    let service = tower::service_fn(move |_: http::Request<Body>| async move {
        sleep(delay).await;
        let (code, text) = if began.elapsed() < busy_for { (429, "Too many requests") } else { (200, "{}") };
        let answer = http::Response::builder().status(code).header("Retry-After", "5");
        Ok::<_, Infallible>(answer.body(Body::from(text.as_bytes().to_vec())).unwrap())
    });
    ApiClient::new(Client::new(service, "web"), Leadership::default(), Counter::default())
}

#[tokio::test(start_paused = true)]
async fn a_write_outlasts_two_webhooks_that_do_not_answer() {
    serve_slowly(Duration::from_secs(21), Duration::ZERO).merge::<Pod>("web", "a", json!({})).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_write_is_repeated_after_the_pause_that_the_server_asks_for_but_a_failover_never_pauses() {
    let client = serve_slowly(Duration::ZERO, Duration::from_secs(8));
    let of_lease = client.merge::<k8s_openapi::api::coordination::v1::Lease>("web", "a", json!({})).await;
    assert!(matches!(of_lease, Err(kube::Error::Api(status)) if status.code == 429));
    client.merge::<Pod>("web", "a", json!({})).await.unwrap();
    assert_eq!(client.writes.get(), 1 + 3);
}
