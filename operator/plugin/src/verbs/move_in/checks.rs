//! Finds every refusal that can be known while the source serves. It changes nothing.

use pgherd_crds::v1alpha1::postgres_cluster::TlsMode;
use serde_json::{Value, json};

use super::{
    Move, clients,
    plan::{self, Plan},
    source,
    stage::Names,
};
use crate::{
    api::{CLUSTERS, LEASES, Write},
    error::Result,
    json::Fields,
    objects::{Cluster, Text},
    request::{PromotionTarget, Request},
    verbs::{
        convert::FieldVerdict,
        gitops::require_suspended,
        take_over::preflight::{Findings, judge_standby},
    },
};

/// Before the preparation.
pub(super) async fn observe_findings(moving: &Move<'_>, plan: &Plan) -> Findings {
    let (api, names) = (&moving.session.api, &moving.names);
    let mut findings = Findings { refusals: judge_source(names, &plan.preflight, plan.cluster()), notes: Vec::new() };
    if plan.has_foreign_login() {
        findings.refusals.push(format!("{} has a role {} already. Choose another --suffix", names.old, names.role));
    }
    for (secret, _) in &plan.secrets {
        findings.add(api.require_admission(Write::Create, secret).await);
    }
    if let Some(patch) = source::build_admission(&plan.old, &names.role) {
        findings.add(api.require_admission(Write::Merge(&patch), &plan.old).await);
    }
    if plan.new.is_none() {
        add_conversion(plan, &mut findings);
        for object in &plan.conversion.objects {
            findings.add(api.require_admission(Write::Create, object).await);
        }
    }
    try_switch(moving, &plan.old, plan.new.as_ref(), &mut findings).await;
    // A dry run ends here, so it also shows what an existing cluster has found.
    if let Some(new) = plan.new.as_ref().filter(|_| moving.call.change.dry_run) {
        add_status(new, &mut findings);
    }
    findings.notes.extend(clients::describe(moving, &plan.old).await);
    findings
}

/// After the preparation, with everything read again.
pub(super) async fn observe_readiness(moving: &Move<'_>) -> Result<Findings> {
    let (old, new) = (moving.get_old().await?, moving.get_new().await?);
    let refusals = judge_source(&moving.names, &plan::preflight(moving, &old).await?, &new);
    let mut findings = Findings { refusals, notes: Vec::new() };
    add_status(&new, &mut findings);
    try_switch(moving, &old, Some(&new), &mut findings).await;
    Ok(findings)
}

fn add_conversion(plan: &Plan, findings: &mut Findings) {
    let list =
        |verdict| plan.conversion.notes.iter().filter(move |note| note.verdict == verdict).map(ToString::to_string);
    findings.notes.extend(list(FieldVerdict::Differs));
    findings.refusals.extend(list(FieldVerdict::NeedsYou));
    if list(FieldVerdict::NeedsYou).next().is_some() {
        let way = "To settle the blockers in the manifest, correct the output of --dry-run, apply it, and run this command again";
        findings.notes.push(way.to_owned());
    }
}

/// The move raises the source's settings itself, so the blockers of the failback are left out.
fn add_status(new: &Cluster, findings: &mut Findings) {
    let Findings { refusals, notes } = judge_standby(new, false);
    let of_failback = new.standby().way_back.as_ref().map_or(&[][..], |way| &way.obstacles);
    findings.refusals.extend(refusals);
    findings.notes.extend(notes.into_iter().filter(|note| !of_failback.contains(note)));
}

