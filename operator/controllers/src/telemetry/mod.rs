//! Logs and metrics. No secret goes into either: errors are logged as their chain of messages only.

pub mod clusters;
pub mod logs;
pub mod metrics;

pub use pgherd_protocol::causes::describe_chain as error_chain;
