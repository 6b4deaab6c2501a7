//! The role that the user's queries run as. They log in as it: a session that only took its place by `SET ROLE` could be the superuser
//! again by one word in a query, or in a view or a function that somebody put in a query's way.

use std::{sync::Arc, time::Duration};

use pgherd_core::{agent_api::METRICS_ROLE, postgres::roles::tenants::LOCAL_GROUP};

use crate::{
    postgres::{
        requirement::{Requirement, meet_all},
        roles::has_role,
        sql::{Session, SqlError},
    },
    state::agent::Agent,
};

/// Whether the role is missing is asked this often.
const TICK: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Makes the role on a primary that has queries to run, once per start of the server; never ends. Replicas get it with everything else.
pub(super) async fn keep_role(agent: Arc<Agent>) {
    let mut made_for = None;
    loop {
        agent.tick(TICK).await;
        let has_queries = agent.config().monitoring.as_ref().is_some_and(|monitoring| !monitoring.queries.is_empty());
        let status = agent.board.status();
        let generation = agent.server.postgres.generation();
        if !has_queries || !status.is_primary || !status.postgres_up || made_for == Some(generation) {
            continue;
        }
        let made = async {
            let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
            ensure_role(&session).await
        };
        match made.await {
            Ok(()) => made_for = Some(generation),
            Err(error) => {
                tracing::warn!(error = %error, role = METRICS_ROLE, "failed to make the role for the queries of spec.monitoring")
            }
        }
    }
}

/// Makes the role, or takes back what it should not have. It has no password: it gets in over the unix socket alone.
pub(crate) async fn ensure_role(session: &Session) -> Result<(), SqlError> {
    let mut requirements = vec![
        Requirement::role(METRICS_ROLE),
        Requirement::attributes(
            METRICS_ROLE,
            "LOGIN NOSUPERUSER NOCREATEDB NOCREATEROLE NOREPLICATION NOBYPASSRLS INHERIT PASSWORD NULL",
            "rolcanlogin AND NOT (rolsuper OR rolcreatedb OR rolcreaterole OR rolreplication OR rolbypassrls) \
             AND rolinherit AND rolpassword IS NULL",
        ),
        Requirement::membership(METRICS_ROLE, "pg_monitor"),
        Requirement::setting(METRICS_ROLE, None, ("temp_file_limit", "256MB")),
    ];
    // With tenants, only the members of this group can connect to the cluster's own databases.
    if has_role(session, LOCAL_GROUP).await? {
        requirements.push(Requirement::membership(METRICS_ROLE, LOCAL_GROUP));
    }
    meet_all(session, &requirements).await
}
