//! What a dump of a schema lacks: roles with their attributes, memberships and settings, and the owners, rights and settings of databases. One list
//! serves to copy them and to compare the servers, so what is not copied is named. Changes nothing on the other server.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::{
    agent_api::MigrationRequest,
    postgres::{
        quote::quote_identifier,
        roles::{Access, OWN_ROLES, WantedRole, render_is_powerful},
    },
};
use pgherd_sessions::sql::{SUPERUSER, Session, SqlError};

use crate::{
    Instance,
    hosted::{former_role::MARK, grants::IS_OPEN},
    servers::{kind::ServerKind, version::observe_major},
};

/// In place of `pg_parameter_acl` before PostgreSQL 15.
const NO_PARAMETER_ACL: &str = "(SELECT ''::text AS parname, NULL::aclitem[] AS paracl)";

/// The names of the roles that hosted services make for themselves begin with one of these.
const OF_VENDORS: [&str; 8] =
    ["rds_", "rdsadmin", "cloudsql", "azure_", "azuresu", "supabase_", "neon_", "cloud_admin"];

pub(crate) fn is_of_vendor(role: &str) -> bool {
    OF_VENDORS.iter().any(|prefix| role.starts_with(prefix))
}

/// How the source's names and rights become those of this cluster.
#[derive(Clone, Copy, Default)]
pub(crate) struct Translation<'a> {
    pub(crate) kind: ServerKind,
    pub(crate) postgres_database: Option<&'a str>,
    pub(crate) postgres_role: Option<&'a str>,
    /// pgherd has chosen the name in `postgres_role`.
    pub(crate) marks_role: bool,
}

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
    /// The database in which the statement must run, because its text is stored in that database's encoding.
    inside: Option<String>,
}

/// What the user has declared for this cluster. It wins over the other server.
pub(crate) struct Declared {
    roles: Vec<WantedRole>,
    keeps_locale: bool,
}

impl Declared {
    pub(crate) fn new(instance: &Instance, request: &MigrationRequest) -> Self {
        let app = instance.app_role.clone();
        Self { roles: request.declared.iter().cloned().chain(app).collect(), keeps_locale: request.keeps_locale }
    }

    /// Whether the user chose the encoding or the locale of this database.
    pub(crate) fn has_locale(&self, name: &str) -> bool {
        let mut databases = self.roles.iter().flat_map(|role| &role.databases).filter(|database| database.name == name);
        self.keeps_locale || databases.any(|database| database.encoding.is_some() || database.locale.is_some())
    }

    /// The password that pgherd gives the role, if the operator has sent it.
    pub(crate) fn find_password(&self, name: &str) -> Option<&str> {
        self.roles.iter().filter(|role| role.name == name).find_map(|role| role.password.as_deref())
    }

