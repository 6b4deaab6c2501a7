//! Failsafe: a primary goes on without the API server while enough of the other instances acknowledge its term, and so don't seal against it.

pub mod ask;
pub mod give;
