//! The objects of one kind as a watch has shown them, found by name or by cluster.
//!
//! kube's own store can only be searched from end to end, which each reconcile of each cluster would do. It also keeps every object
//! as its Rust type: a StatefulSet takes ten times its JSON.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, PoisonError},
};

use kube::{Resource, ResourceExt, runtime::watcher::Event};
use serde::Serialize;
use tokio::sync::watch;

use super::decode::Decode;

/// So many objects stay parsed: a reconcile reads the same ones several times.
const PARSED: usize = 32;

/// What can be kept.
pub trait Keepable: Resource<DynamicType = ()> + Serialize + Decode {}
impl<K: Resource<DynamicType = ()> + Serialize + Decode> Keepable for K {}

/// How objects are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Quick to read.
    Whole,
    /// Small, and parsed when it is read.
    Json,
}

/// The reading side; clones share it.
pub struct Kept<K>(watch::Receiver<Option<Objects<K>>>);

impl<K> Clone for Kept<K> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// The writing side.
pub struct Keeper<K> {
    /// None until the first list is complete.
    shown: watch::Sender<Option<Objects<K>>>,
    /// Readers see nothing of a list until it is complete.
    listed: Objects<K>,
    form: Form,
    cluster_of: fn(&K) -> Option<&String>,
}

struct Objects<K> {
    /// By namespace and name, with the cluster's name.
    by_name: BTreeMap<(String, String), (String, Entry<K>)>,
    /// Namespace, cluster and name.
    by_cluster: BTreeSet<(String, String, String)>,
    /// The latest first.
    parsed: Mutex<VecDeque<(Json, Arc<K>)>>,
}

type Json = Arc<[u8]>;

enum Entry<K> {
    Whole(Arc<K>),
    Json(Json),
}

impl<K: Keepable> Keeper<K> {
    /// `cluster_of` names the cluster that an object belongs to.
    #[must_use]
    pub fn new(form: Form, cluster_of: fn(&K) -> Option<&String>) -> (Self, Kept<K>) {
        let (shown, reader) = watch::channel(None);
        (Self { shown, listed: Objects::new(), form, cluster_of }, Kept(reader))
    }

    /// Takes in what the watch shows.
    pub fn note(&mut self, event: Event<K>) {
        match event {
            Event::Init => self.listed = Objects::new(),
            Event::InitApply(object) => self.listed.insert(object, self.form, self.cluster_of),
            Event::InitDone => drop(self.shown.send_replace(Some(std::mem::replace(&mut self.listed, Objects::new())))),
            Event::Apply(object) => self.shown.send_modify(|shown| {
                shown.get_or_insert_with(Objects::new).insert(object, self.form, self.cluster_of);
            }),
            Event::Delete(object) => {
                self.shown.send_modify(|shown| shown.iter_mut().for_each(|all| all.remove(&object)))
            }
        }
    }
}

impl<K: Keepable> Kept<K> {
    /// Until it holds what was there at the start: before, a missing object means nothing.
    pub async fn wait_until_ready(&self) {
        if self.0.clone().wait_for(Option::is_some).await.is_err() {
            tracing::error!(kind = %K::kind(&()), "a watch ended");
        }
    }

    #[must_use]
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<K>> {
        self.0.borrow().as_ref()?.get(namespace, name)
    }

    /// The objects of this cluster, by name. With an empty name: those of no cluster.
    #[must_use]
    pub fn of_cluster(&self, namespace: &str, cluster: &str) -> Vec<Arc<K>> {
        let Some(all) = &*self.0.borrow() else { return Vec::new() };
        let from_first = all.by_cluster.range((namespace.to_owned(), cluster.to_owned(), String::new())..);
        let keys = from_first.take_while(|key| key.0 == namespace && key.1 == cluster);
        keys.filter_map(|(_, _, name)| all.get(namespace, name)).collect()
    }

    /// The objects of this namespace, by name.
    #[must_use]
    pub fn of_namespace(&self, namespace: &str) -> Vec<Arc<K>> {
        self.of_namespace_except(namespace, |_, _| false)
    }

    /// The same without those that `is_left_out` knows by their name and their cluster. They are not parsed.
    #[must_use]
    pub fn of_namespace_except(&self, namespace: &str, is_left_out: impl Fn(&str, &str) -> bool) -> Vec<Arc<K>> {
        let Some(all) = &*self.0.borrow() else { return Vec::new() };
        let from_first = all.by_name.range((namespace.to_owned(), String::new())..);
        let entries = from_first.take_while(|(key, _)| key.0 == namespace);
        let wanted = entries.filter(|((_, name), (cluster, _))| !is_left_out(name, cluster));
        wanted.filter_map(|(_, (_, entry))| all.read(entry)).collect()
    }

