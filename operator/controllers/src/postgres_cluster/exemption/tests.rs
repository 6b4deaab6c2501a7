//! Clusters over several reconciles, with the objects that each reconcile builds and the record that they carry to the next one.

use pgherd_core::agent_api::PoolerConfig;
use serde_json::{Value, from_value, json};

use super::*;
use crate::postgres_cluster::{
    build::{BuildInput, Live, build_resources},
    observe::pooler::ObservedPooler,
    test_support::{standby, validated},
};

const DENY: &str = "{podSelector: {}, policyTypes: [Ingress]}";
const POOLED: &str = "pooler: {mode: Transaction}";
const STORE: &str = "objectStore: {endpoint: 'https://s3.example.org', bucket: backups}";
const OPEN: [u16; 3] = [5432, 9187, 15008];

struct Life {
    cluster: ValidatedCluster,
    observed: Observed,
}

impl Life {
    fn new(fields: &str) -> Self {
        let cluster = validated(&format!("{{instances: 1, storage: {{size: 1Gi}}, monitoring: {{}}, {fields}}}"));
        Self { cluster, observed: Observed::default() }
    }

    fn edit(&mut self, fields: &str) -> &mut Self {
        self.cluster = ValidatedCluster { status: self.cluster.status.clone(), ..Self::new(fields).cluster };
        self
    }

    fn set_policies(&mut self, policies: &[&str]) -> &mut Self {
        let policies = policies.iter().map(|policy| yaml_serde::from_str(policy).unwrap());
        self.observed.exemption.neighbours.policies = policies.collect();
        self
    }

    fn set_versions(&mut self, versions: &[&str]) -> &mut Self {
        let versions = versions.iter().map(|version| (*version).to_owned()).collect();
        self.observed.poolers.insert(PoolerTarget::Primary, ObservedPooler { versions, ..ObservedPooler::default() });
        self
    }

    fn serve(&mut self) -> &mut Self {
        let available =
            json!({"type": PRIMARY_AVAILABLE, "status": "True", "reason": "", "message": "", "lastTransitionTime": ""});
        self.cluster.status.conditions = vec![from_value(available).unwrap()];
        self.cluster.status.system_id = Some("7".to_owned());
        self.run_reconcile();
        self
    }

    fn lose_status(&mut self) -> &mut Self {
        self.cluster.status = pgherd_crds::PostgresClusterStatus::default();
        self
    }

    /// The client ports that admit everybody, and the pooler's mode.
    fn run_reconcile(&mut self) -> (Vec<u16>, Option<String>) {
        let built = build_resources(&BuildInput {
            cluster: &self.cluster,
            replicas: 1,
            protect_primary: false,
            restarted_at: None,
            pgherd_image: "pgherd",
            pooler_image: "pgbouncer",
            operator_namespace: "pgherd-system",
            live_pod: None,
            live: Live::with_exemption(&self.cluster, &self.observed),
        })
        .unwrap();
        let facts = &mut self.observed.exemption;
        (facts.recorded, facts.has_stateful_set) = (Exemption::read(&built.config_map.metadata), true);
        let policy = built.network_policy.unwrap();
        for copy in [&built.stateful_set.metadata, &policy.metadata] {
            assert_eq!(Exemption::read(copy), facts.recorded);
        }
        let mode = built.poolers.first().map(|pooler| {
            let text = &pooler.config_map.data.as_ref().unwrap()[PoolerConfig::KEY];
            serde_json::from_str::<PoolerConfig>(text).unwrap().pool_mode
        });
        facts.pooling_transactions =
            mode.iter().filter(|it| *it == "transaction").map(|_| PoolerTarget::Primary).collect();
        let rules = policy.spec.unwrap().ingress.unwrap();
        let open: Vec<Value> =
            rules.iter().filter(|it| it.from.is_none()).map(|it| json!(it)["ports"][0]["port"].clone()).collect();
        (OPEN.into_iter().filter(|port| open.contains(&json!(port))).collect(), mode)
    }

