//! The records of the scripts that have run in a database. They must follow the data through failovers and restores, and a table would
//! also follow it to the subscribers of a publication `FOR ALL TABLES`. So a record is the comment of an empty domain in the schema
//! `pgherd_scripts`, and the view `pgherd_scripts.runs` shows the records to people.

use jiff::Timestamp;
use pgherd_core::{
    agent_api::ScriptRecord,
    postgres::quote::{quote_identifier, quote_literal},
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    error::ScriptError,
    login::{connect_admin, list_databases},
};
use crate::{
    base::layout::Layout,
    postgres::sql::{Session, SqlError},
};

/// Reading the catalogs runs no code of the database's users, so the superuser may do it in any database.
const RECORDS: &str = "SELECT substr(t.typname, 5) COLLATE \"default\" AS name, obj_description(t.oid, 'pg_type') AS record \
    FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace \
    WHERE n.nspname = 'pgherd_scripts' AND t.typtype = 'd' AND starts_with(t.typname, 'ran_')";
/// Each table and view has a type with the same owner.
const OTHER_OWNERS: &str = "SELECT DISTINCT r.rolname::text FROM pg_namespace n LEFT JOIN pg_type t ON t.typnamespace = n.oid \
    JOIN pg_roles r ON r.oid IN (n.nspowner, t.typowner) WHERE n.nspname = 'pgherd_scripts' AND NOT r.rolsuper";
const RUNS_IS_TABLE: &str = "SELECT c.relkind = 'r' FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE n.nspname = 'pgherd_scripts' AND c.relname = 'runs'";
const OWNER: &str = "SELECT pg_get_userbyid(datdba)::text FROM pg_database WHERE datname = current_database()";

/// If the conversion is lost in a failover, the next primary converts again. So it waits for no replica.
const LOCK_OLD_TABLE: &str = "BEGIN READ WRITE; SET LOCAL search_path = pg_catalog; SET LOCAL synchronous_commit = local; \
    SET LOCAL lock_timeout = '2s'; LOCK TABLE pgherd_scripts.runs";
const OLD_RECORDS: &str = "SELECT name::text, sha256::text, extract(epoch FROM ran_at)::int8 FROM pgherd_scripts.runs \
    WHERE (name, sha256, ran_at) IS NOT NULL";

/// What a database remembers of a script that has run. A dump without comments leaves a record in which everything is unknown.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Record {
    /// The checksum of the text that ran last.
    pub(super) sha256: String,
    pub(super) ran_at: Option<Timestamp>,
    /// The role that owned the database when the script first ran. It stays the script's default role.
    pub(super) owner: Option<String>,
    /// The script ran in a copy, and that copy opened only after the old values were erased.
    pub(super) is_erased: bool,
    /// It comes from a schema of an ordinary role, so it counts only in its own database.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_adopted: bool,
}

impl Record {
    /// The statements that store it.
    pub(super) fn render(&self, name: &str) -> String {
        let domain = format!("pgherd_scripts.{}", quote_identifier(&format!("ran_{name}")));
        let comment = quote_literal(&json!(self).to_string());
        format!(
            "DROP DOMAIN IF EXISTS {domain}; CREATE DOMAIN {domain} AS text; COMMENT ON DOMAIN {domain} IS {comment}"
        )
    }
}

/// The records of all databases, oldest first. On the way it converts records that are stored in a table, also where no script runs any more.
pub(super) async fn list_all(layout: &Layout) -> Result<Vec<ScriptRecord>, ScriptError> {
    let mut found = Vec::new();
    for database in list_databases(layout).await? {
        let admin = match connect_admin(layout, &database).await {
            // No script can run in a database that refuses the superuser, for example because its locale is missing.
            Err(error) if error.refusal().is_some() => continue,
            admin => admin?,
        };
        // Whoever owns the records could make some up, and so draw a script into their own database.
        if !list_other_owners(&admin).await?.is_empty() {
            continue;
        }
        if has_old_table(&admin).await? {
            convert_old_table(&admin, &database, &observe_owner(&admin).await?).await?;
        }
        for (name, record) in read_all(&admin).await?.into_iter().filter(|(_, record)| !record.is_adopted) {
            let Record { sha256, ran_at, is_erased, .. } = record;
            found.push((ran_at, ScriptRecord { name, database: database.clone(), sha256, is_erased }));
        }
    }
    found.sort_by_key(|(ran_at, _)| *ran_at);
    Ok(found.into_iter().map(|(_, record)| record).collect())
}

