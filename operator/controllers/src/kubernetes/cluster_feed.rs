//! Hands the one watch on PostgresClusters to every controller that needs it. That watch also runs in the pod that does not lead, so a
//! new leader can begin a failover without listing anything.

use std::sync::{Arc, Mutex, PoisonError};

use futures::{Stream, StreamExt, channel::mpsc, stream};
use kube::runtime::{
    Controller,
    reflector::{Store, store, store::Writer},
    watcher::{self, Event},
};
use pgherd_crds::PostgresCluster;

use super::watched::Watched;

type Cluster = Watched<PostgresCluster>;

/// The reading side; clones share it.
#[derive(Clone)]
pub struct ClusterFeed {
    clusters: Store<Cluster>,
    /// The channels have no bound, because a slow controller must not hold up the one that runs failovers. Each controller moves what it
    /// gets into its own queue at once.
    subscribers: Arc<Mutex<Vec<mpsc::UnboundedSender<Cluster>>>>,
}

/// The writing side.
pub struct ClusterFeeder {
    writer: Writer<Cluster>,
    feed: ClusterFeed,
}

impl ClusterFeed {
    #[must_use]
    pub fn new() -> (Self, ClusterFeeder) {
        let (clusters, writer) = store();
        let feed = Self { clusters, subscribers: Arc::default() };
        (feed.clone(), ClusterFeeder { writer, feed })
    }

    /// A controller that reconciles every cluster now, and each one again when it changes.
    #[must_use]
    pub fn control(&self) -> Controller<Cluster> {
        Controller::for_stream(self.subscribe(), self.clusters.clone())
    }

    /// Every cluster as it is now, and then each one that changes or is deleted. The stream has no errors: a controller that sees an
    /// error pauses all its triggers, also the one that begins a failover.
    pub fn subscribe(&self) -> impl Stream<Item = Result<Cluster, watcher::Error>> + use<> {
        let (sender, changes) = mpsc::unbounded();
        // In this order, so that no change falls between the two.
        self.subscribers.lock().unwrap_or_else(PoisonError::into_inner).push(sender);
        stream::iter(self.list()).chain(changes).map(Ok)
    }

    fn list(&self) -> Vec<Cluster> {
        self.clusters.state().into_iter().map(Arc::unwrap_or_clone).collect()
    }
}

impl ClusterFeeder {
    /// Takes in what the watch shows.
    pub fn note(&mut self, event: &Event<Cluster>) {
        self.writer.apply_watcher_event(event);
        let changed = match event {
            Event::Apply(cluster) | Event::Delete(cluster) => vec![cluster.clone()],
            Event::InitDone => self.feed.list(),
            Event::Init | Event::InitApply(_) => return,
        };
        let mut subscribers = self.feed.subscribers.lock().unwrap_or_else(PoisonError::into_inner);
        subscribers
            .retain(|subscriber| changed.iter().all(|cluster| subscriber.unbounded_send(cluster.clone()).is_ok()));
    }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, future::ready, time::Duration};

    use futures::FutureExt;
    use kube::{
        Client, ResourceExt,
        client::Body,
        runtime::{controller::Action, reflector::ObjectRef},
    };
    use serde_json::json;
    use tokio::time::{Instant, interval};

    use super::*;
    use crate::kubernetes::{cache::Stores, scope::Scope};

    /// An API server that lists the cluster `shop`, and refuses every watch.
    fn refuse_watches() -> Client {
        let serve = |request: http::Request<Body>| {
            let shop = json!({"metadata": {"name": "shop", "namespace": "web", "uid": "a", "resourceVersion": "1"},
                "spec": {"instances": 1, "storage": {"size": "1Gi"}}});
            let body = match request.uri().query().is_some_and(|query| query.contains("watch=true")) {
                true => {
                    json!({"type": "ERROR", "object": {"status": "Failure", "message": "away", "reason": "", "code": 500}})
                }
                false if request.uri().path().ends_with("/postgresclusters") => {
                    json!({"metadata": {"resourceVersion": "1"}, "items": [shop]})
                }
                false => json!({"metadata": {"resourceVersion": "1"}, "items": []}),
            };
            ready(Ok::<_, Infallible>(http::Response::new(Body::from(format!("{body}\n").into_bytes()))))
        };
        Client::new(tower::service_fn(serve), "web")
    }

    /// The clock is simulated, so only timers can delay a reconcile.
    #[tokio::test(start_paused = true)]
    async fn a_failing_watch_delays_no_other_trigger() {
        let (wake, woken) = mpsc::unbounded();
        let (stores, _watches) = Stores::start(&refuse_watches(), &Scope::of(&[]).remove(0));
        let reconciles = stores.cluster_feed.control().reconcile_on(woken).run(
            |_, _| ready(Ok::<_, Infallible>(Action::await_change())),
            |_, _, _| Action::await_change(),
            Arc::new(()),
        );
        let (done, mut reconciles_done) = mpsc::unbounded();
        tokio::spawn(reconciles.filter_map(|reconcile| ready(reconcile.ok())).map(Ok).forward(done));
        reconciles_done.next().await.unwrap();
        let mut seconds = interval(Duration::from_secs(1));
        for _ in 0..20 {
            seconds.tick().await;
            let asked = Instant::now();
            wake.unbounded_send(ObjectRef::new("shop").within("web")).unwrap();
            reconciles_done.next().await.unwrap();
            assert!(asked.elapsed() < Duration::from_millis(100), "delayed by {:?}", asked.elapsed());
        }
    }

    #[test]
    fn a_late_subscriber_gets_every_cluster_and_then_the_changes() {
        let cluster = |name: &str, version: &str| -> Cluster {
            let object = json!({"metadata": {"name": name, "namespace": "web", "resourceVersion": version},
                "spec": {"instances": 1, "storage": {"size": "1Gi"}}});
            serde_json::from_value(object).unwrap()
        };
        let (feed, mut feeder) = ClusterFeed::new();
        for event in [Event::Init, Event::InitApply(cluster("shop", "1")), Event::InitDone] {
            feeder.note(&event);
        }
        let mut changes = Box::pin(feed.subscribe());
        drop(feed.subscribe());
        feeder.note(&Event::Apply(cluster("wiki", "2")));
        feeder.note(&Event::Delete(cluster("shop", "3")));
        let versions = std::iter::from_fn(|| changes.next().now_or_never()??.unwrap().resource_version());
        assert_eq!(versions.collect::<Vec<_>>(), ["1", "2", "3"]);
        assert_eq!(feed.subscribers.lock().unwrap().len(), 1, "a subscriber that has ended is forgotten");
    }
}
