//! `spec.bootstrap.recovery.target.standby` and `spec.retired`: the two ends of a move to another region.

use kube::ResourceExt;
use pgherd_core::{
    agent_api::{PromotionTarget, SourceServerConfig, StandbyConfig, paths},
    postgres::time::parse_time,
};
use pgherd_crds::{
    PostgresCluster,
    consent::Consent,
    v1alpha1::postgres_cluster::{Promote, ScriptRun},
};

use super::Problems;
use crate::declared_roles::list_generated_passwords;

const RECOVERY: &str = "spec.bootstrap.recovery";
const FIELD: &str = "spec.bootstrap.recovery.target.standby";

/// None unless the cluster is a standby that has not been promoted.
pub(super) fn validate_standby(cluster: &PostgresCluster, problems: &mut Problems) -> Option<StandbyConfig> {
    if !cluster.is_standby() {
        if cluster.status.as_ref().is_some_and(|status| status.standby.is_some() && status.system_id.is_none()) {
            problems.add(
                FIELD,
                "cannot be removed before the promotion: put it back and set promote, or delete the cluster",
            );
        }
        return None;
    }
    let (spec, recovery) = (&cluster.spec, cluster.spec.bootstrap.as_ref()?.recovery.as_ref()?);
    let follows = "a standby follows an archive, so name only from.objectStore and from.cluster";
    for (field, is_set, why) in [
        ("from.backupRef", recovery.from.backup_ref.is_some(), follows),
        ("from.archive", recovery.from.archive.is_some(), follows),
        ("from.backupId", recovery.from.backup_id.is_some(), follows),
        (
            "timeline",
            recovery.timeline.is_some(),
            "a standby always follows the source's newest timeline, so remove it",
        ),
        ("keepFor", recovery.keep_for.is_some(), "a standby does not expire, so remove it"),
    ] {
        if is_set {
            problems.add(format!("{RECOVERY}.{field}"), format!("cannot be combined with target.standby: {why}"));
        }
    }
    for script in spec.scripts.iter().flatten().filter(|script| script.run == Some(ScriptRun::EachCopy)) {
        let message =
            format!("{} has run: EachCopy, and would mask the standby's data at the promotion: remove it", script.name);
        problems.add("spec.scripts", message);
    }
    let promote = spec.standby()?.promote.as_ref().and_then(|promote| validate_promote(promote, problems));
    let server = spec.source_server_secret().map(|_| SourceServerConfig {
        secret_dir: paths::SOURCE_SERVER.to_owned(),
        accepted_sort_order: Consent::SortOrder.find_given(cluster.annotations()).map(str::to_owned),
        generated_passwords: list_generated_passwords(spec),
    });
    match (&promote, &server) {
        (Some(PromotionTarget::DemotionToken(_)), Some(_)) => {
            problems
                .add(format!("{FIELD}.promote.handover"), "is for the standby of an archive: set controlData instead");
        }
        (Some(PromotionTarget::Shutdown(_)), None) => {
            problems.add(
                format!("{FIELD}.promote.controlData"),
                "is for the standby of a server without an archive: set handover instead",
            );
        }
        _ => {}
    }
    let stream_secret_dir = spec.stream_secret().map(|_| paths::SOURCE_SERVER.to_owned());
    Some(StandbyConfig { promote, server, stream_secret_dir })
}

/// The fields that a standby has, and that take effect only after its promotion.
pub(super) fn list_waiting_fields(cluster: &PostgresCluster) -> Vec<&'static str> {
    let spec = &cluster.spec;
    let fields = [
        ("spec.roles", spec.roles.is_some()),
        ("spec.scripts", spec.scripts.is_some()),
        ("spec.pooler", spec.pooler.is_some()),
        ("spec.replicaPooler", spec.replica_pooler.is_some()),
        ("spec.services.maxReplicaLag", spec.services.as_ref().is_some_and(|it| it.max_replica_lag.is_some())),
        ("spec.backup.mirror", spec.backup.as_ref().is_some_and(|it| it.mirror.is_some())),
        ("spec.migration", spec.migration.is_some()),
        ("spec.primary", spec.primary.is_some()),
    ];
    fields.into_iter().filter(|(_, is_set)| *is_set && cluster.is_standby()).map(|(field, _)| field).collect()
}

