//! Screens of a real object, changed into each state.

mod advice;
mod health;
mod migration;

use jiff::{SignedDuration, Zoned};
use pgherd_crds::Reason;

use super::*;
use crate::{json::Fields, objects::tests::typed};

pub(crate) fn now() -> Zoned {
    "2026-12-18T03:00[Europe/Berlin]".parse().unwrap()
}

/// Two healthy instances in mode `Required`, after a switchover.
pub(crate) fn cluster() -> Value {
    serde_saphyr::from_str(include_str!("../../fixtures/cluster.yaml")).unwrap()
}

/// A healthy standby of the database 7, whose archive is under `b/south`.
pub(crate) fn standby() -> Value {
    let followed = json!({"phase": "Following", "reachedTime": "2026-12-18T01:59:20Z", "systemId": "7"});
    let mut standby =
        with(cluster(), json!({"systemId": null, "primary": null, "lastFailover": null, "standby": followed}));
    let from = json!({"cluster": "old", "objectStore": {"endpoint": "https://a", "bucket": "b", "prefix": "south/"}});
    standby["spec"]["bootstrap"] = json!({"recovery": {"from": from, "target": {"standby": {}}}});
    set(set(standby, "PrimaryAvailable=False Standby", 9_000, ""), "Standby=True Following", 9_000, "")
}

/// Replaces fields of the status.
pub(crate) fn with(mut cluster: Value, fields: Value) -> Value {
    cluster["status"].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    cluster
}

/// Sets a condition, written as `Type=Status Reason`, that began so many seconds ago.
pub(crate) fn set(mut cluster: Value, condition: &str, age: i64, message: &str) -> Value {
    let words: Vec<&str> = condition.split(['=', ' ']).collect();
    let since = (now().timestamp() - SignedDuration::from_secs(age)).to_string();
    if words[1] == "False"
        && ["Archiving", "BackupHealthy", "ChangesProceed", "InstancesCurrent", "Standby"].contains(&words[0])
    {
        // The operator repeats the reasons of these conditions.
        let shown = cluster.given("status.attention").into_iter().chain([words[2]]);
        cluster["status"]["attention"] = json!(Vec::from_iter(shown).join(","));
    }
    let all = cluster["status"]["conditions"].as_array_mut().unwrap();
    all.retain(|known| known["type"] != words[0]);
    all.push(json!({
        "type": words[0], "status": words[1], "reason": words[2], "message": message, "lastTransitionTime": since,
    }));
    cluster
}

fn style(width: Option<usize>) -> Style {
    Style { width, has_colours: false, now: now(), flags: vec!["-n".into(), "prod".into()] }
}

fn diagnose(cluster: &Value) -> Diagnosis<'_> {
    Diagnosis::new(typed(cluster), false, &now())
}

