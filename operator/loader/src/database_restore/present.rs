//! The database that is to be replaced, and what forbids that. It changes nothing.

use std::collections::BTreeMap;

use pgherd_core::postgres::roles::is_reserved_database;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::database::name_beside;
use crate::{
    error::{Error, Result},
    logical_restore::transaction::Transaction,
    protocol::NAME_PREFIX,
    server::{Query, ask, bind},
    words::join_names,
};

const BLOCKERS: &str = include_str!("blockers.sql");
/// The owner of a database can create a schema with that name too.
const IS_MIGRATING: &str = "SELECT to_jsonb(EXISTS (SELECT FROM pg_namespace JOIN pg_roles r ON r.oid = nspowner \
    WHERE nspname = 'pgherd_migration' AND rolsuper))";

/// What `databases.sql` says about each database.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Listed {
    oid: i64,
    is_open: bool,
    /// Its owner, grants and settings, in a form that is only good for a comparison.
    pub properties: Value,
}

pub(super) async fn list_all(server: &impl Query) -> Result<BTreeMap<String, Listed>> {
    ask(server, "postgres", include_str!("databases.sql"), &[]).await
}

/// The error has the names that the user can give instead.
pub(super) fn take_open(mut databases: BTreeMap<String, Listed>, name: &str) -> std::result::Result<Listed, String> {
    databases
        .retain(|name, database| database.is_open && !is_reserved_database(name) && !name.starts_with(NAME_PREFIX));
    databases.remove(name).ok_or_else(|| match databases.into_keys().collect::<Vec<_>>().as_slice() {
        [] => "none".to_owned(),
        names => join_names(names),
    })
}

/// It holds pgherd's own objects, and the swap needs it for its session.
pub fn refuse_reserved(database: &str) -> Result<()> {
    if is_reserved_database(database) {
        return Err(Error::Refused(format!(
            "--database {database:?} is no database of an application. Name another one, or restore the whole cluster with --in-place."
        )));
    }
    Ok(())
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Present {
    pub name: String,
    pub oid: i64,
    pub(super) properties: Value,
    /// The names of all databases of the cluster.
    names_in_use: Vec<String>,
}

/// The answer of `blockers.sql`.
#[derive(Deserialize)]
struct Blockers {
    slots: Vec<String>,
    subscriptions: Vec<String>,
    prepared: Vec<String>,
}

impl Present {
    /// Refuses a database that the primary does not have, or that can't be replaced.
    pub async fn inspect(primary: &impl Query, name: &str) -> Result<Self> {
        refuse_reserved(name)?;
        let databases = list_all(primary).await?;
        let names_in_use = databases.keys().cloned().collect();
        let Listed { oid, properties, .. } = take_open(databases, name).map_err(|others| {
            Error::Refused(format!(
                "--database {name:?} names no database that accepts connections. The cluster has {others}. \
                 To bring back a dropped database, use undo."
            ))
        })?;
        if ask(primary, name, IS_MIGRATING, &[]).await? {
            return Err(Error::Refused(format!(
                "the database {name} is part of a migration. Remove spec.migration from the new cluster first."
            )));
        }
        let present = Self { name: name.to_owned(), oid, properties, names_in_use };
        present.refuse_blockers(primary).await?;
        Ok(present)
    }

    /// The name that it has after the swap.
    pub fn name_replaced(&self) -> String {
        name_beside(&self.name, "replaced", &self.names_in_use.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// A replica can have slots of its own.
    pub async fn refuse_blockers(&self, server: &impl Query) -> Result<()> {
        self.judge(&ask(server, "postgres", &self.build_question(), &[]).await?, server.name())
    }

    /// The same inside the transaction of the swap.
    pub(super) async fn refuse_new_blockers(&self, swap: &mut Transaction) -> Result<()> {
        self.judge(&swap.ask(&self.build_question()).await?, "the primary")
    }

    fn build_question(&self) -> String {
        bind(BLOCKERS, &[("oid", &self.oid.to_string())])
    }

    /// All of these belong to the database's OID, so they would silently stay with the replaced database.
    fn judge(&self, blockers: &Blockers, server: &str) -> Result<()> {
        let kinds = [
            (&blockers.slots, "replication slots", "Drop them first. Their consumers must begin anew afterwards."),
            (&blockers.subscriptions, "subscriptions", "Drop them first, and create them again afterwards."),
            (&blockers.prepared, "prepared transactions", "Commit them or roll them back first."),
        ];
        match kinds.into_iter().find(|(names, ..)| !names.is_empty()) {
            Some((names, kind, advice)) => Err(Error::Refused(format!(
                "the database {} has {kind} on {server}: {}. {advice}",
                self.name,
                join_names(names)
            ))),
            None => Ok(()),
        }
    }
}
