//! Pure decisions of pgherd: who may be primary, which backup a replica is built from, what is kept, when a schedule runs.
//!
//! Nothing in this crate talks to Kubernetes, PostgreSQL, a clock or the environment: `now` is an argument and what
//! could not be reached is data. That is what lets a property test or a model check drive every decision.
#![forbid(unsafe_code)]

pub mod agent_api;
pub mod backup;
pub mod cluster;
pub mod load;
pub mod message;
pub mod moving;
pub mod pooling;
pub mod postgres;
pub mod quantity;
pub mod relay;
pub mod stored_time;
pub mod text_file;
pub mod watchdog;
