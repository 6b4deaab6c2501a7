//! `psql`: runs it in an instance, with the user's terminal.

use std::{io, process::Command};

use pgherd_crds::{Reason, v1alpha1::postgres_cluster::MemberPhase::Known};

use super::require_instance;
use crate::{
    api::CLUSTERS,
    diagnosis::is_standby,
    error::{Error, Result},
    exec::{EXEC, Instance, failed_to_run, name_database},
    objects::{Cluster, Text},
    session::Session,
    terminal,
};

/// Returns the exit code of psql.
pub(crate) async fn run(session: &Session, name: &str, pod: Option<&str>, arguments: &[String]) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, name).await?;
    let no_primary = || Error::Failed(format!("{name} has no primary. Name an instance behind the cluster."));
    let replica = cluster.status.members.iter().find(|member| member.phase == Known(Reason::Replica));
    let of_standby = replica.filter(|_| is_standby(&cluster)).map(|member| member.pod.as_str());
    let pod = pod.or(cluster.primary()).or(of_standby).ok_or_else(no_primary)?;
    require_instance(&cluster, pod)?;
    session.api.require("create", EXEC, pod).await?;
    let input = if terminal::can_ask() && terminal::width().is_some() { "-it" } else { "-i" };
    let mut kubectl = Instance { session, pod }.build_command(&[input]);
    kubectl.args(["psql", "-U", "postgres", "-d", &name_database(find_database(&cluster))]);
    kubectl.args(limit_memory(&cluster)).args(arguments);
    hand_over(kubectl).map_err(failed_to_run)
}

/// psql shares the database's memory limit, so it should not hold a whole result. Before version 17, it would use a cursor for that,
/// with which `SELECT INTO` fails and no query runs in parallel.
fn limit_memory(cluster: &Cluster) -> Option<&'static str> {
    let major: u32 =
        cluster.status.version.text().split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()?;
    (major >= 17).then_some("--set=FETCH_COUNT=1000")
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

/// The application's database, which is the first one that a role owns.
pub(super) fn find_database(cluster: &Cluster) -> &str {
    let mut databases = cluster.settings.roles.iter().flat_map(|role| &role.databases);
    let owned = databases.find(|database| matches!(database.access.text(), "" | "Owner"));
    owned.map_or("app", |database| &database.name)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn the_database_is_the_first_that_a_role_owns() {
        assert_eq!(name_database(find_database(typed(&Value::Null))), "dbname='app'");
        let roles = json!([{"databases": [{"name": "a", "access": "ReadOnly"}, {"name": "c", "access": "Novel"}]}, {"databases": [{"name": "it's=b"}]}]);
        assert_eq!(name_database(find_database(typed(&json!({"spec": {"roles": roles}})))), r"dbname='it\'s=b'");
    }

    #[test]
    fn psql_fetches_a_result_in_parts_where_that_needs_no_cursor() {
        let has_limit = |version| limit_memory(typed(&json!({"status": {"version": version}}))).is_some();
        assert_eq!(["", "16.9", "17.6", "19beta1"].map(has_limit), [false, false, true, true]);
    }
}
