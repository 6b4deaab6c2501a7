//! Roles and Secrets in the status.

use pgherd_core::postgres::roles::{Lack, RoleProblem};

use super::*;
use crate::context::roles::{RolesVerdict, SpecVerdict};

const WIKI: &str = "{instances: 3, storage: {size: 10Gi}, roles: [{name: wiki, databases: [{name: wiki}]}]}";

/// The primary of the current term has answered.
fn answered(spec: &str, problems: Vec<RoleProblem>) -> StatusSetup {
    let mut setup = StatusSetup::new(spec, settled(at(1), "1", 1));
    let (roles, term) = (setup.cluster.roles.clone(), setup.next().term);
    setup.roles = Some(SpecVerdict { roles, term, verdict: RolesVerdict::Done(problems), missing_secrets: Vec::new() });
    setup.next();
    setup
}

#[test]
fn ready_waits_for_the_roles_after_a_new_term_and_after_they_changed() {
    let changes: [fn(&mut StatusSetup); 2] = [
        |setup| (setup.cluster.status.term, setup.roles.as_mut().unwrap().term) = (Some(0), Some(0)),
        |setup| (setup.cluster.generation, setup.cluster.roles[0].createdb) = (99, Some(true)),
    ];
    for (change, is_restarted) in changes.into_iter().flat_map(|change| [(change, false), (change, true)]) {
        let mut setup = answered(WIKI, Vec::new());
        change(&mut setup);
        setup.roles.take_if(|_| is_restarted);
        for status in [setup.next(), setup.next()] {
            assert_eq!(value(&status, "Ready"), ("False", "RolesPending"));
            assert_eq!(value(&status, "RolesCurrent"), ("Unknown", "RolesPending"));
        }
        setup.cluster.suspended = true;
        assert_eq!(value(&setup.next(), "Ready").0, "True");
    }
}

#[test]
fn neither_another_change_of_the_spec_nor_a_new_operator_interrupts_ready() {
    let mut setup = answered(WIKI, Vec::new());
    setup.cluster.generation += 1;
    assert_eq!(value(&setup.next(), "Ready").0, "True");
    setup.roles = None;
    assert_eq!(value(&setup.next(), "Ready").0, "True");
}

#[test]
fn a_refusal_takes_ready_away_only_together_with_an_owners_secret() {
    let refused = vec![RoleProblem::new("wiki", Lack::Part, "no")];
    for spec in [WIKI, MINIMAL] {
        let status = answered(spec, refused.clone()).next();
        assert_eq!((value(&status, "Ready").0, value(&status, "RolesCurrent")), ("True", ("False", "RoleRefused")));
    }
    let mut setup = answered(WIKI, refused);
    setup.roles.as_mut().unwrap().missing_secrets.push("shop-wiki-app".into());
    assert_eq!(value(&setup.next(), "Ready"), ("False", "RoleSecretMissing"));
}

#[test]
fn special_rights_that_outlast_their_declaration_ask_for_attention_and_leave_the_cluster_ready() {
    let remains =
        RoleProblem { last_declarer: Some("c".into()), ..RoleProblem::new("dba", Lack::Nothing, "SUPERUSER") };
    for spec in [WIKI, MINIMAL] {
        let status = answered(spec, vec![remains.clone()]).next();
        assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", Some("RightsRemain")));
        assert_eq!(status.condition("RolesCurrent").unwrap().message, "dba: SUPERUSER");
        assert_eq!(answered(spec, Vec::new()).next().attention, None);
    }
}

#[test]
fn an_unusable_renewal_asks_for_attention_and_a_secret_that_is_not_made_is_not_named() {
    let mut setup = answered(MINIMAL, Vec::new());
    setup.secrets.certificates.unused_renewals.push("it lacks the key tls.key".into());
    setup.secrets.lacks_app = true;
    let status = setup.next();
    assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", Some("CertificateUnusable")));
    assert_eq!(status.app_secret, None);
}
