//! Creates a declared database, unless it has existed before. The [`DatabaseRecord`] is a setting of the replication role.

use pgherd_core::{
    agent_api::{InstanceConfig, REPLICATION_ROLE},
    message::render_command,
    postgres::roles::{
        WantedDatabase,
        databases::{DatabaseRecord, Declarer, KnownDatabase, Missing},
        render_database,
    },
};

use super::{
    role_settings::{CLUSTER_RECORDS, read_setting, write_setting},
    sql::{Session, SqlError},
};

const RECORD: &str = "pgherd_roles.databases";

/// A record that can't be read is an error, because an empty one would permit the creation of each database.
pub(crate) async fn read_record(session: &Session) -> Result<DatabaseRecord, SqlError> {
    let text = read_setting(session, RECORD, REPLICATION_ROLE).await?;
    text.map_or(Ok(DatabaseRecord::default()), |text| serde_json::from_str(&text).map_err(SqlError::Unreadable))
}

/// Writes the record only if `change` has changed it, so that an idle cluster writes no WAL.
pub(crate) async fn change_record<T>(
    session: &Session,
    change: impl FnOnce(&mut DatabaseRecord) -> T,
) -> Result<T, SqlError> {
    let _alone = CLUSTER_RECORDS.lock().await;
    let before = read_record(session).await?;
    let mut record = before.clone();
    let outcome = change(&mut record);
    if record != before {
        let text = serde_json::to_string(&record).map_err(SqlError::Unreadable)?;
        write_setting(session, RECORD, REPLICATION_ROLE, &text).await?;
    }
    Ok(outcome)
}

/// Makes sure that the database exists and is in the record. Returns [`Missing::StaysGone`] if it was dropped, and None if it was there.
pub(crate) async fn ensure_database(
    session: &Session,
    declarer: Declarer,
    owner: &str,
    database: &WantedDatabase,
) -> Result<Option<Missing>, SqlError> {
    let (name, creation, mut missing) = (database.name.clone(), render_database(owner, database), None);
    if session.query("SELECT FROM pg_database WHERE datname = $1", &[&name]).await?.is_empty() {
        missing = Some(change_record(session, |record| record.decide_missing(&declarer, &name)).await?);
        if missing == Some(Missing::StaysGone) {
            return Ok(missing);
        }
        session.execute(&creation).await?;
    }
    let known = KnownDatabase { name, owner: owner.to_owned(), declarer, creation, is_gone: false };
    change_record(session, |record| record.note_present(known)).await.map(|()| missing)
}

/// Says what happened, and names both ways on.
pub(crate) fn explain_gone(config: &InstanceConfig, name: &str, creation: &str) -> String {
    let InstanceConfig { cluster, namespace, .. } = config;
    let create = match shlex::try_quote(creation) {
        Ok(statement) => render_command(format!(
            "kubectl exec -n {namespace} svc/{cluster}-rw -c postgres -- psql postgres -c {statement}"
        )),
        Err(error) => format!(" (the command can't be shown: {error})"),
    };
    format!(
        "the database {name:?} was dropped, and pgherd does not create it again, because an empty database would hide the loss. The \
         plugin's command look finds the drop, and can undo it. To go on with an empty database instead, create it{create}"
    )
}