    pub(crate) fn role(&self, name: &str) -> Option<&WantedRole> {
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
pub(crate) struct Properties {
    /// In the order in which they can be set.
    theirs: Vec<Property>,
    ours: BTreeMap<String, Property>,
    /// The special rights of a hosted source, which stay behind.
    withheld: Vec<String>,
}

impl Properties {
    /// Of all roles, and of the databases that have these names here.
    pub(crate) async fn observe(
        [theirs, ours]: [&Session; 2],
        databases: &[&str],
        translation: Translation<'_>,
    ) -> Result<Self, SqlError> {
        let major = observe_major(ours).await?;
        let own = observe_server(ours, databases, major, Translation::default()).await?;
        let mut found = Self {
            theirs: observe_server(theirs, databases, major, translation).await?,
            ours: own.into_iter().map(|property| (property.what.clone(), property)).collect(),
            withheld: Vec::new(),
        };
        if translation.kind.has_vendor() {
            let closed = format!("SELECT datname::text FROM pg_database WHERE NOT {IS_OPEN}");
            let rename =
                |name: String| translation.postgres_database.filter(|_| name == "postgres").map_or(name, str::to_owned);
            found.fit_to_hosted(&Vec::from_iter(theirs.list(&closed).await?.into_iter().map(rename)), translation);
        }
        Ok(found)
    }

    /// A vendor restricts what the special rights permit, and this cluster does not. So a role would gain by them.
    fn fit_to_hosted(&mut self, closed: &[String], translation: Translation<'_>) {
        let former = translation.postgres_role;
        let superusers = self.theirs.iter().filter(|it| it.kind == "SUPERUSER" && it.gives_power);
        let superusers: BTreeSet<String> = superusers.map(|it| it.role.clone()).collect();
        let is_withheld = |it: &Property| {
            let is_vendor = superusers.contains(&it.role) || is_of_vendor(&it.role) && former != Some(&it.role);
            match it.kind.as_str() {
                "SUPERUSER" | "CREATEROLE" | "REPLICATION" => it.gives_power,
                "CREATEDB" | "BYPASSRLS" => it.gives_power && is_vendor,
                "LOGIN" => it.value == "LOGIN" && is_vendor,
                "membership" => it.object.starts_with("pg_"),
                // A library that the image lacks would keep the role out.
                "parameter" | "preload" => true,
                _ => false,
            }
        };
        self.withheld = self.theirs.extract_if(.., |it| is_withheld(it)).map(|it| it.what).collect();
        // The grants of a closed database are not the user's.
        let counts = |it: &Property| it.kind != "password" && !(it.kind == "connect" && closed.contains(&it.object));
        self.theirs.retain(counts);
        self.ours.retain(|what, it| counts(it) && !self.withheld.contains(what));
        let to_mark = self.theirs.iter_mut().find(|it| it.kind == "role" && former == Some(&it.role));
        if let Some(role) = to_mark.filter(|_| translation.marks_role) {
            let mark = format!("; ALTER ROLE {} SET {MARK} = '{SUPERUSER}'", quote_identifier(&role.role));
            role.statement = role.statement.take().map(|create| create + &mark);
        }
    }

    /// Names the special rights that stay behind.
    pub(crate) fn name_withheld(&self) -> &[String] {
        &self.withheld
    }

    /// What the other server has, and this one has not or has otherwise.
    fn lacking(&self) -> impl Iterator<Item = &Property> {
        self.theirs.iter().filter(|theirs| self.ours.get(&theirs.what).is_none_or(|ours| ours.value != theirs.value))
    }

    /// The options of CREATE DATABASE for the locale that the database has there, unless it has that here.
    pub(crate) fn lacking_locale(&self, database: &str) -> Option<&str> {
        let found = self.lacking().find(|property| property.kind == "locale" && property.object == database);
        found.map(|property| property.value.as_str())
    }

    /// Sets here what is lacking, in one transaction. What PostgreSQL refuses stays a difference.
    pub(crate) async fn copy(&self, ours: &Session, declared: &Declared) -> Result<(), SqlError> {
        self.copy_in(None, ours, declared).await
    }

    /// The same for the texts that only a session in `database` can write.
    pub(crate) async fn copy_in(
        &self,
        database: Option<&str>,
        ours: &Session,
        declared: &Declared,
    ) -> Result<(), SqlError> {
        let new = list_roles(self.lacking());
        ours.execute("BEGIN").await?;
        for property in self.lacking().filter(|property| property.inside.as_deref() == database) {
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
    pub(crate) fn name_lacking(&self, declared: &Declared) -> Vec<String> {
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
    pub(crate) fn name_extra(&self, declared: &Declared) -> Vec<String> {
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

/// With statements for a server of the version `for_major`.
async fn observe_server(
    session: &Session,
    databases: &[&str],
    for_major: i32,
    translation: Translation<'_>,
) -> Result<Vec<Property>, SqlError> {
    let parameter_acl = if observe_major(session).await? >= 15 { "pg_parameter_acl" } else { NO_PARAMETER_ACL };
    let query = include_str!("properties.sql")
        .replace(":is_powerful", &render_is_powerful("g.oid"))
        .replace(":roles", translation.kind.role_catalog())
        .replace(":parameter_acl", parameter_acl);
    // The planner overrates the rows of functions, and compiling takes longer than running.
    session.execute("SET jit = off").await?;
    let (database, role) = (translation.postgres_database, translation.postgres_role);
    let rows =
        session.query(&query, &[&databases, &OWN_ROLES.as_slice(), &(for_major >= 16), &database, &role]).await?;
    let properties = rows.iter().map(|row| Property {
        kind: row.get(0),
        role: row.get(1),
        object: row.get(2),
        what: row.get(3),
        value: row.get(4),
        statement: row.get(5),
        gives_power: row.get(6),
        inside: row.get(7),
    });
    Ok(properties.collect())
}
