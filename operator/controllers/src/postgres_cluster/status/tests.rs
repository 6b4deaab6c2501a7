//! Statuses over reconciles made by hand.

mod archiving;
mod certificates;
mod empty_start;
mod exemption;
mod failovers;
mod health;
mod lost_commits;
mod needs;
mod outages;
mod outdated_agents;
mod own_history;
mod place;
mod ready;
mod results;
mod resume;
mod roles;
mod scripts;
mod slots;
mod slowness;
mod standby;
mod volumes;
mod warnings;

use pgherd_core::{
    agent_api::{ArchiveStatus, DataSource, Phase, PoolerTarget, SourceReport},
    cluster::register::{Register, VoterSet},
    postgres::timeline::TimelineId,
};
use pgherd_crds::{
    Reason,
    v1alpha1::{postgres_cluster::LastFailover, shared::Condition},
};

use super::*;
use crate::{
    context::{roles::SpecVerdict, scripts::ScriptsVerdict, sources::SourceFindings},
    postgres_cluster::{
        apply::Applied,
        decide::{Blocked, Memory, Plan},
        events::decide_events,
        execute::Executed,
        observe::{
            Observed, PodProblem,
            pooler::ObservedPooler,
            testing::{at, empty_agent, observed, pod, replica, settled, voters},
        },
        problem::ApplyProblem,
        secrets::SecretsReport,
        test_support::{FULL, MINIMAL, OFF, cluster, validated},
    },
};

const REQUIRED: &str = "{instances: 3, storage: {size: 10Gi}, synchronous: {mode: Required, replicas: 1}}";

struct StatusSetup {
    cluster: ValidatedCluster,
    observed: Observed,
    plan: Plan,
    executed: Executed,
    applied: Applied,
    memory: Memory,
    availability: Availability,
    roles: Option<SpecVerdict>,
    scripts: Option<ScriptsVerdict>,
    source: SourceFindings,
    secrets: SecretsReport,
}

impl StatusSetup {
    fn pooler(&mut self) -> &mut ObservedPooler {
        self.observed.poolers.entry(PoolerTarget::Primary).or_default()
    }

    fn new(spec: &str, observed: Observed) -> Self {
        let mut memory = Memory::default();
        if let Some(stored) = &observed.register {
            memory.observe(&stored.view, &observed, at(observed.read_at_ms));
        }
        let (plan, executed, applied) = (Plan::default(), Executed::default(), Applied::default());
        let availability = Availability::reachable("u0");
        let secrets = SecretsReport::default();
        Self {
            cluster: validated(spec),
            observed,
            plan,
            executed,
            applied,
            memory,
            availability,
            roles: None,
            scripts: None,
            source: SourceFindings::default(),
            secrets,
        }
    }

    fn register(&mut self) -> &mut Register {
        &mut self.observed.register.as_mut().unwrap().view.register
    }

    fn input<'a>(&'a self, observed: &'a Observed) -> StatusInput<'a> {
        StatusInput {
            cluster: &self.cluster,
            observed,
            plan: &self.plan,
            executed: Some(&self.executed),
            applied: &self.applied,
            roles: self.roles.as_ref(),
            scripts: self.scripts.as_ref(),
            mirror: None,
            migration: self.cluster.status.migration.as_ref(),
            source: &self.source,
            earlier_database: None,
            secrets: &self.secrets,
            memory: &self.memory,
            availability: &self.availability,
            now: at(self.observed.read_at_ms),
        }
    }

    fn status(&self) -> PostgresClusterStatus {
        let mut observed = self.observed.clone();
        self.executed.renew(&mut observed);
        build_status(self.input(&observed))
    }

    /// The status of the next reconcile, a second later, published.
    fn next(&mut self) -> PostgresClusterStatus {
        self.observed.read_at_ms += 1_000;
        let now = at(self.observed.read_at_ms);
        let mut view = self.observed.register.clone().unwrap().view;
        view.version.push_str(&self.observed.read_at_ms.to_string());
        self.memory.observe(&view, &self.observed, now);
        self.availability.observe(self.cluster.instances, &self.observed, now);
        self.cluster.status = self.status();
        self.cluster.status.clone()
    }
}

fn condition<'a>(status: &'a PostgresClusterStatus, type_: &str) -> &'a Condition {
    status.conditions.iter().find(|condition| condition.type_ == type_).unwrap()
}

