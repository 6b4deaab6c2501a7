//! Whether the roles of `spec.roles` are there: as the spec has them now, and in the data of this term.

use pgherd_core::{
    message::{join_findings, name_some},
    postgres::roles::RoleProblem,
};
use pgherd_crds::{Reason, v1alpha1::conditions::ROLES_CURRENT};

use super::{Draft, StatusInput, Why};
use crate::{
    condition::Status,
    context::roles::{AWAITS_MIGRATION, RolesVerdict},
};

/// None where the spec has no roles and the application's own is fine.
pub(super) fn roles_current(input: &StatusInput<'_>) -> Option<Draft> {
    let cluster = input.cluster;
    let term = input.observed.register().map(|register| register.term.0);
    let found = input.roles.filter(|found| found.roles == cluster.roles && found.term == term);
    // It outlasts a restart of the operator, and a primary that does not answer.
    let known = input.published(ROLES_CURRENT).filter(|known| {
        known.status != Status::Unknown
            && known.observed_generation == Some(cluster.generation)
            && cluster.status.term == term
    });
    let pending = |message: String| Draft::new(ROLES_CURRENT, Status::Unknown, Reason::RolesPending, message);
    let waits = "waiting for the primary to apply spec.roles";
    let draft = match (found.map(|found| (&found.verdict, &found.missing_secrets)), known) {
        (Some((RolesVerdict::Done(problems), missing_secrets)), _) => describe(problems, missing_secrets),
        (_, Some(known)) => Draft::kept(known),
        (Some((RolesVerdict::Pending(why) | RolesVerdict::OnStandby { message: why, .. }, _)), None) => {
            pending(format!("{waits}: {why}"))
        }
        (None, None) => pending(waits.to_owned()),
    };
    (!cluster.roles.is_empty() || draft.is(ROLES_CURRENT, Status::False)).then_some(draft)
}

fn describe(problems: &[RoleProblem], missing_secrets: &[String]) -> Draft {
    let findings = join_findings(problems.iter().map(|problem| format!("{}: {}", problem.role, problem.message)));
    match (problems, missing_secrets) {
        ([], _) => Draft::new(ROLES_CURRENT, Status::True, Reason::Current, ""),
        _ if problems.iter().all(|problem| problem.last_declarer.is_some()) => {
            Draft::new(ROLES_CURRENT, Status::False, Reason::RightsRemain, findings)
        }
        (_, []) => Draft::new(ROLES_CURRENT, Status::False, Reason::RoleRefused, findings),
        _ => {
            let message = format!("there is no Secret {} yet; {findings}", name_some(missing_secrets));
            Draft::new(ROLES_CURRENT, Status::False, Reason::RoleSecretMissing, message)
        }
    }
}

/// A cluster is not ready before its applications have their roles and Secrets. A suspended one would wait for ever.
pub(super) fn find_pending(input: &StatusInput<'_>, roles: Option<&Draft>) -> Option<Why> {
    let roles = roles?;
    // A migration can take hours to begin, and no application uses its databases before the cutover.
    let waits =
        roles.reason == Reason::RolesPending && !input.cluster.suspended && !roles.message.ends_with(AWAITS_MIGRATION);
    (waits || roles.reason == Reason::RoleSecretMissing).then(|| roles.why())
}
