//! The WAL archive as an instance sees it: what PostgreSQL asks for, whose the archive is, what it lacks, and what of it can be restored.

mod ahead;
pub mod barrier;
pub mod client;
pub mod damaged_backups;
pub mod diverged;
pub(crate) mod fault;
pub mod feed;
pub mod feed_state;
mod fetch;
pub mod intake;
pub mod kept;
pub mod left_over;
mod look;
pub mod newer;
pub mod owner;
pub mod presence;
mod progress;
pub mod push;
pub mod put_back;
pub mod request;
pub mod shared;
pub mod socket;
pub mod state;
pub mod timeline_numbers;
pub mod unarchived;
pub mod window;
