//! Checks on the primary that pgherd's own roles still work, and restores them if a script has dropped them or revoked their rights.
//! It also creates the database `postgres` again, in which these roles work.
//! The poolers' role is checked the way PgBouncer uses it: it logs in and looks up a password. Users' roles are never changed here.

use std::time::Duration;

use pgherd_core::agent_api::{METRICS_ROLE, POOLER_ROLE, Phase, REPLICATION_ROLE};
use tokio::time::{Instant, sleep};
use tokio_postgres::NoTls;

use super::{TICK, TIMEOUT, await_next_check, build_incident};
use crate::{
    observe::metrics::role::ensure_role as ensure_metrics_role,
    postgres::{
        config::Role,
        own_database::ensure_own_database,
        roles::{FIND_VERIFIER, REWIND_FUNCTIONS, RolesError, ensure_replication_role, replace_pooler},
        sql::{Session, SqlError},
    },
    state::agent::Agent,
};

/// A repair that did not help is repeated no sooner, because each one writes WAL.
const REPAIR_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// What is wrong with the role `$1`; null if nothing is. `$2` says whether it replicates, `$3` lists functions that it must be able to
/// call, and `$4` roles that it must be a member of.
const DEFECT: &str = "SELECT CASE \
    WHEN r.oid IS NULL THEN 'did not exist' \
    WHEN NOT rolcanlogin THEN 'had lost LOGIN' \
    WHEN rolconnlimit = 0 THEN 'had a connection limit of 0' \
    WHEN $2 AND NOT rolreplication THEN 'had lost REPLICATION' \
    WHEN $2 AND NOT has_database_privilege(r.oid, 'postgres', 'CONNECT') THEN 'could not connect to the database postgres' \
    ELSE coalesce( \
        (SELECT 'could not execute ' || min(f) FROM unnest($3::text[]) f WHERE NOT has_function_privilege(r.oid, f, 'EXECUTE')), \
        (SELECT 'was no member of ' || min(g) FROM unnest($4::text[]) g WHERE NOT pg_has_role(r.oid, g, 'USAGE'))) END \
    FROM (SELECT) one LEFT JOIN pg_roles r ON rolname = $1";

/// A role whose password the poolers must be able to look up.
const CLIENT_ROLE: &str = "SELECT rolname::text FROM pg_authid WHERE rolcanlogin AND NOT rolsuper AND NOT rolreplication \
    AND rolpassword IS NOT NULL AND (rolvaliduntil IS NULL OR rolvaliduntil > now() + interval '1 hour') ORDER BY oid LIMIT 1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OwnRole {
    Replication,
    Pooler,
    Metrics,
}

impl OwnRole {
    fn list_wanted(agent: &Agent) -> impl Iterator<Item = Self> + use<> {
        let config = agent.config();
        let has_queries = config.monitoring.as_ref().is_some_and(|monitoring| !monitoring.queries.is_empty());
        [Some(Self::Replication), config.has_pooler.then_some(Self::Pooler), has_queries.then_some(Self::Metrics)]
            .into_iter()
            .flatten()
    }

    fn name(self) -> &'static str {
        match self {
            Self::Replication => REPLICATION_ROLE,
            Self::Pooler => POOLER_ROLE,
            Self::Metrics => METRICS_ROLE,
        }
    }

    /// What is wrong with the role, for people.
    async fn find_defect(self, agent: &Agent, session: &Session) -> Result<Option<String>, SqlError> {
        let (functions, groups): (&[&str], &[&str]) = match self {
            Self::Pooler => return find_login_error(agent, session).await,
            Self::Replication => (&REWIND_FUNCTIONS, &["pg_checkpoint"]),
            Self::Metrics => (&[], &["pg_monitor"]),
        };
        let rows = session.query(DEFECT, &[&self.name(), &(self == Self::Replication), &functions, &groups]).await?;
        Ok(rows.first().and_then(|row| row.get::<_, Option<&str>>(0)).map(|defect| format!("it {defect}")))
    }

    async fn repair(self, session: &Session) -> Result<(), RolesError> {
        match self {
            Self::Replication => ensure_replication_role(session).await?,
            Self::Pooler => replace_pooler(session).await?,
            Self::Metrics => ensure_metrics_role(session).await?,
        }
        Ok(session.execute(&format!("ALTER ROLE {} LOGIN CONNECTION LIMIT -1", self.name())).await?)
    }
}

/// Checks and repairs while this instance is the primary; never ends.
pub(super) async fn keep_repairing(agent: &Agent) {
    let mut repairs = Repairs::default();
    loop {
        let status = agent.board.status();
        // The voters for which it waits connect as one of these roles.
        let awaits_voters = matches!(agent.server.role(), Some(Role::Primary { admits_clients: false, .. }));
        let is_settled = if status.is_primary && (status.phase == Phase::Primary || awaits_voters) {
            let checked = repairs.check_all(agent).await;
            checked.inspect_err(|error| tracing::warn!(%error, "failed to check pgherd's own roles")).unwrap_or(false)
        } else {
            show_login_error(agent, None);
            false
        };
        // A check that fails writes an error into the log itself, which must not start the next one at once.
        if agent.board.status().health.pooler_login_error.is_some() {
            sleep(TICK).await;
        }
        await_next_check(agent, &agent.server.postgres.log().clues.own_role_error, !is_settled).await;
    }
}

