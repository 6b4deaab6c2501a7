//! `psql`: runs it in an instance through `kubectl exec`, which handles the terminal on every platform.

use std::{io, process::Command};

use serde_json::Value;

use super::require_instance;
use crate::{
    api::{CLUSTERS, Kind},
    error::{Error, Result},
    json::Fields,
    session::Session,
    terminal,
};

/// Returns the exit code of psql.
pub(crate) async fn run(session: &Session, name: &str, pod: Option<&str>, arguments: &[String]) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, name).await?;
    let no_primary = || Error::Failed(format!("{name} has no primary. Name an instance behind the cluster."));
    let pod = pod.or(cluster.given("status.primary")).ok_or_else(no_primary)?;
    require_instance(&cluster, pod)?;
    session.api.require("create", Kind("v1", "pods/exec"), pod).await?;
    let mut kubectl = Command::new("kubectl");
    kubectl.arg("exec").args(session.connection.to_arguments());
    kubectl.args(session.connection.request_timeout.map(|limit| format!("--request-timeout={}ms", limit.as_millis())));
    kubectl.arg(if terminal::can_ask() && terminal::width().is_some() { "-it" } else { "-i" });
    kubectl
        .args([pod, "-c", "postgres", "--", "psql", "-U", "postgres", "-d", &name_database(&cluster)])
        .args(arguments);
    hand_over(kubectl).map_err(|error| Error::Io("run kubectl".to_owned(), error))
}

/// From here on signals are for kubectl and psql.
#[cfg(unix)]
fn hand_over(mut kubectl: Command) -> io::Result<i32> {
    Err(std::os::unix::process::CommandExt::exec(&mut kubectl))
}

/// This blocks, so that Ctrl-C is left to kubectl and psql.
#[cfg(not(unix))]
fn hand_over(mut kubectl: Command) -> io::Result<i32> {
    Ok(kubectl.status()?.code().unwrap_or(1))
}

/// The first database that a role owns, as a connection string: psql would misread a bare name with `=` in it.
fn name_database(cluster: &Value) -> String {
    let mut databases = cluster.items("spec.roles").iter().flat_map(|role| role.items("databases"));
    let owned = databases.find(|database| matches!(database.text("access"), "" | "Owner"));
    let name = owned.map_or("app", |database| database.text("name"));
    format!("dbname='{}'", name.replace('\\', r"\\").replace('\'', r"\'"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_database_is_the_first_that_a_role_owns() {
        assert_eq!(name_database(&Value::Null), "dbname='app'");
        let roles = json!([{"databases": [{"name": "a", "access": "ReadOnly"}]}, {"databases": [{"name": "it's=b"}]}]);
        assert_eq!(name_database(&json!({"spec": {"roles": roles}})), r"dbname='it\'s=b'");
    }
}
