//! A script as the spec declares it. The validation makes it, the scripts' controller runs it, and the status reports on it.

use pgherd_core::agent_api::{ScriptPlan, ScriptRepeat};

use crate::pod::files::ObjectName;

/// A script of the spec, and where its text is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredScript {
    pub plan: ScriptPlan,
    /// The spec names the database. Otherwise `plan.database` is only the default for a script that has never run.
    pub names_database: bool,
    /// The entry in the spec, such as `spec.scripts[0]`.
    pub field: String,
    pub object: ObjectName,
    pub key: String,
}

impl DeclaredScript {
    /// It runs while a copy is made, and never on a primary that admits clients.
    #[must_use]
    pub fn is_for_copies(&self) -> bool {
        self.plan.repeat == ScriptRepeat::InEachCopy
    }
}
