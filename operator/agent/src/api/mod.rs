//! The HTTPS API of an instance, its probes, and what answers the longer requests.

pub mod local_backup;
pub mod probes;
pub mod restore_check;
pub mod roles;
pub mod server;