fn value<'a>(status: &'a PostgresClusterStatus, type_: &str) -> (&'a str, &'a str) {
    let condition = condition(status, type_);
    (&condition.status, &condition.reason)
}

fn events(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Vec<&'static str> {
    decide_events(old, new).iter().map(|event| event.reason).collect()
}

#[test]
fn a_settled_cluster_is_ready_and_its_status_stays_the_same() {
    for (spec, acks) in [(MINIMAL, 1), (OFF, 0), (REQUIRED, 1)] {
        let mut setup = StatusSetup::new(spec, settled(at(1), "1", acks));
        let status = setup.next();
        assert_eq!(value(&status, "Ready"), ("True", "Ready"));
        assert_eq!(value(&status, "Reconciling"), ("False", "AsExpected"));
        assert_eq!((status.ready_instances.as_deref(), status.primary.as_deref()), (Some("3/3"), Some("shop-0")));
        assert_eq!((status.version.as_deref(), status.timeline), (Some("17.11"), Some(1)));
        assert_eq!(status.endpoint.as_deref(), Some("shop-rw.web.svc:5432"));
        assert_eq!(status.selector.as_deref(), Some("pgherd.dev/cluster=shop,app.kubernetes.io/name=postgresql"));
        assert!(status.members.iter().skip(1).all(|member| member.voter && member.role == "replica"));
        assert_eq!(setup.next(), status);
    }
}

#[test]
fn what_refuses_an_instance_its_pod_is_told_and_what_is_waited_for_is_told_once() {
    let mut setup = StatusSetup::new(MINIMAL, observed(at(1), &Register::default(), "1", Vec::new()));
    setup.plan.note = Some("waiting for the first instance to start".to_owned());
    assert_eq!(condition(&setup.next(), "Ready").message, "waiting for the first instance to start");
    setup.observed.refusal = Some("failed quota: q: must specify limits.cpu for: postgres".to_owned());
    let status = setup.next();
    assert_eq!((value(&status, "Ready"), value(&status, "Stalled")), (("False", "PodRefused"), ("True", "PodRefused")));
    assert!(condition(&status, "Ready").message.contains("failed quota: q"), "{:?}", status.conditions);
}

#[test]
fn another_kind_of_processor_counts_as_another_sort_order() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let other = serde_json::json!({"madeOn": "amd64", "now": "arm64", "databases": ["app"]});
    setup.observed.pods[0].answer.as_mut().unwrap().stale_collations = Some(Vec::new());
    setup.observed.pods[1].answer.as_mut().unwrap().health.other_processor = serde_json::from_value(other).unwrap();
    let [primary, replica] = [0, 1].map(|index| setup.observed.pods[index].status().unwrap());
    assert_eq!(replica.find_other_order(primary).unwrap(), "app (made on amd64, now arm64)");
}

#[test]
fn roles_whose_commits_wait_for_nobody_are_named_where_commits_are_to_wait() {
    for (spec, acks, named) in [(OFF, 0, false), (MINIMAL, 1, true), (REQUIRED, 1, true)] {
        let mut setup = StatusSetup::new(spec, settled(at(1), "1", acks));
        let mut with = |weak: Option<&[&str]>| {
            if let Some(status) = &mut setup.observed.pods[0].answer {
                status.weak_commits = weak.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
            }
            setup.next().synchronous.unwrap().exempt
        };
        let wanted: &[&str] = if named { &["role app: synchronous_commit=off"] } else { &[] };
        assert!(with(Some(&[])).is_empty());
        assert_eq!(with(Some(&["role app: synchronous_commit=off"])), wanted);
        assert_eq!(with(None), wanted, "while a new primary has not looked yet");
        assert!(with(Some(&[])).is_empty());
    }
}

