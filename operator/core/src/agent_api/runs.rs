//! What an instance reports about the undos, takes and database restores that the plugin has started in its pod.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// One run. Everybody who may read the cluster can see it, so it has names of objects, but no values of rows and no error texts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunStatus {
    /// A command that attaches to the load of an earlier one goes on with its id.
    pub id: String,
    /// What it does.
    pub kind: RunKind,
    /// What it works on, for people.
    pub target: String,
    /// Where it stands.
    pub phase: RunPhase,
    /// Its present or its last step, for people.
    pub progress: String,
    /// When it began.
    pub started_at: Timestamp,
    /// None until it has ended.
    pub ended_at: Option<Timestamp>,
}

/// The command of the plugin that has started a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunKind {
    /// `undo --take-back`.
    TakeBack,
    /// `look --take`.
    Take,
    /// `restore --database`.
    DatabaseRestore,
    /// `undo`. A kind of a newer agent counts as this one.
    #[serde(other)]
    Undo,
}

/// Where a run stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunPhase {
    /// Its database is loaded, and waits for the command that swaps it in.
    Loaded,
    /// It has committed.
    Succeeded,
    /// It has ended without a confirmed commit.
    Failed,
    /// The user has ended it before its commit.
    Cancelled,
    /// It works. A phase of a newer agent counts as this one.
    #[serde(other)]
    Running,
}
