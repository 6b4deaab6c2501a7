//! `POST /v1/scripts`: the operator sends the scripts of `spec.scripts`, and the primary runs those that are due.

use std::fmt;

use serde::{Deserialize, Serialize};

/// All scripts of a cluster together have at most this many bytes, because the agent holds them in memory.
pub const MAX_SCRIPT_BYTES: usize = 8 << 20;

/// Where and when a script runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScriptPlan {
    /// The database remembers the script by this name.
    pub name: String,
    /// The database that it runs in.
    pub database: String,
    /// None stands for the role that owned the database when the script first ran.
    pub role: Option<String>,
    /// When it runs again.
    pub repeat: ScriptRepeat,
    /// It comes from a Secret, so no message may quote it.
    pub is_secret: bool,
}

/// Whether a script runs if the database says that it has run before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptRepeat {
    /// It runs once.
    Never,
    /// It runs again if its text has changed.
    IfChanged,
    /// What the database says is about the cluster that it was copied from.
    InEachCopy,
}

/// A script with its text.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// Where and when it runs.
    pub plan: ScriptPlan,
    /// The SQL, without a byte order mark.
    pub text: String,
}

impl fmt::Debug for Script {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Script").field("plan", &self.plan).finish_non_exhaustive()
    }
}

/// The scripts in their order. A request that differs from the one before stops the script that is running.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptsRequest {
    /// The scripts to run, without those that run only in copies.
    pub scripts: Vec<Script>,
}

/// `POST /v1/script-records` lists these: a database says that a script has run in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScriptRecord {
    /// The script's name.
    pub name: String,
    /// The database that has the record.
    pub database: String,
    /// The checksum of the text that ran last, in hexadecimal.
    pub sha256: String,
    /// The script ran in a copy, and that copy opened only after the old values were erased.
    pub is_erased: bool,
}

/// How far the primary is. The operator repeats its request for as long as the answer is `Running`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum ScriptsReport {
    /// This script is running.
    Running { name: String },
    /// `outdated` names the scripts that run only once, and whose text has changed since they ran.
    Done { outdated: Vec<String> },
    /// This script has changed nothing, and those after it were not tried.
    Failed { name: String, why: String },
    /// PostgreSQL stopped or did not answer. After two interruptions of one text, the answer is `Failed`.
    Interrupted { why: String },
}
