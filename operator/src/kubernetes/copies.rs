//! Each controller of PostgresClusters has a watch and a store of its own. They share one copy of each version of an object.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use kube::{
    Api, ResourceExt,
    runtime::{Controller, WatchStreamExt, reflector::store, watcher},
};
use pgherd_crds::PostgresCluster;

use super::{client::watch_config, watched::Watched};

/// The newest copy, by UID; clones share it.
#[derive(Clone, Default)]
pub struct Copies(Arc<Mutex<BTreeMap<Option<String>, Weak<PostgresCluster>>>>);

impl Copies {
    /// As `Controller::new`.
    #[must_use]
    pub fn control(&self, api: Api<Watched<PostgresCluster>>) -> Controller<Watched<PostgresCluster>> {
        let (copies, (reader, writer)) = (self.clone(), store());
        let events = watcher(api, watch_config()).modify(move |watched| {
            if let Watched::Whole(cluster) = watched {
                copies.share(cluster);
            }
        });
        Controller::for_stream(events.reflect(writer).applied_objects(), reader)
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
    use serde_json::json;

    use super::*;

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
