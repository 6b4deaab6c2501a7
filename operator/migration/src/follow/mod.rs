//! The phase in which one server follows the other: what keeps the stream of changes working, and what watches it.

pub(super) mod failures;
pub(super) mod follower_writes;
pub(super) mod guard;
pub(super) mod suspension;