fn validate_promote(promote: &Promote, problems: &mut Problems) -> Option<PromotionTarget> {
    match (&promote.reached, &promote.handover, &promote.control_data) {
        (Some(time), None, None) => {
            let time = parse_time(time).ok_or("must be a time with a zone, such as 2026-11-22T02:00:00Z");
            problems.keep(&format!("{FIELD}.promote.reached"), time).map(PromotionTarget::Reached)
        }
        (None, None, Some(text)) => {
            problems.keep(&format!("{FIELD}.promote.controlData"), text.parse()).map(PromotionTarget::Shutdown)
        }
        (None, Some(token), None) => {
            problems.keep(&format!("{FIELD}.promote.handover"), token.parse()).map(PromotionTarget::DemotionToken)
        }
        _ => {
            problems.add(format!("{FIELD}.promote"), "give exactly one of reached, handover and controlData");
            None
        }
    }
}

/// True if the cluster is to be demoted, or is. A token that was shown outweighs the spec, which may have changed at the same moment.
pub(super) fn validate_demoted(cluster: &PostgresCluster, problems: &mut Problems) -> bool {
    const FIELD: &str = "spec.retired";
    let (spec, is_asked) = (&cluster.spec, cluster.spec.retired == Some(true));
    let has_token = cluster.status.as_ref().is_some_and(|status| status.handover.is_some());
    if has_token && !is_asked {
        problems.add(
            FIELD,
            "cannot be removed, because the standby may take writes by now: set it again, with instances: 0",
        );
    }
    if is_asked && (spec.instances > 0 || spec.backup.is_none()) {
        problems.add(FIELD, "needs instances: 0, and backup.objectStore, from which the standby gets the WAL");
    }
    if is_asked && cluster.is_standby() {
        problems.add(FIELD, "cannot be set on a standby, which has no primary to demote: remove it");
    }
    has_token || (is_asked && spec.instances == 0 && spec.backup.is_some())
}

#[cfg(test)]
mod tests {
    use pgherd_crds::PostgresClusterStatus;

    use super::*;
    use crate::postgres_cluster::{
        test_support::{MINIMAL, cluster, images, standby, validate, validated},
        validate::{References, validate_cluster},
    };

    #[test]
    fn a_promotion_target_is_read_as_postgresql_prints_a_time_and_a_cut_token_is_refused() {
        let promote = validated(&standby("{promote: {reached: '2026-12-26 15:03:10+01'}}")).standby.unwrap().promote;
        assert_eq!(promote, Some(PromotionTarget::Reached("2026-12-26T14:03:10Z".parse().unwrap())));
        let refused = validate(&standby("{promote: {handover: pgherd1-AAAA}}")).unwrap_err().to_string();
        assert!(refused.contains("promote.handover: this is not a complete token"), "{refused}");
    }

    #[test]
    fn a_server_beside_an_archive_leaves_the_archive_in_charge() {
        let mut object = cluster(&standby("{}"));
        let from = &mut object.spec.bootstrap.as_mut().unwrap().recovery.as_mut().unwrap().from;
        from.connection_secret_ref = serde_json::from_value(serde_json::json!({"name": "south"})).unwrap();
        let both = validate_cluster(&object, &References::default(), &images()).unwrap();
        assert_eq!(both.bootstrap, validated(&standby("{}")).bootstrap);
        assert_eq!((both.source_server_secret, both.stream_secret.as_deref()), (None, Some("south")));
        let config = both.standby.unwrap();
        assert_eq!((config.server, config.stream_secret_dir.as_deref()), (None, Some(paths::SOURCE_SERVER)));
    }

    #[test]
    fn a_spec_that_has_lost_standby_or_retired_is_refused_even_if_the_api_server_took_it() {
        let refusal = |status: PostgresClusterStatus| {
            let object = PostgresCluster { status: Some(status), ..cluster(MINIMAL) };
            validate_cluster(&object, &References::default(), &images()).unwrap_err()
        };
        let following = refusal(PostgresClusterStatus { standby: Some(Default::default()), ..Default::default() });
        assert_eq!((following.problems[0].field.as_str(), following.watchable), (FIELD, None));
        let (handover, system_id) = (Some("token".to_owned()), Some("7".to_owned()));
        let demoted = refusal(PostgresClusterStatus { handover, system_id, ..Default::default() });
        assert!(demoted.watchable.unwrap().demoted);
    }
}
