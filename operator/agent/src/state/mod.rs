//! What the agent's tasks share and remember, and why a step fails. [`agent::Agent`] holds all of it.

pub mod admission;
pub mod agent;
pub mod archive;
pub(crate) mod calm;
pub mod error;
pub(crate) mod housekeeping;
pub mod load;
pub mod script_runner;
pub mod server;
pub mod settings;
pub mod source_link;
pub mod source_stream;
pub mod source_watch;
pub mod status;
pub mod timeouts;
pub mod vitals;
pub mod warming;
