//! Certificates and plain listeners. Nothing here knows what is asked or answered.

pub mod plain;
pub mod reach;
pub mod tls;
