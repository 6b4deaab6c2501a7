//! Which declared databases have existed. One of them that is missing was dropped, and an empty one of its name would hide that loss.
//! Pure: the agent keeps the record in the catalog, so a restore takes it back together with the databases.

use serde::{Deserialize, Serialize};

use super::record::RecordAuthor;

/// What declares a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Declarer {
    /// The application's Secret.
    Secret,
    /// `spec.roles` of the cluster.
    Spec,
    /// A PostgresRole.
    Role {
        /// The UID of its PostgresCluster.
        cluster: String,
        /// Its own UID.
        uid: String,
    },
}

impl From<&RecordAuthor> for Declarer {
    fn from(RecordAuthor { cluster, declarer, .. }: &RecordAuthor) -> Self {
        if cluster == declarer { Self::Spec } else { Self::Role { cluster: cluster.clone(), uid: declarer.clone() } }
    }
}

/// A declared database that has existed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KnownDatabase {
    /// Its name.
    pub name: String,
    /// The role that it is declared for.
    pub owner: String,
    /// What declares it.
    pub declarer: Declarer,
    /// The statement that creates it as it is declared.
    pub creation: String,
    /// It was found missing while it was declared.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_gone: bool,
}

/// What is done about a declared database that does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    /// It is new.
    Create,
    /// It was dropped, so only a person may create it.
    StaysGone,
}

/// All declared databases of a cluster that have existed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DatabaseRecord(pub Vec<KnownDatabase>);

impl DatabaseRecord {
    /// Forgets the databases that have left this declaration. If one of them returns to it, it counts as new.
    pub fn keep_declared(&mut self, declarer: &Declarer, names: &[&str]) {
        self.0.retain(|known| known.declarer != *declarer || names.contains(&known.name.as_str()));
    }

    /// Forgets the databases of a role that the user has had dropped.
    pub fn forget_owner(&mut self, owner: &str) {
        self.0.retain(|known| known.owner != owner);
    }

    /// Notes that a database exists. It replaces what an earlier declarer of the same kind has noted.
    pub fn note_present(&mut self, database: KnownDatabase) {
        let kind = std::mem::discriminant(&database.declarer);
        let mut same_name = Vec::from_iter(self.0.iter_mut().filter(|known| known.name == database.name));
        same_name.iter_mut().for_each(|known| known.is_gone = false);
        match same_name.into_iter().find(|known| std::mem::discriminant(&known.declarer) == kind) {
            Some(known) => *known = database,
            None => self.0.push(database),
        }
    }

    /// Decides on a database that `declarer` declares and that does not exist, and notes if it is gone.
    pub fn decide_missing(&mut self, declarer: &Declarer, name: &str) -> Missing {
        // Nobody tells the record when a PostgresRole is deleted. Its database was dropped after that, unless it was found gone before.
        let has_ended = |known: &KnownDatabase| match (&known.declarer, declarer) {
            (Declarer::Role { cluster, uid }, Declarer::Role { cluster: own_cluster, uid: own_uid }) => {
                cluster == own_cluster && uid != own_uid && !known.is_gone
            }
            _ => false,
        };
        let mut missing = Missing::Create;
        for known in self.0.iter_mut().filter(|known| known.name == name && !has_ended(known)) {
            (known.is_gone, missing) = (true, Missing::StaysGone);
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(cluster: &str, uid: &str) -> Declarer {
        Declarer::Role { cluster: cluster.into(), uid: uid.into() }
    }

    fn record_of(declarer: Declarer) -> DatabaseRecord {
        let (name, owner, mut record) = ("wiki".to_owned(), "editor".to_owned(), DatabaseRecord::default());
        record.note_present(KnownDatabase { name, owner, declarer, creation: String::new(), is_gone: false });
        record
    }

    #[test]
    fn a_database_that_has_existed_stays_gone_for_each_declarer_and_in_a_copy() {
        for (before, now) in [
            (Declarer::Secret, Declarer::Secret),
            (Declarer::Spec, role("shop", "a")),
            (role("shop", "a"), role("shop", "a")),
            (role("shop", "a"), role("copy", "b")),
        ] {
            let mut record = record_of(before);
            assert_eq!(record.decide_missing(&now, "wiki"), Missing::StaysGone, "{now:?}");
            assert_eq!(record.decide_missing(&now, "blog"), Missing::Create);
        }
    }

    #[test]
    fn a_new_postgres_role_gets_the_name_unless_its_predecessor_has_lost_the_database() {
        let (first, second) = (role("shop", "a"), role("shop", "b"));
        let mut record = record_of(first.clone());
        assert_eq!(record.decide_missing(&second, "wiki"), Missing::Create);
        record.decide_missing(&first, "wiki");
        assert_eq!(record.decide_missing(&second, "wiki"), Missing::StaysGone);
        record.forget_owner("editor");
        assert_eq!(record.decide_missing(&second, "wiki"), Missing::Create);
    }

    #[test]
    fn the_stored_form_stays_readable() {
        let text =
            r#"[{"name":"wiki","owner":"editor","declarer":{"role":{"cluster":"shop","uid":"a"}},"creation":""}]"#;
        assert_eq!(serde_json::from_str::<DatabaseRecord>(text).unwrap(), record_of(role("shop", "a")));
    }
}
