//! Measures where the time of a fault goes. The times are only printed, and never judged.

use std::{
    fmt,
    time::{Duration, Instant},
};

/// The phases that have ended, in their order.
pub(crate) struct Phases {
    last_end: Instant,
    ended: Vec<(&'static str, Duration)>,
}

impl Phases {
    pub(crate) fn begin() -> Self {
        Self { last_end: Instant::now(), ended: Vec::new() }
    }

    /// Names the time since the end of the last phase.
    pub(crate) fn end(&mut self, name: &'static str) {
        self.ended.push((name, self.last_end.elapsed()));
        self.last_end = Instant::now();
    }
}

impl fmt::Display for Phases {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each: Vec<_> = self.ended.iter().map(|(name, time)| format!("{name} {:.1}", time.as_secs_f64())).collect();
        write!(formatter, "seconds: {}", each.join(", "))
    }
}
