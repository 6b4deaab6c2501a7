//! The logical messages with which the plugin says in the WAL how far a loss is undone. Pure.

use pgherd_core::postgres::lsn::Lsn;

use crate::{headers::xlog::MESSAGE_AT, wal::Cursor};

/// The prefix of the logical message with which the plugin marks the transaction of an undo. The message is the undone position.
const UNDO_PREFIX: &[u8] = b"pgherd.undo\0";
/// This follows the position if the undo has left damage.
const PARTLY: &str = " partly";
/// This follows the position if the undo was taken back.
const TAKEN_BACK: &str = " taken back";

/// The transaction undoes the entry or burst with the position `lsn`.
#[derive(Clone, Copy, Debug)]
pub(super) struct UndoMark {
    pub(super) database: u32,
    pub(super) lsn: Lsn,
    pub(super) extent: Extent,
}

/// How far a loss is undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    Whole,
    /// The undo has left damage.
    Partly,
    TakenBack,
}

/// Reads an `xl_logical_message`, if an undo has written it.
pub(super) fn read_undo_mark(message: &[u8]) -> Option<UndoMark> {
    let text = str::from_utf8(message.get(MESSAGE_AT..)?.strip_prefix(UNDO_PREFIX)?).ok()?;
    let (position, extent) = match (text.strip_suffix(PARTLY), text.strip_suffix(TAKEN_BACK)) {
        (Some(position), _) => (position, Extent::Partly),
        (_, Some(position)) => (position, Extent::TakenBack),
        (None, None) => (text, Extent::Whole),
    };
    Some(UndoMark { database: Cursor(message).u32()?, lsn: position.parse().ok()?, extent })
}