    fn open_ports(&mut self) -> Vec<u16> {
        self.run_reconcile().0
    }

    fn mode(&mut self) -> String {
        self.run_reconcile().1.unwrap()
    }
}

#[test]
fn a_new_cluster_opens_nothing_only_if_a_policy_restricts_its_pods() {
    for (selector, type_, is_open) in [
        ("{}", "Ingress", false),
        ("{matchLabels: {team: shop}}", "Ingress", false),
        ("{matchLabels: {pgherd.dev/role: primary}}", "Ingress", false),
        ("{matchLabels: {app.kubernetes.io/name: pgbouncer}}", "Ingress", false),
        ("{matchLabels: {pgherd.dev/cluster: blog}}", "Ingress", true),
        ("{}", "Egress", true),
    ] {
        let mut life = Life::new("inheritedMetadata: {labels: {team: shop}}, pooler: {}");
        life.set_policies(&[&format!("{{podSelector: {selector}, policyTypes: [{type_}]}}")]);
        assert_eq!(life.open_ports(), if is_open { OPEN.to_vec() } else { Vec::new() }, "{selector} {type_}");
    }
}

#[test]
fn naming_the_clients_does_not_open_the_metrics() {
    let mut life = Life::new("networkPolicy: {clients: [{podSelector: {}}]}");
    assert_eq!(life.open_ports(), [9187]);
    assert!(life.set_policies(&[DENY]).open_ports().is_empty());
}

#[test]
fn a_policy_that_comes_before_the_first_primary_is_respected_for_good() {
    let mut life = Life::new("");
    assert_eq!(life.open_ports(), OPEN);
    assert!(life.set_policies(&[DENY]).open_ports().is_empty());
    assert!(life.serve().lose_status().open_ports().is_empty());
    assert_eq!(life.serve().set_policies(&[]).open_ports(), OPEN, "nothing restricts the namespace");
    assert!(life.set_policies(&[DENY]).open_ports().is_empty(), "the policy was only replaced");
}

#[test]
fn a_policy_that_comes_later_cuts_off_no_client() {
    let mut life = Life::new("");
    life.run_reconcile();
    assert_eq!(life.serve().set_policies(&[DENY]).open_ports(), OPEN);
    assert_eq!(life.lose_status().open_ports(), OPEN);
    assert_eq!(life.edit("networkPolicy: {clients: []}").open_ports(), [9187]);
    assert_eq!(life.edit("").open_ports(), OPEN, "the manifest was reverted");
}

#[test]
fn a_cluster_of_an_earlier_release_keeps_its_clients_and_its_mode_even_without_a_status() {
    let mut life = Life::new(POOLED);
    life.observed.exemption.has_stateful_set = true;
    life.observed.exemption.pooling_transactions = [PoolerTarget::Primary].into();
    life.set_policies(&[DENY]).set_versions(&["1.26.1"]);
    assert_eq!(life.run_reconcile(), (OPEN.to_vec(), Some("transaction".to_owned())));

    life.observed.exemption.pooling_transactions.clear();
    assert_eq!(life.set_versions(&[]).mode(), "transaction", "its Deployment was deleted");
    assert_eq!(life.edit("pooler: {}").mode(), "session");
    assert_eq!(life.edit(POOLED).set_versions(&["1.26.1"]).mode(), "transaction", "the manifest was reverted");
    life.edit("").run_reconcile();
    assert_eq!(life.edit(POOLED).mode(), "session", "this is a new pooler");
}

#[test]
fn a_cluster_of_an_earlier_release_does_not_begin_the_flawed_mode() {
    let mut life = Life::new(POOLED);
    life.observed.exemption.has_stateful_set = true;
    assert_eq!(life.set_versions(&["1.26.1"]).mode(), "session");
}

