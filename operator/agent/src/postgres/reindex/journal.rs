//! The record of an unfinished repair in one database. It is a setting of pgherd's own role in that database, so it commits together
//! with the invalid indexes, is in every replica and backup, and adds no object to the users' schemas.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::{agent_api::REPLICATION_ROLE, postgres::quote::quote_literal};
use serde::{Deserialize, Serialize};

use crate::postgres::{
    requirement::Requirement,
    sort_order::Version,
    sql::{Session, SqlError},
};

const SETTING: &str = "pgherd.reindex";
const READ: &str = "SELECT option_value FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig) \
    WHERE datname = current_database() AND pg_get_userbyid(setrole) = $1 AND option_name = $2";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Journal {
    /// The collations that have changed, each with the version for which the indexes are rebuilt.
    pub(super) versions: BTreeMap<u32, Option<String>>,
    /// The kind of processor for which the trigram indexes are rebuilt.
    pub(super) processor: Option<String>,
    /// The indexes to rebuild, each with its table and the file that it had. Those that are done stay here.
    pub(super) indexes: BTreeMap<u32, (u32, u32)>,
    /// The users' indexes that are named like the remains of a concurrent rebuild. They are never dropped.
    pub(super) look_alikes: BTreeSet<u32>,
    /// The partitions whose rows are not known to be in the right place.
    pub(super) partitions: BTreeSet<u32>,
}

/// What has changed, and is not in the journal yet.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    pub(super) versions: BTreeMap<u32, Option<String>>,
    pub(super) processor: Option<String>,
}

impl Changes {
    pub(super) fn is_empty(&self) -> bool {
        self.versions.is_empty() && self.processor.is_none()
    }
}

impl Journal {
    /// None if the session's database has no unfinished repair.
    pub(super) async fn read(session: &Session) -> Result<Option<Self>, SqlError> {
        let rows = session.query(READ, &[&REPLICATION_ROLE, &SETTING]).await?;
        rows.first().map(|row| serde_json::from_str(row.get(0)).map_err(SqlError::Unreadable)).transpose()
    }

    pub(super) async fn write(&self, session: &Session) -> Result<(), SqlError> {
        // Imported data does not have the role yet.
        Requirement::role(REPLICATION_ROLE).meet(session).await?;
        let text = serde_json::to_string(self).map_err(SqlError::Unreadable)?;
        alter_role(session, &format!("SET {SETTING} = {}", quote_literal(&text))).await
    }

    pub(super) async fn delete(session: &Session) -> Result<(), SqlError> {
        alter_role(session, &format!("RESET {SETTING}")).await
    }

    /// The journal overrules the recorded versions: a primary with another image may have rebuilt some indexes, and written into the rest.
    /// `proven` are collations that sort differently whatever their versions say. `made_on` is the recorded kind of processor.
    pub(super) fn decide_changes(
        &self,
        found: &[Version],
        proven: &[u32],
        made_on: Option<&str>,
        own: &str,
    ) -> Changes {
        let has_changed = |it: &&Version| match self.versions.get(&it.collation) {
            Some(aim) => *aim != it.actual,
            None => it.recorded != it.actual || proven.contains(&it.collation),
        };
        Changes {
            versions: found.iter().filter(has_changed).map(|it| (it.collation, it.actual.clone())).collect(),
            processor: self.processor.as_deref().or(made_on).filter(|kind| *kind != own).map(|_| own.to_owned()),
        }
    }
}

async fn alter_role(session: &Session, change: &str) -> Result<(), SqlError> {
    let rows = session.query("SELECT quote_ident(current_database())", &[]).await?;
    let database: String = rows.iter().map(|row| row.get::<_, &str>(0)).collect();
    session.execute(&format!("ALTER ROLE {REPLICATION_ROLE} IN DATABASE {database} {change}")).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_changed(journal: &Journal, recorded: Option<&str>, actual: Option<&str>, proven: &[u32]) -> Vec<u32> {
        let [recorded, actual] = [recorded, actual].map(|version| version.map(str::to_owned));
        let found = [Version { collation: 100, name: "\"default\"".into(), recorded, actual }];
        journal.decide_changes(&found, proven, None, "amd64").versions.into_keys().collect()
    }

    #[test]
    fn a_collation_has_changed_if_its_version_or_a_proof_says_so() {
        let none = Journal::default();
        assert_eq!(list_changed(&none, Some("2.36"), Some("2.41"), &[]), [100]);
        assert_eq!(list_changed(&none, Some("2.36"), None, &[]), [100]);
        assert_eq!(list_changed(&none, None, None, &[100]), [100]);
        assert!(list_changed(&none, Some("2.41"), Some("2.41"), &[]).is_empty());
    }

    #[test]
    fn a_repair_goes_on_with_the_same_image_and_begins_anew_with_the_former_one() {
        let versions = [(100, Some("2.41".to_owned()))].into();
        let begun = Journal { versions, processor: Some("arm64".into()), ..Journal::default() };
        assert!(list_changed(&begun, Some("2.36"), Some("2.41"), &[100]).is_empty());
        assert_eq!(list_changed(&begun, Some("2.36"), Some("2.36"), &[]), [100]);
        assert!(begun.decide_changes(&[], &[], Some("amd64"), "arm64").is_empty());
        assert_eq!(begun.decide_changes(&[], &[], Some("amd64"), "amd64").processor.as_deref(), Some("amd64"));
    }
}
