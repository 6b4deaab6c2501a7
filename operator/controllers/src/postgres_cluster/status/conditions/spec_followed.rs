//! The condition `SpecFollowed`: settings that have no effect, or not yet.

use pgherd_core::message::join_findings;
use pgherd_crds::v1alpha1::conditions::SPEC_FOLLOWED;

use super::{Draft, StatusInput, of_problems, pooler::find_refused_mode};

/// Only there while it is False. The first finding gives the reason, and the message has all of them.
pub(super) fn spec_followed(input: &StatusInput<'_>) -> Option<Draft> {
    let findings = [
        of_problems(SPEC_FOLLOWED, &input.applied.warnings),
        find_refused_mode(input),
        of_problems(SPEC_FOLLOWED, &input.cluster.list_warnings()),
    ];
    findings
        .into_iter()
        .flatten()
        .reduce(|all, next| Draft { message: join_findings([&all.message, &next.message]), ..all })
}
