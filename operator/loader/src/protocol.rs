//! What the plugin asks of `pgherd load-database` in the primary's pod, and what it is told. Both are JSON. Pure.

use serde::{Deserialize, Serialize};

/// A database has a name that begins with this while it is loaded. Sixteen digits follow.
pub const NAME_PREFIX: &str = "pgherd_undo_load_";
/// A temporary copy admits only the members of one group, whose name begins with this. The rest of the name can't be guessed, so no
/// role of the restored data is a member.
pub const READERS_PREFIX: &str = "pgherd_readers_";
/// In a temporary copy, this query says whether the running cluster is reading it.
pub const IS_BEING_READ: &str = "SELECT EXISTS (SELECT FROM pg_stat_activity JOIN pg_auth_members ON member = usesysid \
    WHERE starts_with(pg_get_userbyid(roleid), 'pgherd_readers_'))";

/// The answer to each request is a list of [`Report`]s.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Request {
    /// Reports all loads.
    List,
    /// Begins a load, unless one of the same database is alive. Reports the load that is alive then.
    Start(Box<StartRequest>),
    /// Reports the load with this name when it has stopped working, or after so many milliseconds.
    Watch { name: String, wait_ms: u64 },
    /// Ends the loads of this database, or all loads, and drops what they have loaded. A database that was swapped in stays.
    End { database: Option<String> },
}

/// What a command wants to get back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WantedDatabase {
    /// Its name in the copy.
    pub database: String,
    /// The copy's moment, for people.
    pub moment: String,
    /// Ways to name that moment. A time such as "5 minutes ago" means another moment when the command is repeated.
    pub spellings: Vec<String>,
}

impl WantedDatabase {
    /// Whether a command that wants this database repeats the `earlier` one.
    #[must_use]
    pub fn repeats(&self, earlier: &Self) -> bool {
        self.database == earlier.database && self.spellings.iter().any(|it| earlier.spellings.contains(it))
    }
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartRequest {
    /// The name of the new database.
    pub name: String,
    #[serde(rename = "wish")]
    pub wanted: WantedDatabase,
    /// It goes on without what can't be loaded.
    pub is_partly_enough: bool,
    /// What the plugin has found out beforehand. The report begins with these sentences.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_repeated_by_the_same_words_or_by_the_same_moment() {
        let wanted = |database: &str, spellings: [&str; 2]| WantedDatabase {
            database: database.to_owned(),
            spellings: spellings.map(String::from).into(),
            ..WantedDatabase::default()
        };
        let first = wanted("app", ["5 minutes ago", "10:00"]);
        assert!(wanted("app", ["5 minutes ago", "10:07"]).repeats(&first));
        assert!(wanted("app", ["today 10:00", "10:00"]).repeats(&first));
        assert!(!wanted("app", ["6 minutes ago", "10:01"]).repeats(&first));
        assert!(!wanted("wiki", ["5 minutes ago", "10:00"]).repeats(&first));
    }
}
