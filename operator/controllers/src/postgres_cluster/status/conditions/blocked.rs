//! The condition `FailoverBlocked`.

use pgherd_core::cluster::force::is_chosen_in_vain;
use pgherd_crds::{Reason, names::keys, v1alpha1::conditions::FAILOVER_BLOCKED};

use super::{Draft, StatusInput, ready::lacks_usable_data};
use crate::condition::Status;

pub(super) fn failover_blocked(input: &StatusInput<'_>) -> Draft {
    let blocked = |reason: Reason, why: &str| Draft::new(FAILOVER_BLOCKED, Status::True, reason, why);
    // Without data there is no failover that anybody could unblock.
    if input.cluster.instances == 0 || lacks_usable_data(input) {
        return Draft::new(FAILOVER_BLOCKED, Status::False, Reason::AsExpected, "");
    }
    let found = input.executed.and_then(|executed| executed.blocked.as_ref());
    let known = input.published(FAILOVER_BLOCKED);
    let stays = |reason: &str| match Reason::parse(reason) {
        Some(Reason::NobodyAnswers) => input.is_deserted(),
        Some(Reason::QuorumMissing | Reason::RestoreWouldBeUndone | Reason::OldData) => input.waits_for_primary(),
        _ => false,
    };
    match (found, chosen_in_vain(input), known) {
        (Some(found), ..) => blocked(found.reason, &found.why),
        (None, Some(why), _) => blocked(Reason::ChosenInVain, &why),
        // An operator that has only just begun does not know yet for how long the primary has been gone.
        (None, None, Some(known)) if stays(&known.reason) => Draft::kept(known),
        _ => Draft::new(FAILOVER_BLOCKED, Status::False, Reason::AsExpected, ""),
    }
}

/// The same instance is chosen again and again and does not become primary, since nobody else can be chosen.
fn chosen_in_vain(input: &StatusInput<'_>) -> Option<String> {
    let register = input.observed.register().filter(|register| is_chosen_in_vain(register))?;
    let pod = &register.holder.as_ref()?.pod;
    (!input.primary_available()).then(|| {
        format!(
            "{pod} was chosen again because no other registered voter is eligible, but it has still not become primary. Check its \
             log, its entry in status.members and its access to the API server. The annotation {}=POD@TERM promotes another instance \
             and gives up what only {pod} has",
            keys::FORCE_PROMOTE
        )
    })
}
