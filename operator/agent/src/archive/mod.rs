//! The WAL archive as an instance sees it: what PostgreSQL asks for, whose the archive is, what it lacks, and what of it can be restored.

pub mod barrier;
pub mod client;
pub mod diverged;
pub mod feed;
mod fetch;
pub mod kept;
pub mod left_over;
mod lost;
mod lost_tail;
pub mod newer;
pub mod owed;
pub mod owner;
pub mod presence;
pub mod push;
pub mod put_back;
mod reset;
mod rival;
mod scan;
pub mod shared;
pub mod socket;
mod tail;
pub mod timeline_numbers;
mod upload;
pub mod window;
pub mod witness;
