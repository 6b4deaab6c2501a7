//! `ReadOnly` and `ReadWrite` in another role's database. The superuser grants, so PostgreSQL sets no limit. This does: on objects of extensions
//! and of roles with special rights, a role gets no more than the database's owner has.

use pgherd_core::postgres::{
    quote::quote_identifier,
    roles::{Access, WantedDatabase, WantedRole, render_access, render_no_access},
};

use super::Refusal;
use crate::postgres::{
    requirement::Requirement,
    roles::render_is_powerful,
    sql::{Session, SqlError},
};

/// The role is a superuser, or can become one.
const REACHES_SUPERUSER: &str = "SELECT FROM pg_roles WHERE pg_has_role($1::name, oid, 'MEMBER') \
    AND (rolsuper OR rolname IN ('pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files'))";
/// The role `$1` has the default privilege on schemas of `$2` that comes with each `access`.
const WAS_LET_IN: &str = "SELECT FROM pg_default_acl, aclexplode(defaclacl) a \
    WHERE defaclobjtype = 'n' AND pg_get_userbyid(a.grantee) = $1 AND pg_get_userbyid(defaclrole) = $2";
/// The default privileges of the role `$1` on objects of `$2` that differ from those of a reader, or with `$3` from those of a writer.
const WRONG_DEFAULTS: &str = "SELECT FROM (VALUES ('n', 'USAGE', true), ('r', 'SELECT', true), ('r', 'INSERT', $3), ('r', 'UPDATE', $3), \
      ('r', 'DELETE', $3), ('S', 'SELECT', true), ('S', 'USAGE', $3), ('S', 'UPDATE', $3)) wanted (kind, privilege, is_wanted) \
    WHERE $1::name <> $2::name AND is_wanted <> EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl) WHERE defaclnamespace = 0 \
      AND pg_get_userbyid(grantee) = $1 AND pg_get_userbyid(defaclrole) = $2 AND defaclobjtype::text = kind AND privilege_type = privilege)";

/// Brings the role's rights in the session's database in line. `revoked` is told of rights that it must not have.
pub(super) async fn let_in(
    session: &Session,
    role: &WantedRole,
    database: &WantedDatabase,
    owner: &str,
    revoked: &mut Vec<String>,
) -> Result<(), Refusal> {
    let (name, access) = (&database.name, database.access);
    if !role.ordinary || session.query(REACHES_SUPERUSER, &[&owner]).await?.is_empty() {
        let can_connect = Requirement::connect(name, &role.name).is_met(session).await?;
        let writes = access == Access::ReadWrite;
        if !can_connect || !session.query(WRONG_DEFAULTS, &[&role.name, &owner, &writes]).await?.is_empty() {
            session.execute(&render_access(&role.name, name, owner, access).join("; ")).await?;
        }
        revoked.extend(apply_rights(session, &role.name, name, Some(access)).await?);
        return Ok(());
    }
    if !session.query(WAS_LET_IN, &[&role.name, &owner]).await?.is_empty() {
        revoked.extend(apply_rights(session, &role.name, name, None).await?);
        session.execute(&render_no_access(&role.name, name, owner).join("; ")).await?;
    }
    Err(Refusal::Rule(format!(
        "the database \"{name}\" belongs to \"{owner}\", which is or can become a superuser: only spec.roles of the PostgresCluster can give access to it"
    )))
}

/// Grants and revokes on the objects that exist. Says what was revoked because the role must not have it.
async fn apply_rights(
    session: &Session,
    role: &str,
    database: &str,
    access: Option<Access>,
) -> Result<Option<String>, SqlError> {
    let (reads, writes) = (access.is_some(), access == Some(Access::ReadWrite));
    let (grantee, mut statements, mut excess) = (quote_identifier(role), Vec::new(), Vec::new());
    for row in session.query(&render_changes(), &[&role, &reads, &writes]).await? {
        let (rights, is_held, is_allowed): (String, bool, bool) = (row.get(0), row.get(1), row.get(2));
        statements.push(if is_held {
            format!("REVOKE {rights} FROM {grantee}")
        } else {
            format!("GRANT {rights} TO {grantee}")
        });
        if !is_allowed {
            excess.push(rights);
        }
    }
    session.execute(&statements.join("; ")).await?;
    Ok((!excess.is_empty()).then(|| {
        format!(
            "the role \"{role}\" lost rights in the database \"{database}\" that access must not give. If it needs them, grant them to a role \
             in its inRoles: {}",
            excess.join("; ")
        )
    }))
}

/// The query for the rights of the role `$1` that have to change, where it may read (`$2`) and write (`$3`): "SELECT ON TABLE t", whether it
/// has them, and whether it may have them at all. Rights with grant option are not pgherd's, and stay.
fn render_changes() -> String {
    format!(
        "WITH schemas AS (SELECT * FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname NOT IN ('information_schema', 'pgherd_migration')), \
         objects (kind, class, id, name, owner, acl) AS ( \
           SELECT 'SCHEMA', 'pg_namespace'::regclass, oid, quote_ident(nspname), nspowner, nspacl FROM schemas \
           UNION ALL SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, 'pg_class'::regclass, c.oid, \
             format('%I.%I', nspname, relname), relowner, relacl \
           FROM pg_class c JOIN schemas s ON s.oid = relnamespace WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S')), \
         privileges (kind, privilege, writes) AS (VALUES ('SCHEMA', 'USAGE', false), ('TABLE', 'SELECT', false), ('TABLE', 'INSERT', true), \
           ('TABLE', 'UPDATE', true), ('TABLE', 'DELETE', true), ('SEQUENCE', 'SELECT', false), ('SEQUENCE', 'USAGE', true), ('SEQUENCE', 'UPDATE', true)), \
         ordinary AS MATERIALIZED (SELECT r.oid FROM pg_roles r WHERE NOT {powerful}), \
         rights AS (SELECT kind, name, privilege, writes, \
           (SELECT bool_or(a.is_grantable) FROM aclexplode(acl) a WHERE a.grantee = me.oid AND a.grantor = owner AND a.privilege_type = privilege) AS grantable, \
           $2 AND CASE WHEN e.objid IS NULL AND owner IN (SELECT oid FROM ordinary) THEN true \
             WHEN e.objid IS NOT NULL AND dba.rolsuper THEN NOT writes \
             WHEN kind = 'SCHEMA' THEN has_schema_privilege(dba.oid, id, privilege) \
             WHEN kind = 'SEQUENCE' THEN has_sequence_privilege(dba.oid, id, privilege) \
             ELSE has_table_privilege(dba.oid, id, privilege) END AS allowed \
           FROM objects JOIN privileges USING (kind) JOIN pg_roles me ON me.rolname = $1 AND me.oid <> owner \
           JOIN pg_roles dba ON dba.oid = (SELECT datdba FROM pg_database WHERE datname = current_database()) \
           LEFT JOIN pg_depend e ON e.classid = class AND e.objid = id AND e.deptype = 'e') \
         SELECT format('%s ON %s %s', string_agg(privilege, ', ' ORDER BY privilege), kind, name), grantable IS NOT NULL, allowed FROM rights \
         WHERE grantable IS NOT TRUE AND (grantable IS NOT NULL) <> (allowed AND ($3 OR NOT writes)) GROUP BY kind, name, 2, 3 ORDER BY name, 1",
        powerful = render_is_powerful("r.oid")
    )
}
