//! The line `do:` leads to the cure.

use super::*;

fn advise(cluster: &Value) -> String {
    summary(&diagnose(cluster), &style(None)).at("troubles")[0].text("do").to_owned()
}

#[test]
fn only_refused_keys_lead_to_the_secret_and_every_other_fault_of_the_store_leads_to_the_spec() {
    let failing = |condition: &str, cause: &str| {
        let mut cluster =
            set(set(cluster(), condition, 5, "the Secret minio"), &format!("StoreUsable=False {cause}"), 5, "");
        cluster["spec"]["backup"] = json!({"objectStore": {"credentialsSecretRef": {"name": "minio"}}});
        cluster
    };
    for condition in ["Archiving=False ArchiveFailing", "BackupHealthy=False NotArchiving"] {
        assert!(advise(&failing(condition, "WrongCredentials")).ends_with("kubectl edit secret minio -n prod"));
        for cause in ["SecretNotFound", "NoSuchBucket", "StoreTls", "StoreConfig", "StoreUnreachable", "NoCredentials"]
        {
            assert!(advise(&failing(condition, cause)).ends_with("kubectl edit pgc old -n prod"), "{cause}");
        }
        assert!(advise(&failing(condition, "Unheard")).contains("check-store"), "the cause is not known");
    }
    let mut by_identity = failing("Archiving=False ArchiveFailing", "WrongCredentials");
    by_identity["spec"]["backup"] = json!({});
    assert!(advise(&by_identity).contains("cloud identity"));
}

#[test]
fn a_recovery_that_cannot_begin_leads_to_the_spec_and_names_its_backup() {
    let new = with(outage("Bootstrapping", 5), json!({"systemId": null, "primary": null}));
    let mut early = set(new, "Stalled=True InstanceFailed", 5, "old-0: the backup ended after the target");
    early["spec"]["bootstrap"] = json!({"recovery": {"from": {"backupRef": {"name": "nightly"}}}});
    let said = explain(&diagnose(&early), &style(None)).concat();
    assert!(said.contains("the Backup nightly") && said.contains("kubectl edit pgc old"), "{said}");
    assert!(!said.contains("rebuild"), "{said}");
}

#[test]
fn the_primary_is_never_to_be_rebuilt_whatever_its_failure_is_called() {
    for reason in ["InstanceFailed", "CrashLoopBackOff", "ErrorRepeats"] {
        let advice = |pod| advise(&set(cluster(), &format!("Stalled=True {reason}"), 5, &format!("{pod}: it fails")));
        assert!(advice("old-1").contains("rebuild") && !advice("old-0").contains("rebuild"), "{reason}");
    }
}

#[test]
fn a_command_that_only_reads_gets_the_pod_that_is_not_ready() {
    let members = json!([{"pod": "old-0", "phase": "Primary"}, {"pod": "old-1", "phase": "Unschedulable"}]);
    let waiting = with(set(cluster(), "Ready=False Updating", 900, "no name"), json!({"members": members}));
    assert!(advise(&waiting).ends_with("kubectl describe pod old-1 -n prod"));
}

#[test]
fn the_wait_for_a_former_primary_leads_to_the_missing_pod_and_offers_to_promote_the_other() {
    let message = "old-1 lacks the newest commits of the former primary old-0";
    let election = json!({"answered": [{"pod": "old-1"}], "missing": ["old-0"]});
    let mut waiting = with(cluster(), json!({"election": election, "primary": null}));
    for condition in [
        "FailoverBlocked=True FormerPrimaryAwaited",
        "Ready=False FailoverBlocked",
        "PrimaryAvailable=False FailingOver",
    ] {
        waiting = set(waiting, condition, 200, message);
    }
    let said = advise(&waiting);
    assert!(said.contains("describe pod old-0") && said.contains("switchover old old-1 --force"), "{said}");
}

