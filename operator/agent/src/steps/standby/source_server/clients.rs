//! Tells the operator which of the source's clients the promoted cluster would refuse. Only the operator can read the declared passwords.

use std::{collections::BTreeMap, time::Duration};

use pgherd_core::{
    agent_api::{ClientsQuestion, ClientsReport, PlainClients},
    cluster::standby::plain_rules::list_plain_rules,
};
use tokio::time::Instant;

use super::{QuestionError, readiness::is_following};
use crate::{
    base::{causes::describe_chain, file_work},
    observe::differences::SourceFiles,
    postgres::{source_server::sessions::SessionsError, sql::Session, verifier::is_stored_as},
    state::{agent::Agent, source_link::SeenClients},
};

const TIMEOUT: Duration = Duration::from_secs(5);
/// A client that connects only for a moment is reported for so long.
const REMEMBERED_FOR: Duration = Duration::from_secs(300);
/// Each refused login writes a line into the source's log.
const AFTER_REFUSAL: Duration = Duration::from_secs(120);

pub(super) const PASSWORDS: &str = "SELECT rolname::text, rolpassword FROM pg_authid \
    WHERE rolname::text = ANY($1) AND rolcanlogin AND rolpassword IS NOT NULL ORDER BY 1";

/// Compares the passwords with this instance's copy, and looks at the source's sessions.
///
/// # Errors
/// This instance does not follow a running server, or can't read its copy.
pub async fn observe_clients(agent: &Agent, question: ClientsQuestion) -> Result<ClientsReport, QuestionError> {
    if agent.config().source_server().is_none() || !is_following(agent) {
        return Err(QuestionError::NotFollowing);
    }
    let other_passwords = list_other_passwords(agent, question.passwords).await?;
    let plain_clients = if agent.config().plain_clients { None } else { Some(observe_plain_clients(agent).await?) };
    Ok(ClientsReport { other_passwords, plain_clients })
}

async fn list_other_passwords(
    agent: &Agent,
    passwords: BTreeMap<String, String>,
) -> Result<Vec<String>, QuestionError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let rows = session.query(PASSWORDS, &[&Vec::from_iter(passwords.keys())]).await?;
    // Each comparison hashes the password thousands of times.
    let compare = move || {
        let stored = rows.iter().map(|row| (row.get::<_, String>(0), row.get::<_, &str>(1)));
        let differs =
            |(role, stored): &(String, &str)| passwords.get(role).is_some_and(|it| !is_stored_as(stored, role, it));
        stored.filter(differs).map(|(role, _)| role).collect()
    };
    Ok(file_work::run(compare).await?)
}

async fn observe_plain_clients(agent: &Agent) -> Result<PlainClients, QuestionError> {
    let mut seen = agent.source_link.clients.lock().await;
    if seen.refused_at.is_none_or(|at| at.elapsed() >= AFTER_REFUSAL) {
        look_at_sessions(agent, &mut seen).await;
    }
    seen.plain.retain(|_, at| at.elapsed() < REMEMBERED_FOR);
    let Some(offers_tls) = seen.offers_tls else {
        let rules = list_plain_rules(&SourceFiles::read_kept(&agent.layout.pgdata)?.hba);
        return Ok(rules.map_or(PlainClients::Unknown, PlainClients::Admitted));
    };
    let mut roles = BTreeMap::<String, Vec<String>>::new();
    for (role, database) in seen.plain.keys().cloned() {
        roles.entry(role).or_default().push(database);
    }
    Ok(PlainClients::Seen { roles, offers_tls })
}

/// What was seen stays while the source does not answer, as during the take-over.
async fn look_at_sessions(agent: &Agent, seen: &mut SeenClients) {
    let linked = agent.source_link.session.lock().await.as_ref().map(|open| (open.server.clone(), open.host.clone()));
    let Some((server, host)) = linked else { return };
    match server.observe_plain_sessions(&host).await {
        Ok(Some(found)) => {
            seen.plain.extend(found.clients.into_iter().map(|client| (client, Instant::now())));
            seen.offers_tls = Some(found.offers_tls);
        }
        Ok(None) => *seen = SeenClients::default(),
        Err(error) => {
            tracing::info!(error = describe_chain(&error), "the source does not show which of its clients use TLS");
            if matches!(&error, SessionsError::Sql(error) if error.refusal().is_some()) {
                *seen = SeenClients { refused_at: Some(Instant::now()), ..SeenClients::default() };
            }
        }
    }
}
