//! What a dump of a schema lacks: roles with their attributes, memberships and settings, and the owners, rights and settings of databases. One list
//! serves to copy them and to compare the servers, so what is not copied is named. Changes nothing on the other server.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::{
    agent_api::MigrationRequest,
    postgres::roles::{Access, OWN_ROLES, WantedRole},
};

use super::side::one;
use crate::{
    postgres::{
        roles::{read_app_credentials, render_is_powerful},
        sql::{SUPERUSER, Session, SqlError},
    },
    state::agent::Agent,
};

/// In place of `pg_parameter_acl` before PostgreSQL 15.
const NO_PARAMETER_ACL: &str = "(SELECT ''::text AS parname, NULL::aclitem[] AS paracl)";

/// A row of `properties.sql`. No `Debug`: a value may be a secret.
struct Property {
    kind: String,
    /// The role that has it, or empty.
    role: String,
    /// The database, the role that is joined, or empty.
    object: String,
    /// Its name for people; unique on a server.
    what: String,
    value: String,
    /// Sets it; none where nothing can.
    statement: Option<String>,
    gives_power: bool,
}

/// What the user has declared for this cluster. It wins over the other server.
pub(super) struct Declared {
    roles: Vec<WantedRole>,
    keeps_locale: bool,
}

impl Declared {
    pub(super) fn new(agent: &Agent, request: &MigrationRequest) -> Self {
        // The instance's status says what is wrong with the Secret.
        let app = read_app_credentials(&agent.layout, &agent.config()).ok().flatten().map(|app| app.role());
        Self { roles: request.declared.iter().cloned().chain(app).collect(), keeps_locale: request.keeps_locale }
    }

    /// Whether the user chose the encoding or the locale of this database.
    pub(super) fn has_locale(&self, name: &str) -> bool {
        let mut databases = self.roles.iter().flat_map(|role| &role.databases).filter(|database| database.name == name);
        self.keeps_locale || databases.any(|database| database.encoding.is_some() || database.locale.is_some())
    }

    fn role(&self, name: &str) -> Option<&WantedRole> {
        self.roles.iter().find(|role| role.name == name)
    }

    fn decides(&self, property: &Property) -> bool {
        if property.kind == "owner" {
            let mut databases = self.roles.iter().flat_map(|role| &role.databases);
            return databases.any(|database| database.name == property.object && database.access == Access::Owner);
        }
        let Some(role) = self.role(&property.role) else { return false };
        let said = &role.attributes;
        match property.kind.as_str() {
            "SUPERUSER" => said.superuser.is_some(),
            "CREATEDB" => said.createdb.is_some(),
            "CREATEROLE" => said.createrole.is_some(),
            "REPLICATION" => said.replication.is_some(),
            "BYPASSRLS" => said.bypassrls.is_some(),
            "LOGIN" => said.login.is_some(),
            "CONNECTION LIMIT" => said.connection_limit.is_some(),
            "VALID UNTIL" => said.valid_until.is_some(),
            "password" => !role.has_external_password,
            _ => false,
        }
    }
}

/// The properties of both servers.
pub(super) struct Properties {
    /// In the order in which they can be set.
    theirs: Vec<Property>,
    ours: BTreeMap<String, Property>,
}

impl Properties {
    /// Of all roles, and of these databases.
    pub(super) async fn observe(theirs: &Session, ours: &Session, databases: &[&str]) -> Result<Self, SqlError> {
        let major = observe_major(ours).await?;
        let own = observe_server(ours, databases, major).await?;
        Ok(Self {
            theirs: observe_server(theirs, databases, major).await?,
            ours: own.into_iter().map(|property| (property.what.clone(), property)).collect(),
        })
    }

    /// What the other server has, and this one has not or has otherwise.
    fn lacking(&self) -> impl Iterator<Item = &Property> {
        self.theirs.iter().filter(|theirs| self.ours.get(&theirs.what).is_none_or(|ours| ours.value != theirs.value))
    }

    /// The options of CREATE DATABASE for the locale that the database has there, unless it has that here.
    pub(super) fn lacking_locale(&self, database: &str) -> Option<&str> {
        let found = self.lacking().find(|property| property.kind == "locale" && property.object == database);
        found.map(|property| property.value.as_str())
    }

