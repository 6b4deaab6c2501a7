//! Publishes Events, and logs each new one. What is worth one is decided by each controller; here, what becomes of one that is like an earlier one: the same words
//! again are counted on the Event that has them, other words get an Event of their own, and too many of a kind are only counted.

use std::sync::{Arc, Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{
    api::{
        core::v1::ObjectReference,
        events::v1::{Event, EventSeries},
    },
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::api::{ObjectMeta, PostParams};
pub use kube::runtime::events::EventType;
use pgherd_core::{message::Message, stored_time::has_passed};
use tokio::sync::mpsc;
use tokio_util::task::{TaskTracker, task_tracker::TaskTrackerToken};

use super::client::ApiClient;
use crate::{clock::Clock, telemetry::error_chain};

/// The API server refuses longer notes.
const MAX_NOTE_BYTES: usize = 1024;
/// What was told longer ago is told anew.
const REMEMBERED: SignedDuration = SignedDuration::from_mins(10);
/// So many Events with different words an object gets for one reason in that time.
const MAX_OF_A_KIND: usize = 10;
/// So many Events can wait for a slow API server. Further ones are only logged.
const QUEUE: usize = 1_024;

/// Queues Events for one task that writes them, and remembers the latest. Clones share the queue and the memory.
#[derive(Clone)]
pub struct Recorder {
    queue: mpsc::Sender<Queued>,
    unwritten: TaskTracker,
    clock: Clock,
    told: Arc<Mutex<Vec<Told>>>,
}

/// An Event that waits to be written.
struct Queued {
    about: ObjectReference,
    told: Told,
    type_: EventType,
    action: String,
    _unwritten: TaskTrackerToken,
}

/// An Event that was published.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Told {
    /// The UID of the object that it is about, and its reason.
    kind: (Option<String>, String),
    note: String,
    /// The Event's own name.
    name: String,
    count: i32,
    last: Timestamp,
}

impl Recorder {
    /// Publishes in the name of this pod.
    #[must_use]
    pub fn new(client: ApiClient, pod: &str, clock: Clock) -> Self {
        let (queue, mut queued) = mpsc::channel::<Queued>(QUEUE);
        let recorder = Self { queue, unwritten: TaskTracker::new(), clock, told: Arc::default() };
        let (pod, all) = (pod.to_owned(), Arc::clone(&recorder.told));
        // The task ends with the last clone.
        drop(tokio::spawn(async move {
            while let Some(event) = queued.recv().await {
                if let Err(error) = event.write(&client, &pod).await {
                    give_up(&all, &event.told, &error_chain(&error));
                }
            }
        }));
        recorder
    }

    /// One Event about `about`. `reason` is one word in CamelCase; `action` says what the operator was doing. A failure to
    /// publish is logged and nothing more: no decision waits for an Event.
    pub fn publish(&self, about: &ObjectReference, type_: EventType, reason: &str, action: &str, note: &str) {
        let note = render_note(note);
        let now = self.clock.now().wall;
        // Two Events can come within one tick of the clock.
        let name = format!(
            "{}.{:x}{:x}",
            about.name.as_deref().unwrap_or("pgherd"),
            now.as_nanosecond(),
            self.unwritten.len()
        );
        let kind = (about.uid.clone(), reason.to_owned());
        let told = tell(&mut self.told.lock().unwrap_or_else(PoisonError::into_inner), kind, note.clone(), name, now);
        if told.count == 1 || told.note != note {
            log(about, type_, reason, &note);
        }
        let event =
            Queued { about: about.clone(), told, type_, action: action.to_owned(), _unwritten: self.unwritten.token() };
        if let Err(refused) = self.queue.try_send(event) {
            give_up(&self.told, &refused.into_inner().told, "too many events wait for the API server");
        }
    }

    /// Returns when no Event waits any more.
    pub async fn flush(&self) {
        self.unwritten.close();
        self.unwritten.wait().await;
    }
}

/// Forgets an Event that may not exist, so that no repetition is counted on it.
fn give_up(all: &Mutex<Vec<Told>>, told: &Told, error: &str) {
    tracing::warn!(reason = told.kind.1, error, "failed to publish an event");
    all.lock().unwrap_or_else(PoisonError::into_inner).retain(|other| other.name != told.name);
}

impl Queued {
    async fn write(&self, client: &ApiClient, pod: &str) -> kube::Result<()> {
        let Self { about, told, type_, action, .. } = self;
        let namespace = about.namespace.as_deref().unwrap_or("default");
        let time = MicroTime(told.last);
        if told.count > 1 {
            let series = EventSeries { count: told.count, last_observed_time: time };
            let patch = serde_json::json!({"series": series});
            return client.merge::<Event>(namespace, &told.name, patch).await.map(drop);
        }
        let type_ = match type_ {
            EventType::Normal => "Normal",
            EventType::Warning => "Warning",
        };
        let event = Event {
            metadata: ObjectMeta {
                name: Some(told.name.clone()),
                namespace: Some(namespace.to_owned()),
                ..ObjectMeta::default()
            },
            event_time: Some(time),
            regarding: Some(about.clone()),
            reason: Some(told.kind.1.clone()),
            note: Some(told.note.clone()),
            type_: Some(type_.to_owned()),
            action: Some(action.clone()),
            reporting_controller: Some("pgherd".to_owned()),
            reporting_instance: Some(pod.to_owned()),
            ..Event::default()
        };
        client.create(&event, &PostParams::default()).await.map(drop)
    }
}

/// Kubernetes deletes an Event after an hour, and the log keeps the story.
fn log(about: &ObjectReference, type_: EventType, reason: &str, note: &str) {
    let (kind, namespace, name) = (about.kind.as_deref(), about.namespace.as_deref(), about.name.as_deref());
    match type_ {
        EventType::Normal => tracing::info!(reason, kind, namespace, name, "{note}"),
        EventType::Warning => tracing::warn!(reason, kind, namespace, name, "{note}"),
    }
}

/// Which Event tells this: an earlier one, counted once more, or a new one with this name.
fn tell(all: &mut Vec<Told>, kind: (Option<String>, String), note: String, name: String, now: Timestamp) -> Told {
    all.retain(|told| !has_passed(REMEMBERED, told.last, now));
    let of_kind = all.iter().filter(|told| told.kind == kind).count();
    let same = all.iter().position(|told| told.kind == kind && told.note == note);
    let latest = || all.iter().rposition(|told| told.kind == kind);
    let again = same.or_else(|| latest().filter(|_| of_kind >= MAX_OF_A_KIND));
    if let Some(told) = again.and_then(|at| all.get_mut(at)) {
        told.count = told.count.saturating_add(1);
        told.last = now;
        return told.clone();
    }
    let told = Told { kind, note, name, count: 1, last: now };
    all.push(told.clone());
    told
}

/// One line, because `kubectl get events` shows no more. A command is left out unless all of it fits.
fn render_note(text: &str) -> String {
    let Message { prose: mut note, commands } = Message::parse(text);
    if note.len() > MAX_NOTE_BYTES {
        note.truncate(note.floor_char_boundary(MAX_NOTE_BYTES - '…'.len_utf8()));
        note.push('…');
    }
    for command in commands {
        let longer = format!("{}. Command: `{command}`", note.trim_end_matches(['.', ':']));
        if longer.len() <= MAX_NOTE_BYTES {
            note = longer;
        }
    }
    note
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn kind(reason: &str) -> (Option<String>, String) {
        (Some("uid".to_owned()), reason.to_owned())
    }

    /// Tells it at this second; the new Event would be named after it.
    fn told(all: &mut Vec<Told>, reason: &str, note: &str, second: i64) -> (String, i32) {
        let told = tell(all, kind(reason), note.to_owned(), second.to_string(), at(second));
        (told.name, told.count)
    }

    #[test]
    fn other_words_get_an_event_of_their_own_and_the_same_words_are_counted() {
        let mut all = Vec::new();
        assert_eq!(told(&mut all, "SwitchedOver", "a took over from b", 1), ("1".into(), 1));
        assert_eq!(told(&mut all, "SwitchedOver", "b took over from a", 2), ("2".into(), 1));
        assert_eq!(told(&mut all, "SwitchedOver", "a took over from b", 3), ("1".into(), 2));
        assert_eq!(told(&mut all, "Stalled", "a took over from b", 4), ("4".into(), 1));
    }

    #[test]
    fn what_was_told_long_ago_is_told_anew() {
        let mut all = Vec::new();
        told(&mut all, "Ready", "3 instances serve", 1);
        assert_eq!(told(&mut all, "Ready", "3 instances serve", 601), ("601".into(), 1));
        assert_eq!(all.len(), 1, "nothing is remembered for ever");
    }

    #[test]
    fn too_many_of_a_kind_are_counted_on_the_latest() {
        let mut all = Vec::new();
        for second in 1..=10 {
            assert_eq!(told(&mut all, "PrimaryUnavailable", &format!("try {second}"), second).1, 1);
        }
        assert_eq!(told(&mut all, "PrimaryUnavailable", "try 11", 11), ("10".into(), 2));
        assert_eq!(told(&mut all, "Stalled", "something else", 12).1, 1);
    }

    #[test]
    fn a_note_is_one_line_and_has_no_half_command() {
        let text = format!("it waits.\nkubectl patch {}\nkubectl get pgc", "x".repeat(MAX_NOTE_BYTES));
        assert_eq!(render_note(&text), "it waits. Command: `kubectl get pgc`");
    }
}
