//! Turns the missing rights into advice that the user can follow. It never advises a statement that would fail for certain, or do harm.

use pgherd_sessions::sql::{Session, SqlError};

use super::{Rights, attempts::attempt};
use crate::{copy::properties::is_of_vendor, hosted::dump, servers::plan::Plan};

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
    pub(crate) async fn describe(mut self, plan: &Plan<'_>, admin: &Session) -> Result<Vec<String>, SqlError> {
        let row = admin.one(LOGIN, &[]).await?;
        let (login, may_grant, dump): (&str, bool, _) = (row.get(0), row.get(1), dump::advise(plan));
        let mut needed = self.observe_needed(admin).await?;
        if let Some(Needed { name, .. }) = needed.iter().find(|role| role.is_administrator && role.needs_superuser) {
            return Ok(vec![format!(
                "the login {login} would have to be a member of {name}, and from PostgreSQL 16 on only a superuser can grant that role: \
                 put {name} itself into the Secret's uri, and give your applications another role before the cutover"
            )]);
        }
        // A service can give its administrator more rights than the catalog shows, so the login may not need the vendor's roles then.
        if needed.iter().any(|role| role.is_administrator) {
            needed.retain(|role| !is_of_vendor(&role.name) || !self.owners.contains(&role.name));
        }
        let mut blockers =
            Vec::from_iter(self.blockers.iter().map(|it| format!("{it}. Otherwise only a dump can work {dump}")));
        for Needed { name, grant, brings_iam, .. } in needed {
            if brings_iam {
                blockers.push(format!(
                    "the login {login} would have to be a member of {name}, but that role is a member of rds_iam, so the login's password \
                     would no longer work: give the database and the tables of {name} to an owner that is no member of rds_iam"
                ));
            } else {
                self.of_server.insert(grant);
            }
        }
        let mut refused = Vec::new();
        for statement in self.of_server.iter().filter(|_| may_grant) {
            refused.extend(attempt(admin, statement).await?.map(|why| format!("{statement} ({why})")));
        }
        if !refused.is_empty() {
            blockers.push(format!(
                "the login {login} lacks rights on the source, which refuses to grant them: {}. Unless another role may grant them, \
                 only a dump can work {dump}",
                refused.join("; ")
            ));
        } else if let Some(statements) = self.render_statements() {
            blockers.push(format!(
                "the login {login} is no superuser, and lacks rights on the source. If the service refuses to grant them, only a dump can \
                 work {dump}.{statements}"
            ));
        } else if let Some(why) = self.refusal.filter(|_| blockers.is_empty()) {
            blockers.push(format!("{why}. Unless you can change that, only a dump can work {dump}"));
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

    fn render_statements(&self) -> Option<String> {
        let statements = Vec::from_iter(self.of_server.iter().map(String::as_str)).join("; ");
        let on_server = (!statements.is_empty()).then(|| format!(" As the source's administrator, run: {statements};"));
        Some(on_server.unwrap_or_default() + &self.of_databases.concat()).filter(|all| !all.is_empty())
    }
}
