//! Decisions and questions that the ways of moving in from another server share.

pub mod databases;
pub mod definitions;
pub mod facts;
pub mod findings;
pub mod hosted;
pub mod ssl_mode;