    #[must_use]
    pub fn all(&self) -> Vec<Arc<K>> {
        let Some(all) = &*self.0.borrow() else { return Vec::new() };
        all.by_name.values().filter_map(|(_, entry)| all.read(entry)).collect()
    }
}

impl<K: Keepable> Objects<K> {
    fn new() -> Self {
        Self { by_name: BTreeMap::new(), by_cluster: BTreeSet::new(), parsed: Mutex::default() }
    }

    fn get(&self, namespace: &str, name: &str) -> Option<Arc<K>> {
        self.read(&self.by_name.get(&(namespace.to_owned(), name.to_owned()))?.1)
    }

    fn insert(&mut self, object: K, form: Form, cluster_of: fn(&K) -> Option<&String>) {
        self.remove(&object);
        let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
        let cluster = cluster_of(&object).cloned().unwrap_or_default();
        let entry = match (form == Form::Json).then(|| serde_json::to_vec(&object)) {
            Some(Ok(json)) => Entry::Json(json.into()),
            _ => Entry::Whole(Arc::new(object)),
        };
        self.by_cluster.insert((namespace.clone(), cluster.clone(), name.clone()));
        self.by_name.insert((namespace, name), (cluster, entry));
    }

    fn remove(&mut self, object: &K) {
        let key = (object.namespace().unwrap_or_default(), object.name_any());
        if let Some((cluster, _)) = self.by_name.remove(&key) {
            self.by_cluster.remove(&(key.0, cluster, key.1));
        }
    }

    fn read(&self, entry: &Entry<K>) -> Option<Arc<K>> {
        let json = match entry {
            Entry::Whole(object) => return Some(Arc::clone(object)),
            Entry::Json(json) => json,
        };
        let mut parsed = self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, object)) = parsed.iter().find(|(of, _)| Arc::ptr_eq(of, json)) {
            return Some(Arc::clone(object));
        }
        let report = |error: &_| tracing::error!(kind = %K::kind(&()), %error, "a kept object can't be read again");
        let object = Arc::new(K::decode(json).inspect_err(report).ok()?);
        parsed.truncate(PARSED - 1);
        parsed.push_front((Arc::clone(json), Arc::clone(&object)));
        Some(object)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::json;

    use super::*;

    fn pod(namespace: &str, name: &str, cluster: &str) -> Pod {
        let metadata = json!({"namespace": namespace, "name": name, "labels": {"of": cluster},
            "deletionTimestamp": "2026-01-02T03:04:05Z"});
        let container = json!({"name": "c", "resources": {"limits": {"cpu": "500m"}}});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"containers": [container]}})).unwrap()
    }

    fn names(kept: &Kept<Pod>, cluster: &str) -> Vec<String> {
        kept.of_cluster("web", cluster).iter().map(|pod| pod.name_any()).collect()
    }

    #[test]
    fn objects_are_found_under_the_cluster_that_they_have_now() {
        for form in [Form::Whole, Form::Json] {
            let (mut keeper, kept) = Keeper::new(form, |pod: &Pod| pod.labels().get("of"));
            for (namespace, name, cluster) in
                [("web", "b", "shop"), ("web", "a", "shop"), ("web", "c", "shop2"), ("wiki", "d", "shop")]
            {
                keeper.note(Event::Apply(pod(namespace, name, cluster)));
            }
            assert_eq!(names(&kept, "shop"), ["a", "b"]);
            assert_eq!(kept.get("web", "c").as_deref(), Some(&pod("web", "c", "shop2")));
            keeper.note(Event::Apply(pod("web", "a", "shop2")));
            keeper.note(Event::Delete(pod("web", "c", "changed as it went")));
            assert_eq!([names(&kept, "shop"), names(&kept, "shop2")], [["b"], ["a"]]);
            assert_eq!(kept.get("web", "a").as_deref(), Some(&pod("web", "a", "shop2")), "not as it was read before");
            assert_eq!(kept.all().len(), 3);
            assert_eq!(["blog", "web", "wiki"].map(|namespace| kept.of_namespace(namespace).len()), [0, 2, 1]);
        }
    }

    #[test]
    fn a_list_replaces_everything_once_it_is_complete() {
        let (mut keeper, kept) = Keeper::new(Form::Json, |pod: &Pod| pod.labels().get("of"));
        let listed = |name| Event::InitApply(pod("web", name, "shop"));
        [Event::Init, listed("a")].into_iter().for_each(|event| keeper.note(event));
        assert!(kept.wait_until_ready().now_or_never().is_none());
        [Event::InitDone, Event::Init, listed("b"), Event::Init, listed("c")]
            .into_iter()
            .for_each(|event| keeper.note(event));
        assert!(kept.wait_until_ready().now_or_never().is_some());
        assert_eq!(names(&kept, "shop"), ["a"]);
        keeper.note(Event::InitDone);
        assert_eq!(names(&kept, "shop"), ["c"]);
    }
}
