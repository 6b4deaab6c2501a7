//! The condition `SoleWriter`: a demoted cluster serves again, and only the user can know that its standby does not serve too.

use pgherd_core::agent_api::TokenState;
use pgherd_crds::{Reason, v1alpha1::conditions::SOLE_WRITER};

use super::{Draft, StatusInput};
use crate::{
    condition::Status,
    postgres_cluster::decide::demoted_restart::{DemotedRestart, list_token_states},
};

/// Only there until the user has dismissed it.
pub(super) fn sole_writer(input: &StatusInput<'_>) -> Option<Draft> {
    let restart = DemotedRestart::of(input.cluster, input.observed)?;
    if !restart.has_begun || restart.is_accepted() || input.cluster.standby.is_some() {
        return None;
    }
    let risk = match restart.used_by {
        Some(standby) => format!("The standby {standby} was promoted, so both sides take writes. Stop one of them. If this one stays"),
        None => "pgherd can't know whether a standby was promoted with its token. If one was, both sides take writes. If none was".to_owned(),
    };
    let mut message =
        format!("this cluster was demoted, and has started again. {risk}, annotate {}", restart.name_annotation());
    if let Some(TokenState::Unknown(why)) = list_token_states(input.observed).next() {
        message.push_str(&format!(". The token could not be taken back in the archive: {why}"));
    }
    Some(Draft::new(SOLE_WRITER, Status::False, Reason::RetirementUndone, message))
}
