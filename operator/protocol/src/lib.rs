//! What the operator and the agents must do alike, and what needs more than `pgherd-core` may use: TLS, HTTP or the Lease's type.
//!
//! It lies below the agent and the controllers, so that neither depends on the other.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod causes;
pub mod client;
pub mod lease;
pub mod queries;
pub mod scripts;
pub mod trust;