#[derive(Debug, Default)]
struct Repairs {
    /// When a repair last left a defect behind.
    failed_at: Option<Instant>,
    /// The roles of the last check. One that is wanted only since then is about to be created, and needs no repair.
    expected: Option<Vec<OwnRole>>,
}

impl Repairs {
    /// True if all roles work at the end.
    async fn check_all(&mut self, agent: &Agent) -> Result<bool, SqlError> {
        let is_new = ensure_own_database(&agent.layout).await?;
        let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
        session.execute("SET lock_timeout = '2s'").await?;
        let wanted: Vec<OwnRole> = OwnRole::list_wanted(agent).collect();
        if is_new {
            grant_in_new_database(agent, &session, &wanted).await;
        }
        let expected = self.expected.replace(wanted.clone()).unwrap_or_else(|| vec![OwnRole::Replication]);
        let may_repair = self.failed_at.is_none_or(|at| at.elapsed() >= REPAIR_AGAIN_AFTER);
        let (mut all_work, mut login_error) = (true, None);
        for role in wanted {
            let mut defect = role.find_defect(agent, &session).await?;
            if defect.is_some() && !expected.contains(&role) {
                all_work = false;
                continue;
            }
            if let Some(found) = defect.as_deref().filter(|_| may_repair) {
                defect = self.repair(agent, &session, role, found).await?;
            }
            all_work &= defect.is_none();
            if role == OwnRole::Pooler {
                login_error = defect;
            }
        }
        show_login_error(agent, login_error);
        Ok(all_work)
    }

    /// Returns the defect that is left.
    async fn repair(
        &mut self,
        agent: &Agent,
        session: &Session,
        role: OwnRole,
        defect: &str,
    ) -> Result<Option<String>, SqlError> {
        let name = role.name();
        tracing::warn!(role = name, defect, "restoring one of pgherd's own roles");
        if let Err(error) = role.repair(session).await {
            tracing::warn!(role = name, %error, "failed to restore the role");
        }
        let left = role.find_defect(agent, session).await?;
        if left.is_some() {
            self.failed_at = Some(Instant::now());
        } else {
            let what =
                format!("pgherd restored its role {name} and the role's rights, because of this fault: {defect}");
            agent.board.update(|status| status.health.last_repair = Some(build_incident(what)));
        }
        Ok(left)
    }
}

/// A role that fails here is found by the check that follows.
async fn grant_in_new_database(agent: &Agent, session: &Session, roles: &[OwnRole]) {
    for role in roles {
        if let Err(error) = role.repair(session).await {
            tracing::warn!(role = role.name(), %error, "failed to restore the role");
        }
    }
    let what = "pgherd created the database postgres again, because it was dropped and pgherd needs it".to_owned();
    agent.board.update(|status| status.health.last_repair = Some(build_incident(what)));
}

fn show_login_error(agent: &Agent, error: Option<String>) {
    agent.board.update(|status| status.health.pooler_login_error = error);
}

/// Does what PgBouncer does at each login, and returns PostgreSQL's error.
///
/// # Errors
/// If PostgreSQL gave no answer that says anything about the role, for example because it is busy.
async fn find_login_error(agent: &Agent, session: &Session) -> Result<Option<String>, SqlError> {
    let client: Option<String> = session.query(CLIENT_ROLE, &[]).await?.first().map(|row| row.get(0));
    let mut config = tokio_postgres::Config::new();
    config.host_path(&agent.layout.socket_dir).port(agent.layout.postgres_port);
    config.user(POOLER_ROLE).dbname("postgres").application_name("pgherd");
    let lookup = format!("SELECT name FROM {FIND_VERIFIER}($1) WHERE verifier IS NOT NULL");
    let name = client.as_deref().unwrap_or_default();
    let found = async { Session::open(&config, NoTls, TIMEOUT).await?.query(&lookup, &[&name]).await };
    match found.await {
        Ok(rows) if rows.is_empty() && client.is_some() => {
            Ok(Some(format!("{FIND_VERIFIER} returns nothing for the role {name:?}")))
        }
        Ok(_) => Ok(None),
        Err(error) => match error.refusal().or_else(|| find_connection_limit(&error)) {
            Some(refusal) => Ok(Some(refusal.to_owned())),
            None => Err(error),
        },
    }
}

/// A limit of the role or the database has the same SQLSTATE as a full server, but it does not pass by itself.
fn find_connection_limit(error: &SqlError) -> Option<&str> {
    let SqlError::Connect(source) = error else { return None };
    Some(source.as_db_error()?.message()).filter(|message| message.starts_with("too many connections for "))
}
