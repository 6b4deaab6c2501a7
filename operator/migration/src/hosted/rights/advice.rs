//! Turns the missing rights into advice that the user can follow. It never advises a statement that would fail for certain, or do harm.

use pgherd_core::agent_api::MigrationBlocker;
use pgherd_sessions::sql::{Session, SqlError};

use super::{Rights, attempts::attempt};
use crate::copy::properties::is_of_vendor;

/// For each role of $1: its name, the statement that grants it, whether it is an administrator, whether only a superuser can grant it, and
/// whether it would bring `rds_iam` along. RDS accepts no password from a member of that role.
const ROLES: &str = "SELECT rolname::text, format('GRANT %I TO %I', rolname, session_user), rolcreaterole AND rolcanlogin, \
      current_setting('server_version_num')::int4 >= 160000 AND NOT EXISTS (SELECT FROM pg_roles admin \
        WHERE NOT admin.rolsuper AND admin.oid <> r.oid AND pg_has_role(admin.oid, r.oid, 'MEMBER WITH ADMIN OPTION')), \
      coalesce(pg_has_role(r.oid, to_regrole('rds_iam'), 'MEMBER') AND NOT pg_has_role(to_regrole('rds_iam'), 'MEMBER'), false) \
    FROM pg_roles r WHERE rolname::text = ANY ($1) ORDER BY 1";
const LOGIN: &str = "SELECT rolname::text, rolcreaterole FROM pg_roles WHERE rolname = session_user";

/// A role that the login has to join.
struct Needed {
    name: String,
    grant: String,
    /// It is the customer's administrator.
    is_administrator: bool,
    needs_superuser: bool,
    brings_iam: bool,
}

impl Rights {
    /// The blockers. There are none if the login lacks nothing.
    pub(crate) async fn describe(mut self, admin: &Session) -> Result<Vec<MigrationBlocker>, SqlError> {
        let row = admin.one(LOGIN, &[]).await?;
        let (login, may_grant): (&str, bool) = (row.get(0), row.get(1));
        let mut needed = self.observe_needed(admin).await?;
        if let Some(Needed { name, .. }) = needed.iter().find(|role| role.is_administrator && role.needs_superuser) {
            return Ok(vec![format!(
                "the login {login} would have to be a member of {name}, and from PostgreSQL 16 on only a superuser can grant that role: \
                 put {name} itself into the Secret's uri, and give your applications another role before the cutover"
            ).into()]);
        }
        // A service can give its administrator more rights than the catalog shows, so the login may not need the vendor's roles then.
        if needed.iter().any(|role| role.is_administrator) {
            needed.retain(|role| !is_of_vendor(&role.name) || !self.owners.contains(&role.name));
        }
        let mut blockers = Vec::from_iter(self.blockers.into_iter().map(MigrationBlocker::from));
        for Needed { name, grant, brings_iam, .. } in needed {
            if brings_iam {
                blockers.push(format!(
                    "the login {login} would have to be a member of {name}, but that role is a member of rds_iam, so the login's password \
                     would no longer work: give the database and the tables of {name} to an owner that is no member of rds_iam"
).into());
            } else {
                self.of_server.insert(grant);
            }
        }
        let mut refusal = None;
        for statement in self.of_server.iter().filter(|_| may_grant) {
            refusal = refusal.or(attempt(admin, statement).await?);
        }
        let remedy = match refusal {
            Some(why) => format!("which refuses to grant them ({why}): let a role grant them that may do so"),
            None => "where it is no superuser: grant them as the source's administrator".to_owned(),
        };
        let commands = Vec::from_iter(self.of_server.iter().map(|statement| format!("{statement};")));
        let message = format!("the login {login} lacks rights on the source, {remedy}");
        blockers.extend((!commands.is_empty()).then_some(MigrationBlocker { message, commands }));
        blockers.extend(self.of_databases);
        if blockers.is_empty() {
            blockers.extend(self.refusal.map(MigrationBlocker::from));
        }
        Ok(blockers)
    }

    async fn observe_needed(&self, admin: &Session) -> Result<Vec<Needed>, SqlError> {
        let rows = admin.query(ROLES, &[&Vec::from_iter(self.groups.union(&self.owners))]).await?;
        let read = |row: &tokio_postgres::Row| Needed {
            name: row.get(0),
            grant: row.get(1),
            is_administrator: row.get(2) && !is_of_vendor(row.get(0)),
            needs_superuser: row.get(3),
            brings_iam: row.get(4),
        };
        Ok(rows.iter().map(read).collect())
    }
}
