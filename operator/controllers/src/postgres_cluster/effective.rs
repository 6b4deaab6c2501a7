//! The spec in force, which is not always the one that the user wrote. Pure.
//!
//! | when | what a reconcile follows |
//! |---|---|
//! | a rollout was stopped | the fields that the instances ran with before: [`put_back()`] |
//! | the spec is invalid | the *last valid spec*, with the user's present [`requests`]: [`decide_spec`] |
//! | an upgrade or a scale-down has to wait | the image and the instances that the cluster has: [`fit_to_cluster`] |
//! | an agent is outdated, and the spec names no mode | the mode that the cluster has: [`fit_to_cluster`] |
//! | the rollback of an upgrade has no [`LossConsent`] | the version and the image that the cluster has: [`fit_to_cluster`] |
//!
//! The last valid spec keeps failovers working, and is never applied. A withdrawn request always counts, and a restore, an upgrade or a demotion
//! begins only from a valid spec. [`Limits`] says which other actions wait.

mod held;
mod limits;
mod loss_consent;
#[cfg(test)]
mod loss_consent_tests;
mod put_back;
mod requests;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use pgherd_crds::PostgresCluster;

#[cfg(test)]
pub(super) use self::held::{hold_back, keep_instances};
use self::requests::follow_requests;
pub use self::{held::fit_to_cluster, limits::Limits, loss_consent::LossConsent, put_back::put_back};
use super::validate::{InvalidSpec, Problem, References, ValidatedCluster, refuse_unread, validate_cluster};
use crate::settings::ImageMap;

/// What the spec in force follows from.
pub struct SpecFacts<'a> {
    /// The object as the user wrote it.
    pub object: &'a PostgresCluster,
    /// The fields that could not be read, and are therefore absent from `object`.
    pub unread: &'a [Problem],
    /// The objects that the spec names, and that do not exist.
    pub missing: &'a [Problem],
    pub references: &'a References,
    pub images: &'a ImageMap,
    /// None after a restart of the operator.
    pub last_valid: Option<&'a ValidatedCluster>,
}

/// The spec that a reconcile follows.
#[derive(Debug)]
pub struct SpecInForce {
    pub cluster: ValidatedCluster,
    /// What is wrong with the user's spec, if `cluster` is the last valid spec.
    pub problems: Option<String>,
}

/// Works out the spec in force.
///
/// # Errors
/// [`InvalidSpec`], if the spec is invalid and nothing can stand in for it.
pub fn decide_spec(facts: &SpecFacts<'_>) -> Result<SpecInForce, InvalidSpec> {
    let followed = put_back(facts.object);
    let is_put_back = matches!(followed, Cow::Owned(_));
    let validated = validate_cluster(&followed, facts.references, facts.images);
    let validated = validated.map(|cluster| ValidatedCluster { is_put_back, ..cluster });
    let invalid = match refuse_unread(validated, [facts.unread, facts.missing].concat()) {
        Ok(cluster) => return Ok(SpecInForce { cluster, problems: None }),
        Err(invalid) => invalid,
    };
    // Without a last valid spec, the valid part of the present one has to do.
    let Some(last_valid) = facts.last_valid.or(invalid.watchable.as_deref()).cloned() else { return Err(invalid) };
    Ok(SpecInForce {
        cluster: follow_requests(last_valid, &followed, facts.unread),
        problems: Some(invalid.to_string()),
    })
}
