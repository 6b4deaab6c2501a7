//! Certificates, the HTTPS client and plain listeners. Nothing here knows what is asked or answered.

pub mod client;
pub mod plain;
pub mod tls;
pub mod trust;
