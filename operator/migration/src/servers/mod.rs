//! What all phases share: how both servers are reached, what the migration has put into them, and which of them takes the writes.

pub(super) mod access;
pub(super) mod barrier;
pub(super) mod journal;
pub(super) mod kind;
pub(super) mod leader;
pub(super) mod link;
pub(super) mod objects;
pub(super) mod pair;
pub(super) mod plan;
pub(super) mod records;
pub(super) mod side;
pub(super) mod statements;
pub(super) mod subscription;
pub(super) mod table;
pub(super) mod version;
