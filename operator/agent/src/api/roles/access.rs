//! `Connect`, `ReadOnly` and `ReadWrite` in another role's database. The superuser grants, so PostgreSQL sets no limit. This does: on objects of
//! extensions and of roles with special rights, a role gets no more than the database's owner has.

use pgherd_core::postgres::{
    quote::quote_identifier,
    roles::{
        RolesReport, WantedDatabase, WantedRole,
        record::{AccessRecord, Level},
        render_is_powerful,
    },
};

use super::{Refusal, Sessions, record::Stored};
use crate::postgres::sql::{Session, SqlError};

/// The role is a superuser, or can become one.
const REACHES_SUPERUSER: &str = "SELECT FROM pg_roles WHERE pg_has_role($1::name, oid, 'MEMBER') \
    AND (rolsuper OR rolname IN ('pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files'))";
const CAN_CONNECT: &str = "SELECT WHERE has_database_privilege($1::name, current_database(), 'CONNECT')";
const OWNER: &str = "SELECT datdba FROM pg_database WHERE datname = current_database()";
/// An open transaction has created a table, which has the default privileges of that moment and can't be seen yet.
const HAS_UNSEEN_TABLES: &str = "SELECT FROM pg_locks JOIN pg_database d ON d.oid = database WHERE datname = current_database() \
    AND locktype = 'relation' AND mode = 'AccessExclusiveLock' AND NOT EXISTS (SELECT FROM pg_class WHERE oid = relation)";

// These queries follow `access.sql`.

/// The levels whose default privileges the role has completely.
const COMPLETE_LEVELS: &str =
    "SELECT level FROM rights WHERE is_default GROUP BY level HAVING bool_and(is_grantable IS NOT NULL)";
/// The keys of the role's privileges that are in `$3`, or above the level `$4`.
const BY_HAND: &str =
    "SELECT key FROM rights WHERE is_grantable IS NOT NULL AND (key IN (SELECT unnest($3::text[])) OR level > $4)";
/// What has to change for the level `$5`, if the level `$4` was declared before. `$6` chooses between default privileges and others.
/// The keys in `$3` stay, and so do privileges with grant option, which are never pgherd's.
const CHANGES: &str = "SELECT command, format('%s ON %s', string_agg(privilege, ', ' ORDER BY privilege), target), \
      is_grantable IS NOT NULL, is_allowed OR level > $5 AND level <= $4 \
    FROM rights WHERE is_default = $6 AND CASE WHEN is_grantable IS NULL THEN level <= $5 AND is_allowed AND is_current \
      ELSE NOT is_grantable AND key NOT IN (SELECT unnest($3::text[])) \
        AND (level > $5 AND level <= $4 OR $5 >= 2 AND (NOT is_allowed OR is_default AND is_current AND level > $5)) END \
    GROUP BY command, target, 3, 4 ORDER BY target, 2";

/// Brings the role's rights in the session's database in line.
pub(super) async fn let_in(
    session: &Session,
    role: &WantedRole,
    (database, owner): (&WantedDatabase, &str),
    stored: &mut Stored,
    report: &mut RolesReport,
) -> Result<(), Refusal> {
    let (name, level) = (&database.name, Level::from(database.access));
    let place = RoleInDatabase { session, role: &role.name, database: name };
    let mut access = place.observe_access(stored).await?;
    if !role.ordinary || session.query(REACHES_SUPERUSER, &[&owner]).await?.is_empty() {
        place.note_by_hand(&mut access, level).await?;
        access.declare(level);
        return Ok(place.apply(access, level, stored, report).await?);
    }
    if level > Level::Connect {
        access.seen = access.given;
    }
    place.apply(access, Level::Nothing, stored, report).await?;
    if level == Level::Connect && !session.query(CAN_CONNECT, &[&role.name]).await?.is_empty() {
        return Ok(());
    }
    Err(Refusal::Rule(format!(
        "the database \"{name}\" belongs to \"{owner}\", which is or can become a superuser: only spec.roles of the PostgresCluster can give access to it"
    )))
}

/// Revokes what the role's declaration has given it in a database that it no longer names.
pub(super) async fn shut_out(
    session: &Session,
    sessions: &Sessions<'_>,
    database: &str,
    stored: &mut Stored,
    report: &mut RolesReport,
) -> Result<(), SqlError> {
    // The limit -2 marks a database whose removal was interrupted.
    let exists = "SELECT FROM pg_database WHERE datname = $1 AND datconnlimit <> -2";
    if session.query(exists, &[&database]).await?.is_empty() {
        return stored.replace_access(session, database, AccessRecord::default()).await;
    }
    let place = RoleInDatabase { session: &sessions.open(database).await?, role: &stored.role.clone(), database };
    place.apply(place.observe_access(stored).await?, Level::Nothing, stored, report).await
}

