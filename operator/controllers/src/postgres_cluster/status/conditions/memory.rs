//! The condition `MemorySufficient`: whether the memory guard has had to end a client lately.

use pgherd_crds::{Reason, v1alpha1::conditions::MEMORY_SUFFICIENT};

use super::{Draft, StatusInput};
use crate::condition::Status;

/// Only there while it is False.
pub(super) fn memory_sufficient(input: &StatusInput<'_>) -> Option<Draft> {
    let pods = &input.observed.pods;
    let reports = pods.iter().filter_map(|pod| Some((&pod.name, pod.status()?.health.memory_shortage.as_ref()?)));
    let texts: Vec<String> = reports.map(|(pod, what)| format!("{pod}: {what}")).collect();
    if !texts.is_empty() {
        return Some(Draft::new(MEMORY_SUFFICIENT, Status::False, Reason::MemoryShort, texts.join("; ")));
    }
    let is_unknown = pods.iter().any(|pod| pod.status().is_none() && input.is_briefly_silent(pod));
    if is_unknown { input.published(MEMORY_SUFFICIENT).map(Draft::kept) } else { None }
}
