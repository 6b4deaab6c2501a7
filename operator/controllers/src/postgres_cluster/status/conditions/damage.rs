//! The condition `DataIntact`.

use pgherd_crds::{
    Reason,
    v1alpha1::{conditions::DATA_INTACT, postgres_cluster::MemberStatus},
};

use super::{Draft, StatusInput};
use crate::condition::Status;

/// Only there while an instance has counted a checksum failure. The message begins with the instance to deal with first.
pub(super) fn data_intact(input: &StatusInput<'_>, members: &[MemberStatus]) -> Option<Draft> {
    let holder = input.observed.register().and_then(|register| register.holder.as_ref());
    let is_primary = |member: &MemberStatus| holder.is_some_and(|holder| holder.pod == member.pod);
    let (mut damaged, others): (Vec<_>, Vec<_>) = members.iter().partition(|member| member.checksum_failures.is_some());
    damaged.sort_by_key(|member| !is_primary(member));
    let has_other_copy = others.iter().any(|member| input.kept() != Some(member.pod.as_str()));
    let (reason, consequence) = match (is_primary(damaged.first()?), has_other_copy) {
        (false, _) => (Reason::ReplicaDamaged, "No switchover or update makes a damaged replica the primary"),
        (true, true) => (Reason::PrimaryDamaged, "The primary is damaged, and a replica has no known damage"),
        (true, false) => (Reason::AllInstancesDamaged, "No instance is left without known damage"),
    };
    let pods: Vec<&str> = damaged.iter().map(|member| member.pod.as_str()).collect();
    let message = format!(
        "{}: pages have failed their checksum, and queries that read them fail. PostgreSQL's log names the files. {consequence}",
        pods.join(", ")
    );
    Some(Draft::new(DATA_INTACT, Status::False, reason, message))
}
