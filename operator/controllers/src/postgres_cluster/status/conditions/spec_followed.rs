//! The condition `SpecFollowed`: settings that have no effect, or not yet.

use pgherd_core::{agent_api::Feature, postgres::hba::list_changed_rules};
use pgherd_crds::{Reason, v1alpha1::conditions::SPEC_FOLLOWED};

use super::{Draft, StatusInput, name_some, of_problems, pooler::find_refused_mode, replicas::find_ignored_limit};
use crate::condition::Status;

/// Only there while it is False. The first finding gives the reason, and the message has all of them.
pub(super) fn spec_followed(input: &StatusInput<'_>) -> Option<Draft> {
    let findings = [
        of_problems(SPEC_FOLLOWED, &input.applied.warnings),
        find_refused_mode(input),
        find_changing_rules(input),
        find_ignored_limit(input),
        of_problems(SPEC_FOLLOWED, &input.cluster.list_warnings()),
    ];
    findings
        .into_iter()
        .flatten()
        .reduce(|all, next| Draft { message: format!("{}; {}", all.message, next.message), ..all })
}

fn find_changing_rules(input: &StatusInput<'_>) -> Option<Draft> {
    let statuses = input.observed.pods.iter().filter_map(|pod| pod.status());
    let pods: Vec<String> = statuses.filter(|it| !it.supports(Feature::HbaForms)).map(|it| it.pod.clone()).collect();
    let rules = list_changed_rules(&input.cluster.hba, input.cluster.superuser_clients);
    let rules: Vec<String> = rules.iter().map(|index| format!("spec.postgresql.pgHba[{index}]")).collect();
    let message = format!(
        "these rules change who can log in at the next restart of {}, because groups, lists and keywords then take effect, and rules \
         apply to the superuser: {}",
        name_some(&pods),
        rules.join(", ")
    );
    (!pods.is_empty() && !rules.is_empty())
        .then(|| Draft::new(SPEC_FOLLOWED, Status::False, Reason::RulesAwaitRestart, message))
}
