//! Each controller of PostgresClusters has a watch and a store of its own. They share one copy of each version of an object.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use futures::StreamExt;
use kube::{
    Api, ResourceExt,
    runtime::{Controller, WatchStreamExt, reflector::store, watcher},
};
use pgherd_crds::PostgresCluster;

use super::{client::watch_config, watched::Watched};
use crate::telemetry::error_chain;

/// The newest copy, by UID; clones share it.
#[derive(Clone, Default)]
pub struct Copies(Arc<Mutex<BTreeMap<Option<String>, Weak<PostgresCluster>>>>);

impl Copies {
    /// As `Controller::new`, but the watch backs off by itself. A controller that sees an error pauses all its triggers, also the one
    /// that begins a failover.
    #[must_use]
    pub fn control(&self, api: Api<Watched<PostgresCluster>>) -> Controller<Watched<PostgresCluster>> {
        let (copies, (reader, writer)) = (self.clone(), store());
        let events = watcher(api, watch_config()).default_backoff().modify(move |watched| {
            if let Watched::Whole(cluster) = watched {
                copies.share(cluster);
            }
        });
        let clusters = events.reflect(writer).applied_objects().filter(|event| {
            if let Err(error) = event {
                tracing::warn!(error = error_chain(error), "the watch on PostgresClusters failed");
            }
            ready(event.is_ok())
        });
        Controller::for_stream(clusters, reader)
    }

    fn share(&self, cluster: &mut Arc<PostgresCluster>) {
        let mut copies = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match copies.get(&cluster.uid()).and_then(Weak::upgrade) {
            Some(copy) if copy.resource_version() == cluster.resource_version() => return *cluster = copy,
            Some(_) => {}
            // Only a new cluster makes the map grow.
            None => copies.retain(|_, copy| copy.strong_count() > 0),
        }
        copies.insert(cluster.uid(), Arc::downgrade(cluster));
    }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, time::Duration};

    use futures::channel::mpsc;
    use kube::{
        Client,
        client::Body,
        runtime::{controller::Action, reflector::ObjectRef},
    };
    use serde_json::json;
    use tokio::time::{Instant, interval};

    use super::*;

    /// An API server that lists the cluster `shop`, and refuses every watch.
    fn refuse_watches() -> Client {
        let serve = |request: http::Request<Body>| {
            let shop = json!({"metadata": {"name": "shop", "namespace": "web", "uid": "a", "resourceVersion": "1"},
                "spec": {"instances": 1, "storage": {"size": "1Gi"}}});
            let body = match request.uri().query().is_some_and(|query| query.contains("watch=true")) {
                true => {
                    json!({"type": "ERROR", "object": {"status": "Failure", "message": "away", "reason": "", "code": 500}})
                }
                false => json!({"metadata": {"resourceVersion": "1"}, "items": [shop]}),
            };
            ready(Ok::<_, Infallible>(http::Response::new(Body::from(format!("{body}\n").into_bytes()))))
        };
        Client::new(tower::service_fn(serve), "web")
    }

    /// The clock is simulated, so only timers can delay a round.
    #[tokio::test(start_paused = true)]
    async fn a_failing_watch_delays_no_other_trigger() {
        let (wake, woken) = mpsc::unbounded();
        let rounds = Copies::default().control(Api::all(refuse_watches())).reconcile_on(woken).run(
            |_, _| ready(Ok::<_, Infallible>(Action::await_change())),
            |_, _, _| Action::await_change(),
            Arc::new(()),
        );
        let (done, mut rounds_done) = mpsc::unbounded();
        tokio::spawn(rounds.filter_map(|round| ready(round.ok())).map(Ok).forward(done));
        rounds_done.next().await.unwrap();
        let mut seconds = interval(Duration::from_secs(1));
        for _ in 0..20 {
            seconds.tick().await;
            let asked = Instant::now();
            wake.unbounded_send(ObjectRef::new("shop").within("web")).unwrap();
            rounds_done.next().await.unwrap();
            assert!(asked.elapsed() < Duration::from_millis(100), "delayed by {:?}", asked.elapsed());
        }
    }

    #[test]
    fn only_the_same_version_is_shared_and_deleted_clusters_are_forgotten() {
        let copies = Copies::default();
        let share = |uid: &str, version: &str| {
            let object = json!({"metadata": {"uid": uid, "resourceVersion": version},
                "spec": {"instances": 1, "storage": {"size": "1Gi"}}});
            let mut cluster = Arc::new(serde_json::from_value(object).unwrap());
            copies.share(&mut cluster);
            cluster
        };
        let first = share("a", "1");
        assert!(Arc::ptr_eq(&first, &share("a", "1")));
        assert_eq!(share("a", "2").resource_version().as_deref(), Some("2"));
        assert_eq!(share("b", "2").uid().as_deref(), Some("b"));
        assert_eq!(copies.0.lock().unwrap().len(), 1);
    }
}
