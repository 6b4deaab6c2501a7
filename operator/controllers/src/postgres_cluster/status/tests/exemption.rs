//! What the status says about a restricted namespace, and about a refused pool mode.

use super::*;
use crate::postgres_cluster::{
    exemption::{Exemption, ExemptionStage, Ingress},
    test_support::restoring_itself,
};

fn serving(fields: &str, ingress: Ingress) -> StatusSetup {
    let mut setup =
        StatusSetup::new(&format!("{{instances: 3, storage: {{size: 10Gi}}, {fields}}}"), settled(at(1), "1", 1));
    setup.observed.exemption.recorded =
        Some(Exemption { stage: ExemptionStage::Serving, ingress, ..Exemption::default() });
    setup
}

#[test]
fn a_restricted_cluster_says_if_it_admits_everybody_or_nobody() {
    let (open, closed) = (Ingress::Open, Ingress::LeftToPolicies);
    let (web, anybody) = ("[{from: [{podSelector: {}}], ports: [{port: 5432}]}]", "[{}]");
    for (fields, ingress, rules, expected) in [
        ("", open, Some("[]"), Some(("OpenDespitePolicy", "everybody to PostgreSQL, so"))),
        ("monitoring: {}", open, Some(web), Some(("OpenDespitePolicy", "to PostgreSQL and to the metrics"))),
        ("", closed, Some("[]"), Some(("NoClientAdmitted", "in spec.networkPolicy.clients."))),
        ("monitoring: {}", closed, Some(web), Some(("NoClientAdmitted", "a client to the metrics."))),
        ("", closed, Some(web), None),
        ("monitoring: {}", open, Some(anybody), None),
        ("networkPolicy: {clients: []}", open, Some("[]"), None),
        ("networkPolicy: {clients: []}", closed, Some("[]"), None),
        ("networkPolicy: {enabled: false}", closed, Some("[]"), None),
        ("monitoring: {}", open, None, None),
        ("monitoring: {}", closed, None, None),
    ] {
        let mut setup = serving(fields, ingress);
        let policy = rules.map(|rules| format!("{{podSelector: {{}}, policyTypes: [Ingress], ingress: {rules}}}"));
        setup.observed.exemption.neighbours.policies.extend(policy.map(|it| yaml_serde::from_str(&it).unwrap()));
        setup.next();
        let (status, case) = (setup.next(), format!("{fields} {ingress:?} {rules:?}"));
        assert_eq!(
            (value(&status, "Ready").0, status.attention.as_deref()),
            ("True", expected.map(|it| it.0)),
            "{case}"
        );
        if let Some((_, words)) = expected {
            assert!(condition(&status, "ClientsChosen").message.contains(words), "{case}: {status:?}");
        }
    }
}

#[test]
fn a_refused_pool_mode_needs_the_user_and_names_the_remedies() {
    for (serves, version, cause) in [
        (true, Some("1.26.1"), Some("PgBouncer 1.26.1")),
        (true, None, Some("has not told its version")),
        (false, None, None),
        (true, Some("1.26.2"), None),
    ] {
        let mut setup = serving("pooler: {mode: Transaction}", Ingress::Open);
        let versions = version.into_iter().map(str::to_owned).collect();
        *setup.pooler() = ObservedPooler { serves, versions, ..ObservedPooler::default() };
        let status = setup.next();
        assert_eq!(status.condition("PoolerSecure"), None, "no pooler runs in the flawed mode");
        assert_eq!(status.attention.as_deref(), cause.map(|_| "PoolModeRefused"), "{version:?}");
        let Some(cause) = cause else { continue };
        let message = &condition(&status, "SpecFollowed").message;
        let accept = "kubectl annotate pgc shop -n web --overwrite pgherd.dev/accept-pooler-flaw=CVE-2026-145683";
        assert!([cause, "spec.pooler.image", accept].iter().all(|words| message.contains(words)), "{message}");
    }
}

#[test]
fn a_cluster_that_restores_itself_is_not_judged_before_it_has_its_database() {
    let spec = restoring_itself(3, "pooler: {mode: Transaction}, monitoring: {}, roles: [{name: web}]");
    let mut setup = StatusSetup::new(&spec, settled(at(1), "1", 1));
    setup.register().system_id = None;
    for (ordinal, pod) in (0..).zip(&mut setup.observed.pods) {
        let phase = if ordinal == 0 { Phase::Restoring } else { Phase::Waiting };
        pod.answer = Some(Box::new(pgherd_core::agent_api::InstanceStatus { phase, ..empty_agent(ordinal) }));
    }
    let policy = serde_json::json!({"podSelector": {}, "policyTypes": ["Ingress"]});
    setup.observed.exemption.neighbours.policies.push(serde_json::from_value(policy).unwrap());
    *setup.pooler() =
        ObservedPooler { serves: true, versions: ["1.26.1".to_owned()].into(), ..ObservedPooler::default() };
    setup.next();
    let status = setup.next();
    assert_eq!(status.attention, None);
    assert_eq!(status.list_needs(at(86_400_000).wall), [""; 0]);
}
