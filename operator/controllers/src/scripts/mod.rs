//! Has the primary run `spec.scripts`. This is apart from the clusters' own controller, so that a long script holds up no failover.

mod databases;
mod masking;
mod texts;

use std::{sync::Arc, time::Duration};

use kube::{ResourceExt, runtime::controller::Action};
use pgherd_core::agent_api::ScriptsReport;
use pgherd_crds::PostgresCluster;
use sha2::{Digest, Sha256};

use self::{
    databases::{is_unplaced, place_scripts, recall_databases},
    masking::judge_masking,
    texts::read_texts,
};
use super::{
    control_loop::{ControlLoop, ReconcileFailure},
    lifecycle::{ControllerTask, permit},
    migration::takes_part_in_migration,
    postgres_cluster::validate::scripts::declare_scripts,
    roles::keep::{find_served_term, find_undos},
};
use crate::{
    context::{
        Context,
        declared_script::DeclaredScript,
        roles::RolesVerdict,
        scripts::{Answered, ScriptDatabases, ScriptsState, ScriptsVerdict},
    },
    kubernetes::{agent_client::AgentCallError, primary::find_primary, watched::Watched},
    telemetry::error_chain,
};

const SCRIPTS: ControlLoop =
    ControlLoop { name: "cluster-scripts", object: "cluster", concurrency: 8, retry_after: Duration::from_secs(3) };
/// Secrets and ConfigMaps are not watched, and are read again this often.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
const SOON: Duration = Duration::from_secs(1);
/// A script that has failed is tried again after this many milliseconds, and then after twice as many each time.
const FIRST_PAUSE_MS: u64 = 10_000;
const LONGEST_PAUSE_MS: u64 = 600_000;
/// After this many milliseconds, the databases are asked again which scripts have run.
const RECORDS_HOLD_MS: u64 = 40_000;

