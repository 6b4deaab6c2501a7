//! Whether the roles of `spec.roles` are there.

use pgherd_crds::v1alpha1::conditions::ROLES_CURRENT;

use super::{Draft, StatusInput, Why, why};
use crate::context::roles::Verdict;

/// None where the spec has none.
pub(super) fn roles_current(input: &StatusInput<'_>) -> Option<Draft> {
    if !input.cluster.declares_roles {
        return None;
    }
    let known = input.cluster.status.conditions.iter().find(|condition| condition.type_ == ROLES_CURRENT);
    Some(match (input.roles, known) {
        (Some(Verdict::Done(problems)), _) if problems.is_empty() => Draft::new(ROLES_CURRENT, "True", "Current", ""),
        (Some(Verdict::Done(problems)), _) => {
            let texts: Vec<String> =
                problems.iter().map(|problem| format!("{}: {}", problem.role, problem.message)).collect();
            Draft::new(ROLES_CURRENT, "False", "RoleRefused", texts.join("; "))
        }
        // They are in the data; what changed since is made once there is a primary.
        (_, Some(known)) => Draft::new(ROLES_CURRENT, &known.status, &known.reason, known.message.clone()),
        (_, None) => Draft::new(ROLES_CURRENT, "Unknown", "RolesPending", "the roles of spec.roles are not made yet"),
    })
}

/// A cluster is not ready for its applications before their roles are there.
pub(super) fn find_pending(roles: Option<&Draft>) -> Option<Why> {
    let pending = roles.filter(|draft| draft.status == "Unknown")?;
    Some(why(&pending.reason, pending.message.clone()))
}
