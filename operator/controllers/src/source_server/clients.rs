//! Which of the source's clients the promotion would lock out, by a password or by TLS.

use std::{collections::BTreeMap, time::Duration};

use kube::ResourceExt;
use pgherd_core::agent_api::{ClientsQuestion, ClientsReport, PlainClients};
use pgherd_crds::{
    PostgresCluster,
    v1alpha1::postgres_cluster::{ClientLockout, LockoutCause},
};

use super::{ASK_EVERY, SOON, SourceReconcileError, is_passing};
use crate::{
    context::{Context, sources::SourceMemory},
    declared_roles::{Declared, declare_cluster_role, declare_role},
    kubernetes::agent_client::AgentAddress,
    roles::{
        passwords::find_coming_password,
        refusal::{find_refusal, find_rival},
    },
};

/// So many roles are named for each cause.
const NAMED: usize = 30;
const ADMIT_PLAIN: &str = "set spec.tls.mode: Optional";

/// Returns the pause before the next question.
pub(super) async fn ask(
    context: &Context,
    cluster: &PostgresCluster,
    memory: &mut SourceMemory,
) -> Result<Duration, SourceReconcileError> {
    let standby = cluster.status.as_ref().and_then(|status| status.standby.as_ref());
    // The first copy can take hours.
    let has_begun = standby.is_some_and(|standby| standby.lag_bytes.is_some()) || memory.findings.lockouts.is_some();
    let Some((_, client)) = context.agents.known(&cluster.uid().unwrap_or_default()).filter(|_| has_begun) else {
        return Ok(SOON);
    };
    let (declared, mut question) = (list_declared(context, cluster), ClientsQuestion::default());
    for (name, role) in &declared {
        question.passwords.extend(find_coming_password(context, cluster, role).await?.map(|it| (name.clone(), it)));
    }
    for instance in list_instances(context, cluster) {
        let lockouts = match client.ask_clients(&instance, &question).await {
            Ok(report) => build_lockouts(report, &declared),
            Err(error) if is_passing(&error) => continue,
            Err(error) => return Err(error.into()),
        };
        memory.findings.lockouts = Some(lockouts);
        return Ok(ASK_EVERY);
    }
    Ok(SOON)
}

/// The roles whose passwords the promotion sets, by their names. The generated passwords of `spec.roles` are left out, because they are
/// a blocker. So are tenants, which can't take a role that exists.
pub(crate) fn list_declared(context: &Context, cluster: &PostgresCluster) -> BTreeMap<String, Declared> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let of_spec = cluster.spec.roles.iter().flatten().map(|role| declare_cluster_role(&name, role));
    let objects = context.stores.postgres_roles.of_cluster(&namespace, &name);
    let of_objects = objects.iter().filter(|role| role.tenant().is_none()).filter_map(|role| {
        let declared = declare_role(&role.name_any(), &role.spec);
        let rival = find_rival(cluster, role, &declared.wanted.name, objects.iter().map(|other| &**other));
        find_refusal(cluster, role, &declared.wanted, rival).is_none().then_some(declared)
    });
    let all = of_spec.filter(|role| role.password_secret.is_some()).chain(of_objects);
    all.filter(|role| !role.wanted.has_external_password).map(|role| (role.wanted.name.clone(), role)).collect()
}

/// Always in the same order, because the instance that is asked remembers the sessions that it has seen.
fn list_instances(context: &Context, cluster: &PostgresCluster) -> Vec<AgentAddress> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let pods = context.stores.pods.of_cluster(&namespace, &name);
    let members = cluster.status.iter().flat_map(|status| &status.members);
    let addresses = members.filter_map(|member| {
        let pod = pods.iter().find(|pod| pod.name_any() == member.pod)?;
        Some(AgentAddress::new(&name, &namespace, &member.pod, pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?))
    });
    addresses.collect()
}

fn build_lockouts(report: ClientsReport, declared: &BTreeMap<String, Declared>) -> Vec<ClientLockout> {
    let of_passwords = report.other_passwords.into_iter().take(NAMED).map(|role| {
        let message = match declared.get(&role).and_then(|declared| declared.password_secret.as_ref()) {
            Some(secret) => format!(
                "the role {role} has another password than the Secret {secret}, and gets the Secret's with the promotion (put its present \
                 password there)"
            ),
            None => format!(
                "the role {role} gets a generated password with the promotion (give its PostgresRole a passwordSecretRef with its present \
                 password, or passwordPolicy: External)"
            ),
        };
        ClientLockout { cause: LockoutCause::Password, role: Some(role), message }
    });
    of_passwords.chain(report.plain_clients.into_iter().flat_map(build_tls_lockouts)).collect()
}

fn build_tls_lockouts(found: PlainClients) -> Vec<ClientLockout> {
    let unseen = match found {
        PlainClients::Seen { roles, offers_tls } => {
            let (cause, remedy) = match offers_tls {
                true => (LockoutCause::Tls, format!("turn TLS on in its clients, or {ADMIT_PLAIN}")),
                false => {
                    (LockoutCause::MaybeTls, format!("the source offers none, so check its clients, or {ADMIT_PLAIN}"))
                }
            };
            let build = |(role, databases): (String, Vec<String>)| {
                let message = format!(
                    "the role {role} connects to {} without TLS, which this cluster refuses ({remedy})",
                    databases.get(..NAMED).unwrap_or(&databases).join(", ")
                );
                ClientLockout { cause, role: Some(role), message }
            };
            return roles.into_iter().take(NAMED).map(build).collect();
        }
        PlainClients::Admitted(rules) => match rules.first() {
            Some(rule) => format!("its pg_hba.conf admits them, as in \"{rule}\""),
            None => return Vec::new(),
        },
        PlainClients::Unknown => "pgherd can't read its pg_hba.conf".to_owned(),
    };
    let message = format!(
        "the source may have clients without TLS, which this cluster refuses: {unseen} ({ADMIT_PLAIN}, or let pgherd see the sessions: its \
         login needs pg_read_all_stats, and access to the database postgres)"
    );
    vec![ClientLockout { cause: LockoutCause::MaybeTls, role: None, message }]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_that_has_turned_tls_down_is_certain_to_be_locked_out() {
        let seen = |roles: &[&str], offers_tls| PlainClients::Seen {
            roles: roles.iter().map(|role| ((*role).to_owned(), vec!["shop".to_owned()])).collect(),
            offers_tls,
        };
        for (found, expected) in [
            (seen(&["app"], true), vec![(LockoutCause::Tls, Some("app"))]),
            (seen(&["app"], false), vec![(LockoutCause::MaybeTls, Some("app"))]),
            (seen(&[], true), vec![]),
            (PlainClients::Admitted(vec!["host all all all md5".into()]), vec![(LockoutCause::MaybeTls, None)]),
            (PlainClients::Admitted(Vec::new()), vec![]),
            (PlainClients::Unknown, vec![(LockoutCause::MaybeTls, None)]),
        ] {
            let lockouts = build_tls_lockouts(found);
            assert_eq!(Vec::from_iter(lockouts.iter().map(|it| (it.cause, it.role.as_deref()))), expected);
            assert!(lockouts.iter().all(|it| it.message.contains("spec.tls.mode: Optional")), "{lockouts:?}");
        }
    }
}