#[test]
fn what_takes_effect_with_a_restart_is_said_and_no_reason_to_be_unready() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.observed.template.revision = Some("r1".to_owned());
    assert_eq!(value(&setup.status(), "InstancesCurrent"), ("True", "Current"));
    setup.observed.pods[2].revision = Some("r0".to_owned());
    if let Some(status) = &mut setup.observed.pods[0].answer {
        status.pending_restart = vec!["max_connections".to_owned()];
    }
    let status = setup.status();
    assert_eq!(value(&status, "InstancesCurrent"), ("False", "RestartNeeded"));
    let message = &condition(&status, "InstancesCurrent").message;
    assert!(message.contains("shop-0 runs with an earlier value of max_connections"), "{message}");
    assert!(message.contains("shop-2 still runs") && !message.contains("shop-1"), "{message}");
    assert_eq!(value(&status, "Ready").0, "True");
    assert_eq!(status.attention.as_deref(), Some("RestartNeeded"));
}

#[test]
fn volumes_that_do_not_have_their_size_are_told_and_no_reason_to_be_unready() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    assert_eq!(setup.status().attention, None);
    setup.applied.volumes = Some(ApplyProblem::new(Reason::VolumeExpansionRefused, "set spec.storage.size back"));
    let status = setup.status();
    assert_eq!(value(&status, "InstancesCurrent"), ("False", "VolumeExpansionRefused"));
    assert_eq!(condition(&status, "InstancesCurrent").message, "set spec.storage.size back");
    assert_eq!((value(&status, "Ready").0, value(&status, "Stalled").0), ("True", "False"));
    assert_eq!(status.attention.as_deref(), Some("VolumeExpansionRefused"));
}

#[test]
fn what_is_lowered_is_named_on_the_primary_first_and_what_alter_system_sets_always() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let change = |setup: &mut StatusSetup, ordinal: usize, raised: bool, altered: &[&str]| {
        let Some(status) = &mut setup.observed.pods[ordinal].answer else { panic!("it answers") };
        status.raised_parameters = raised.then(|| "max_connections".to_owned()).into_iter().collect();
        status.altered_parameters = altered.iter().map(|name| (*name).to_owned()).collect();
    };
    let told = |setup: &mut StatusSetup| {
        let status = setup.status();
        let current = condition(&status, "InstancesCurrent");
        (current.reason.clone(), current.message.clone())
    };
    (0..3).for_each(|ordinal| change(&mut setup, ordinal, true, &[]));
    let (reason, message) = told(&mut setup);
    assert_eq!(reason, "RestartNeeded");
    assert!(message.contains("shop-0 runs with an earlier value of max_connections"), "{message}");
    assert!(!message.contains("shop-1") && !message.contains("shop-2"), "{message}");
    change(&mut setup, 0, false, &[]);
    let (_, message) = told(&mut setup);
    assert!(!message.contains("shop-0") && message.contains("shop-1") && message.contains("shop-2"), "{message}");
    change(&mut setup, 1, false, &["work_mem"]);
    change(&mut setup, 2, false, &[]);
    let (reason, message) = told(&mut setup);
    assert_eq!(reason, "AlterSystem");
    assert!(message.starts_with("ALTER SYSTEM has set work_mem on shop-1, which is lost"), "{message}");
}

#[test]
fn what_nobody_can_use_is_said_while_it_is_so() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let mut with = |databases: Option<&[&str]>, roles: Option<&[&str]>| {
        let own = |names: Option<&[&str]>| names.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        let Some(status) = &mut setup.observed.pods[0].answer else { panic!("it answers") };
        (status.closed_databases, status.closed_roles) = (own(databases), own(roles));
        setup.next().conditions.into_iter().find(|condition| condition.type_ == "Accessible")
    };
    assert!(with(Some(&[]), Some(&[])).is_none());
    let closed = with(Some(&["kunde (de_DE.UTF-8)"]), Some(&["old"])).unwrap();
    assert_eq!((closed.status.as_str(), closed.reason.as_str()), ("False", "LocaleMissing"));
    assert!(closed.message.contains("kunde (de_DE.UTF-8)") && closed.message.contains("old can't log in"));
    assert_eq!(with(None, None).unwrap().message, closed.message, "a new primary has not looked yet");
    assert!(with(Some(&[]), Some(&[])).is_none());
    assert_eq!(with(Some(&[]), Some(&["old"])).unwrap().reason, "Md5Passwords");
    assert_eq!(setup.next().attention.as_deref(), Some("Md5Passwords"));
}

