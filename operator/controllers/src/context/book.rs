//! What one controller remembers of each object, and another one reads for the status. It is lost with the process, which costs only time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};

use super::lock;

/// One entry for each object, by its UID. An object that is created again under the same name starts without an entry.
#[derive(Debug)]
pub struct Book<T>(Mutex<BTreeMap<String, T>>);

impl<T> Default for Book<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Book<T> {
    /// None if there is no entry, or `look` finds nothing in it.
    pub(super) fn read<R>(&self, uid: &str, look: impl FnOnce(&T) -> Option<R>) -> Option<R> {
        lock(&self.0).get(uid).and_then(look)
    }

    /// What `look` finds in any of the entries.
    pub(super) fn collect<R>(&self, look: impl FnMut(&T) -> Option<R>) -> Vec<R> {
        lock(&self.0).values().filter_map(look).collect()
    }

    /// Changes the entry, which is made on first use.
    pub(super) fn update<R>(&self, uid: &str, change: impl FnOnce(&mut T) -> R) -> R
    where
        T: Default,
    {
        change(lock(&self.0).entry(uid.to_owned()).or_default())
    }

    pub(crate) fn forget(&self, uid: &str) {
        lock(&self.0).remove(uid);
    }

    /// Forgets all objects but these. An entry with the key `UID/part` stays as long as that UID does.
    pub(super) fn retain(&self, uids: &BTreeSet<String>) {
        lock(&self.0).retain(|key, _| uids.contains(key.split_once('/').map_or(key.as_str(), |(uid, _)| uid)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entries_of_an_object_that_is_gone_are_forgotten_with_their_parts() {
        let book = Book::<String>::default();
        for key in ["a", "a/migration", "b", "b/migration"] {
            book.update(key, |entry| *entry = key.to_owned());
        }
        book.retain(&BTreeSet::from(["a".to_owned()]));
        assert_eq!(book.collect(|entry| Some(entry.clone())), ["a", "a/migration"]);
    }
}