    /// Sets here what is lacking, in one transaction. What PostgreSQL refuses stays a difference.
    pub(super) async fn copy(&self, ours: &Session, declared: &Declared) -> Result<(), SqlError> {
        let new = list_roles(self.lacking());
        ours.execute("BEGIN").await?;
        for property in self.lacking() {
            let is_wanted = new.contains(property.role.as_str()) || self.may_change(property, declared);
            let Some(statement) = property.statement.as_ref().filter(|_| is_wanted) else { continue };
            ours.execute("SAVEPOINT property").await?;
            match ours.execute_hidden(&format!("{statement}; RELEASE property")).await {
                Err(error) if error.refusal().is_some() => {
                    // PostgreSQL's message may hold the value.
                    tracing::warn!(what = property.what, "PostgreSQL refuses this property of the other server");
                    ours.execute("ROLLBACK TO property; RELEASE property").await?;
                }
                done => done?,
            }
        }
        ours.execute("COMMIT").await
    }

    /// For what exists here already.
    fn may_change(&self, property: &Property, declared: &Declared) -> bool {
        let role = declared.role(&property.role);
        if declared.decides(property) {
            false
        } else if property.gives_power {
            // A PostgresRole, even a deleted one, must not gain special rights by taking a name that has them there.
            property.role == SUPERUSER || role.is_some_and(|role| !role.ordinary)
        } else {
            // A password that was set here by hand stays.
            property.kind != "password" || role.is_some() || !self.ours.contains_key(&property.what)
        }
    }

    /// Names what is not here as it is there. Only locales come with their values.
    pub(super) fn name_lacking(&self, declared: &Declared) -> Vec<String> {
        let missing = list_roles(self.lacking());
        let name = |theirs: &Property| match (theirs.kind.as_str(), self.ours.get(&theirs.what)) {
            ("locale" | "collation", Some(ours)) => {
                Some(format!("{} ({} there, {} here)", theirs.what, theirs.value, ours.value))
            }
            // Verifiers of one password differ by their salt.
            ("password", _) if declared.decides(theirs) => None,
            (kind, _) => (kind == "role" || !missing.contains(theirs.role.as_str())).then(|| theirs.what.clone()),
        };
        self.lacking().filter_map(name).collect()
    }

    /// Names the roles, rights and settings that only this server has. Leaves out roles that are declared for it alone.
    pub(super) fn name_extra(&self, declared: &Declared) -> Vec<String> {
        let (there, roles): (BTreeSet<&str>, _) =
            (self.theirs.iter().map(|theirs| theirs.what.as_str()).collect(), list_roles(self.theirs.iter()));
        let matters = |ours: &&Property| match ours.kind.as_str() {
            "role" => ours.role != SUPERUSER && declared.role(&ours.role).is_none(),
            "comment" | "collation" => false,
            _ => !declared.decides(ours) && (ours.role.is_empty() || roles.contains(ours.role.as_str())),
        };
        let extra = self.ours.values().filter(|ours| !there.contains(ours.what.as_str()));
        extra.filter(matters).map(|ours| ours.what.clone()).collect()
    }
}

fn list_roles<'a>(properties: impl Iterator<Item = &'a Property>) -> BTreeSet<&'a str> {
    properties.filter(|property| property.kind == "role").map(|property| property.role.as_str()).collect()
}

pub(super) async fn observe_major(session: &Session) -> Result<i32, SqlError> {
    Ok(one(session, "SELECT current_setting('server_version_num')::int4 / 10000", &[]).await?.get(0))
}

/// With statements for a server of the version `for_major`.
async fn observe_server(session: &Session, databases: &[&str], for_major: i32) -> Result<Vec<Property>, SqlError> {
    let parameter_acl = if observe_major(session).await? >= 15 { "pg_parameter_acl" } else { NO_PARAMETER_ACL };
    let query = include_str!("properties.sql")
        .replace(":is_powerful", &render_is_powerful("g.oid"))
        .replace(":parameter_acl", parameter_acl);
    // The planner overrates the rows of functions, and compiling takes longer than running.
    session.execute("SET jit = off").await?;
    let rows = session.query(&query, &[&databases, &OWN_ROLES.as_slice(), &(for_major >= 16)]).await?;
    let properties = rows.iter().map(|row| Property {
        kind: row.get(0),
        role: row.get(1),
        object: row.get(2),
        what: row.get(3),
        value: row.get(4),
        statement: row.get(5),
        gives_power: row.get(6),
    });
    Ok(properties.collect())
}
