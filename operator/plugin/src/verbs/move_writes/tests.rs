//! What `move-writes` writes, takes back and concludes.

use clap::Parser;
use serde_json::{Value, json};

use super::*;
use crate::{
    cli::{Cli, Verb},
    objects::tests::typed,
    wait::Step,
};

fn call(flags: &str) -> MoveWrites {
    let words = ["pgherd", "move-writes", "shop"].into_iter().chain(flags.split_whitespace());
    let Some(Verb::MoveWrites(call)) = Cli::try_parse_from(words).unwrap().verb else { panic!("{flags}") };
    call
}

/// The status answers this spec, unless it says otherwise.
fn cluster(spec: &Value, status: &Value) -> &'static Cluster {
    let mut migration = json!({"phase": "Following", "observedGeneration": 2});
    migration.as_object_mut().unwrap().extend(status.as_object().unwrap().clone());
    let status = json!({"observedGeneration": 2, "migration": migration});
    typed(&json!({"metadata": {"name": "shop", "generation": 2}, "spec": {"migration": spec}, "status": status}))
}

fn cutover(flags: &str, cluster: &Cluster) -> CutoverRequest {
    CutoverRequest::new(
        &call(flags),
        cluster.spec.migration.as_ref().unwrap(),
        cluster.status.migration.as_ref().unwrap(),
    )
}

#[test]
fn the_patch_keeps_what_was_accepted_and_never_repeats_an_earlier_force() {
    let patch = |flags, spec, status| {
        let cluster = cluster(&spec, &status);
        Request::MoveWrites(cutover(flags, cluster)).build_patch(cluster)["spec"]["migration"].take()
    };
    assert_eq!(patch("", json!({}), json!({})), json!({"writes": "Here"}));
    assert_eq!(patch("--force", json!({}), json!({})), json!({"writes": "Here", "attempt": 1, "force": true}));
    let again = patch("", json!({"attempt": 4, "force": true}), json!({"error": "failed"}));
    assert_eq!(again, json!({"writes": "Here", "attempt": 5, "force": null}));
    let flags = "--back --max-extra-pause 2m --leave-out-rows a.b --leave-out-rows a.c --accept-superuser dba";
    assert_eq!(
        patch(flags, json!({"leaveOut": {"rows": ["a.c"], "logins": ["x"]}}), json!({})),
        json!({"writes": "Source", "maxExtraPauseSeconds": 120, "acceptedSuperusers": ["dba"], "leaveOut": {"rows": ["a.c", "a.b"]}})
    );
    for flags in ["--back --force", "--finish --back", "--finish --leave-out-login x", "--max-extra-pause 0"] {
        assert!(Cli::try_parse_from(format!("pgherd move-writes shop {flags}").split(' ')).is_err(), "{flags}");
    }
}

#[test]
fn only_the_answer_to_this_request_ends_the_call_and_only_a_waiting_request_is_taken_back() {
    let (ours, spec) = (cutover("", cluster(&json!({}), &json!({}))), json!({"writes": "Here"}));
    let judge = |status: Value| {
        let cluster = cluster(&spec, &status);
        let is_open = Request::MoveWrites(ours.clone()).is_open(cluster);
        (judge_move(&ours, cluster).map_err(|error| error.exit_code()), is_open)
    };
    let going = |text: &str| Ok(Step::Going(text.to_owned()));
    assert_eq!(
        judge(json!({"failing": true, "observedGeneration": 1})),
        (going("the operator checks both servers"), false)
    );
    assert_eq!(judge(json!({"message": "2 of 3 tables are compared"})), (going("2 of 3 tables are compared"), true));
    assert_eq!(judge(json!({"failing": true, "message": "a blocker"})), (Err(5), true));
    assert_eq!(judge(json!({"failing": true, "error": "failed"})), (Err(1), false));
    let moved = json!({"phase": "Leading", "moves": [{"to": "Here", "pauseMilliseconds": 420}]});
    assert_eq!(judge(moved), (Ok(Step::Done("the writes moved here, 0.4 s without writes".into())), false));

    let earlier = cluster(&spec, &json!({"failing": true}));
    assert!(!Request::MoveWrites(cutover("", earlier)).is_open(earlier), "a request of somebody else stays");
    assert!(judge_move(&ours, cluster(&json!({"writes": "Source"}), &json!({}))).is_err());
}

#[test]
fn a_dry_run_exits_with_0_only_if_nothing_is_in_the_way() {
    let code = |flags, status| find_dry_exit_code(&call(flags), cluster(&json!({}), &status));
    let blocked = || json!({"obstacles": ["web lacks its password"]});
    assert_eq!([code("", json!({"differences": ["a remark"]})), code("--force", blocked())], [0, 0]);
    assert_eq!([code("", blocked()), code("", json!({"failing": true}))], [5, 5]);
    let unknown = [json!({"observedGeneration": 1}), json!({"message": "the source does not answer"})];
    assert_eq!((unknown.map(|status| code("", status)), code("--leave-out-login web", blocked())), ([8, 8], 8));
}

#[test]
fn what_can_lose_data_or_the_copy_needs_the_clusters_name() {
    let needs = ["", "--back", "--leave-out-login x", "--force", "--leave-out-large-objects app"]
        .map(|flags| describe_move(&call(flags), &MigrationStatus::default()).needs_name);
    assert_eq!(needs, [false, false, false, true, true]);
    let end = |writes: &str, status: Value| {
        let cluster = cluster(&json!({"writes": writes}), &status);
        let (spec, status) = (cluster.spec.migration.as_ref().unwrap(), cluster.status.migration.as_ref().unwrap());
        describe_end("shop", spec, status).ok().map(|effect| effect.needs_name)
    };
    assert_eq!(end("Here", json!({"phase": "Leading"})), Some(false));
    assert_eq!(end("Here", json!({"phase": "Leading", "formerServerWrites": "a table"})), Some(true));
    assert_eq!([end("Source", json!({})), end("Here", json!({}))], [Some(true), None]);
}
