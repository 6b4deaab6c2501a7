//! Makes the agent give large buffers back to the system.
//!
//! Once a buffer of a WAL segment's size was freed, glibc keeps all later ones for reuse. An idle agent would then hold 100 MiB after a
//! backlog. A fixed threshold prevents that, and glibc reads it only from the environment of a process that starts.

use std::env::var_os;

/// From this many bytes on, each buffer is mapped and unmapped by itself.
const THRESHOLD: (&str, &str) = ("MALLOC_MMAP_THRESHOLD_", "1048576");
/// Says that the threshold is pgherd's, and not from `spec.env`.
const IS_OWN: (&str, &str) = ("PGHERD_SETS_MALLOC", "1");

/// The variables that the supervisor adds for the agent. A user's own value stays.
pub(crate) fn list_for_agent() -> Vec<(&'static str, &'static str)> {
    if var_os(THRESHOLD.0).is_some() { Vec::new() } else { vec![THRESHOLD, IS_OWN] }
}

/// The names of those variables. PostgreSQL must not inherit them, because its queries are faster if they reuse their buffers.
pub(crate) fn list_added() -> Vec<&'static str> {
    if var_os(IS_OWN.0).is_some() { vec![THRESHOLD.0, IS_OWN.0] } else { Vec::new() }
}
