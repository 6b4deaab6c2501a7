//! The WAL archive: one object per file, create-only. Segments are one zstd frame each, `.history` files are plain. Where there
//! are recipients a segment is an age file of another name; readers know both, so encryption can begin and end at any segment.
//!
//! A push is done when the store acknowledged it; a file is absent only when the store said so. No WAL is ever
//! overwritten or deleted here.

mod ahead;
mod blocks;
mod body;
mod chain;
mod cursor;
mod downloads;
mod end;
mod error;
mod event;
mod fetch;
mod gaps;
mod history;
mod image;
mod listing;
mod name;
mod new_commits;
mod newest;
mod object;
mod open_transactions;
mod owner;
mod pace;
pub(crate) mod position;
mod prepared;
mod push;
mod record_end;
mod records;
mod rival;
mod room;
mod segment;
mod spool;
mod succession;
mod takeover;
mod timeline_switch;
mod uploads;

pub use blocks::{Block, RecordHeader, RelationFile, WholeRecord};
pub(crate) use chain::WalChain;
pub use chain::begins_with_reset;
pub use cursor::Cursor;
pub use downloads::Downloads;
pub use end::WalEnd;
pub(crate) use end::{Flaw, Halt};
pub use error::WalError;
pub(crate) use event::creates_tablespace;
pub use event::{Event, EventKind, last_commit, last_time};
pub use fetch::{Delivery, FetchOutcome, PARTIAL_PREFIX, fetch, fetch_along, place, read};
pub(crate) use gaps::Files;
pub use gaps::{decide_needed, missing_segments};
pub use history::{PLACEHOLDER, names_restore, render_restore};
pub(crate) use listing::WalListing;
pub use name::{WalName, segment_name, segment_names};
pub use new_commits::CommitSearch;
pub use newest::find_archive_end;
pub use object::is_archived;
pub(crate) use open_transactions::OpenTransactions;
pub(crate) use owner::list_origins;
pub use owner::{
    Claimant, OWNER_NAME, Owner, OwnerError, claim_archive, find_first_timeline, find_origin, new_origin, read_owner,
    refuse_used, render_origin, validate_owner,
};
pub use push::{Destination, PushOutcome, Uploader, push};
pub use record_end::find_record_end;
pub(crate) use records::Damage;
pub use records::{Record, RecordReader, last_record};
pub use rival::{Rival, VolumeWal, find_rival};
pub use room::UploadRoom;
pub use spool::Spool;
pub use succession::OwnWal;
pub use takeover::{Actor, replace_owner};
pub use timeline_switch::cut_at_switch;
pub use uploads::Uploads;
#[cfg(test)]
pub(crate) use {
    blocks::tests::build_record,
    records::tests::{segment_with, sign},
};

pub use crate::headers::page::PAGE_BYTES;