#[test]
fn what_postgresql_does_not_take_is_named_by_its_field_and_no_reason_to_be_unready() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    for pod in &mut setup.observed.pods {
        if let Some(status) = &mut pod.answer {
            status.refused_parameters = vec!["work_mem: invalid value for parameter \"work_mem\": \"lots\"".to_owned()];
            status.pending_restart = vec!["max_connections".to_owned()];
        }
    }
    let status = setup.status();
    assert_eq!(value(&status, "InstancesCurrent"), ("False", "ParametersRefused"));
    let message = &condition(&status, "InstancesCurrent").message;
    assert_eq!(message.matches("spec.postgresql.parameters.work_mem: invalid value").count(), 1, "{message}");
    assert!(message.contains("shop-0 runs with an earlier value of max_connections"), "{message}");
    assert_eq!(value(&status, "Ready"), ("True", "ParametersRefused"));
}

#[test]
fn a_primary_that_is_not_routed_to_is_not_available() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.observed.pods[0].role = None;
    assert_eq!(value(&setup.status(), "PrimaryAvailable").0, "False");
    assert_eq!(value(&setup.status(), "Ready").0, "False");
    assert_eq!(condition(&setup.status(), "Ready").message, "shop-0 runs, but no Service leads to it yet");
    setup.executed.roles.insert("shop-0".into(), Some("primary".into()));
    assert_eq!(value(&setup.status(), "Ready").0, "True", "it was routed to in this reconcile");
}

#[test]
fn a_replica_on_another_timeline_is_not_ready() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let mut stale = setup.observed.pods[2].status().unwrap().clone();
    stale.history = Some(pgherd_core::postgres::timeline::TimelineHistory::root(TimelineId(2)));
    setup.observed.pods[2] = pod(2, Some("replica"), Some(stale));
    let status = setup.status();
    assert_eq!(value(&status, "Ready"), ("False", "NotStreaming"));
    assert!(condition(&status, "ReplicasReady").message.contains("shop-2"));
}

#[test]
fn a_missed_answer_does_not_make_the_status_flicker_but_a_long_silence_shows() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let status = setup.next();
    setup.observed.pods[2] = pod(2, Some("replica"), None);
    for _ in 0..3 {
        assert_eq!(setup.next(), status);
    }
    for _ in 0..4 {
        setup.next();
    }
    let status = setup.next();
    assert_eq!((status.members[2].phase.as_str(), value(&status, "Ready").0), ("Unreachable", "False"));
}

#[test]
fn how_a_replica_was_built_is_remembered_for_the_same_data_directory_only() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let plain = setup.observed.pods[2].status().unwrap().clone();
    let mut built = plain.clone();
    built.source = Some(SourceReport {
        source: DataSource::Backup,
        from: "b1".into(),
        reason: "cheaper".into(),
        wal_bytes: Some(4),
        copy_bytes: None,
        took_ms: Some(900),
        differences: Vec::new(),
        last_transaction: None,
    });
    setup.observed.pods[2] = pod(2, Some("replica"), Some(built));
    setup.next();
    setup.observed.pods[2] = pod(2, Some("replica"), Some(plain.clone()));
    assert_eq!(setup.next().members[2].source.as_ref().unwrap().from, "b1");
    let mut recloned = plain;
    recloned.member = Some(pgherd_core::cluster::register::MemberId("other".into()));
    setup.observed.pods[2] = pod(2, Some("replica"), Some(recloned));
    assert_eq!(setup.next().members[2].source, None);
}

#[test]
fn an_image_that_cannot_be_pulled_stalls_with_its_name() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let problem = PodProblem {
        reason: Reason::ImagePullBackOff,
        message: "container postgres of image no/where: not found".into(),
    };
    setup.observed.pods[2] = pod(2, None, None);
    (setup.observed.pods[2].problem, setup.observed.pods[2].ip) = (Some(problem), None);
    let status = setup.status();
    assert_eq!(value(&status, "Stalled"), ("True", "ImagePullBackOff"));
    assert_eq!(value(&status, "Ready"), ("False", "ImagePullBackOff"));
    assert!(condition(&status, "Ready").message.contains("no/where"));
    assert_eq!(value(&status, "PrimaryAvailable").0, "True", "the primary serves all the same");
}

