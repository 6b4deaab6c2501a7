//! The HTTPS API of an instance and its client, and what answers the longer requests.

pub mod client;
pub mod local_backup;
pub mod plain;
pub mod probes;
pub mod restore_check;
pub mod roles;
pub mod server;
pub mod tls;
pub mod trust;
