//! A runtime of its own for the tasks that keep a primary alive: the renewals, the watch of slowness and the kubelet's probes.
//!
//! Other tasks read files on the volume, and a disk that hangs can block every thread of their runtime. The fence would then kill a primary
//! only because its disk pauses. Nothing that runs here may touch a volume.

use std::{io, sync::Arc};

use futures::future::BoxFuture;
use pgherd_core::{
    cluster::register::{LeaseView, Position, Register},
    postgres::lsn::Lsn,
};
use pgherd_protocol::lease::RegisterError;
use tokio::runtime::{Handle, Runtime};
use tokio_util::task::AbortOnDropHandle;

use super::{kubernetes::KubernetesRegister, store::RegisterStore};
use crate::base::{
    clock::Boottime,
    tasks::{Restarts, Tasks},
};

/// The runtime, with one thread.
///
/// # Errors
/// The thread could not be started.
pub fn build_runtime() -> io::Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).thread_name("lease").thread_stack_size(8 << 20).enable_all().build()
}

/// The cluster's Lease, with every request made on that runtime. A connection is served by the runtime that opened it, and the renewals
/// share their connections with all other callers.
pub struct IsolatedRegister {
    runtime: Handle,
    register: Arc<KubernetesRegister>,
}

impl IsolatedRegister {
    /// Makes the client for the API server, and begins to watch the Lease `name`.
    ///
    /// # Errors
    /// The pod has no usable credentials.
    pub async fn open(
        runtime: &Handle,
        namespace: &str,
        name: &str,
        restarts: &Restarts,
    ) -> Result<Self, RegisterError> {
        let client = run_on(runtime, async { Ok(kube::Client::try_default().await?) }).await?;
        let register = Arc::new(KubernetesRegister::new(client, namespace, name));
        let mut tasks = Tasks::on(runtime, restarts);
        tasks.keep("lease-watch", &register, |register| async move { register.watch().await });
        tasks.detach();
        Ok(Self { runtime: runtime.clone(), register })
    }
}

/// The request is cancelled when its caller gives up.
async fn run_on<T: Send + 'static>(
    runtime: &Handle,
    request: impl Future<Output = Result<T, RegisterError>> + Send + 'static,
) -> Result<T, RegisterError> {
    AbortOnDropHandle::new(runtime.spawn(request)).await.map_err(|error| RegisterError::Unreachable(error.into()))?
}

impl RegisterStore for IsolatedRegister {
    fn read(&self) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        let register = Arc::clone(&self.register);
        Box::pin(run_on(&self.runtime, async move { register.read().await }))
    }

    fn replace(
        &self,
        version: String,
        next: Register,
        position: Option<Position>,
    ) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        let register = Arc::clone(&self.register);
        Box::pin(run_on(&self.runtime, async move { register.replace(version, next, position).await }))
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.register.changed()
    }

    fn watched(&self) -> Option<(String, Boottime)> {
        self.register.watched()
    }

    fn watched_position(&self) -> Option<Lsn> {
        self.register.watched_position()
    }
}
