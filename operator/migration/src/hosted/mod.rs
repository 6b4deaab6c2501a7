//! What differs if the migration's login is no superuser on the source, as on a hosted service. [`crate::servers::kind`] says when it applies.

pub(super) mod drift;
pub(super) mod dump;
pub(super) mod former_role;
pub(super) mod grants;
pub(super) mod rights;
pub(super) mod slots;
