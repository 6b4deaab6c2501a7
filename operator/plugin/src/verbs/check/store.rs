//! Tests the object store from inside an instance, which has the real keys and the real network.

use serde_json::Value;

use super::report::{Level, Report, Topic};
use crate::{
    error::{Error, Result},
    exec::{EXEC, Instance, PROGRAM, Server, describe_failure, failed_to_run},
    json::Fields,
    objects::Cluster,
    session::Session,
    verbs::{look::list::choose_reader, require_store},
};

const FIX: &str = "Correct spec.backup.objectStore, its Secrets, or the rights of its keys.";

/// Names the flag, because the test writes to the store and so does not run by itself.
pub(super) fn offer(session: &Session, cluster: &Cluster, report: &mut Report) {
    if require_store(cluster).is_ok() {
        let command = session.style().command(&format!("kubectl pgherd check {} --store", cluster.name()));
        report.add(Level::Fine, Topic::Store, &format!("To test the object store too: {command}"), "");
    }
}

pub(super) async fn check(session: &Session, cluster: &Cluster, report: &mut Report) -> Result<()> {
    match run_test(session, cluster, report).await {
        Err(error @ (Error::Refused(_) | Error::Forbidden(_))) => {
            report.add(Level::Unchecked, Topic::Store, &format!("The object store was not checked. {error}"), "");
            Ok(())
        }
        outcome => outcome,
    }
}

async fn run_test(session: &Session, cluster: &Cluster, report: &mut Report) -> Result<()> {
    require_store(cluster)?;
    let pod = choose_reader(cluster, "check-store")?;
    session.api.require("create", EXEC, pod).await?;
    let test = Instance { session, pod }.start(&[PROGRAM, "check-store", "--instance", "--json"], None)?;
    let output = test.wait_with_output().await.map_err(failed_to_run)?;
    let Ok(tests) = serde_json::from_slice::<Vec<Value>>(&output.stdout) else {
        let message = format!("{pod} failed to test the object store: {}", describe_failure(&output));
        report.add(Level::Blocker, Topic::Store, &message, FIX);
        return Ok(());
    };
    let (passed, others): (Vec<_>, Vec<_>) = tests.iter().partition(|test| test["result"] == "works");
    for test in others {
        let (level, fix) = if test["result"] == "lacks" { (Level::Warning, "") } else { (Level::Blocker, FIX) };
        let message = format!("The object store can't {}: {}", test.text("what"), test.text("message"));
        report.add(level, Topic::Store, &message, fix);
    }
    let message = format!("The object store passes {} of {} tests from {pod}.", passed.len(), tests.len());
    report.add(Level::Fine, Topic::Store, &message, "");
    Ok(())
}
