//! `spec.pooler` and `spec.replicaPooler`: PgBouncer between clients and the instances.

use std::collections::BTreeMap;

use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::util::intstr::IntOrString};
use pgherd_core::agent_api::{PoolerTarget, RESET_ALWAYS};
use pgherd_crds::{
    PostgresClusterSpec,
    v1alpha1::postgres_cluster::{PoolMode, Pooler},
};

use super::{Problems, quantities::check_resources};

const DEFAULT_INSTANCES: u32 = 2;

/// What pgherd sets, by the beginning of its name.
const OWNED: [(&str, &str); 12] = [
    ("auth_", "it lets in whom PostgreSQL lets in by a password"),
    ("client_tls_", "set the pooler's tlsSecretRef, or spec.tls.mode"),
    ("conffile", "leave it out"),
    ("job_name", "leave it out"),
    ("listen_", "it listens on port 5432"),
    ("logfile", "read the pod's log"),
    ("pidfile", "leave it out"),
    ("pool_mode", "set the pooler's mode"),
    ("server_tls_", "connections to PostgreSQL use TLS"),
    ("service_name", "leave it out"),
    ("unix_socket_", "leave it out"),
    ("user", "leave it out"),
];

/// What is asked for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ValidatedPooler {
    pub target: PoolerTarget,
    pub instances: u32,
    pub mode: PoolMode,
    /// The clients trust each other, so a session is not reset after a transaction.
    pub skips_reset: bool,
    pub parameters: BTreeMap<String, String>,
    pub resources: Option<ResourceRequirements>,
    /// None for the operator's.
    pub image: Option<String>,
    /// Secret with the certificate that clients are shown.
    pub tls_secret: Option<String>,
}

impl ValidatedPooler {
    /// The field of the spec that asks for it.
    #[must_use]
    pub fn field(&self) -> &'static str {
        name_field(self.target)
    }
}

fn name_field(target: PoolerTarget) -> &'static str {
    match target {
        PoolerTarget::Primary => "spec.pooler",
        PoolerTarget::Replicas => "spec.replicaPooler",
    }
}

pub(super) fn validate_poolers(spec: &PostgresClusterSpec, problems: &mut Problems) -> Vec<ValidatedPooler> {
    let wanted = [(PoolerTarget::Primary, &spec.pooler), (PoolerTarget::Replicas, &spec.replica_pooler)];
    wanted.into_iter().filter_map(|(target, pooler)| Some(validate_pooler(target, pooler.clone()?, problems))).collect()
}

fn validate_pooler(target: PoolerTarget, pooler: Pooler, problems: &mut Problems) -> ValidatedPooler {
    let Pooler { instances, mode, reset_after_transaction, parameters, resources, image, tls_secret_ref } = pooler;
    let field = name_field(target);
    check_resources(&format!("{field}.resources"), resources.as_ref(), problems);
    let mut texts = BTreeMap::new();
    for (name, value) in parameters.into_iter().flatten() {
        let value = match value {
            IntOrString::Int(number) => number.to_string(),
            IntOrString::String(text) => text,
        };
        let owned = OWNED.iter().find(|(own, _)| name == *own || (own.ends_with('_') && name.starts_with(own)));
        let is_line = !value.chars().any(char::is_control);
        match owned {
            Some((_, fix)) => {
                problems.add(format!("{field}.parameters.{name}"), format!("this setting is pgherd's: {fix}"))
            }
            None if !is_line => {
                problems.add(format!("{field}.parameters.{name}"), "its value must be a single line of text")
            }
            None => _ = texts.insert(name, value),
        }
    }
    if reset_after_transaction.is_some() && texts.contains_key(RESET_ALWAYS) {
        let fix = format!("{field}.parameters.{RESET_ALWAYS} decides the same: remove one of the two");
        problems.add(format!("{field}.resetAfterTransaction"), fix);
    }
    ValidatedPooler {
        target,
        skips_reset: reset_after_transaction == Some(false),
        instances: instances.unwrap_or(DEFAULT_INSTANCES),
        mode: mode.unwrap_or_default(),
        parameters: texts,
        resources,
        image,
        tls_secret: tls_secret_ref.map(|secret| secret.name),
    }
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::{validate, validated};

    fn with(pooler: &str) -> String {
        format!("{{instances: 1, storage: {{size: 1Gi}}, pooler: {pooler}}}")
    }

    #[test]
    fn numbers_and_texts_reach_pgbouncer_and_what_is_pgherds_is_refused_by_name() {
        assert_eq!(validated("{instances: 1, storage: {size: 1Gi}}").poolers, []);
        let pooler =
            validated(&with("{parameters: {default_pool_size: 25, server_idle_timeout: '60'}}")).poolers.remove(0);
        assert_eq!((pooler.instances, pooler.parameters["default_pool_size"].as_str()), (2, "25"));
        assert_eq!(pooler.parameters["server_idle_timeout"], "60");
        for (parameters, said) in [
            ("auth_type: trust", "spec.pooler.parameters.auth_type"),
            ("pool_mode: statement", "set the pooler's mode"),
            (r#"query_timeout: "1\nauth_type = trust""#, "a single line"),
        ] {
            let refused = validate(&with(&format!("{{parameters: {{{parameters}}}}}"))).unwrap_err().to_string();
            assert!(refused.contains(said), "{refused}");
        }
    }

    #[test]
    fn the_reset_can_be_turned_off_but_not_in_two_ways_at_once() {
        let skips = |pooler| validated(&with(pooler)).poolers.remove(0).skips_reset;
        assert!(skips("{mode: Transaction, resetAfterTransaction: false}") && !skips("{mode: Transaction}"));
        let both = "{mode: Transaction, resetAfterTransaction: false, parameters: {server_reset_query_always: 1}}";
        assert!(validate(&with(both)).unwrap_err().to_string().contains("remove one of the two"));
    }
}
