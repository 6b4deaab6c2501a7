//! Work on WAL files that PostgreSQL has not asked for yet, by their names.

use std::collections::BTreeMap;

use tokio_util::task::AbortOnDropHandle;

/// The tasks that were begun for one purpose `P`, such as a place in a store. A task that is forgotten is aborted.
#[derive(Debug)]
pub(super) struct Ahead<P, T> {
    purpose: Option<P>,
    tasks: BTreeMap<String, AbortOnDropHandle<T>>,
}

impl<P, T> Default for Ahead<P, T> {
    fn default() -> Self {
        Self { purpose: None, tasks: BTreeMap::new() }
    }
}

impl<P: PartialEq, T: Send + 'static> Ahead<P, T> {
    /// Forgets all tasks if they were begun for another purpose.
    pub(super) fn turn_to(&mut self, purpose: P) -> &mut Self {
        if self.purpose.as_ref() != Some(&purpose) {
            *self = Self { purpose: Some(purpose), tasks: BTreeMap::new() };
        }
        self
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.tasks.contains_key(name)
    }

    pub(super) fn count(&self) -> usize {
        self.tasks.len()
    }

    /// The task for this name, if there is one. Whoever takes it waits for it.
    pub(super) fn take(&mut self, name: &str) -> Option<AbortOnDropHandle<T>> {
        self.tasks.remove(name)
    }

    pub(super) fn begin(&mut self, name: String, work: impl Future<Output = T> + Send + 'static) {
        self.tasks.insert(name, AbortOnDropHandle::new(tokio::spawn(work)));
    }

    /// Forgets the tasks for all other names, and begins those that are missing among the first `width` names.
    pub(super) fn go_on_with<F>(&mut self, names: &[String], width: usize, mut work: impl FnMut(String) -> F)
    where
        F: Future<Output = T> + Send + 'static,
    {
        self.tasks.retain(|name, _| names.contains(name));
        for name in names.iter().take(width) {
            if !self.has(name) {
                self.begin(name.clone(), work(name.clone()));
            }
        }
    }

    pub(super) fn forget(&mut self) {
        self.tasks.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    #[tokio::test]
    async fn what_was_begun_goes_on_and_what_is_not_wanted_any_more_ends() {
        let begun = Arc::new(Mutex::new(Vec::new()));
        let work = |name: String| {
            begun.lock().unwrap().push(name.clone());
            let held = Arc::clone(&begun);
            async move {
                let _held = held;
                if name == "b" { name } else { std::future::pending().await }
            }
        };
        let mut ahead = Ahead::default();
        ahead.turn_to(1).go_on_with(&["a", "b"].map(str::to_owned), 2, work);
        ahead.turn_to(1).go_on_with(&["b", "c", "d"].map(str::to_owned), 2, work);
        assert_eq!(*begun.lock().unwrap(), ["a", "b", "c"]);
        assert!(ahead.take("a").is_none());
        assert_eq!(ahead.take("b").unwrap().await.unwrap(), "b");
        assert_eq!((ahead.count(), ahead.turn_to(2).count()), (1, 0));
        // All tasks are gone, and with them what they held.
        while Arc::strong_count(&begun) > 1 {
            tokio::task::yield_now().await;
        }
    }
}