/// A step that failed; it is tried again.
#[derive(Debug, thiserror::Error)]
enum ScriptsError {
    #[error("failed to read a Secret or ConfigMap of spec.scripts")]
    Read(#[from] kube::Error),
    #[error("failed to ask the primary")]
    Agent(#[from] AgentCallError),
    #[error("failed to render the request")]
    Render(#[from] serde_json::Error),
}

impl ReconcileFailure for ScriptsError {
    fn stage(&self) -> &'static str {
        if matches!(self, Self::Read(_)) { "secrets" } else { "execute" }
    }
}

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    let clusters = context.stores.cluster_feed.control();
    SCRIPTS.run(clusters, reconcile, context, shutdown).await;
}

async fn reconcile(cluster: Arc<Watched<PostgresCluster>>, context: Arc<Context>) -> Result<Action, ScriptsError> {
    let Some(cluster) = cluster.whole() else { return Ok(Action::await_change()) };
    let (uid, scripts) = (cluster.uid().unwrap_or_default(), declare_scripts(&cluster.spec));
    // A script that was removed while it runs is stopped by a request without it.
    let known = context.scripts.verdict(&uid);
    let is_running = known.as_ref().is_some_and(|known| matches!(known.state, ScriptsState::Running(_)));
    if (scripts.is_empty() && !is_running) || cluster.metadata.deletion_timestamp.is_some() {
        context.scripts.forget(&uid);
        return Ok(Action::await_change());
    }
    if !context.leadership.holds() || permit(ControllerTask::Scripts, cluster).is_err() {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let mut databases = recall_databases(&scripts, known.as_ref(), cluster.status.as_ref());
    let advanced = advance(&context, cluster, &scripts, &mut databases).await;
    let state = advanced.as_ref().map_or_else(|error| ScriptsState::Waiting(error_chain(error)), Clone::clone);
    let pause = if matches!(state, ScriptsState::Waiting(_) | ScriptsState::Running(_)) { SOON } else { LOOK_AGAIN };
    if context.scripts.note(&uid, ScriptsVerdict { scripts, term: find_served_term(cluster), state, databases }) {
        context.stores.changes.tell(cluster.namespace().unwrap_or_default(), cluster.name_any());
    }
    advanced.map(|_| Action::requeue(pause))
}

/// Each script that is sent to the primary gets an entry in `databases`, whatever the answer is.
async fn advance(
    context: &Context,
    cluster: &PostgresCluster,
    scripts: &[DeclaredScript],
    databases: &mut ScriptDatabases,
) -> Result<ScriptsState, ScriptsError> {
    let (uid, term) = (cluster.uid().unwrap_or_default(), find_served_term(cluster));
    // A migration does not carry changes of the schema to the other side.
    if takes_part_in_migration(context, cluster) {
        return Ok(ScriptsState::Postponed);
    }
    let primary = find_primary(&context.stores, cluster).filter(|_| term.is_some());
    let (Some((_, client)), Some((pod_uid, address))) = (context.agents.known(&uid), primary) else {
        return Ok(ScriptsState::Waiting("the cluster has no primary at the moment".to_owned()));
    };
    if !are_roles_applied(context, cluster, term) {
        return Ok(ScriptsState::Waiting("spec.roles is applied first".to_owned()));
    }
    let mut texts = read_texts(&context.client, &cluster.namespace().unwrap_or_default(), scripts).await?;
    let mut records = Vec::new();
    if is_unplaced(&texts.request, scripts, databases) {
        records = client.list_script_records(&address).await?;
    }
    place_scripts(&mut texts.request, scripts, &records, databases);
    let digest = Sha256::digest(serde_json::to_vec(&(&texts, pod_uid, term, find_undos(cluster)))?).to_vec();
    let (now_ms, before) = (context.clock.now().monotonic_ms, context.scripts.answered(&uid, &digest));
    if let Some(before) = before.as_ref().filter(|before| still_holds(before, now_ms)) {
        return Ok(before.state.clone());
    }
    // A database can be replaced within a term, and then has other records.
    if let Some(before) = before.as_ref().filter(|before| matches!(before.state, ScriptsState::Done { .. }))
        && client.list_script_records(&address).await.ok().is_none_or(|records| records == before.records)
    {
        context.scripts.note_answer(&uid, Answered { at_ms: now_ms, ..before.clone() });
        return Ok(before.state.clone());
    }
    let report = client.run_scripts(&address, &texts.request).await?;
    let entry = |name: &str| describe_entry(name, scripts, databases);
    let state = match (report, texts.unreadable) {
        (ScriptsReport::Running { name }, _) => ScriptsState::Running(entry(&name)),
        (ScriptsReport::Interrupted { why }, _) => ScriptsState::Waiting(why),
        (ScriptsReport::Failed { name, why }, _) => ScriptsState::Failed(format!("{}: {why}", entry(&name))),
        (ScriptsReport::Done { .. }, Some(unreadable)) => ScriptsState::Failed(unreadable),
        (ScriptsReport::Done { outdated }, None) => {
            records = client.list_script_records(&address).await?;
            ScriptsState::Done { outdated, masking: judge_masking(scripts, &texts.of_copies, &records) }
        }
    };
    let failures = before.map_or(0, |before| before.failures) + u32::from(matches!(state, ScriptsState::Failed(_)));
    context.scripts.note_answer(&uid, Answered { digest, state: state.clone(), at_ms: now_ms, records, failures });
    Ok(state)
}

fn are_roles_applied(context: &Context, cluster: &PostgresCluster, term: Option<u64>) -> bool {
    let roles = cluster.spec.roles.as_deref().unwrap_or_default();
    let uid = cluster.uid().unwrap_or_default();
    let found = context.roles.verdict(&uid).filter(|_| context.roles.has_seen_undos(&uid, find_undos(cluster)));
    roles.is_empty()
        || found.is_some_and(|found| {
            found.roles == roles && found.term == term && matches!(found.verdict, RolesVerdict::Done(_))
        })
}

/// Whether the primary need not be asked again. A failure may have a temporary cause, but each attempt takes the script's locks again.
fn still_holds(answered: &Answered, now_ms: u64) -> bool {
    let pause_ms = FIRST_PAUSE_MS.saturating_mul(2_u64.saturating_pow(answered.failures.saturating_sub(1)));
    match answered.state {
        ScriptsState::Done { .. } => now_ms.saturating_sub(answered.at_ms) < RECORDS_HOLD_MS,
        ScriptsState::Failed(_) => now_ms.saturating_sub(answered.at_ms) < pause_ms.min(LONGEST_PAUSE_MS),
        ScriptsState::Waiting(_) | ScriptsState::Running(_) | ScriptsState::Postponed => false,
    }
}

/// Names a script in a message, with its database if the spec suggests another one.
fn describe_entry(name: &str, scripts: &[DeclaredScript], databases: &ScriptDatabases) -> String {
    let Some(script) = scripts.iter().find(|script| script.plan.name == name) else {
        return format!("spec.scripts ({name})");
    };
    match databases.get(name) {
        Some(database) if *database != script.plan.database => {
            format!("{} ({name}, which stays with the database {database})", script.field)
        }
        _ => format!("{} ({name})", script.field),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_script_is_tried_again_after_pauses_that_grow_up_to_ten_minutes() {
        for (failures, pause_ms) in [(1, 10_000), (2, 20_000), (6, 320_000), (7, 600_000), (900, 600_000)] {
            let state = ScriptsState::Failed(String::new());
            let answered = Answered { digest: Vec::new(), state, at_ms: 5, records: Vec::new(), failures };
            assert!(still_holds(&answered, pause_ms + 4) && !still_holds(&answered, pause_ms + 5), "{failures}");
        }
    }
}
