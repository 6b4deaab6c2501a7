//! Failsafe: a primary goes on without the API server while enough of the other instances promise not to seal against its term.

pub mod ask;
pub mod give;
