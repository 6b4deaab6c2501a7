//! Admission: a primary that was started again or promoted refuses clients until W voters have what it began with.

pub mod former_primary;
pub mod watch;