fn draw(screen: fn(&Diagnosis<'_>, &Style) -> Vec<String>, cluster: &Value) -> Vec<String> {
    screen(&diagnose(cluster), &style(Some(80)))
}

/// The exit code, and the troubles as the list shows them.
fn judge(cluster: &Value) -> String {
    let diagnosis = diagnose(cluster);
    let add = |all: String, trouble: &Trouble| format!("{all} {}{}", mark(trouble), trouble.reason);
    diagnosis.troubles.iter().fold(diagnosis.exit_code().to_string(), add)
}

fn outage(reason: &str, age: i64) -> Value {
    let cluster = set(cluster(), &format!("PrimaryAvailable=False {reason}"), age, "why");
    set(cluster, &format!("Ready=False {reason}"), age, "why")
}

#[test]
fn a_healthy_cluster_fits_six_lines() {
    let expected = [
        "old takes writes, 2/2 ready. All is well.",
        "  old-0  primary  kn3",
        "  old-1  replica  kn1",
        "PostgreSQL  17.12, synchronous mode Required",
        "last backup incr, 15 min ago",
        "restorable  02:44:16 to 02:44:32",
    ];
    assert_eq!(draw(status, &cluster()), expected);
    assert_eq!(draw(explain, &cluster()), ["02:44:28 old-1 to old-0: switchover requested"]);
}

#[test]
fn a_passing_trouble_needs_a_person_once_it_lasts() {
    assert_eq!(judge(&outage("FailingOver", 59)), "4 ~FailingOver");
    assert_eq!(judge(&outage("FailingOver", 60)), "4 !FailingOver");
    assert_eq!(judge(&outage("Restoring", 9_000)), "4 ~Restoring");
    assert_eq!(judge(&set(cluster(), "Ready=False Updating", 899, "")), "0 ~Updating");
    assert_eq!(judge(&set(cluster(), "Ready=False Updating", 900, "")), "3 !Updating");
    assert_eq!(judge(&set(outage("Waking", 9_000), "Ready=False Waking", 5, "")), "4 ~Waking");
    let notice = set(cluster(), "InstancesCurrent=False RestartNeeded", 9_000, "");
    assert_eq!(judge(&notice), "0 ~RestartNeeded");
    assert!(draw(status, &notice)[0].ends_with("All is well."));
}

#[test]
fn a_backup_is_missed_only_once_there_is_a_database() {
    let without_backup = |cluster| set(cluster, "BackupHealthy=False NoBackup", 5, "");
    assert_eq!(judge(&without_backup(cluster())), "3 !NoBackup");
    assert_eq!(judge(&without_backup(with(outage("Bootstrapping", 5), json!({"systemId": null})))), "0 ~Bootstrapping");
}

#[test]
fn advice_names_the_secret_or_pod_of_the_message() {
    let mut certified = cluster();
    certified["spec"]["tls"] = json!({"secretRef": {"name": "own"}});
    let advice = |reason: &str, message| {
        draw(explain, &set(certified.clone(), &format!("Stalled=True {reason}"), 5, message)).remove(2)
    };
    assert_eq!(advice("CertificateUnusable", "the Secret own has no key"), "  do: kubectl edit secret own -n prod");
    assert_eq!(advice("StartError", "old-1: no such file"), "  do: kubectl describe pod old-1 -n prod");
}

#[test]
fn unknown_words_and_shapes_are_no_error() {
    let newer = with(set(cluster(), "Novel=False Odd", 1, ""), json!({"attention": "Odd"}));
    assert_eq!(judge(&newer), "3 !Odd");
    assert_eq!(judge(&set(cluster(), "Degraded=False NotDegraded", 1, "")), "0");
    let odd = json!({"metadata": {"name": "x"}, "spec": {"instances": 1}, "status": {"conditions": 3, "backup": []}});
    assert_eq!(draw(status, &odd).last().unwrap(), "  x-0  no pod");
}

#[test]
fn the_words_and_fields_of_a_newer_operator_are_shown() {
    let (synchronous, outside) = (json!({"mode": "Quorum", "zones": 2}), json!({"state": "Rewinding"}));
    let mut newer = with(cluster(), json!({"synchronous": synchronous, "outsideReplica": outside}));
    newer["status"]["members"][1] = json!({"pod": "old-1", "phase": "Thawing", "zone": "east"});
    let screen = draw(status, &newer).join("\n");
    for words in ["All is well.", "synchronous mode Quorum", "the outside replica Rewinding", "old-1  Thawing"] {
        assert!(screen.contains(words), "{screen}");
    }
    let json = summary(&diagnose(&newer), &style(None));
    assert_eq!((&json["synchronous"], &json["instances"]), (&synchronous, &newer["status"]["members"]));
}

#[test]
fn the_exit_code_is_3_exactly_if_the_alert_fires() {
    for place in [
        "Ready=False",
        "ReplicasReady=False",
        "Stalled=True",
        "RecoverySkipped=True",
        "Archiving=False",
        "BackupHealthy=False",
    ] {
        for word in Reason::ALL.iter().map(|reason| reason.as_str()).chain(["Novel"]) {
            for system_id in [json!("7"), Value::Null] {
                let cluster = with(set(cluster(), &format!("{place} {word}"), 5, ""), json!({"systemId": system_id}));
                let diagnosis = diagnose(&cluster);
                let fires = !diagnosis.cluster.status.list_needs(now().timestamp()).is_empty();
                assert_eq!(diagnosis.exit_code() == 3, fires, "{place} {word}");
            }
        }
    }
}

#[test]
fn a_spec_that_stays_unread_shows_that_the_operator_is_away() {
    let edited = |time: &str| {
        let mut cluster = cluster();
        cluster["metadata"] = json!({"generation": 2, "managedFields": [{"time": time}]});
        judge(&cluster)
    };
    assert_eq!(edited("2026-12-18T01:59:30Z"), "0");
    assert_eq!(edited("2026-12-18T01:58:00Z"), "3 !NoOperator");
}

#[test]
fn a_blocked_failover_offers_the_instance_that_is_furthest_ahead() {
    let blocked = set(outage("FailingOver", 3), "FailoverBlocked=True QuorumMissing", 1, "Missing: old-0");
    assert!(draw(explain, &blocked).contains(&"      kubectl pgherd switchover old POD --force -n prod".into()));
    let election = json!({"answered": [{"pod": "old-1", "lsn": "0/80000A0"}], "missing": ["old-0"]});
    let blocked = with(blocked, json!({"election": election, "lastFailover": null, "readyInstances": "0/2"}));
    assert_eq!(draw(status, &blocked)[0], "old TAKES NO WRITES since 02:59 (3 s), 0/2 ready. Needs you.");
    let lines = draw(explain, &blocked);
    assert_eq!(lines[2..4], ["  old-1  at 0/80000A0", "  old-0  has not answered"]);
    assert_eq!(lines.last().unwrap(), "      kubectl pgherd switchover old old-1 --force -n prod");
}

#[test]
fn both_ends_of_the_window_can_be_typed() {
    let window = json!({"earliestTime": "2026-12-18T01:01:14.5Z", "latestTime": "2026-12-18T01:09:59Z"});
    assert_eq!(draw(status, &with(cluster(), json!({"backup": window})))[5], "restorable  02:02 to 02:09");
}

#[test]
fn a_failover_tells_what_may_be_lost() {
    let line = |field: &str, value: Value| {
        let mut failover = json!({
            "at": "2026-12-18T01:50:00Z", "from": "a", "to": "b", "withoutWritesMs": 2800, "possibleLossBytes": 0,
        });
        failover[field] = value;
        draw(status, &with(cluster(), json!({"lastFailover": failover}))).pop().unwrap()
    };
    assert_eq!(line("planned", json!(false)), "failover    02:50 a to b, 2.8 s without writes, nothing lost");
    assert!(line("to", json!("a")).contains("02:50 a started again, "));
    assert!(line("withoutWritesAtLeast", json!(true)).contains(", at least 2.8 s without writes, "));
    assert!(line("lossUnknown", json!(true)).ends_with("the loss is unknown"));
    assert!(line("possibleLossBytes", json!(4096)).ends_with("about 4 KiB of WAL MAY BE LOST"));
    assert!(line("forced", json!(true)).ends_with("MAY BE LOST"));
    assert!(line("planned", json!(true)).starts_with("restorable"));
    assert!(line("at", json!("2026-12-17T01:50:00Z")).starts_with("restorable"));
}

#[test]
fn a_stopped_cluster_says_how_to_wake_it() {
    let stopped = set(cluster(), "PrimaryAvailable=False Hibernated", 11, "");
    let mut stopped = with(stopped, json!({"members": [], "backup": null, "hibernatedInstances": 2}));
    stopped["spec"]["instances"] = json!(0);
    let expected = [
        "old is stopped on purpose since 02:59 (11 s).",
        "PostgreSQL  17.12, synchronous mode Required",
        "last backup incr, 15 min ago",
        "next        kubectl scale pgc old --replicas=2 -n prod",
    ];
    assert_eq!(draw(status, &stopped), expected);
    assert_eq!(judge(&set(stopped, "ChangesProceed=False RolloutWaiting", 9_000, "")), "0");
}

#[test]
fn a_standby_is_well_without_a_primary_and_shows_how_far_it_is() {
    let lines = draw(status, &standby());
    assert_eq!(lines[0], "old is a standby, 2/2 ready. It follows its source.");
    assert_eq!(lines[5..], ["reached     all commits up to 02:59:20 (40 s ago)"]);
    assert_eq!(judge(&standby()), "0");
    assert_eq!(judge(&set(standby(), "Standby=False SourceUnreadable", 5, "why")), "3 !SourceUnreadable");
}

#[test]
fn a_demoted_cluster_is_not_offered_to_be_woken() {
    let mut demoted = with(set(cluster(), "PrimaryAvailable=False Retired", 60, ""), json!({"handover": "pgherd1-A"}));
    demoted["spec"]["retired"] = json!(true);
    let lines = draw(status, &demoted);
    assert_eq!(lines[0], "old is demoted since 02:59 (60 s).");
    assert!(lines.last().unwrap().contains("status.handover"), "{lines:?}");
}

#[test]
fn an_instance_shows_its_progress_and_a_full_disk() {
    let member = json!({
        "pod": "old-1", "phase": "Cloning", "node": "kn1", "message": "copying old-0",
        "progress": {"percent": 40, "secondsLeft": 200}, "volume": {"usedPercent": 91}, "walVolume": {"usedPercent": 5},
    });
    let lines = draw(status, &with(cluster(), json!({"members": [member]})));
    assert_eq!(
        lines[1..3],
        ["  old-0  no pod", "  old-1  Cloning  kn1  disk 91% full, 40%, 3 min left, copying old-0, WAL dis..."]
    );
}

#[test]
fn every_reason_fits_the_terminal_and_keeps_its_cause() {
    let message = format!("\x1b[2J{} {} the cause", "größer als ".repeat(30), "/wal".repeat(40));
    for reason in Reason::ALL {
        let cluster = set(cluster(), &format!("Stalled=True {reason}"), 5, &message);
        for width in [60, 120] {
            let [short, long] = [status, explain].map(|screen| screen(&diagnose(&cluster), &style(Some(width))));
            assert!(short[2].starts_with("  ... ") && short[2].ends_with("the cause"), "{short:?}");
            for line in short.iter().chain(&long) {
                assert!(line.chars().count() <= width || line.contains("kubectl "), "{line}");
                assert!(!line.contains(['\x1b', '`']) && !line.contains("CLUSTER"), "{line}");
            }
        }
        assert!(status(&diagnose(&cluster), &style(None))[1].ends_with(&message[1..]));
    }
}

#[test]
fn a_command_gets_the_users_flags_in_the_right_place() {
    let style = Style { flags: vec!["--context".into(), "my prod".into()], ..style(None) };
    let expected = "kubectl get pgc --context 'my prod'; kubectl exec a --context 'my prod' -- ls";
    assert_eq!(style.command("kubectl get pgc; kubectl exec a -- ls"), expected);
}

#[test]
fn the_list_begins_with_the_worst_and_colours_it() {
    let clusters = [cluster(), set(cluster(), "Archiving=False ArchiveFailing", 1, ""), outage("FailingOver", 1)];
    let mut diagnoses: Vec<_> = clusters.iter().map(diagnose).collect();
    sort(&mut diagnoses);
    let expected = [
        "NAME  STATE      READY  WHAT",
        "\x1b[31mold   NO WRITES  2/2    ~FailingOver\x1b[0m",
        "\x1b[33mold   writes     2/2    !ArchiveFailing\x1b[0m",
        "old   writes     2/2",
    ];
    assert_eq!(list(&diagnoses, false, &Style { has_colours: true, ..style(Some(80)) }), expected);
    let trouble = json!({"reason": "FailingOver", "message": "why", "since": "2026-12-18T01:59:59Z", "needsYou": false, "do": null});
    let expected = json!({
        "cluster": "old", "namespace": null, "primary": "old-0", "state": "noWrites", "needsYou": false, "troubles": [trouble],
        "hints": [],
    });
    let found = summary(&diagnoses[0], &style(None));
    for (field, value) in expected.as_object().unwrap() {
        assert_eq!(found.get(field), Some(value), "{field}");
    }
    assert_eq!((&found["version"], &found["instances"][0]["pod"]), (&json!("17.12"), &json!("old-0")));
}
