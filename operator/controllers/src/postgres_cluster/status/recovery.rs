//! What the cluster began with, if that was somebody else's data: kept once it is known. And whether it began with that at all.

use pgherd_core::{
    agent_api::{Bootstrap, SourceReport},
    cluster::register::{Register, Term},
};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::RECOVERY_SKIPPED,
        postgres_cluster::{MemberStatus, RecoveryStatus},
    },
};

use super::input::StatusInput;
use crate::{
    clock::Now,
    condition::{Draft, Status, Why},
    postgres_cluster::validate::Closure,
};

/// Known when the first primary serves: nobody can tell it later, after other promotions.
pub(super) fn build_recovery(input: &StatusInput<'_>, now: Now) -> Option<RecoveryStatus> {
    if let Some(known) = &input.cluster.status.recovery {
        return Some(known.clone());
    }
    if !(is_asked_for(input) || may_have_resumed(input)) || !input.primary_available() {
        return None;
    }
    let source = find_source(input)?;
    let (timeline, lsn, last_transaction) = input.reached();
    let completed_at = Some(now.wall.to_string());
    let (from, (source_timeline, differences)) = (source.from.clone(), describe_source(input));
    timeline.map(|_| RecoveryStatus {
        from,
        timeline,
        source_timeline,
        lsn,
        last_transaction,
        differences,
        completed_at,
    })
}

/// When an unfinished temporary copy last advanced. The members' progress can't say that, because it is absent between two stages.
pub(super) fn find_advance(input: &StatusInput<'_>, members: &[MemberStatus]) -> Option<String> {
    let published = &input.cluster.status;
    if !input.cluster.expires || published.recovery.is_some() {
        return None;
    }
    // These times have one format, so the greatest text is the latest time.
    let measured = members.iter().filter_map(|member| Some(&member.progress.as_ref()?.at));
    measured.chain(&published.recovery_advanced_at).max().cloned()
}

/// The timeline on which the holder's recovery ended, and what its agent found wrong with the recovered data.
pub(super) fn describe_source(input: &StatusInput<'_>) -> (Option<u32>, Vec<String>) {
    let history = input.recovered_history();
    let parent = history.as_ref().and_then(|history| history.ancestors.last()).map(|entry| entry.timeline.0);
    (parent, find_source(input).map(|source| source.differences.clone()).unwrap_or_default())
}

fn is_asked_for(input: &StatusInput<'_>) -> bool {
    input.cluster.source_server_secret.is_some()
        || matches!(input.cluster.bootstrap, Bootstrap::Recovery { .. } | Bootstrap::Import { .. })
}

/// After a restore in place, the holder reports that restore as its source.
fn may_have_resumed(input: &StatusInput<'_>) -> bool {
    let has_restored = |register: &Register| {
        register.earlier_restore.is_some() || register.restore.as_ref().is_some_and(|entry| entry.checked.is_some())
    };
    input.cluster.resume.is_some() && !input.own_register().is_some_and(has_restored)
}

/// What the holder's data was made from, as long as its agent knows that.
fn find_source<'a>(input: &'a StatusInput<'_>) -> Option<&'a SourceReport> {
    let source = input.holder_status()?.source.as_ref();
    source.filter(|source| source.source.is_recovered())
}

/// A cluster that was made anew over volumes that were kept goes on with what they hold: an old manifest that is applied again after an
/// accident must not cost the newest data. Who wanted to go back has to hear of it, and must not get that data as the result.
pub(super) fn recovery_skipped(input: &StatusInput<'_>) -> Option<Draft> {
    let cluster = input.cluster;
    let has_followed = cluster.status.standby.as_ref().is_some_and(|standby| standby.reached_time.is_some());
    let is_asked_for = is_asked_for(input) || cluster.closure == Some(Closure::OtherData);
    if !is_asked_for || has_followed || cluster.status.recovery.is_some() || find_source(input).is_some() {
        return None;
    }
    let known = input.published(RECOVERY_SKIPPED);
    if let Some(known) = known.filter(|known| cluster.lacks_recovery || known.reason != Reason::RecoverySkipped) {
        return Some(Draft::kept(known));
    }
    let register = input.own_register()?;
    let system = register.system_id.as_ref()?;
    let is_closed = cluster.closure == Some(Closure::OtherData)
        || cluster.lacks_recovery && cluster.status.system_id.is_none() && has_found_data(input, register);
    let volumes = match cluster.kept_claims.as_slice() {
        [] if !is_closed => return None,
        [] => "the volumes".to_owned(),
        claims => format!("the PersistentVolumeClaims {}", claims.join(", ")),
    };
    let (reason, effect) = match is_closed {
        true => (Reason::RecoverySkipped, "It is not known to have come from this recovery, so clients are refused"),
        false => (Reason::VolumesKept, "The cluster serves it, with all that was written to it"),
    };
    let message = format!(
        "spec.bootstrap.recovery was not carried out, because {volumes} hold a database already (system identifier {system}). {effect}. \
         To recover instead, delete this PostgresCluster and its claims, and apply it again. To keep this database, remove spec.bootstrap; \
         spec.restore can then take it back to one of its own backups"
    );
    Some(Draft::new(RECOVERY_SKIPPED, Status::True, reason, message))
}

/// The register was made from what the volumes hold. A new claim can have such a volume too, if it was bound to an old one.
fn has_found_data(input: &StatusInput<'_>, register: &Register) -> bool {
    let statuses = || input.observed.pods.iter().filter_map(|pod| pod.status());
    let has_recovered = statuses().any(|status| status.source.as_ref().is_some_and(|it| it.source.is_recovered()));
    register.seal_term > Term(1) && statuses().any(|status| status.member.is_some()) && !has_recovered
}

/// The stall of a cluster that refuses clients for this reason.
pub(super) fn find_skipped(input: &StatusInput<'_>) -> Option<Why> {
    recovery_skipped(input).filter(|found| found.reason == Reason::RecoverySkipped).map(|found| found.why())
}
