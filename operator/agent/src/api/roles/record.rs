//! Keeps each declared role's [`RoleRecord`] as a setting of that role. A record is written before a grant and after a revocation, so a
//! crash or a failover in between loses neither.

use std::collections::BTreeSet;

use pgherd_core::{
    agent_api::REPLICATION_ROLE,
    postgres::roles::{
        OWN_ROLES, WantedRole, is_superuser,
        record::{AccessRecord, Level, RecordAuthor, Right, RoleRecord},
        render_is_powerful,
    },
};
use tokio_postgres::Row;

use crate::postgres::{
    role_settings::{CLUSTER_RECORDS, SETTINGS, read_setting, write_setting},
    sql::{Session, SqlError},
};

const RECORD: &str = "pgherd_roles.declared";
/// A setting of the replication role. It has the OIDs of the roles that had rights before the first record was written.
const OLDER_ROLES: &str = "pgherd_roles.older";

/// The rights of the role `r`. A membership is plain if a superuser has granted it, and without the right to grant it further.
const RIGHTS: &str = "pg_roles r, LATERAL ( \
      SELECT keyword, NULL::oid, true FROM (VALUES ('LOGIN', rolcanlogin), ('SUPERUSER', rolsuper), ('CREATEDB', rolcreatedb), \
        ('CREATEROLE', rolcreaterole), ('REPLICATION', rolreplication), ('BYPASSRLS', rolbypassrls)) a (keyword, is_set) WHERE is_set \
      UNION ALL SELECT NULL, roleid, NOT admin_option AND (grantor = 10 OR pg_get_userbyid(grantor) = current_user) \
      FROM pg_auth_members m WHERE member = r.oid AND to_jsonb(m) -> 'set_option' IS DISTINCT FROM 'false' \
    ) rights (keyword, group_id, is_plain)";

/// Which of a role's rights are asked for.
#[derive(Clone, Copy)]
pub(super) enum Rights {
    All,
    /// Those that are as pgherd grants them.
    Plain,
    Special,
}

pub(super) async fn observe_rights(session: &Session, role: &str, which: Rights) -> Result<BTreeSet<Right>, SqlError> {
    let condition = match which {
        Rights::All => "true".to_owned(),
        Rights::Plain => "is_plain".to_owned(),
        Rights::Special => format!("coalesce(keyword <> 'LOGIN', {})", render_is_powerful("group_id")),
    };
    let query = format!(
        "SELECT keyword IS NULL, coalesce(keyword, pg_get_userbyid(group_id)::text) FROM {RIGHTS} WHERE rolname = $1 AND {condition}"
    );
    let read = |row: &Row| if row.get(0) { Right::Member(row.get(1)) } else { Right::Attribute(row.get(1)) };
    Ok(session.query(&query, &[&role]).await?.iter().map(read).collect())
}

/// A role's record, as the catalog has it.
pub(super) struct Stored {
    pub(super) role: String,
    pub(super) record: RoleRecord,
    /// False if nothing is written, because the request has no author or the role is pgherd's own.
    is_kept: bool,
}

impl Stored {
    /// Notes the declaration of a role that exists, before anything is granted to it.
    pub(super) async fn declare(
        session: &Session,
        author: Option<&RecordAuthor>,
        role: &WantedRole,
    ) -> Result<Self, SqlError> {
        let name = &role.name;
        let Some(author) = author.filter(|_| !is_superuser(name) && !OWN_ROLES.contains(&name.as_str())) else {
            return Ok(Self { role: name.clone(), record: RoleRecord::default(), is_kept: false });
        };
        let held = observe_rights(session, name, Rights::All).await?;
        let known = read_setting(session, RECORD, name).await?.map(|text| parse(name, &text));
        let before = known.clone().flatten().unwrap_or_default();
        let mut record = match known {
            Some(Some(record)) => record,
            None if !is_older(session, name).await? => RoleRecord::default(),
            Some(None) | None => RoleRecord::inherit(&held),
        };
        record.declare(author, role, &held);
        let mut stored = Self { role: name.clone(), record: before, is_kept: true };
        stored.replace(session, record).await?;
        Ok(stored)
    }

    /// The role's record, if this author has written it.
    pub(super) async fn find(session: &Session, author: &RecordAuthor, role: &str) -> Result<Option<Self>, SqlError> {
        let record = read_setting(session, RECORD, role).await?.and_then(|text| parse(role, &text));
        let own = record.filter(|record| record.author == *author);
        Ok(own.map(|record| Self { role: role.to_owned(), record, is_kept: true }))
    }

    /// Writes the record if it differs. The session may be one of any database.
    pub(super) async fn replace(&mut self, session: &Session, record: RoleRecord) -> Result<(), SqlError> {
        if self.is_kept && record != self.record {
            let text = serde_json::to_string(&record).map_err(SqlError::Unreadable)?;
            write_setting(session, RECORD, &self.role, &text).await?;
        }
        self.record = record;
        Ok(())
    }

    /// The same for the part on one database.
    pub(super) async fn replace_access(
        &mut self,
        session: &Session,
        database: &str,
        access: AccessRecord,
    ) -> Result<(), SqlError> {
        let mut record = self.record.clone();
        record.access.insert(database.to_owned(), access);
        record.access.retain(|_, access| access.given > Level::Nothing);
        self.replace(session, record).await
    }
}

/// Notes once which roles have rights whose origin nobody knows, as after an upgrade from a release without records.
pub(super) async fn note_older_roles(session: &Session) -> Result<(), SqlError> {
    let _alone = CLUSTER_RECORDS.lock().await;
    if read_setting(session, OLDER_ROLES, REPLICATION_ROLE).await?.is_some() {
        return Ok(());
    }
    let query = format!("SELECT DISTINCT r.oid::text FROM {RIGHTS} WHERE keyword IS DISTINCT FROM 'LOGIN' ORDER BY 1");
    let roles: Vec<String> = session.query(&query, &[]).await?.iter().map(|row| row.get(0)).collect();
    write_setting(session, OLDER_ROLES, REPLICATION_ROLE, &roles.join(" ")).await
}

/// True also if that is not known.
async fn is_older(session: &Session, role: &str) -> Result<bool, SqlError> {
    let Some(older) = read_setting(session, OLDER_ROLES, REPLICATION_ROLE).await? else { return Ok(true) };
    let query = "SELECT FROM pg_roles WHERE rolname = $1 AND oid::text = ANY (string_to_array($2, ' '))";
    Ok(!session.query(query, &[&role, &older]).await?.is_empty())
}

/// The records of the roles that have special rights.
pub(super) async fn list_powerful(session: &Session) -> Result<Vec<(String, RoleRecord)>, SqlError> {
    let query = format!("{SETTINGS} AND {} ORDER BY 1", render_is_powerful("r.oid"));
    let rows = session.query(&query, &[&RECORD]).await?;
    Ok(rows.iter().filter_map(|row| Some((row.get(0), parse(row.get(0), row.get(1))?))).collect())
}

fn parse(role: &str, text: &str) -> Option<RoleRecord> {
    let warn =
        |error: &serde_json::Error| tracing::warn!(role, %error, "failed to read the record of a role's declaration");
    serde_json::from_str(text).inspect_err(warn).ok()
}
