//! What all other folders build on: who this instance is, where its files are, its clock, and the status that it shows.

pub(crate) mod allocator;
pub mod clock;
pub mod end_signals;
pub mod file_work;
pub mod identity;
pub mod inquiry;
pub mod layout;
pub(crate) mod os;
pub mod runtime;
pub mod status_board;
pub mod tasks;

pub use pgherd_protocol::causes;
