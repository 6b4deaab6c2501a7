//! What lies in a bucket: tar archives in zstd frames, with an index and a manifest.

pub(crate) mod crc;
pub mod frames;
pub mod index;
pub(crate) mod linked;
pub mod manifest;
pub(crate) mod names;
pub(crate) mod spool;
pub mod tar;
