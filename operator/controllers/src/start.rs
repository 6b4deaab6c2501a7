//! Starts the watches and the controllers. It decides nothing.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use kube::Client;
use tokio::{sync::watch, time::sleep};

use crate::{
    backup, backup_schedule,
    clock::Clock,
    context::{ArchiveScanTimes, Context, migrations::MigrationBook, roles::RolesBook, scripts::ScriptsBook},
    job::finished,
    kubernetes::{
        agent_client::AgentClients,
        cache::{Stores, Watches},
        client::ApiClient,
        events::Recorder,
        refusals::Refusals,
        scope::Scope,
    },
    leader::Leadership,
    migration, mirror, missing_backup, postgres_cluster, roles, scripts,
    settings::Settings,
    source_server,
    telemetry::metrics::Metrics,
};

/// How long a reconcile that has begun may go on after the signal. After a forced deletion the kubelet kills within two seconds, and the
/// Lease must be released by then. The next leader goes on from the register.
const LAST_RECONCILES: Duration = Duration::from_millis(500);

/// Starts the watches. There is one context for each namespace, or one for all of them.
pub fn start_contexts(
    client: &Client,
    settings: &Settings,
    leadership: &Leadership,
    metrics: &Metrics,
) -> (Vec<Arc<Context>>, Vec<Watches>) {
    let clock = Clock::start();
    let api = ApiClient::new(client.clone(), leadership.clone(), metrics.api_writes.clone());
    let recorder = Recorder::new(api.clone(), &settings.pod_name, clock);
    let (contexts, watches): (Vec<_>, Vec<_>) = Scope::of(&settings.namespaces)
        .into_iter()
        .map(|scope| {
            let (stores, watches) = Stores::start(client, &scope);
            let mut settings = settings.clone();
            // Its controllers watch what its stores hold, and nothing else.
            settings.namespaces = scope.namespace().map(str::to_owned).into_iter().collect();
            let context = Context {
                client: api.clone(),
                scope,
                settings,
                recorder: recorder.clone(),
                stores,
                agents: AgentClients::default().led_by(leadership),
                leadership: leadership.clone(),
                metrics: metrics.clone(),
                clock,
                archive_scan_times: ArchiveScanTimes::default(),
                refusals: Refusals::default(),
                roles: RolesBook::default(),
                scripts: ScriptsBook::default(),
                migrations: MigrationBook::default(),
                mirrors: Default::default(),
                sources: Default::default(),
                all: Default::default(),
            };
            (Arc::new(context), watches)
        })
        .unzip();
    for context in &contexts {
        context.all.get_or_init(|| contexts.iter().map(Arc::downgrade).collect());
    }
    (contexts, watches)
}

/// Runs all controllers until `stop` becomes true. The box lets this crate compile their code, and not the caller's crate.
pub fn run_controllers(context: Arc<Context>, stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    run_until_stopped(context, stop).boxed()
}

async fn run_until_stopped(context: Arc<Context>, stop: watch::Receiver<bool>) {
    let shutdown = || {
        let mut stop = stop.clone();
        async move { stopped(&mut stop).await }.boxed()
    };
    let controllers = async {
        tokio::join!(
            postgres_cluster::run(Arc::clone(&context), shutdown()),
            backup::run(Arc::clone(&context), shutdown()),
            backup_schedule::run(Arc::clone(&context), shutdown()),
            missing_backup::run(Arc::clone(&context), shutdown()),
            mirror::run(Arc::clone(&context), shutdown()),
            finished::run(Arc::clone(&context), shutdown()),
            roles::run(Arc::clone(&context), shutdown()),
            scripts::run(Arc::clone(&context), shutdown()),
            migration::run(Arc::clone(&context), shutdown()),
            source_server::run(Arc::clone(&context), shutdown()),
        );
        context.recorder.flush().await;
    };
    tokio::select! {
        () = controllers => {}
        () = shutdown().then(|()| sleep(LAST_RECONCILES)) => tracing::warn!("stopping in the middle of a reconcile"),
    }
}

/// Returns once `stop` is true.
pub async fn stopped(stop: &mut watch::Receiver<bool>) {
    // The sender is gone only after it has sent.
    let _ = stop.wait_for(|stop| *stop).await;
}
