//! Tells [`pgherd_migration`] what it needs to know of this instance. That crate does the work.

use std::{io, process::ExitCode};

use pgherd_core::agent_api::{MigrationReport, MigrationRequest};
use pgherd_migration::{Instance, MigrationError, WorkerFailure};

use crate::{
    base::{clock::Boottime, layout::Layout, runtime::build_runtime},
    postgres::roles::read_app_credentials,
    state::agent::Agent,
};

/// Takes one step of the migration, if this instance is a primary that admits clients.
///
/// # Errors
/// Why the migration is not further.
pub async fn migrate(agent: &Agent, request: MigrationRequest) -> Result<MigrationReport, MigrationError> {
    if agent.lease.led_term().is_none() || !agent.server.admission.is_open(agent.server.postgres.generation()) {
        return Err(MigrationError::NotPrimary);
    }
    agent.migrator.take_step(observe_instance(agent), request).await
}

fn observe_instance(agent: &Agent) -> Instance {
    let (layout, config) = (&agent.layout, agent.config());
    let failures = agent.server.postgres.log().worker_failures().into_iter().map(|(table, it)| {
        (table, WorkerFailure { message: it.message, is_repeated: it.is_repeated, age: Boottime::now().since(it.at) })
    });
    Instance {
        server: layout.into(),
        run: layout.run.clone(),
        cluster: config.cluster.clone(),
        parameters: config.parameters.keys().cloned().collect(),
        // The instance's status says what is wrong with the Secret.
        app_role: read_app_credentials(layout, &config).ok().flatten().map(|app| app.role()),
        worker_failures: failures.collect(),
    }
}

/// `pgherd compare-migration`.
///
/// # Errors
/// If the runtime can't be started.
pub fn compare(with_schemas: bool) -> io::Result<ExitCode> {
    let layout = &Layout::pod();
    pgherd_migration::compare::print(&build_runtime()?, &layout.into(), &layout.run, with_schemas)
}