/// Tries each write that follows the stop of the source.
async fn try_switch(moving: &Move<'_>, old: &Value, new: Option<&Cluster>, findings: &mut Findings) {
    let (session, names) = (moving.session, &moving.names);
    for object in [old].into_iter().chain(new.map(|new| &new.json)) {
        findings.add(require_suspended(session, moving.call.sync_context.as_deref(), object).await);
    }
    let mut patch = source::build_demotion(old, names, &[]);
    patch["metadata"] = source::build_fence(&names.new, "dry-run")["metadata"].take();
    findings.add(session.api.require_admission(Write::Merge(&patch), old).await);
    findings.add(session.api.require("get", LEASES, &names.new).await);
    let promote = Request::Promote(PromotionTarget::ControlData("CONTROL DATA".to_owned()));
    match new {
        Some(new) => {
            findings.add(promote.check(new));
            findings.add(session.api.require_admission(Write::Merge(&promote.build_patch(new)), &new.json).await);
        }
        None => findings.add(session.api.require("patch", CLUSTERS, &names.new).await),
    }
    findings.refusals.dedup();
}

fn judge_source(Names { old, new, role, .. }: &Names, preflight: &Value, cluster: &Cluster) -> Vec<String> {
    let list = |key: &str| {
        let names: Vec<&str> = preflight.items(key).iter().filter_map(Value::as_str).collect();
        (!names.is_empty()).then(|| names.join(", "))
    };
    // Each instance needs two, and one that copies needs another one.
    let needed = 2 * i64::from(cluster.spec.instances) + 1 + preflight.number("usedSenders").unwrap_or_default();
    let follows_other = cluster.standby().system_id.given().is_some_and(|id| id != preflight.text("systemId"));
    let tls = cluster.spec.tls.clone().unwrap_or_default();
    let refusals = [
        (preflight["isReplica"] == json!(true)).then(|| format!("the primary of {old} is in recovery. Wait until it is healthy")),
        follows_other.then(|| format!("{new} follows another database than that of {old}. Choose another --suffix")),
        list("awaitsRestart").map(|names| format!("{old} waits for a restart, because of {names}. Let it restart first")),
        (preflight.number("senders") < Some(needed))
            .then(|| format!("{old} has too few WAL senders. Raise its max_wal_senders to {needed}, which restarts it")),
        cluster.spec.outside_replica.as_ref().and_then(|it| it.role.given()).filter(|other| other != role).map(|other| {
            format!("{old} could not follow {new}, whose spec.outsideReplica admits {other}. Set its role to {role}")
        }),
        list("withoutTls").filter(|_| tls.mode != Some(TlsMode::Optional)).map(|names| {
            format!("these roles connect without TLS, and would be locked out: {names}. Set tls.mode: Optional in {new}")
        }),
        list("withCertificate").filter(|_| tls.client_ca_secret_ref.is_none()).map(|names| {
            format!("these roles show certificates that {new} would not trust: {names}. Name a copy of their CA in tls.clientCaSecretRef")
        }),
    ];
    refusals.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn each_fact_that_would_stop_the_move_or_its_clients_is_one_refusal() {
        let preflight = json!({"systemId": "7", "isReplica": false, "senders": 10, "usedSenders": 2});
        let spec = json!({"instances": 3, "outsideReplica": {"role": "mover_shop_pg"}});
        let cluster = json!({"spec": spec, "status": {"standby": {"systemId": "7"}}});
        let judge = |key: &str, value: Value, cluster: &Value| {
            let mut preflight = preflight.clone();
            preflight[key] = value;
            judge_source(&Names::new("shop", "pg"), &preflight, typed(cluster))
        };
        for (key, value, words) in [
            ("systemId", json!("8"), "another database"),
            ("isReplica", json!(true), "in recovery"),
            ("usedSenders", json!(4), "max_wal_senders to 11"),
            ("awaitsRestart", json!(["shared_buffers"]), "shared_buffers"),
            ("withoutTls", json!(["app", "wiki"]), "locked out: app, wiki"),
            ("withCertificate", json!(["app"]), "would not trust: app"),
        ] {
            assert!(matches!(&judge(key, value, &cluster)[..], [only] if only.contains(words)), "{key}");
        }
        let mut open = cluster.clone();
        open["spec"]["tls"] = json!({"mode": "Optional"});
        assert_eq!(judge("withoutTls", json!(["app"]), &open), [""; 0]);
    }
}
