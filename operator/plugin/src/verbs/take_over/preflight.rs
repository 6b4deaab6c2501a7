//! Finds what would refuse a promotion, or harm its clients, while the source still serves. It changes nothing.

use pgherd_core::postgres::shutdown::Shutdown;
use pgherd_crds::{
    Reason,
    v1alpha1::conditions::{READY_TO_TAKE_OVER, STALLED, STANDBY},
};

use super::{connect_source, control_data::follows_server};
use crate::{
    api::{CLUSTERS, Write},
    cli::TakeOver,
    diagnosis::{is_standby, is_unread},
    error::{Error, FIND_OPERATOR, Result},
    objects::{Cluster, Text},
    request::{PromotionTarget, Request},
    session::Session,
    terminal,
    verbs::gitops::{find_gitops, require_suspended},
};

#[derive(Debug, Default, PartialEq)]
pub(in crate::verbs) struct Findings {
    /// Each would stop the promotion, or lock clients out.
    pub refusals: Vec<String>,
    pub notes: Vec<String>,
}

impl Findings {
    /// Keeps a failed check. One that could not be made counts too, because it would fail in the same way later.
    pub(in crate::verbs) fn add(&mut self, outcome: Result<()>) {
        self.refusals.extend(outcome.err().map(|error| match error {
            Error::Refused(why) => why,
            other => other.to_string(),
        }));
    }

    pub(in crate::verbs) fn print(&self) {
        for (label, texts) in [("Note", &self.notes), ("Blocker", &self.refusals)] {
            for text in texts {
                terminal::warn(&format!("{label}: {}.", text.trim_end_matches('.')));
            }
        }
    }
}

pub(super) async fn observe_findings(session: &Session, call: &TakeOver, standby: &Cluster) -> Findings {
    if !is_standby(standby) {
        return Findings::default();
    }
    let mut findings = judge_standby(standby, call.reached.is_some());
    // The API server checks only the form of a promotion target.
    let target = match follows_server(standby) {
        true => PromotionTarget::ControlData("CONTROL DATA".to_owned()),
        false => PromotionTarget::DemotionToken("pgherd1-TOKEN".to_owned()),
    };
    try_request(session, call, standby, &Request::Promote(target), &mut findings).await;
    if call.is_regional() && !follows_server(standby) {
        let outcome = observe_source(session, call, standby, &mut findings).await;
        findings.add(outcome);
    }
    findings
}

async fn observe_source(session: &Session, call: &TakeOver, standby: &Cluster, findings: &mut Findings) -> Result<()> {
    let at_source = connect_source(session, call).await?;
    let source = at_source.api.get(CLUSTERS, standby.source()).await?;
    if source.status.handover.given().is_none() {
        try_request(&at_source, call, &source, &Request::Demote { instances: 0 }, findings).await;
    }
    Ok(())
}

/// Asks for the sync, the user's right, and the verdict of all admission rules.
async fn try_request(
    session: &Session,
    call: &TakeOver,
    cluster: &Cluster,
    request: &Request,
    findings: &mut Findings,
) {
    if call.sync_suspended {
        findings.add(require_suspended(session, call.sync_context.as_deref(), &cluster.json).await);
    } else if let Some(tool) = find_gitops(&cluster.json) {
        findings.refusals.push(format!(
            "{tool} manages {}, so take-over would only print a patch, and writes would pause until that is synced. Suspend the \
             sync, and add --sync-suspended",
            cluster.name()
        ));
    }
    findings.add(match session.api.require("patch", CLUSTERS, cluster.name()).await {
        Ok(()) => session.api.require_admission(Write::Merge(&request.build_patch(cluster)), &cluster.json).await,
        refused => refused,
    });
}