/// A role in the database of a session.
struct RoleInDatabase<'a> {
    session: &'a Session,
    role: &'a str,
    database: &'a str,
}

impl RoleInDatabase<'_> {
    /// Without a record, the default privileges show what an earlier release has given, or a declaration under another name.
    async fn observe_access(&self, stored: &Stored) -> Result<AccessRecord, SqlError> {
        // The planner overrates the rows of functions, and compiling takes longer than running.
        self.session.execute("SET jit = off").await?;
        let known = stored.record.access.get(self.database);
        let mut access = known.cloned().unwrap_or_default();
        access.owners.extend(self.session.query(OWNER, &[]).await?.iter().map(|row| row.get::<_, u32>(0)));
        if known.is_none() {
            let owners = Vec::from_iter(&access.owners);
            let rows = self.session.query(&render_query(COMPLETE_LEVELS), &[&self.role, &owners]).await?;
            let is_complete = |level: &Level| rows.iter().any(|row| row.get::<_, i32>(0) == *level as i32);
            access.given =
                [Level::ReadOnly, Level::ReadWrite].into_iter().take_while(is_complete).last().unwrap_or_default();
        }
        Ok(access)
    }

    /// Notes the privileges that the role has before `level` covers them, and forgets those that it has lost.
    async fn note_by_hand(&self, access: &mut AccessRecord, level: Level) -> Result<(), SqlError> {
        let rises = level > access.given;
        if rises || !access.by_hand.is_empty() {
            let above = if rises { access.given } else { Level::ReadWrite } as i32;
            let (owners, keys) = (Vec::from_iter(&access.owners), Vec::from_iter(&access.by_hand));
            let rows = self.session.query(&render_query(BY_HAND), &[&self.role, &owners, &keys, &above]).await?;
            access.by_hand = rows.iter().map(|row| row.get(0)).collect();
        }
        Ok(())
    }

    /// Grants `level`, and revokes what was declared above it.
    async fn apply(
        &self,
        mut access: AccessRecord,
        level: Level,
        stored: &mut Stored,
        report: &mut RolesReport,
    ) -> Result<(), SqlError> {
        let Self { session, role, database } = self;
        stored.replace_access(session, database, access.clone()).await?;
        // The default privileges come first, so that no table that is created meanwhile is missed.
        let has_changed_defaults = self.change(&access, level, true, report).await?;
        let is_lowered = level < access.seen;
        let must_repeat = is_lowered && !session.query(HAS_UNSEEN_TABLES, &[]).await?.is_empty();
        let has_changed = self.change(&access, level, false, report).await? || has_changed_defaults;
        if is_lowered && has_changed {
            let had = access.seen;
            report
                .revoked
                .push(format!("the role \"{role}\" no longer has access {had:?} to the database \"{database}\""));
        }
        if is_lowered && !must_repeat {
            access.lower(level);
            stored.replace_access(session, database, access).await?;
        }
        Ok(())
    }

    /// Changes either the default privileges or the others, and returns whether any differed.
    async fn change(
        &self,
        access: &AccessRecord,
        level: Level,
        of_defaults: bool,
        report: &mut RolesReport,
    ) -> Result<bool, SqlError> {
        let Self { session, role, database } = self;
        let (owners, keys) = (Vec::from_iter(&access.owners), Vec::from_iter(&access.by_hand));
        let (seen, level) = (access.seen as i32, level as i32);
        let rows = session.query(&render_query(CHANGES), &[role, &owners, &keys, &seen, &level, &of_defaults]).await?;
        let (grantee, mut statements, mut excess) = (quote_identifier(role), Vec::new(), Vec::new());
        for row in &rows {
            let (command, rights, is_held, is_expected): (&str, &str, bool, bool) =
                (row.get(0), row.get(1), row.get(2), row.get(3));
            statements.push(if is_held {
                format!("{command}REVOKE {rights} FROM {grantee}")
            } else {
                format!("{command}GRANT {rights} TO {grantee}")
            });
            excess.extend((!is_expected).then_some(rights));
        }
        session.execute(&statements.join("; ")).await?;
        if !excess.is_empty() {
            report.revoked.push(format!(
                "the role \"{role}\" lost rights in the database \"{database}\" that access must not give. If it needs them, grant them to a role \
                 in its inRoles: {}",
                excess.join("; ")
            ));
        }
        Ok(!rows.is_empty())
    }
}

fn render_query(query: &str) -> String {
    include_str!("access.sql").replace(":is_powerful", &render_is_powerful("r.oid")) + query
}