#[test]
fn an_agent_that_gave_up_is_quoted() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let mut failed = empty_agent(1);
    (failed.phase, failed.message) = (Phase::Failed, "the image has no PostgreSQL server programs".into());
    setup.observed.pods[1] = pod(1, None, Some(failed));
    let status = setup.status();
    assert_eq!(value(&status, "Stalled"), ("True", "InstanceFailed"));
    assert_eq!(condition(&status, "Stalled").message, "shop-1: the image has no PostgreSQL server programs");
}

#[test]
fn a_blocked_failover_names_the_missing_and_is_not_ready() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    setup.executed.blocked = Some(Blocked {
        reason: Reason::QuorumMissing,
        missing: vec!["shop-2".into()],
        why: "shop-2 is missing".into(),
        candidates: Vec::new(),
    });
    let status = setup.status();
    assert_eq!((value(&status, "FailoverBlocked").0, value(&status, "Ready").1), ("True", "FailoverBlocked"));
    assert_eq!(condition(&status, "FailoverBlocked").message, "shop-2 is missing");
}

#[test]
fn a_failover_that_cannot_begin_stays_blocked_for_an_operator_that_has_only_just_begun() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    setup.observed.pods = (0..3).map(|ordinal| pod(ordinal, None, None)).collect();
    let (missing, why) = (vec!["shop-1".into(), "shop-2".into()], "waiting for shop-1".to_owned());
    setup.executed.blocked = Some(Blocked { reason: Reason::NobodyAnswers, missing, why, candidates: Vec::new() });
    setup.cluster.status = setup.status();
    assert_eq!(value(&setup.cluster.status, "FailoverBlocked"), ("True", "NobodyAnswers"));
    setup.executed.blocked = None;
    assert_eq!(condition(&setup.status(), "FailoverBlocked").message, "waiting for shop-1");
    setup.observed.pods[1] = pod(1, None, Some(replica(1)));
    assert_eq!(value(&setup.status(), "FailoverBlocked"), ("False", "AsExpected"));
}

#[test]
fn who_is_chosen_again_and_does_not_become_primary_is_named() {
    use pgherd_core::cluster::register::{FailoverKind, FailoverNote};
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    setup.observed.pods[0] = pod(0, None, Some(replica(0)));
    let note = |again| FailoverNote {
        from: "shop-0".into(),
        reason: "why".into(),
        detect_ms: 0,
        began_at_ms: 0,
        claimed_at_ms: Some(1),
        kind: FailoverKind::LeaseExpired,
        candidates: Vec::new(),
        possible_loss_bytes: Some(0),
        again,
        is_restarting: false,
    };
    for (again, timeline, shown) in [(true, None, "True"), (false, None, "False"), (true, Some(1), "False")] {
        let register = &mut setup.observed.register.as_mut().unwrap().view.register;
        (register.failover, register.timeline) = (Some(note(again)), timeline.map(TimelineId));
        let status = setup.status();
        assert_eq!(value(&status, "FailoverBlocked").0, shown);
        assert!(
            shown == "False" || condition(&status, "FailoverBlocked").message.starts_with("shop-0 was chosen again")
        );
    }
}

#[test]
fn a_new_cluster_is_ready_once_its_voters_are_settled_and_stays_so_while_others_join() {
    for (spec, acks) in [(OFF, 0), (REQUIRED, 1)] {
        let mut setup = StatusSetup::new(spec, settled(at(1), "1", acks));
        let mut with = |quorum: VoterSet, pending: Option<VoterSet>| {
            let register = &mut setup.observed.register.as_mut().unwrap().view.register;
            (register.quorum, register.pending) = (quorum, pending);
            let status = setup.next();
            let (value, reason) = value(&status, "Ready");
            (value.to_owned(), reason.to_owned())
        };
        let changing = ("False".to_owned(), "ChangingVoters".to_owned());
        let ready = ("True".to_owned(), "Ready".to_owned());
        assert_eq!(with(voters(&[1], acks), None), changing, "shop-2 streams and does not vote yet");
        assert_eq!(with(voters(&[1], acks), Some(voters(&[1, 2], acks))), changing);
        assert_eq!(with(voters(&[1, 2], acks), None), ready);
        assert_eq!(with(voters(&[1], acks), Some(voters(&[1, 2], acks))), ready);
        assert_eq!(with(voters(&[1], acks), None), ready);
        assert_eq!(with(voters(&[1, 2], acks), Some(voters(&[1, 2], acks + 1))), changing, "another promise");
    }
}

