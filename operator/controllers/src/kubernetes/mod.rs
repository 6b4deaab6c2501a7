//! The only generic pieces that talk to the API server or to agents.

pub mod agent_client;
pub mod answers;
pub mod apply;
pub mod cache;
pub mod changes;
pub mod client;
pub mod cluster_feed;
pub mod connection;
pub mod decode;
pub mod events;
pub mod kept;
pub mod nodes;
pub mod owner;
pub mod pins;
pub mod primary;
pub mod refusals;
pub mod register;
pub mod relay;
pub mod resources;
pub mod scope;
pub mod short_hash;
pub mod values;
pub mod watched;
