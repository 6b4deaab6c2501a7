//! What the plugin and `pgherd run` say to each other. Each message is one line of JSON. Pure.
//!
//! 1. The runner says [`Message::Started`], and the plugin sends one [`Request`].
//! 2. The runner sends any number of [`Event`]s, and then an answer or an error.
//! 3. If that answer is a plan, the runner waits for the line [`PROCEED`], and step 2 is repeated for the result.
//!
//! The end of its input cancels the runner, unless it has begun to commit.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    accident::Accident,
    database_restore::present::Present,
    entry_id::EntrySpan,
    error::Error,
    protocol::{CopyLogin, Overrides, Report, WantedDatabase},
};

pub const PROCEED: &str = "proceed";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Request {
    /// The plan is an `UndoPlan`. The result is that plan with its final notes, and an `UndoOutcome`.
    Undo(Box<UndoRequest>),
    /// The plan is a `TakeBackPlan`. The result has the `Counts` of each table.
    TakeBack { id: EntrySpan },
    /// The plan is a `TakePlan`, and the result is the number of rows.
    Take { copy: CopyAccess, table: String, database: Option<String>, app_database: String },
    /// The answer is the `Report` of the load that an earlier command has begun for this database and moment, or null.
    FindLoad(WantedDatabase),
    /// The plan is the size of the database. The result is the `Report` of the loaded database.
    Load { wanted: WantedDatabase, overrides: Overrides, copy: CopyAccess },
    /// The answer is the `Report` of the load with this name, once its database is loaded.
    FollowLoad { name: String, accepts_differences: bool },
    /// Swaps a loaded database in, without a plan. The answer is the number of ended sessions, and the completed `Report`.
    Swap { loaded: Box<Report>, present: Present },
    /// Ends the load with this name, or all loads, and drops what they have loaded. The answer is their number.
    EndLoads { name: Option<String> },
    /// Opens the primary's end of a tunnel. The answer is the folder of its socket, and the tunnel's bytes follow.
    Listen,
    /// Opens the copy's end. The answer is null, and the tunnel's bytes follow.
    Forward,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UndoRequest {
    pub accident: Accident,
    pub merges: bool,
    pub is_dry_run: bool,
    pub overrides: Overrides,
    pub before: CopyAccess,
    /// A second copy, from right after the accident.
    pub after: Option<CopyAccess>,
}

/// The way into one restored copy. It never leads into another copy that gets the same name or address later.
#[derive(Clone, Serialize, Deserialize)]
pub struct CopyAccess {
    /// For people.
    pub name: String,
    pub route: CopyRoute,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CopyRoute {
    /// The role exists only in that copy.
    Login(CopyLogin),
    /// The plugin passes the bytes on to that copy's container. `why` says why there is no login.
    Tunnel { folder: PathBuf, why: String },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Message {
    Started,
    Event(Event),
    Answer(Value),
    Failed(Error),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Event {
    Progress(String),
    Warning(String),
    /// The status shows the run under this id from now on.
    Recorded(String),
    /// The run starts or follows the load with this name, which goes on without the plugin.
    Loading {
        name: String,
        database: String,
    },
}