#[test]
fn by_default_a_new_cluster_is_ready_once_commits_wait_and_an_existing_one_stays_ready_until_then() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 0));
    setup.plan.voters = Some(voters(&[2], 1));
    assert_eq!(value(&setup.next(), "Ready"), ("False", "ChangingVoters"));
    setup.register().quorum = voters(&[2], 1);
    assert_eq!(value(&setup.next(), "Ready").0, "True", "a replica that is left out need not vote");
    setup.register().quorum = voters(&[1, 2], 0);
    assert_eq!(value(&setup.next(), "Ready").0, "True");
}

#[test]
fn wal_that_does_not_reach_the_store_shows_its_error() {
    let mut setup = StatusSetup::new(FULL, settled(at(1), "1", 2));
    let mut primary = setup.observed.pods[0].status().unwrap().clone();
    primary.archive = ArchiveStatus { last_error: Some("access denied".into()), ..ArchiveStatus::default() };
    setup.observed.pods[0] = pod(0, Some("primary"), Some(primary));
    let status = setup.status();
    assert_eq!(value(&status, "Archiving"), ("False", "ArchiveFailing"));
    assert!(condition(&status, "Archiving").message.contains("access denied"));
}

#[test]
fn what_a_former_primary_has_yet_to_archive_is_named() {
    let mut setup = StatusSetup::new(FULL, settled(at(1), "1", 2));
    let mut primary = setup.observed.pods[0].status().unwrap().clone();
    primary.archive =
        ArchiveStatus { last_archived: Some("000000020000000000000003".into()), ..ArchiveStatus::default() };
    setup.observed.pods[0] = pod(0, Some("primary"), Some(primary));
    assert_eq!(condition(&setup.status(), "Archiving").message, "WAL reaches the object store");
    let mut former = setup.observed.pods[1].status().unwrap().clone();
    former.archive.left_over = 3;
    setup.observed.pods[1] = pod(1, Some("replica"), Some(former));
    let status = setup.status();
    assert_eq!(value(&status, "Archiving"), ("True", "Archiving"));
    assert!(condition(&status, "Archiving").message.ends_with("still being archived by shop-1"));
}

#[test]
fn what_is_waited_for_has_no_number_that_changes() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.observed.pods[0].role = None;
    setup.plan.note = Some("shop-0 has not answered for 1234 ms".into());
    let message = condition(&setup.status(), "Ready").message.clone();
    assert!(message.ends_with("shop-0 has not answered"), "{message}");
}

#[test]
fn a_refused_spec_keeps_the_rest_of_the_status() {
    let mut refused = cluster(MINIMAL);
    refused.status = Some(StatusSetup::new(MINIMAL, settled(at(1), "1", 1)).status());
    let status = build_stalled_status(&refused, None, Reason::InvalidSpec, "instances is 0", at(5_000));
    assert_eq!(
        (value(&status, "Ready"), value(&status, "Stalled")),
        (("False", "InvalidSpec"), ("True", "InvalidSpec"))
    );
    assert_eq!(value(&status, "PrimaryAvailable").0, "True");
    assert_eq!(status.primary.as_deref(), Some("shop-0"));
    // The next reconcile sees everything well again, and the spec is still refused: nothing has changed.
    let seen = refused.status.replace(status.clone());
    assert_eq!(build_stalled_status(&refused, seen, Reason::InvalidSpec, "instances is 0", at(6_000)), status);
}

#[test]
fn a_cluster_that_waits_for_a_backup_is_reconciling_and_not_stalled() {
    let mut new = cluster(MINIMAL);
    let status = build_waiting_status(&new, Reason::WaitingForBackup, "b1 is Running", at(1));
    assert_eq!(value(&status, "Ready"), ("False", "WaitingForBackup"));
    assert_eq!((value(&status, "Reconciling").0, value(&status, "Stalled").0), ("True", "False"));
    new.status = Some(status.clone());
    assert_eq!(build_waiting_status(&new, Reason::WaitingForBackup, "b1 is Running", at(1_000)), status);
}

