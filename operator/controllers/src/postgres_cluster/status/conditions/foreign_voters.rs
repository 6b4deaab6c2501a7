//! The condition `VotersGenuine`: whether a client has posed as an instance lately.

use pgherd_crds::{Reason, v1alpha1::conditions::VOTERS_GENUINE};

use super::{Draft, StatusInput};
use crate::condition::Status;

/// Only there while it is False.
pub(super) fn voters_genuine(input: &StatusInput<'_>) -> Option<Draft> {
    let (pod, what) =
        input.observed.pods.iter().find_map(|pod| Some((&pod.name, pod.status()?.health.foreign_voter.as_ref()?)))?;
    Some(Draft::new(VOTERS_GENUINE, Status::False, Reason::ForeignVoter, format!("{pod}: {what}")))
}
