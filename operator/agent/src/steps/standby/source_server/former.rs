//! Tells the operator what has become of the source after the promotion. It only looks, and stops neither server.

use pgherd_core::agent_api::{FormerHost, FormerServerQuestion};

use super::QuestionError;
use crate::{
    postgres::{probe::TIMEOUT, source_server::SourceServer, sql::Session},
    state::agent::Agent,
};

/// Asks each host once.
///
/// # Errors
/// This instance was not the primary all the time, so that another primary may be the cluster's own. Or the Secret can't be used.
pub async fn observe_former_server(
    agent: &Agent,
    question: FormerServerQuestion,
) -> Result<Vec<FormerHost>, QuestionError> {
    let term = agent.lease.led_term().ok_or(QuestionError::NotPrimary)?;
    let (folder, name) = (agent.layout.run.join("former-server"), format!("pgherd_{}", agent.identity.boot_nonce));
    let server = SourceServer::of_access(question.access, &folder, &name)?;
    let own = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let hosts = server.observe_as_former(&question.system_id, &own).await?;
    if agent.lease.led_term() == Some(term) { Ok(hosts) } else { Err(QuestionError::NotPrimary) }
}
