//! What the agent remembers of the scripts that are running.

use pgherd_core::{
    agent_api::{ScriptsReport, ScriptsRequest},
    cluster::register::Term,
};
use tokio::{
    sync::{Mutex, watch},
    task::JoinHandle,
};
use tokio_util::sync::DropGuard;

/// The scripts that the operator has sent last, until it has fetched their result.
#[derive(Default)]
pub struct ScriptRunner(pub(crate) Mutex<Option<Run>>);

pub(crate) struct Run {
    pub(crate) request: ScriptsRequest,
    /// The term in which the scripts were started. A result says nothing about the data of another term.
    pub(crate) term: Term,
    pub(crate) report: watch::Receiver<ScriptsReport>,
    pub(crate) task: JoinHandle<()>,
    /// Dropping this rolls back the script that is running.
    pub(crate) _stop: DropGuard,
}
