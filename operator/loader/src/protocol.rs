//! What the load of a whole database is asked to do, and what it reports. Both are JSON. Pure.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};

/// A database has a name that begins with this while it is loaded. Sixteen digits follow.
pub const NAME_PREFIX: &str = "pgherd_undo_load_";
/// A temporary copy admits only the members of one group, whose name begins with this. The rest of the name can't be guessed, so no
/// role of the restored data is a member.
pub const READERS_PREFIX: &str = "pgherd_readers_";
/// In a temporary copy, this query says whether the running cluster is reading it.
pub const IS_BEING_READ: &str = "SELECT EXISTS (SELECT FROM pg_stat_activity JOIN pg_auth_members ON member = usesysid \
    WHERE starts_with(pg_get_userbyid(roleid), 'pgherd_readers_'))";

/// What the load of a whole database may lack.
#[derive(Clone, Copy, Debug, Default, clap::Args, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Overrides {
    /// Load a whole database without what can't be loaded, such as the grants of a dropped role
    #[arg(long)]
    pub partly: bool,
    /// Use a loaded database in spite of the differences that the same command has named
    #[arg(long)]
    pub accept_differences: bool,
}

impl Overrides {
    /// Only differences that an earlier command could name can be accepted. `found` is the load as this command has first seen it.
    #[must_use]
    pub fn accepts_differences_of(self, found: &Report) -> bool {
        self.accept_differences && !found.state.is_busy()
    }
}

/// What a command wants to get back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WantedDatabase {
    /// Its name in the copy.
    pub database: String,
    /// The copy's moment, for people.
    pub moment: String,
    /// What a command must be given to mean just that moment, such as `--to 2027-01-04T05:07:39Z`. Words such as "5 minutes ago" mean
    /// another moment each time. It is empty for a load of 0.12.0.
    #[serde(default)]
    pub target: String,
}

impl WantedDatabase {
    /// Refuses a `running` load of the same database, unless that is for the same moment.
    pub fn require_same(&self, running: &Self) -> Result<()> {
        let Self { database, moment, target } = running;
        let advice = match target.as_str() {
            _ if (database, target) == (&self.database, &self.target) => return Ok(()),
            "" => String::new(),
            target => format!(" To go on with that load, repeat that command with {target}."),
        };
        Err(Error::Refused(format!(
            "another command is loading {database} as it was at {moment}.{advice} To end it, run look --end."
        )))
    }
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartRequest {
    /// The name of the new database.
    pub name: String,
    pub wanted: WantedDatabase,
    /// It goes on without what can't be loaded.
    pub is_partly_enough: bool,
    /// What the runner has found out beforehand. The report begins with these sentences.
    pub left: Vec<String>,
    pub notes: Vec<String>,
    pub copy: CopyLogin,
}

/// How the primary's pod reaches a temporary copy. It has no `Debug`, because of the password.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyLogin {
    pub host: String,
    pub port: u16,
    /// If so, channel binding proves that the server is the copy, which alone knows the password's verifier.
    pub is_encrypted: bool,
    pub user: String,
    /// It has only letters and digits.
    pub password: String,
}

impl CopyLogin {
    /// The parameters for PostgreSQL's programs, apart from the password.
    #[must_use]
    pub fn list_parameters(&self) -> Vec<(&'static str, String)> {
        let [mode, binding] = if self.is_encrypted { ["require"; 2] } else { ["disable"; 2] };
        let port = self.port.to_string();
        let address = [("host", self.host.as_str()), ("port", &port), ("user", &self.user), ("connect_timeout", "30")];
        let protection = [("sslmode", mode), ("channel_binding", binding)];
        address.into_iter().chain(protection).map(|(name, value)| (name, value.to_owned())).collect()
    }

    /// The line of a password file.
    #[must_use]
    pub fn render_secret(&self) -> String {
        format!("{}:{}:*:{}:{}\n", self.host.replace(':', "\\:"), self.port, self.user, self.password)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    pub name: String,
    #[serde(rename = "wish")]
    pub wanted: WantedDatabase,
    pub state: State,
    /// Sentences about what the new database lacks. The user was told of these, or of their danger, before any row was copied.
    pub left: Vec<String>,
    /// Other sentences for the user.
    pub notes: Vec<String>,
    /// Each table with the number of its rows, once all are loaded.
    pub tables: Vec<(String, i64)>,
    /// The options of `ALTER DATABASE` that open the new database as the old one was.
    pub opening: String,
    pub load_ms: u64,
    pub proof_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum State {
    #[default]
    Starting,
    /// The text says what it does.
    Working(String),
    /// The database is complete, and waits for its name. Each difference is a sentence about something that nobody had foreseen.
    Loaded {
        differences: Vec<String>,
    },
    /// It has copied no row, because of what these sentences name.
    Refused(Vec<String>),
    Failed(String),
}

impl State {
    /// A process works on it, or keeps its database.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.is_busy() || matches!(self, Self::Loaded { .. })
    }

    #[must_use]
    pub fn is_busy(&self) -> bool {
        matches!(self, Self::Starting | Self::Working(_))
    }
}