pub(super) async fn read(admin: &Session, name: &str) -> Result<Option<Record>, SqlError> {
    Ok(read_all(admin).await?.into_iter().find(|(known, _)| known == name).map(|(_, record)| record))
}

async fn read_all(admin: &Session) -> Result<Vec<(String, Record)>, SqlError> {
    let parse = |comment: Option<&str>| comment.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    Ok(admin.query(RECORDS, &[]).await?.iter().map(|row| (row.get(0), parse(row.get(1)))).collect())
}

/// The role that owns the session's database.
pub(super) async fn observe_owner(admin: &Session) -> Result<String, SqlError> {
    Ok(admin.query(OWNER, &[]).await?.iter().map(|row| row.get::<_, &str>(0)).collect())
}

/// The roles without superuser rights that own the schema or something in it, as they do after loading a dump.
pub(super) async fn list_other_owners(admin: &Session) -> Result<Vec<String>, SqlError> {
    Ok(admin.query(OTHER_OWNERS, &[]).await?.iter().map(|row| row.get(0)).collect())
}

/// In the first format, `pgherd_scripts.runs` is a table.
pub(super) async fn has_old_table(admin: &Session) -> Result<bool, SqlError> {
    Ok(admin.query(RUNS_IS_TABLE, &[]).await?.iter().any(|row| row.get(0)))
}

/// Turns the table's rows into records, and the table into the view. Reading a table can run code of its owner, so `session` must have no
/// more rights than that owner.
pub(super) async fn convert_old_table(session: &Session, database: &str, owner: &str) -> Result<(), ScriptError> {
    let convert = async {
        session.execute(LOCK_OLD_TABLE).await?;
        for row in session.query(OLD_RECORDS, &[]).await? {
            let ran_at = Timestamp::from_second(row.get(2)).ok();
            let record = Record { sha256: row.get(1), ran_at, owner: Some(owner.to_owned()), ..Record::default() };
            session.execute(&record.render(row.get(0))).await?;
        }
        session.execute(&format!("DROP TABLE pgherd_scripts.runs; {}; COMMIT", render_view())).await
    };
    let fix = format!(
        "pgherd has to replace the table pgherd_scripts.runs of the database {database} with a view, so remove what uses that table"
    );
    convert.await.map_err(|error| ScriptError::of_own_statement(&error, &fix))
}

/// Renames the schema of an ordinary role, and copies its records into a new one. Nothing that the role has put there can then stop a
/// script. The copies name no role, because the originals could name the superuser.
pub(super) async fn adopt(admin: &Session) -> Result<(), SqlError> {
    let records = read_all(admin).await?;
    let former = format!("pgherd_scripts_{}", uuid::Uuid::new_v4().simple());
    admin.execute(&format!("BEGIN; ALTER SCHEMA pgherd_scripts RENAME TO {former}")).await?;
    ensure_schema(admin).await?;
    for (name, record) in records {
        admin.execute(&Record { owner: None, is_erased: false, is_adopted: true, ..record }.render(&name)).await?;
    }
    admin.execute("COMMIT").await
}

/// Creates the schema and the view unless they exist.
pub(super) async fn ensure_schema(admin: &Session) -> Result<(), SqlError> {
    if !admin.query(RUNS_IS_TABLE, &[]).await?.is_empty() {
        return Ok(());
    }
    let schema =
        "CREATE SCHEMA IF NOT EXISTS pgherd_scripts; GRANT USAGE ON SCHEMA pgherd_scripts TO pg_database_owner";
    admin.execute(&format!("{schema}; {}", render_view())).await
}

/// Whoever may use the schema can read the view.
fn render_view() -> String {
    format!(
        "CREATE VIEW pgherd_scripts.runs AS SELECT name, record::json ->> 'sha256' AS sha256, \
         (record::json ->> 'ranAt')::timestamptz AS ran_at FROM ({RECORDS}) records; \
         GRANT SELECT ON pgherd_scripts.runs TO PUBLIC"
    )
}
