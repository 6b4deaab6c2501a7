use std::{convert::Infallible, future::pending, time::Duration};

use http::{Request, Response};
use kube::{Client, ResourceExt, client::Body};
use pgherd_crds::PostgresCluster;
use serde_json::json;
use tokio::time::timeout;

use super::*;
use crate::kubernetes::{
    cache::Stores,
    kept::{Form, Keeper},
    scope::Scope,
};

/// A cluster with this timeline to restore on.
fn cluster(name: &str, timeline: i64) -> Value {
    json!({
        "apiVersion": "pgherd.dev/v1alpha1",
        "kind": "PostgresCluster",
        "metadata": {"name": name, "namespace": "web", "uid": name, "resourceVersion": "7"},
        "spec": {"instances": 3, "storage": {"size": "1Gi"}, "restore": {"id": "a", "timeline": timeline}},
        "status": {"systemId": "7441", "term": 3},
    })
}

fn watched(value: Value) -> Watched<PostgresCluster> {
    serde_json::from_value(value).unwrap()
}

fn unreadable(value: Value) -> Arc<Unreadable> {
    match watched(value) {
        Watched::Unreadable(object) => object,
        Watched::Whole(object) => panic!("it was read: {object:?}"),
    }
}

/// An API server that lists three clusters, and nothing of any other kind; its watches show no change.
fn client() -> Client {
    let service = tower::service_fn(|request: Request<Body>| async move {
        let uri = request.uri();
        if uri.query().is_some_and(|query| query.contains("watch=true")) {
            return pending::<Result<Response<Body>, Infallible>>().await;
        }
        let is_clusters = uri.path().ends_with("/postgresclusters");
        let mut broken = cluster("broken", 2);
        broken["spec"]["instances"] = json!("three");
        let clusters = vec![broken, cluster("typo", 4_294_967_296), cluster("shop", 2)];
        let items = if is_clusters { clusters } else { Vec::new() };
        let list = json!({"apiVersion": "v1", "kind": "List", "metadata": {"resourceVersion": "9"}, "items": items});
        Ok(Response::new(Body::from(serde_json::to_vec(&list).unwrap())))
    });
    Client::new(service, "web")
}

#[tokio::test]
async fn one_object_that_cannot_be_read_keeps_no_other_from_being_served() {
    let (stores, _watches) = Stores::start(&client(), &Scope::Namespace("web".to_owned()));
    timeout(Duration::from_secs(60), stores.wait_until_ready()).await.expect("the stores are filled");
    let mut names: Vec<String> = stores.clusters.all().iter().map(|cluster| cluster.name_any()).collect();
    names.sort_unstable();
    assert_eq!(names, ["shop", "typo"]);
}

#[test]
fn the_field_that_cannot_be_read_is_named() {
    let object = unreadable(cluster("typo", 4_294_967_296));
    assert_eq!(object.unread.path, "spec.restore.timeline");
    assert!(object.unread.why.contains("4294967296"), "{}", object.unread.why);
    assert_eq!(watched(cluster("typo", -1)).meta().uid.as_deref(), Some("typo"));
}

#[test]
fn the_rest_of_an_object_can_be_read_without_the_fields_that_cannot() {
    let mut value = cluster("typo", -1);
    value["spec"]["replicaSource"] = json!("Tape");
    value["status"]["members"] = json!([{"pod": "typo-0", "role": 7}]);
    let (cluster, left_out) = unreadable(value).read_partly::<PostgresCluster>().unwrap();
    assert_eq!((cluster.spec.instances, cluster.spec.restore, cluster.spec.replica_source), (3, None, None));
    assert_eq!(cluster.status.unwrap().system_id.as_deref(), Some("7441"));
    let mut paths: Vec<&str> = left_out.iter().map(|unread| unread.path.as_str()).collect();
    paths.sort_unstable();
    assert_eq!(paths, ["spec.replicaSource", "spec.restore.timeline", "status.members[0].role"]);
}

#[test]
fn an_object_without_what_it_must_have_is_none() {
    let mut value = cluster("typo", 2);
    value["spec"]["instances"] = json!("three");
    assert!(unreadable(value.clone()).read_partly::<PostgresCluster>().is_none());
    value["spec"] = json!("nothing");
    assert!(unreadable(value).read_partly::<PostgresCluster>().is_none());
}

#[test]
fn an_object_that_has_become_unreadable_does_not_look_as_if_it_were_gone() {
    let (mut keeper, known) = Keeper::<PostgresCluster>::new(Form::Whole, |_| None);
    let read: PostgresCluster = serde_json::from_value(cluster("shop", 2)).unwrap();
    keeper.note(Event::Apply(read.clone()));
    let kept = |event: Event<Watched<PostgresCluster>>| match keep_readable(event, &known) {
        Some(Event::Apply(kept) | Event::InitApply(kept) | Event::Delete(kept)) => Some(kept),
        _ => None,
    };
    let mut nothing = cluster("shop", 2);
    nothing["spec"]["instances"] = json!("three");
    for event in [Event::Apply, Event::InitApply, Event::Delete] {
        let partly = kept(event(watched(cluster("shop", -1)))).unwrap();
        assert_eq!((partly.spec.instances, partly.spec.restore), (3, None));
        assert_eq!(kept(event(watched(nothing.clone()))).as_ref(), Some(&read), "it stays as it was read last");
    }
    nothing["metadata"]["name"] = json!("new");
    assert!(kept(Event::Apply(watched(nothing))).is_none());
}
