//! Finds out whether applications can be kept out of the source, and can work here after the move.

mod clients;
mod entry;
mod lockouts;
mod passwords;
mod privileges;
mod rules;

use pgherd_core::moving::findings::{Findings, Severity};

use self::{clients::Client, lockouts::Lockouts};
use super::Moment;
use crate::{
    MigrationError,
    copy::properties::Properties,
    hosted::rights::{self, Rights},
    servers::{plan::Plan, side::Side},
};

/// It is for the time in which this cluster follows.
pub(crate) async fn inspect(plan: &Plan<'_>, sides: [&Side; 2], moment: Moment) -> Result<Findings, MigrationError> {
    let [theirs, ours] = sides;
    let (left_out, needed): (Vec<Client>, Vec<Client>) =
        clients::observe(plan, sides).await?.into_iter().partition(|client| client.is_left_out);
    let mut found = check_login(plan, theirs, moment).await?;
    let mut lockouts = check(plan, sides, &needed).await?;
    if lockouts.has_certain() {
        // The role may be newer than the first copy, or have changed since. The move would bring that over too.
        let properties = Properties::observe([&theirs.admin, &ours.admin], &ours.names(), plan.translation()).await?;
        properties.copy(&ours.admin, &plan.declared).await?;
        lockouts = check(plan, sides, &needed).await?;
    }
    found.extend(lockouts.describe(Severity::Blocker));
    // A role that is declared here is meant to work, if only with a new password.
    let declared = Vec::from_iter(left_out.iter().filter(|it| plan.declared.role(&it.here).is_some()).cloned());
    found.extend(check(plan, sides, &declared).await?.describe(Severity::Remark));
    if !theirs.kind.shows_passwords() {
        let unseen = passwords::list_unseen(plan, sides, &needed).await?;
        found.name(Severity::Remark, "these roles lack their passwords here too, but were not seen in use", &unseen);
    }
    Ok(found)
}

async fn check(plan: &Plan<'_>, sides: [&Side; 2], clients: &[Client]) -> Result<Lockouts, MigrationError> {
    let mut lockouts = Lockouts::default();
    for client in clients {
        entry::check(plan, sides, client, &mut lockouts).await?;
    }
    privileges::check(plan, sides, clients, &mut lockouts).await?;
    Ok(lockouts)
}

/// What the migration's own login lacks for the move.
async fn check_login(plan: &Plan<'_>, theirs: &Side, moment: Moment) -> Result<Findings, MigrationError> {
    let mut blockers = Vec::new();
    if theirs.kind.needs_grants() && moment == Moment::BeforeMove {
        // A right may have been revoked since the copy, and without `pg_monitor` no client would be seen.
        let rights = Rights::observe(&theirs.admin, &theirs.names()).await?;
        blockers.extend(rights.describe(&theirs.admin).await?);
    }
    if theirs.kind.needs_grants() && plan.options().failback.is_some() {
        for (name, session) in &theirs.databases {
            blockers.extend(rights::find_foreign_owners(session, name).await?.map(Into::into));
        }
    }
    Ok(Findings::of(Severity::Blocker, blockers))
}