#[test]
fn a_restored_or_recreated_cluster_counts_as_existing() {
    let restored = format!("bootstrap: {{recovery: {{from: {{cluster: old, {STORE}}}}}}}");
    let resumed = format!("backup: {{{STORE}, restoreOnCreate: Always}}");
    let mut lives = [restored.as_str(), &resumed, "", ""].map(|more| Life::new(&format!("{POOLED}, {more}")));
    lives[2].cluster.kept_claims = vec!["data-shop-0".to_owned()];
    lives[3].observed.exemption.has_orphans = true;
    for (index, mut life) in lives.into_iter().enumerate() {
        let expected = (OPEN.to_vec(), Some("transaction".to_owned()));
        assert_eq!(life.set_policies(&[DENY]).set_versions(&["1.26.1"]).run_reconcile(), expected, "{index}");
        life.observed.exemption.has_orphans = false;
        assert_eq!(life.edit(POOLED).serve().lose_status().run_reconcile(), expected, "{index}");
    }
}

#[test]
fn a_cluster_that_restores_if_it_finds_a_backup_counts_as_existing_only_if_it_has_found_one() {
    for (has_found, ports, mode) in [(true, OPEN.to_vec(), "transaction"), (false, Vec::new(), "session")] {
        let mut life = Life::new(&format!("{POOLED}, backup: {{{STORE}, restoreOnCreate: IfFound}}"));
        assert!(life.set_policies(&[DENY]).set_versions(&["1.26.1"]).open_ports().is_empty());
        life.cluster.status.recovery = has_found.then(|| from_value(json!({"from": "a backup"})).unwrap());
        assert_eq!(life.serve().run_reconcile(), (ports, Some(mode.to_owned())));
    }
}

#[test]
fn a_promoted_standby_counts_as_existing_also_if_an_earlier_release_has_made_it() {
    for has_stateful_set in [false, true] {
        let mut life = Life { cluster: validated(&standby("{}")), observed: Observed::default() };
        life.observed.exemption.has_stateful_set = has_stateful_set;
        life.set_policies(&[DENY]).serve().edit(POOLED).set_versions(&["1.26.1"]);
        assert_eq!(life.serve().run_reconcile(), (OPEN.to_vec(), Some("transaction".to_owned())));
    }
}

#[test]
fn the_target_of_a_migration_is_as_open_as_its_source() {
    let closed =
        Exemption { stage: ExemptionStage::Serving, ingress: Ingress::LeftToPolicies, flawed_poolers: [].into() };
    let open = Exemption { ingress: Ingress::Open, flawed_poolers: [PoolerTarget::Primary].into(), ..closed.clone() };
    for (source, ports, mode) in [(open, OPEN.to_vec(), "transaction"), (closed, Vec::new(), "session")] {
        let mut life = Life::new(POOLED);
        life.observed.exemption.of_migration_source = Some(source);
        assert_eq!(
            life.set_policies(&[DENY]).set_versions(&["1.26.1"]).run_reconcile(),
            (ports, Some(mode.to_owned()))
        );
    }
}

#[test]
fn a_new_pooler_pools_transactions_only_while_no_pod_has_the_flaw() {
    let mut life = Life::new(POOLED);
    assert_eq!(life.mode(), "session", "no pod has told its version");
    life.serve();
    for (versions, mode) in [
        (&["1.26.1"][..], "session"),
        (&[], "session"),
        (&["1.26.1", "1.26.2"], "session"),
        (&["1.26.2"], "transaction"),
        (&[], "transaction"),
        (&["1.25.2", "1.26.2"], "session"),
    ] {
        assert_eq!(life.set_versions(versions).mode(), mode, "{versions:?}");
    }
}

#[test]
fn only_the_number_of_the_flaw_accepts_it_and_only_while_the_annotation_stays() {
    let mut life = Life::new(POOLED);
    life.set_versions(&["1.26.1"]).serve();
    for (value, mode) in [(Some("true"), "session"), (Some(POOLER_FLAW), "transaction"), (None, "session")] {
        life.observed.exemption.accepted_flaw = value.map(str::to_owned);
        assert_eq!(life.mode(), mode, "{value:?}");
    }
}
