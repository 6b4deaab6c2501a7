//! All that differs between a server on which the migration's login is a superuser and one on which it is not.

use pgherd_sessions::sql::{Session, SqlError};

use super::side::{Side, last_limit, render_limits};
use crate::{follow::suspension::execute_quietly, hosted::grants};

/// The server's own settings that change what a statement does, and those of extensions and applications. Where this session, its role or its
/// database hides the server's value, the files tell it.
const SETTINGS: &str = "WITH files AS (SELECT DISTINCT ON (1) lower(name) AS name, setting FROM pg_file_settings WHERE error IS NULL ORDER BY 1, seqno DESC) \
    SELECT lower(s.name), coalesce(CASE WHEN source IN ('command line', 'environment variable') THEN reset_val END, f.setting, boot_val, '') \
    FROM pg_settings s LEFT JOIN files f ON f.name = lower(s.name) \
    WHERE category ~ '^(Client Connection Defaults / (Statement|Locale)|Version and Platform)' AND context <> 'internal' \
    AND s.name !~ '^(vacuum_|lc_messages$|client_encoding$)' \
    UNION ALL SELECT name, setting FROM files WHERE name ~ '[.]'";

/// The same for a login that can't read the files. It leaves out what this session or its role has set.
const HOSTED_SETTINGS: &str = "SELECT lower(name), reset_val FROM pg_settings WHERE source NOT IN ('client', 'user', 'database user') AND context <> 'internal' \
    AND category ~ '^(Client Connection Defaults / (Statement|Locale)|Version and Platform)' AND name !~ '^(vacuum_|lc_messages$|client_encoding$)'";

/// What the migration's login is on a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ServerKind {
    /// It is a superuser, as always in this cluster.
    #[default]
    SelfManaged,
    /// It is none, as on a hosted service.
    Hosted,
}

/// Closing. A connection limit would keep a login out that is no superuser, so a hosted server is closed by its grants.
impl ServerKind {
    /// The condition that a row of `pg_database` is open to clients.
    pub(super) fn render_is_open(self) -> &'static str {
        self.choose("datconnlimit <> 0", grants::IS_OPEN)
    }

    /// Lets a database that was closed with an earlier format of the record count as closed.
    pub(super) async fn renew_record(self, session: &Session) -> Result<(), SqlError> {
        match self {
            Self::SelfManaged => Ok(()),
            Self::Hosted => grants::renew(session).await,
        }
    }

    /// Remembers how many connections the session's database takes while it is open, if closing overwrites that.
    pub(crate) async fn record_limit(self, session: &Session, limit: i32) -> Result<(), SqlError> {
        match self {
            Self::SelfManaged => {
                execute_quietly(session, &format!("COMMENT ON TABLE pgherd_migration.mark IS '{limit}'")).await
            }
            Self::Hosted => Ok(()),
        }
    }

    pub(super) async fn close(self, side: &Side) -> Result<(), SqlError> {
        match self {
            Self::SelfManaged => {
                side.admin.execute(&render_limits(side.names().into_iter().map(|name| (name, 0)))).await
            }
            Self::Hosted => grants::close(side).await,
        }
    }

    /// Opens all databases in one transaction.
    pub(super) async fn open(self, side: &Side) -> Result<(), SqlError> {
        if self == Self::Hosted {
            return side.admin.execute(&grants::render_reopening(side).await?).await;
        }
        let mut limits = Vec::new();
        for (name, session) in &side.databases {
            limits.push((name.as_str(), last_limit(session).await?));
        }
        side.admin.execute(&render_limits(limits.into_iter())).await
    }

    /// The statements that open the closed databases, if nobody could work them out without the migration's record.
    pub(crate) async fn render_reopening(self, side: &Side) -> Result<Option<String>, SqlError> {
        match self {
            Self::SelfManaged => Ok(None),
            Self::Hosted => Ok(Some(grants::render_reopening(side).await?).filter(|statements| !statements.is_empty())),
        }
    }

    fn choose<T>(self, self_managed: T, hosted: T) -> T {
        if self == Self::Hosted { hosted } else { self_managed }
    }
}

/// Guarding and writing.
impl ServerKind {
    /// A hosted service may skip event triggers for its own roles, so the guard can miss a change of the schema.
    pub(crate) fn is_guard_complete(self) -> bool {
        self == Self::SelfManaged
    }

    /// Whether the login can write rows without running triggers, rules and foreign keys.
    pub(crate) fn can_skip_triggers(self) -> bool {
        self == Self::SelfManaged
    }

    pub(crate) fn can_advance_oids(self) -> bool {
        self == Self::SelfManaged
    }

    /// Statements around the one that gives a function to the role `%2$s`. Unless a superuser does that, the role needs CREATE on the schema.
    pub(super) fn render_loan(self) -> [&'static str; 2] {
        self.choose(
            ["", ""],
            ["GRANT CREATE ON SCHEMA pgherd_migration TO %2$s;", "REVOKE CREATE ON SCHEMA pgherd_migration FROM %2$s;"],
        )
    }

    /// Whether it follows this cluster after the cutover, with a superuser's login, unless the user says otherwise.
    pub(crate) fn follows_as_superuser(self) -> bool {
        self == Self::SelfManaged
    }
}

/// Reading.
impl ServerKind {
    /// The catalog of roles. Only a superuser can read the one with the passwords.
    pub(crate) fn role_catalog(self) -> &'static str {
        self.choose("pg_authid", "pg_roles")
    }

    pub(crate) fn shows_passwords(self) -> bool {
        self == Self::SelfManaged
    }

    /// The query for the server's own settings that change what a statement does.
    pub(crate) fn settings_query(self) -> &'static str {
        self.choose(SETTINGS, HOSTED_SETTINGS)
    }

    /// The login may lack rights, which the preflight then has to find.
    pub(crate) fn needs_grants(self) -> bool {
        self == Self::Hosted
    }

    /// A vendor runs the server. Its databases, event triggers, clients and special rights stay behind, and the user can't easily see its disk.
    pub(crate) fn has_vendor(self) -> bool {
        self == Self::Hosted
    }
}
