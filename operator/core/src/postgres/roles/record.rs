//! What pgherd remembers of a role's declaration, and what it therefore revokes. Pure: the agent keeps the record in the catalog.
//!
//! The record travels with the data into copies, whose manifests may declare less. So it names its [`RecordAuthor`], and only that author
//! can see a right leave the declaration. A later release may add fields, but must not change these.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Access, WantedRole};
use crate::{message::render_command, postgres::quote::quote_identifier};

const LOGIN: &str = "LOGIN";

/// Who applies a declaration, and to which data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RecordAuthor {
    /// The UID of the PostgresCluster.
    pub cluster: String,
    /// The UID of the object that declares the role, which is that cluster or a PostgresRole.
    pub declarer: String,
    /// When the cluster's last restore in place was completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_at: Option<String>,
}

/// A right that holds in all databases.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Right {
    /// A keyword of `ALTER ROLE`, such as `SUPERUSER`.
    Attribute(String),
    /// The membership in this role.
    Member(String),
}

impl Right {
    /// The statement that takes it from the role.
    #[must_use]
    pub fn render_revocation(&self, role: &str) -> String {
        match self {
            Self::Attribute(keyword) => format!("ALTER ROLE {} NO{keyword}", quote_identifier(role)),
            Self::Member(group) => format!("REVOKE {} FROM {}", quote_identifier(group), quote_identifier(role)),
        }
    }

    /// Its name in a sentence.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Self::Attribute(keyword) => keyword.clone(),
            Self::Member(group) => format!("the membership in \"{group}\""),
        }
    }
}

/// Where a right that a role has comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The record's author has applied it.
    Declared,
    /// It is declared, but the role had it before.
    ByHand,
    /// Another cluster has declared it, or the role had it before pgherd kept records.
    Inherited,
    /// This cluster has declared it before a restore in place, or through another object.
    Leftover,
}

/// How much a role may do in another role's database. Each level includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are those of the field access")]
pub enum Level {
    #[default]
    Nothing,
    Connect,
    ReadOnly,
    ReadWrite,
}

impl From<Access> for Level {
    fn from(access: Access) -> Self {
        match access {
            Access::Connect => Self::Connect,
            Access::ReadOnly => Self::ReadOnly,
            Access::ReadWrite | Access::Owner => Self::ReadWrite,
        }
    }
}

/// What `access` has given a role in one database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AccessRecord {
    /// What any declaration has given, and none has taken back.
    pub given: Level,
    /// What the record's author has declared, and not yet taken back.
    pub seen: Level,
    /// The OIDs of the database's owners, whose default privileges were changed.
    pub owners: BTreeSet<u32>,
    /// The agent's keys of the privileges that the role had before a declaration covered them.
    pub by_hand: BTreeSet<String>,
}

impl AccessRecord {
    /// Notes the level before it is granted. `ReadOnly` says that the role must not write, so it also ends another author's `ReadWrite`.
    pub fn declare(&mut self, level: Level) {
        self.given = self.given.max(level);
        self.seen = if level >= Level::ReadOnly { self.given } else { self.seen.max(level) };
    }

    /// Notes that the privileges above `level`, up to [`Self::seen`], are revoked.
    pub fn lower(&mut self, level: Level) {
        if self.seen == self.given {
            self.given = level;
        }
        self.seen = level;
    }
}

/// The record of one role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RoleRecord {
    /// Who has applied the role's declaration last.
    #[serde(rename = "witness")]
    pub author: RecordAuthor,
    /// The attributes and memberships that are declared, or were once.
    pub rights: Vec<(Right, Origin)>,
    /// By the database's name.
    pub access: BTreeMap<String, AccessRecord>,
    /// A declaration has said `login: false`. So a later `login: true` only returns to the default, and gives nothing to revoke.
    pub logs_in_by_default: bool,
}

impl RoleRecord {
    /// The first record of a role whose rights may come from declarations that nobody has recorded.
    #[must_use]
    pub fn inherit(held: &BTreeSet<Right>) -> Self {
        let rights = held.iter().filter(|right| !is_login(right)).map(|right| (right.clone(), Origin::Inherited));
        Self { rights: rights.collect(), ..Self::default() }
    }

