//! The data volume and the volume for WAL: their folders, their records, and their room.
//!
//! [`folders`] names every kind of folder, and is the only place that renames one. [`removal`] is the only place that deletes one, and it
//! demands a proof. The other files use these two. None of them starts or stops a server, so their callers must know that none runs.

pub mod aside;
pub mod before_restore;
pub mod durable;
mod error;
pub mod folders;
pub mod followed;
pub mod inherited;
pub mod last_wal;
pub mod lineage;
pub mod load_history;
pub mod local_state;
pub mod marker;
pub mod orphans;
pub mod pgdata;
pub mod removal;
mod room;
pub mod stored;
pub mod streamed_wal;
pub mod tablespaces;
pub mod tail_copies;
pub(crate) mod temporary;
pub mod upgrade;
pub mod upgrade_record;
pub(crate) mod usage;
pub mod wal;
pub mod wal_dir;
pub mod wal_scan;

pub use self::{
    error::VolumeError,
    room::{describe_full, has_room_for_another, is_wal_volume_scarce, observe_room, observe_scarcity, validate_room},
};