/// A cluster with an object store whose failover is blocked, and whose instances are in these phases.
fn blocked(reason: &str, phases: [&str; 2], answered: &Value) -> Value {
    let members = [0, 1].map(|at| json!({"pod": format!("old-{at}"), "phase": phases[at], "message": "why"}));
    let mut cluster = set(outage("FailingOver", 90), &format!("FailoverBlocked=True {reason}"), 90, "old-0 is away");
    cluster["spec"]["backup"] = json!({"objectStore": {"bucket": "b"}});
    with(cluster, json!({"members": members, "election": {"answered": answered, "missing": ["old-0"]}}))
}

#[test]
fn full_volumes_come_first_and_lead_to_no_force_rebuild_or_restore() {
    let full = blocked("QuorumMissing", ["Failed", "Failed"], &json!([]));
    let full = set(full, "Stalled=True VolumeFull", 80, "old-0: the volume is full");
    let lines = explain(&diagnose(&set(full, "BackupHealthy=False NoBackup", 5, "")), &style(None));
    assert!(lines[0].starts_with("! VolumeFull") && lines[2].contains("repair the object store"), "{lines:#?}");
    let said = lines.concat();
    assert!(!["--force", "rebuild", "restore", "pgherd backup"].iter().any(|word| said.contains(word)), "{lines:#?}");
}

#[test]
fn a_volume_that_is_not_mounted_comes_before_the_outage_and_a_forced_failover_comes_last() {
    let unmounted = blocked("QuorumMissing", ["FailedMount", "Sealed"], &json!([{"pod": "old-1"}]));
    let lines = explain(&diagnose(&with(unmounted, json!({"lastFailover": null}))), &style(None));
    assert!(lines[0] == "~ FailedMount" && lines[2].ends_with("kubectl describe pod old-0 -n prod"), "{lines:#?}");
    let [.., loss, force] = &lines[..] else { panic!("{lines:#?}") };
    assert_eq!(loss, "Last resort, which LOSES the commits that only the missing instances have:");
    assert!(force.ends_with("kubectl pgherd switchover old old-1 --force -n prod"), "{force}");
}

#[test]
fn old_data_leads_to_a_restore_before_the_loss_if_there_is_an_archive() {
    let mut old = blocked("OldData", ["Sealed", "Sealed"], &json!([{"pod": "old-1"}]));
    let said = advise(&old);
    let [restore, force] = ["restore old --to latest", "switchover old old-1 --force"].map(|words| said.find(words));
    assert!(restore.is_some() && restore < force, "{said}");
    old["spec"]["backup"] = Value::Null;
    assert!(!advise(&old).contains("restore"));
}

#[test]
fn status_and_explain_print_each_command_on_a_line_of_its_own_with_the_users_flags() {
    let prose = format!("{}so patch it, or end the process.", "it waits, ".repeat(30));
    let message = format!("{prose}\nkubectl patch pgc old -p 'a; b'\nSELECT pg_terminate_backend(7);");
    let stalled = set(cluster(), "Stalled=True BackupsFound", 5, &message);
    for screen in [status, explain] {
        for width in [Some(60), None] {
            let text = screen(&diagnose(&stalled), &style(width)).join("\n");
            let commands = "process.\n  kubectl patch pgc old -p 'a; b' -n prod\n  SELECT pg_terminate_backend(7);\n";
            assert!(text.contains(commands) && !text.contains("..."), "{text}");
        }
    }
}

#[test]
fn a_command_in_a_message_stays_whole_on_a_narrow_terminal() {
    let command =
        "kubectl annotate pgc old -n prod --overwrite pgherd.dev/start-empty=3d201c95-0307-424d-8ae6-40f615cabd00";
    let message = format!("it does not start\nempty. To start it, run:\n{command}\nOr restore it");
    let lines = explain(&diagnose(&set(cluster(), "Stalled=True BackupsFound", 5, &message)), &style(Some(60)));
    assert_eq!(
        lines[1..4],
        ["  it does not start empty. To start it, run:", &format!("  {command}"), "  Or restore it"]
    );
}
