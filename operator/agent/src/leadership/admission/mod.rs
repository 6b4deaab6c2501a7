//! Admission: a primary that was started again or promoted refuses clients until W voters have what it began with, and until
//! no query can use an index of another sort order.

pub mod former_primary;
pub(crate) mod indexes;
pub mod watch;
