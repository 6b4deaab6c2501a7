//! An object as a watch shows it, also one that this version can't read: a number that the Rust type can't hold, or a value that a
//! newer version wrote. A list that fails as a whole because of it would leave every cluster without an operator.

use std::{borrow::Cow, sync::Arc};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{
    Resource,
    runtime::{events::EventType, watcher::Event},
};
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

use super::{
    decode::{Decode, Unread},
    events::Recorder,
    kept::{Keepable, Kept},
};

/// An object of the kind `K`, or what is known of one that can't be read.
#[derive(Clone, Debug)]
pub enum Watched<K> {
    /// It could be read.
    Whole(Arc<K>),
    /// It could not.
    Unreadable(Arc<Unreadable>),
}

/// An object that can't be read.
#[derive(Clone, Debug)]
pub struct Unreadable {
    pub metadata: ObjectMeta,
    /// What is in the way.
    pub unread: Unread,
    value: Value,
}

impl Unreadable {
    /// The object without the fields of its spec and status that can't be read, whole as they stand there, and what was in the way. None
    /// if it is nothing without them.
    #[must_use]
    pub fn read_partly<K: Decode>(&self) -> Option<(K, Vec<Unread>)> {
        let (mut value, mut left_out) = (self.value.clone(), Vec::new());
        loop {
            let unread = match K::decode_value(&value) {
                Ok(object) => return Some((object, left_out)),
                Err(unread) => unread,
            };
            let mut keys = unread.path.split(['.', '[']);
            let part = value.get_mut(keys.next()?).and_then(Value::as_object_mut);
            part?.remove(keys.next()?)?;
            left_out.push(unread);
        }
    }
}

impl<K> Watched<K> {
    /// The object, if it could be read.
    #[must_use]
    pub fn whole(&self) -> Option<&Arc<K>> {
        match self {
            Self::Whole(object) => Some(object),
            Self::Unreadable(_) => None,
        }
    }
}

impl<K: Resource<DynamicType = ()> + Clone> Watched<K> {
    /// The object, if it could be read. Else an Event and the log name the field; it is to be left alone until it changes.
    pub fn or_report(&self, recorder: &Recorder) -> Option<Arc<K>> {
        let unread = match self {
            Self::Whole(object) => return Some(Arc::clone(object)),
            Self::Unreadable(object) => &object.unread,
        };
        let note = format!(
            "this version of pgherd can't read {} and leaves the object alone until it is corrected: {}",
            unread.path, unread.why
        );
        recorder.publish(&self.object_ref(&()), EventType::Warning, "Unreadable", "Read", &note);
        None
    }
}

/// What a store of readable objects learns from an event. An object that can't be read is there without the fields in question, for it does
/// exist; if it is nothing without them, as it was read last.
pub fn keep_readable<K: Keepable + Clone>(event: Event<Watched<K>>, known: &Kept<K>) -> Option<Event<K>> {
    let whole = |watched: Watched<K>| match watched {
        Watched::Whole(object) => Some(Arc::unwrap_or_clone(object)),
        Watched::Unreadable(object) => {
            let Unreadable { metadata, unread, .. } = &*object;
            let name = metadata.name.as_deref().unwrap_or_default();
            let namespace = metadata.namespace.as_deref().unwrap_or_default();
            tracing::error!(kind = %K::kind(&()), namespace, name, field = unread.path, error = unread.why, "an object can't be read");
            let last = || known.get(namespace, name).map(Arc::unwrap_or_clone);
            object.read_partly().map(|(object, _)| object).or_else(last)
        }
    };
    match event {
        Event::Apply(object) => whole(object).map(Event::Apply),
        Event::Delete(object) => whole(object).map(Event::Delete),
        Event::Init => Some(Event::Init),
        Event::InitApply(object) => whole(object).map(Event::InitApply),
        Event::InitDone => Some(Event::InitDone),
    }
}

impl<'de, K: Decode> Deserialize<'de> for Watched<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut value = Value::deserialize(deserializer)?;
        // They take more memory than the object itself, and nobody reads them.
        if let Some(Value::Object(metadata)) = value.get_mut("metadata") {
            metadata.remove("managedFields");
        }
        match K::decode_value(&value) {
            Ok(object) => Ok(Self::Whole(Arc::new(object))),
            Err(unread) => {
                let metadata =
                    value.get("metadata").map(ObjectMeta::decode_value).transpose().map_err(D::Error::custom)?;
                let metadata = metadata.unwrap_or_default();
                Ok(Self::Unreadable(Arc::new(Unreadable { metadata, unread, value })))
            }
        }
    }
}

impl<K: Decode> Decode for Watched<K> {
    fn decode(json: &[u8]) -> Result<Self, Unread> {
        serde_json::from_slice(json).map_err(|error| Unread { path: ".".to_owned(), why: error.to_string() })
    }
}

impl<K: Resource + Clone> Resource for Watched<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::kind(dt)
    }

    fn group(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::group(dt)
    }

    fn version(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::version(dt)
    }

    fn plural(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::plural(dt)
    }

    fn meta(&self) -> &ObjectMeta {
        match self {
            Self::Whole(object) => object.meta(),
            Self::Unreadable(object) => &object.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match self {
            Self::Whole(object) => Arc::make_mut(object).meta_mut(),
            Self::Unreadable(object) => &mut Arc::make_mut(object).metadata,
        }
    }
}

#[cfg(test)]
mod tests;
