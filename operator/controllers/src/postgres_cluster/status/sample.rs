//! The figures of a cluster for Prometheus: the status in numbers, and the exact lag, which has no place in a status.

use jiff::Timestamp;
use pgherd_crds::{
    PostgresClusterStatus, Reason,
    v1alpha1::{
        conditions::{BACKUP_HEALTHY, BACKUPS_KEPT, FAILOVER_BLOCKED, PRIMARY_AVAILABLE, READY, STANDBY, WAITS},
        postgres_cluster::{StandbyPhase, StandbyWay},
    },
};

use super::{StatusInput, backups::find_completion, health::find_lag, mirror::find_deadline, window::archive_lag};
use crate::{condition::Status, telemetry::clusters::ClusterSample};

/// What the reconcile came to.
#[must_use]
pub fn build_sample(input: StatusInput<'_>, status: &PostgresClusterStatus) -> ClusterSample {
    let StatusInput { cluster, observed, .. } = input;
    let is = |type_: &str| status.is_true(type_);
    let primary = observed.view().and_then(|view| view.primary());
    let replicas = observed.pods.iter().filter_map(|pod| pod.status()).filter(|status| !status.is_primary);
    let lag_bytes = primary.map(|primary| {
        let with_data = replicas.filter(|replica| replica.member.is_some());
        with_data.map(|replica| (replica.pod.clone(), primary.received_lsn.bytes_since(replica.replayed_lsn))).collect()
    });
    let lags = observed.pods.iter().filter_map(|pod| Some((pod.name.clone(), find_lag(pod.status()?)?)));
    let failures = status.members.iter().map(|member| (member.pod.clone(), member.checksum_failures.unwrap_or(0)));
    let completed_at = status.last_backup.as_ref().and_then(|last| find_completion(&input, last));
    let certificates = input.secrets.certificates.used.iter();
    // A standby lacks a primary and backups on purpose.
    let is_standby = input.standby_phase() == Some(StandbyPhase::Following);
    let reached_at =
        status.standby.as_ref().and_then(|standby| standby.reached_time.as_ref()?.parse::<Timestamp>().ok());
    let loss = status
        .condition(BACKUP_HEALTHY)
        .filter(|is| {
            matches!(Reason::parse(&is.reason), Some(Reason::BackupGone | Reason::WalMissing | Reason::WalDamaged))
        })
        .or_else(|| status.condition(BACKUPS_KEPT));
    ClusterSample {
        namespace: cluster.namespace.clone(),
        cluster: cluster.name.clone(),
        ready: is(READY),
        primary_available: (!is_standby).then(|| is(PRIMARY_AVAILABLE)),
        standby_following: is_standby.then(|| is(STANDBY)),
        standby_reached_at: reached_at.filter(|_| is_standby).map(Timestamp::as_second),
        standby_streams: status.standby.as_ref().and_then(|it| it.via.as_ref()).map(|via| *via == StandbyWay::Stream),
        standby_seconds_at_risk: status.standby.as_ref().and_then(|standby| standby.seconds_at_risk),
        migration_source_wal_bytes: status.migration.as_ref().and_then(|migration| migration.source_wal_bytes),
        failover_blocked: is(FAILOVER_BLOCKED),
        synchronous_replicas: status.synchronous.as_ref().map_or(0, |now| now.effective),
        cancelled_waits: primary.map_or(0, |primary| primary.cancelled_waits),
        last_backup_at: completed_at.map(Timestamp::as_second),
        without_backup_since: cluster.store.as_ref().filter(|_| !is_standby).and_then(|_| without_backup_since(status)),
        loss_seen_at: loss.map(|_| input.now.wall.as_second()),
        attention: status.attention.iter().flat_map(|words| words.split(',')).map(str::to_owned).collect(),
        waits: WAITS.iter().filter_map(|type_| Some(status.condition(type_)?.reason.clone())).collect(),
        archive_lag_bytes: primary.and_then(|primary| archive_lag(&primary.archive, primary.received_lsn)),
        mirror_deadline: input.mirror.filter(|_| !is_standby).and_then(find_deadline).map(Timestamp::as_second),
        certificate_ends: certificates
            .map(|used| ((used.secret.clone(), used.key), used.validity.until.as_second()))
            .collect(),
        lag_bytes: lag_bytes.unwrap_or_default(),
        lag_seconds: lags.clone().map(|(pod, lag)| (pod, lag.ms / 1_000)).collect(),
        replay_stalled: lags.map(|(pod, lag)| (pod, u64::from(lag.is_stalled))).collect(),
        checksum_failures: failures.map(|(pod, count)| (pod, count.unsigned_abs())).collect(),
    }
}

/// From the condition, so that a restart of the operator does not begin the count anew.
fn without_backup_since(status: &PostgresClusterStatus) -> Option<i64> {
    let in_store = status.backup.as_ref().and_then(|window| window.backups);
    let has_none = in_store.map_or(status.last_backup.is_none(), |backups| backups == 0);
    let unhealthy = status.condition(BACKUP_HEALTHY).filter(|healthy| has_none && healthy.status != Status::True)?;
    unhealthy.last_transition_time.parse().ok().map(Timestamp::as_second)
}
