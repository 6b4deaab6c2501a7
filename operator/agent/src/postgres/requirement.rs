//! Compares the catalogs before it changes them. Even a statement that changes nothing takes a transaction ID and writes WAL, and its
//! commit would make an absent instance count as stale.

use pgherd_core::postgres::{
    quote::{quote_identifier, quote_literal},
    roles::render_membership,
    session_settings::Setting,
};

use super::sql::{Session, SqlError};

/// Something that the catalogs must hold.
pub(crate) struct Requirement {
    /// A query that returns a row if they do.
    pub(crate) proof: String,
    /// The statements that bring it about.
    pub(crate) remedy: String,
}

impl Requirement {
    /// The role exists.
    pub(crate) fn role(role: &str) -> Self {
        Self {
            proof: format!("SELECT FROM pg_roles WHERE rolname = {}", quote_literal(role)),
            remedy: format!("CREATE ROLE {} LOGIN", quote_identifier(role)),
        }
    }

    /// The role has these `options`, which are the same as `condition` on `pg_authid`.
    pub(crate) fn attributes(role: &str, options: &str, condition: &str) -> Self {
        Self {
            proof: format!("SELECT FROM pg_authid WHERE rolname = {} AND {condition}", quote_literal(role)),
            remedy: format!("ALTER ROLE {} {options}", quote_identifier(role)),
        }
    }

    /// The role is a member of the group. From PostgreSQL 16 on, the creator of a group has a membership that gives no rights.
    pub(crate) fn membership(role: &str, group: &str) -> Self {
        let [member, of] = [role, group].map(quote_literal);
        Self {
            proof: format!(
                "SELECT FROM pg_auth_members it WHERE pg_get_userbyid(member) = {member} AND pg_get_userbyid(roleid) = {of} \
                 AND to_jsonb(it) -> 'set_option' IS DISTINCT FROM 'false'"
            ),
            remedy: render_membership(role, group),
        }
    }

    /// The role has its own right to connect.
    pub(crate) fn connect(database: &str, role: &str) -> Self {
        let [name, grantee] = [database, role].map(quote_literal);
        Self {
            proof: format!(
                "SELECT FROM pg_database, aclexplode(datacl) \
                 WHERE datname = {name} AND pg_get_userbyid(grantee) = {grantee} AND privilege_type = 'CONNECT'"
            ),
            remedy: format!("GRANT CONNECT ON DATABASE {} TO {}", quote_identifier(database), quote_identifier(role)),
        }
    }

    /// The role has its own right to call the function with this signature.
    pub(crate) fn execute(function: &str, role: &str) -> Self {
        let [signature, grantee] = [function, role].map(quote_literal);
        Self {
            proof: format!(
                "SELECT FROM pg_proc, aclexplode(proacl) WHERE oid = to_regprocedure({signature}) AND pg_get_userbyid(grantee) = {grantee}"
            ),
            remedy: format!("GRANT EXECUTE ON FUNCTION {function} TO {}", quote_identifier(role)),
        }
    }

    /// The role has this setting, in one database or in all.
    pub(crate) fn setting(role: &str, database: Option<&str>, (name, value): Setting) -> Self {
        let [of, within, entry] = [role, database.unwrap_or_default(), &format!("{name}={value}")].map(quote_literal);
        let scope = database.map(|database| format!("IN DATABASE {}", quote_identifier(database))).unwrap_or_default();
        Self {
            proof: format!(
                "SELECT FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase \
                 WHERE pg_get_userbyid(setrole) = {of} AND coalesce(datname, '') = {within} AND {entry} = ANY (setconfig)"
            ),
            remedy: format!("ALTER ROLE {} {scope} SET {name} = {}", quote_identifier(role), quote_literal(value)),
        }
    }

    /// Whether the catalogs hold it already.
    pub(crate) async fn is_met(&self, session: &Session) -> Result<bool, SqlError> {
        Ok(!session.query(&self.proof, &[]).await?.is_empty())
    }

    /// Runs the remedy if the proof fails.
    pub(crate) async fn meet(&self, session: &Session) -> Result<(), SqlError> {
        if self.is_met(session).await? { Ok(()) } else { session.execute(&self.remedy).await }
    }
}

/// Meets them in their order, in one transaction. From now on, the session waits for no replica.
pub(crate) async fn meet_all(session: &Session, requirements: &[Requirement]) -> Result<(), SqlError> {
    session.execute("SET synchronous_commit = local").await?;
    session.execute("BEGIN").await?;
    for requirement in requirements {
        if let Err(error) = requirement.meet(session).await {
            return session.execute("ROLLBACK").await.and(Err(error));
        }
    }
    session.execute("COMMIT").await
}