/// Reads the status. A forced promotion passes over the readiness, so that gives only notes then.
pub(in crate::verbs) fn judge_standby(standby: &Cluster, is_forced: bool) -> Findings {
    let (name, mut findings, mut unready) = (standby.name(), Findings::default(), Vec::new());
    if is_unread(standby) {
        findings
            .refusals
            .push(format!("no operator has read the present spec of {name}. Look for it: {FIND_OPERATOR}"));
    }
    let stops = [Reason::InvalidSpec, Reason::LeaseLeftOver].map(Reason::as_str);
    let stall = standby.condition(STALLED, "True").filter(|stall| stops.contains(&stall.reason.as_str()));
    findings.refusals.extend(stall.map(|stall| format!("{name} is stalled: {}", stall.message)));
    if let Some(trouble) = standby.condition(STANDBY, "False") {
        let text = format!("{name} does not follow its source: {}", trouble.message);
        // The source is unreachable once the user has stopped it.
        let is_expected = trouble.reason == Reason::SourceUnreachable || !follows_server(standby);
        if is_expected { &mut findings.notes } else { &mut unready }.push(text);
    }
    if follows_server(standby) && standby.condition(READY_TO_TAKE_OVER, "True").is_none() {
        let found = ["False", "Unknown"].iter().find_map(|status| standby.condition(READY_TO_TAKE_OVER, status));
        let why = found.map_or("its status does not say why", |condition| condition.message.as_str());
        unready.push(format!("{name} is not ready to take over: {why}"));
    }
    let certain = standby.standby().lockouts.iter().filter(|lockout| lockout.is_certain());
    unready.extend(certain.map(|lockout| lockout.message.clone()));
    let blockers = standby.standby().way_back.iter().flat_map(|way| &way.obstacles);
    for text in standby.standby().differences.iter().chain(blockers) {
        if !unready.iter().chain(&findings.notes).any(|known| known == text) {
            findings.notes.push(text.clone());
        }
    }
    if is_forced { &mut findings.notes } else { &mut findings.refusals }.extend(unready);
    findings
}

/// In a dry run, reports control data that the operator would refuse.
pub(super) fn check_control_data(call: &TakeOver, standby: &Cluster, target: &PromotionTarget) -> Result<()> {
    let (PromotionTarget::ControlData(text), Some(own)) = (target, standby.standby().system_id.given()) else {
        return Ok(());
    };
    if !call.change.dry_run || text.parse::<Shutdown>().is_ok_and(|stop| stop.system_id == own) {
        return Ok(());
    }
    let why = format!("the control data is of another database than {} follows.", standby.name());
    if call.strict {
        return Err(Error::Refused(why));
    }
    Findings { refusals: vec![why], notes: Vec::new() }.print();
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{set, standby},
    };

    fn follower() -> Value {
        let mut follower = set(standby(), "ReadyToTakeOver=True ReadyToTakeOver", 0, "");
        follower["spec"]["bootstrap"]["recovery"]["from"] = json!({"connectionSecretRef": {"name": "old-server"}});
        follower
    }

    #[test]
    fn a_standby_that_is_ready_has_no_findings() {
        assert_eq!(
            [standby(), follower()].map(|it| judge_standby(typed(&it), false)),
            [Findings::default(), Findings::default()]
        );
    }

    #[test]
    fn all_blockers_are_named_at_once_and_none_stops_a_forced_promotion() {
        let mut blocked = set(follower(), "ReadyToTakeOver=False TakeOverBlocked", 0, "the image lacks postgis");
        let lockouts = json!([{"cause": "Password", "message": "app"}, {"cause": "MaybeTls", "message": "perhaps"}]);
        blocked["status"]["standby"]["lockouts"] = lockouts;
        blocked["status"]["standby"]["differences"] = json!(["app", "perhaps"]);
        blocked["status"]["standby"]["wayBack"] = json!({"obstacles": ["raise max_wal_senders"]});
        let findings = judge_standby(typed(&blocked), false);
        assert_eq!(findings.refusals, ["old is not ready to take over: the image lacks postgis", "app"]);
        assert_eq!(findings.notes, ["perhaps", "raise max_wal_senders"]);
        assert_eq!(judge_standby(typed(&blocked), true).refusals, [""; 0]);
    }
}
