//! `spec.outsideReplica`.

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::ReplicaLogin,
    postgres::{
        hba::is_cidr,
        roles::{is_superuser, why_reserved},
    },
};
use pgherd_crds::PostgresClusterSpec;

use super::Problems;

const FIELD: &str = "spec.outsideReplica";

pub(super) fn validate_outside_replica(
    spec: &PostgresClusterSpec,
    parameters: &BTreeMap<String, String>,
    problems: &mut Problems,
) -> Option<ReplicaLogin> {
    let replica = spec.outside_replica.clone()?;
    let (role, address) = (replica.role, replica.address.filter(|address| address != "all"));
    let fault = if is_superuser(&role) || why_reserved(&role).is_some() {
        Some("is reserved: give the replica a role of its own")
    } else if role.starts_with('/') || role.contains(|letter: char| letter == '"' || letter.is_control()) {
        Some("must not begin with a slash, or have quotes or line breaks: choose another role")
    } else {
        let lacks_right =
            spec.roles.iter().flatten().any(|declared| declared.name == role && declared.replication != Some(true));
        lacks_right.then_some("needs the right REPLICATION: set replication: true in its entry of spec.roles")
    };
    if let Some(fault) = fault {
        problems.add(format!("{FIELD}.role"), fault);
    }
    if address.as_deref().is_some_and(|address| !is_cidr(address)) {
        problems.add(format!("{FIELD}.address"), "must be a CIDR such as 10.0.0.0/8");
    }
    if parameters
        .iter()
        .any(|(name, value)| name.eq_ignore_ascii_case("max_slot_wal_keep_size") && value.trim().starts_with('-'))
    {
        problems.add(
            FIELD,
            "could fill the volume with WAL: remove the parameter max_slot_wal_keep_size, or set it to a size",
        );
    }
    Some(ReplicaLogin { role, address })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_faults(fields: &str, parameters: &[(&str, &str)]) -> Vec<String> {
        let spec = yaml_serde::from_str(&format!("{{instances: 1, storage: {{size: 1Gi}}, {fields}}}")).unwrap();
        let parameters = parameters.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let mut problems = Problems::default();
        validate_outside_replica(&spec, &parameters, &mut problems);
        problems.0.into_iter().map(|problem| problem.field).collect()
    }

    #[test]
    fn the_replica_needs_a_role_of_its_own_and_a_limit_for_its_wal() {
        let unlimited = [("max_slot_wal_keep_size", "-1")];
        assert!(list_faults("outsideReplica: {role: mover, address: 10.0.0.0/8}", &[]).is_empty());
        assert!(list_faults("roles: []", &unlimited).is_empty());
        assert_eq!(list_faults("outsideReplica: {role: mover}", &unlimited), [FIELD]);
        assert_eq!(list_faults("outsideReplica: {role: mover, address: old}", &[]), [format!("{FIELD}.address")]);
        for role in ["postgres", "pgherd_replication", "/.*", "a\"b", "declared"] {
            assert_eq!(
                list_faults(&format!("roles: [{{name: declared}}], outsideReplica: {{role: '{role}'}}"), &[]),
                [format!("{FIELD}.role")]
            );
        }
    }
}
