//! Applies the account of a cluster's backup Jobs.

use super::build::Account;
use crate::{
    context::Context,
    kubernetes::apply::{AppliedObjects, Applier, ApplyError},
};

/// Field manager of everything that this controller applies.
pub(super) const FIELD_MANAGER: &str = "pgherd/backup";

/// Applies the account anew for each attempt: the API server stores an apply without a change as none.
pub async fn apply_account(context: &Context, cluster_uid: &str, account: &Account) -> Result<(), ApplyError> {
    let (Account { account, role, binding }, Context { client, stores, .. }) = (account, context);
    let now_ms = context.clock.now().monotonic_ms;
    let applier = Applier { client, field_manager: FIELD_MANAGER, owner_uid: cluster_uid, now_ms };
    let memory = &mut AppliedObjects::default();
    applier.apply(&stores.accounts, account, memory).await?;
    applier.apply(&stores.roles, role, memory).await?;
    applier.apply(&stores.role_bindings, binding, memory).await.map(drop)
}
