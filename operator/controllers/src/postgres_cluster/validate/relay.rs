//! `spec.relay`: a proxy on each node.

use pgherd_crds::{PostgresClusterSpec, v1alpha1::postgres_cluster::Relay};

use super::{Problems, quantities::check_resources};

/// PostgreSQL sees the relay's address, so a rule for an address would admit the clients that it should keep out.
pub(super) fn validate_relay(spec: &PostgresClusterSpec, problems: &mut Problems) -> Option<Relay> {
    let relay = spec.relay.clone()?;
    check_resources("spec.relay.resources", relay.resources.as_ref(), problems);
    let rules = spec.postgresql.iter().flat_map(|postgresql| postgresql.pg_hba.iter().flatten()).enumerate();
    let of_rules = rules.filter(|(_, rule)| rule.address != "all");
    let of_rules = of_rules.map(|(index, _)| (format!("spec.postgresql.pgHba[{index}].address"), "write all"));
    let of_replica = spec.outside_replica.iter().filter(|replica| replica.address.is_some());
    let of_replica = of_replica.map(|_| ("spec.outsideReplica.address".to_owned(), "remove it"));
    let addresses = Vec::from_iter(of_rules.chain(of_replica));
    for (field, fix) in &addresses {
        let why = "can't be combined with spec.relay, because PostgreSQL sees only the relay's address";
        problems.add(field, format!("{why}: {fix}, and name the clients in spec.networkPolicy.clients"));
    }
    addresses.is_empty().then_some(relay)
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::validate;

    #[test]
    fn a_relay_is_refused_only_beside_a_rule_for_an_address() {
        let check = |more: &str| validate(&format!("{{instances: 1, storage: {{size: 1Gi}}, relay: {{}}, {more}}}"));
        let with_rule = |address: &str| {
            check(&format!("postgresql: {{pgHba: [{{database: all, user: app, address: {address}, method: reject}}]}}"))
        };
        assert!(with_rule("all").unwrap().relay.is_some());
        for (refused, field) in [
            (with_rule("10.0.0.0/8"), "spec.postgresql.pgHba[0].address"),
            (check("outsideReplica: {role: old, address: 10.0.0.0/8}"), "spec.outsideReplica.address"),
        ] {
            let said = refused.unwrap_err().to_string();
            assert!(said.contains(&format!("{field}: can't be combined with spec.relay")), "{said}");
        }
    }
}