#[test]
fn preferred_shows_what_commits_wait_for_now_and_is_ready_as_long_as_that_is_all_there_is_to_have() {
    let spec = "{instances: 3, storage: {size: 10Gi}, synchronous: {mode: Preferred, replicas: 2}}";
    let mut setup = StatusSetup::new(spec, settled(at(1), "1", 1));
    setup.plan.voters = Some(voters(&[1, 2], 1));
    let status = setup.status();
    let shown = status.synchronous.clone().unwrap();
    assert_eq!((shown.mode, shown.replicas, shown.effective), (setup.cluster.synchronous_mode, 2, 1));
    assert_eq!(value(&status, "Ready").0, "True");
    setup.plan.voters = Some(voters(&[1, 2], 2));
    assert_eq!(value(&setup.status(), "Ready"), ("False", "ChangingVoters"));
    // The primary applies what is pending: the weaker of the two holds.
    setup.observed.register.as_mut().unwrap().view.register.pending = Some(voters(&[1, 2], 0));
    assert_eq!(setup.status().synchronous.unwrap().effective, 0);
}

#[test]
fn what_the_old_primary_had_of_its_own_is_added_to_the_record_and_stays() {
    use pgherd_core::{
        agent_api::DivergentTail,
        cluster::register::Term,
        postgres::{
            lsn::Lsn,
            timeline::{TimelineHistory, TimelineId},
        },
    };
    use pgherd_crds::v1alpha1::postgres_cluster::FailoverCandidate;
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let register = &mut setup.observed.register.as_mut().unwrap().view.register;
    (register.term, register.seal_term) = (Term(2), Term(2));
    let candidate = FailoverCandidate { pod: "shop-0".into(), timeline: Some(1), ..FailoverCandidate::default() };
    let failover =
        LastFailover { from: "shop-2".into(), term: 2, candidates: vec![candidate], ..LastFailover::default() };
    setup.cluster.status.last_failover = Some(failover);
    let plain = setup.observed.pods[2].status().unwrap().clone();
    let mut came_back = plain.clone();
    came_back.history = Some(TimelineHistory::root(TimelineId(2)));
    came_back.divergent = Some(DivergentTail {
        timeline: TimelineId(1),
        from_lsn: Lsn(0x100),
        to_lsn: Lsn(0x180),
        kept_at: Some("shop/divergent".into()),
        error: None,
        lost: None,
        is_archived: false,
        stored_in: None,
    });
    setup.observed.pods[2] = pod(2, Some("replica"), Some(came_back));
    let status = setup.next();
    assert_eq!(status.last_failover.clone().unwrap().divergent_bytes, Some(0x80));
    assert_eq!(status.members[2].divergent.as_ref().unwrap().kept_at.as_deref(), Some("shop/divergent"));
    setup.observed.pods[2] = pod(2, Some("replica"), Some(plain));
    assert_eq!(setup.next().last_failover.unwrap().divergent_bytes, Some(0x80));
}

#[test]
fn the_outcome_of_a_switchover_is_told_from_the_register() {
    use pgherd_core::cluster::register::{FailoverKind, FailoverNote, Handover};
    use pgherd_crds::v1alpha1::postgres_cluster::SwitchoverStatus;
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let running = SwitchoverStatus { phase: "Running".into(), reason: "why".into(), ..SwitchoverStatus::default() };
    setup.cluster.status.switchover = Some(running.clone());
    let register = |setup: &mut StatusSetup| setup.observed.register.as_mut().unwrap().view.register.clone();
    let mut open = register(&mut setup);
    open.handover = Some(Handover { target: None, reason: "why".into(), demotion: None });
    setup.observed.register.as_mut().unwrap().view.register = open.clone();
    assert_eq!(setup.status().switchover, Some(running));
    open.handover = None;
    setup.observed.register.as_mut().unwrap().view.register = open.clone();
    assert_eq!(setup.status().switchover.unwrap().phase.as_str(), "Withdrawn");
    open.failover = Some(FailoverNote {
        from: "shop-1".into(),
        reason: "why".into(),
        detect_ms: 0,
        began_at_ms: 0,
        claimed_at_ms: Some(1),
        kind: FailoverKind::Switchover,
        candidates: Vec::new(),
        possible_loss_bytes: Some(0),
        again: false,
        is_restarting: false,
    });
    setup.observed.register.as_mut().unwrap().view.register = open;
    let done = setup.status().switchover.unwrap();
    assert_eq!((done.phase.as_str(), done.message.unwrap().contains("shop-0 took over")), ("Completed", true));
}