    /// Notes a declaration before it is applied. `held` are the rights that the role has now.
    pub fn declare(&mut self, author: &RecordAuthor, role: &WantedRole, held: &BTreeSet<Right>) {
        self.hand_over(author);
        self.logs_in_by_default |= role.attributes.login == Some(false);
        let mut rights: BTreeMap<Right, Origin> = self.rights.drain(..).filter(|it| held.contains(&it.0)).collect();
        for right in list_declared(role) {
            let is_by_hand = held.contains(&right) && matches!(rights.get(&right), None | Some(Origin::ByHand));
            // A declared role logs in by default, so the removal of a needless `login: true` must lock nobody out.
            if !(is_login(&right) && (is_by_hand || self.logs_in_by_default)) {
                rights.insert(right, if is_by_hand { Origin::ByHand } else { Origin::Declared });
            }
        }
        self.rights = rights.into_iter().collect();
    }

    fn hand_over(&mut self, author: &RecordAuthor) {
        if self.author == *author {
            return;
        }
        let former = if self.author.cluster == author.cluster { Origin::Leftover } else { Origin::Inherited };
        for (_, origin) in &mut self.rights {
            if matches!(origin, Origin::Declared | Origin::Leftover) {
                *origin = former;
            }
        }
        for access in self.access.values_mut() {
            access.seen = Level::Nothing;
        }
        self.author = author.clone();
    }

    /// Takes out the rights that the author has seen leave the declaration.
    pub fn take_removed(&mut self, role: &WantedRole) -> Vec<(Right, Origin)> {
        let declared = list_declared(role);
        let is_removed = |(right, origin): &mut (Right, Origin)| {
            matches!(origin, Origin::Declared | Origin::ByHand) && !declared.contains(right)
        };
        self.rights.extract_if(.., is_removed).collect()
    }

    /// The databases that the author has seen leave the declaration.
    #[must_use]
    pub fn list_removed_databases(&self, role: &WantedRole) -> Vec<String> {
        let is_declared = |name: &str| role.list_databases().any(|database| database.name == name);
        let removed = self.access.iter().filter(|(name, access)| access.seen > Level::Nothing && !is_declared(name));
        removed.map(|(name, _)| name.clone()).collect()
    }

    /// Says which of the role's `special` rights have outlasted their declaration in the cluster of `spec`. `is_in_spec` says whether
    /// `spec.roles` has the role.
    #[must_use]
    pub fn explain_remains(
        &self,
        role: &str,
        special: &[Right],
        spec: &RecordAuthor,
        is_in_spec: bool,
    ) -> Option<String> {
        let remains = |right: &&Right| !is_in_spec || self.rights.contains(&((*right).clone(), Origin::Leftover));
        let rights: Vec<&Right> = special.iter().filter(remains).collect();
        if self.author.cluster != spec.cluster || rights.is_empty() {
            return None;
        }
        let names = rights.iter().map(|right| right.describe()).collect::<Vec<_>>().join(" and ");
        let statements =
            String::from_iter(rights.iter().map(|right| render_command(right.render_revocation(role) + ";")));
        Some(if is_in_spec {
            format!(
                "it has {names} from an earlier declaration, as after a restore. Declare that again, or revoke that{statements}"
            )
        } else {
            format!(
                "it is no longer declared, but still has {names}. Declare it in spec.roles, or revoke that{statements}"
            )
        })
    }
}

fn is_login(right: &Right) -> bool {
    matches!(right, Right::Attribute(keyword) if keyword == LOGIN)
}

fn list_declared(role: &WantedRole) -> BTreeSet<Right> {
    let said = &role.attributes;
    let attributes = [
        (LOGIN, said.login),
        ("SUPERUSER", said.superuser),
        ("CREATEDB", said.createdb),
        ("CREATEROLE", said.createrole),
        ("REPLICATION", said.replication),
        ("BYPASSRLS", said.bypassrls),
    ];
    let given = attributes.into_iter().filter(|(_, value)| *value == Some(true));
    let attributes = given.map(|(keyword, _)| Right::Attribute(keyword.to_owned()));
    attributes.chain(role.in_roles.iter().cloned().map(Right::Member)).collect()
}
