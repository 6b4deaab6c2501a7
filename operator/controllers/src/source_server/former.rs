//! Whether the server from which the cluster has taken over takes writes again.

use std::time::Duration;

use kube::ResourceExt;
use pgherd_core::{
    agent_api::{FormerHost, FormerServerQuestion, HostAnswer, ServerAccess},
    text_file,
};
use pgherd_crds::{
    PostgresCluster,
    v1alpha1::postgres_cluster::{FormerServerState, FormerServerStatus},
};

use super::{ASK_EVERY, SOON, SourceReconcileError, is_passing};
use crate::{
    context::{Context, sources::SourceMemory},
    kubernetes::{agent_client::AgentCallError, primary::find_primary},
    roles::passwords::read_secret,
};

/// Each refused login writes a line into that server's log.
const AFTER_REFUSAL: Duration = Duration::from_secs(30);

/// Returns the pause before the next question. What is known stays while the cluster has no primary.
pub(super) async fn ask(
    context: &Context,
    cluster: &PostgresCluster,
    secret: &str,
    memory: &mut SourceMemory,
) -> Result<Duration, SourceReconcileError> {
    let standby = cluster.status.as_ref().and_then(|status| status.standby.as_ref());
    let Some(system_id) = standby.and_then(|standby| standby.system_id.clone()) else { return Ok(ASK_EVERY) };
    let known = memory.findings.former_server.as_ref().or(standby.and_then(|standby| standby.former_server.as_ref()));
    let is_alarmed = known.is_some_and(|known| known.state == FormerServerState::TakesWrites);
    let client = context.agents.known(&cluster.uid().unwrap_or_default());
    let Some(((_, client), (_, primary))) = client.zip(find_primary(&context.stores, cluster)) else { return Ok(SOON) };
    let why = match read_access(context, cluster, secret).await? {
        None => format!("the Secret {secret} does not exist, or lacks the key uri"),
        Some(access) => match client.ask_former_server(&primary, &FormerServerQuestion { access, system_id }).await {
            Ok(hosts) => {
                let reported = memory.watch.judge(hosts, is_alarmed, context.clock.now().monotonic_ms);
                let is_refused = reported.as_ref().is_some_and(|host| matches!(host.answer, HostAnswer::Refused(_)));
                memory.findings.former_server = reported.map(describe).or(memory.findings.former_server.take());
                return Ok(if is_refused { AFTER_REFUSAL } else { ASK_EVERY });
            }
            Err(AgentCallError::Refused { status: 409, message, .. }) => message,
            Err(error) if is_passing(&error) => return Ok(SOON),
            Err(error) => return Err(error.into()),
        },
    };
    memory.watch = Default::default();
    memory.findings.former_server = Some(FormerServerStatus { state: FormerServerState::Unknown, message: Some(why) });
    Ok(ASK_EVERY)
}

async fn read_access(
    context: &Context,
    cluster: &PostgresCluster,
    name: &str,
) -> Result<Option<ServerAccess>, SourceReconcileError> {
    let secret = read_secret(context, &cluster.namespace().unwrap_or_default(), name).await?;
    let data = secret.and_then(|secret| secret.data).unwrap_or_default();
    // The instances have read these keys in the same way, and have named their faults then.
    let read = |key| text_file::decode(&data.get(key)?.0).ok().map(str::to_owned);
    Ok(read("uri").map(|uri| ServerAccess { uri, ca: read("ca.crt") }))
}

fn describe(FormerHost { host, answer }: FormerHost) -> FormerServerStatus {
    let (state, message) = match answer {
        HostAnswer::Primary => (FormerServerState::TakesWrites, Some(format!("{host} is a primary"))),
        HostAnswer::Refused(why) => (FormerServerState::Unknown, Some(format!("{host} can't be asked ({why})"))),
        HostAnswer::Replica => (FormerServerState::Replica, Some(format!("{host} is a replica"))),
        HostAnswer::Own => (FormerServerState::Replaced, Some(format!("{host} leads to this cluster"))),
        HostAnswer::OtherDatabase => (FormerServerState::Replaced, Some(format!("{host} has another database"))),
        HostAnswer::Silent => (FormerServerState::Gone, None),
    };
    FormerServerStatus { state, message }
}
