//! An audit log gets no password from pgherd.

use pgherd_agent::api::roles::apply_roles;
use pgherd_core::{
    agent_api::ScriptRepeat,
    postgres::roles::{RolesRequest, WantedRole},
};
use pgherd_test_kit::again;

use crate::{
    scripts::{DONE, run, script},
    support::{Cluster, takeover::bring_up, watched::connect_as_app},
};

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_verifier_nor_a_script_from_a_secret_reaches_the_log() {
    if !again::is_second_run() {
        let log = again::run_with(&[]);
        let leaks: Vec<&str> = log.lines().filter(|line| line.contains("hush") || line.contains("SHA-256$")).collect();
        assert_eq!(leaks, [""; 0]);
        return assert!(log.contains("SELECT 'of a ConfigMap'") && log.contains("SELECT 'of a client'"));
    }
    let mut cluster = Cluster::alone();
    let logs = [("log_statement", "all"), ("log_min_duration_statement", "0")];
    cluster.config.parameters.extend(logs.map(|(name, value)| (name.into(), value.into())));
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let roles = vec![WantedRole { name: "wiki".into(), password: Some("hush".into()), ..WantedRole::default() }];
    let report = apply_roles(&primary.agent, &RolesRequest { roles, ..RolesRequest::default() }).await.unwrap();
    assert_eq!(report.problems, []);

    let client = connect_as_app(&primary).await.unwrap();
    for (name, text, succeeds) in [
        ("good", "ALTER ROLE SESSION_USER PASSWORD 'hush'", true),
        ("bad", "DO $$ BEGIN CREATE ROLE other PASSWORD 'hush'; END $$", false),
        ("cut", "SELECT pg_terminate_backend(pg_backend_pid()), 'hush'", false),
    ] {
        let mut secret = script(name, ScriptRepeat::Never, text);
        secret.plan.is_secret = true;
        assert_eq!(run(&primary, &[&secret]).await == DONE, succeeds, "{name}");
    }
    assert_eq!(run(&primary, &[&script("open", ScriptRepeat::Never, "SELECT 'of a ConfigMap'")]).await, DONE);
    // The function of the interrupted attempt remains, but it hides no other session.
    client.batch_execute("BEGIN; SELECT pgherd_scripts.record_cut()").await.unwrap();
    client.batch_execute("SELECT 'of a client'").await.unwrap();
    primary.terminate().await;
}
