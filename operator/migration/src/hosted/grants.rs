//! Closes a hosted source's databases by revoking `CONNECT`, and opens them by restoring the grants.
//!
//! Each database records the statements that restore its grants before it is closed. The record is on the source, so that a person can
//! run it without pgherd.

use pgherd_sessions::sql::{Session, SqlError};

use crate::servers::{records, side::Side};

/// The condition on a row of `pg_database` that pgherd has not closed it, or that somebody besides the login has `CONNECT` again.
///
/// A hardened database may admit only its owner, so the grants alone can't tell. A setting of the login marks a closed one: any role may
/// make that, in the transaction that revokes the grants, and each database sees it.
pub(crate) const IS_OPEN: &str = "(EXISTS (SELECT FROM aclexplode(coalesce(datacl, acldefault('d', datdba))) \
      WHERE privilege_type = 'CONNECT' AND grantee <> quote_ident(session_user)::regrole) \
    OR NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setdatabase = pg_database.oid AND setrole = quote_ident(session_user)::regrole \
      AND 'application_name=pgherd_migration_closed' = ANY (setconfig)))";
/// The first format of the record has no mark. This adds the mark to a database that is closed, and its removal to the record.
const ADD_MARK: &str = "DO $$ DECLARE target text := format('ALTER ROLE %I IN DATABASE %I', session_user, current_database()); BEGIN \
    IF NOT EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = 'pgherd_migration' \
        AND relname = 'closed' AND relkind = 'r' AND relowner = quote_ident(session_user)::regrole) \
      OR EXISTS (SELECT FROM pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) WHERE datname = current_database() \
        AND privilege_type = 'CONNECT' AND grantee <> quote_ident(session_user)::regrole) THEN RETURN; END IF; \
    IF EXISTS (SELECT FROM pgherd_migration.closed WHERE number = 0 AND statement !~ ' RESET application_name$') THEN \
      UPDATE pgherd_migration.closed SET statement = format('%s; %s RESET application_name', statement, target) WHERE number = 0; \
      EXECUTE target || ' SET application_name = pgherd_migration_closed'; \
    END IF; END $$";

/// A grant that came from another role than the owner is restored as that role.
const RECORD: &str = "SELECT 0::int8 AS number, '{}'::oid[] AS roles, format('REVOKE CONNECT ON DATABASE %I FROM %I; ALTER ROLE %2$I IN DATABASE %1$I RESET application_name', \
      current_database(), session_user) AS statement \
    UNION ALL SELECT number, array_remove(ARRAY[grantor, grantee], 0), format(CASE grantor WHEN datdba THEN '%s' ELSE 'SET ROLE %2$s; %1$s; RESET ROLE' END, \
      format('GRANT CONNECT ON DATABASE %I TO %s%s', datname, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'), \
        CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), grantor::regrole) \
    FROM pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) WITH ORDINALITY acl (grantor, grantee, privilege, is_grantable, number) \
    WHERE datname = current_database() AND privilege = 'CONNECT'";
/// A role may have been dropped while the database was closed.
const RECORDED: &str =
    "SELECT statement FROM pgherd_migration.closed WHERE roles <@ ARRAY(SELECT oid FROM pg_roles) ORDER BY number";

/// A `REVOKE` without the right only warns, so the last statement checks the result, and rolls all of it back otherwise.
pub(crate) const CLOSE: &str = "SELECT format('REVOKE CONNECT ON DATABASE %I FROM %s CASCADE; GRANT CONNECT ON DATABASE %1$I TO %3$I; \
      ALTER ROLE %3$I IN DATABASE %1$I SET application_name = pgherd_migration_closed; DO %4$L;', datname, \
      (SELECT string_agg(DISTINCT coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'), ', ') \
       FROM aclexplode(coalesce(datacl, acldefault('d', datdba))) WHERE privilege_type = 'CONNECT'), session_user, \
      format($check$ DECLARE admitted text := (SELECT string_agg(rolname, ', ') FROM pg_roles \
          WHERE rolcanlogin AND NOT rolsuper AND rolname <> session_user AND has_database_privilege(oid, %1$L, 'CONNECT')); \
        BEGIN IF admitted IS NOT NULL THEN RAISE EXCEPTION 'the database %% can''t be closed to these roles: %%', %1$L, admitted; END IF; END \
      $check$, datname)) \
    FROM pg_database WHERE datname = current_database()";

async fn is_open(session: &Session) -> Result<bool, SqlError> {
    Ok(session.one(&format!("SELECT {IS_OPEN} FROM pg_database WHERE datname = current_database()"), &[]).await?.get(0))
}

/// Lets a database that was closed with the first format of the record count as closed.
pub(crate) async fn renew(session: &Session) -> Result<(), SqlError> {
    session.execute(ADD_MARK).await
}

/// Closes all databases in one transaction, or none.
pub(crate) async fn close(source: &Side) -> Result<(), SqlError> {
    let mut statements = String::new();
    for session in source.sessions() {
        // The record of a database that is closed already must stay.
        if is_open(session).await? {
            session.execute(&records::render_replacement(session, "closed", RECORD).await?).await?;
            statements.extend(session.list(CLOSE).await?);
        }
    }
    source.admin.execute(&statements).await
}

/// The statements that restore the grants of the closed databases.
pub(crate) async fn render_reopening(source: &Side) -> Result<String, SqlError> {
    let mut statements = Vec::new();
    for session in source.sessions() {
        let has_record = session.one("SELECT to_regclass('pgherd_migration.closed') IS NOT NULL", &[]).await?.get(0);
        if has_record && !is_open(session).await? {
            statements.extend(session.list(RECORDED).await?);
        }
    }
    Ok(statements.join("; "))
}
